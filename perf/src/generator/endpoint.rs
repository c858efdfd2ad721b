//! A listener and how to connect to it, and the generator's socket with or without TLS.
//!
//! The handshake and the authentication are the `client` crate's, so every mechanism of the tools works here.
//! A [`Socket`] does not re-authenticate: a load must end before its SASL session does.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use client::{Connection, Security};
use metadata::config::{Props, properties};

#[derive(Clone, Debug)]
pub struct Endpoint {
    /// `host:port`. TLS checks the host against the certificate.
    address: String,
    security: Security,
}

/// An authenticated connection that never blocks.
#[derive(Debug)]
pub struct Socket {
    pub stream: TcpStream,
    tls: Option<Box<tls::Session>>,
    ciphertext: Vec<u8>,
}

const TIMEOUT: Duration = Duration::from_secs(30);
/// No further request is encrypted once this many bytes wait for the socket.
const ENCRYPTED_SIZE_MAX: usize = 32 << 10;
const CIPHERTEXT_SIZE: usize = 128 << 10;

impl Endpoint {
    /// Takes the TLS and SASL settings from Kafka's client properties.
    pub fn new(address: &str, props: &Props) -> io::Result<Self> {
        let security = Security::from_properties(props).map_err(io::Error::other)?;
        Ok(Self { address: address.to_owned(), security })
    }

    /// Reads the client properties from a file, and resolves its config providers.
    pub fn from_file(address: &str, path: &Path) -> io::Result<Self> {
        let load = || {
            let entries = properties::parse(&std::fs::read(path)?).map_err(io::Error::other)?;
            let mut props = properties::into_props(entries);
            kafka_client::providers::resolve(&mut props).map_err(io::Error::other)?;
            Self::new(address, &props)
        };
        load().map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
    }

    /// Connects, and completes the TLS handshake and the authentication.
    pub fn connect(&self) -> io::Result<Connection> {
        Connection::connect_with(&self.address, "perf", TIMEOUT, &self.security)
            .map_err(|error| io::Error::other(format!("{}: {error}", self.address)))
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self { address: address.to_string(), security: Security::default() }
    }
}

impl From<&Self> for Endpoint {
    fn from(endpoint: &Self) -> Self {
        endpoint.clone()
    }
}

impl Socket {
    pub fn connect(at: &Endpoint) -> io::Result<Self> {
        let (stream, tls) = at.connect()?.into_transport()?;
        stream.set_nonblocking(true)?;
        let ciphertext = vec![0; if tls.is_some() { CIPHERTEXT_SIZE } else { 0 }];
        Ok(Self { stream, tls, ciphertext })
    }

    /// Returns how many bytes were accepted. With TLS they are sent by the next call or by [`Self::flush`],
    /// and each buffer starts a new TLS record, as each request of a real client does.
    pub fn write(&mut self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(session) = &mut self.tls else { return self.stream.write_vectored(buffers) };
        session.flush(&mut self.stream)?;
        let mut taken = 0;
        for buffer in buffers {
            if taken >= ENCRYPTED_SIZE_MAX {
                break;
            }
            session.encrypt(buffer)?;
            taken += buffer.len();
        }
        Ok(taken)
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().map_or(Ok(()), |session| session.flush(&mut self.stream))
    }

    /// Reads once into `input` after its first `filled` bytes, and returns how many were added. With TLS that
    /// may be none, and `input` grows to hold all that was decrypted.
    pub fn read(&mut self, input: &mut Vec<u8>, filled: usize) -> io::Result<usize> {
        let buffer = if self.tls.is_some() { &mut self.ciphertext[..] } else { &mut input[filled..] };
        let size = self.stream.read(buffer)?;
        if size == 0 {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the broker closed the connection"));
        }
        let Some(session) = &mut self.tls else { return Ok(size) };
        let mut end = filled;
        session.decrypt(&self.ciphertext[..size], |plaintext| {
            input.resize(input.len().max(end + plaintext.len()), 0);
            input[end..][..plaintext.len()].copy_from_slice(plaintext);
            end += plaintext.len();
            plaintext.len()
        })?;
        Ok(end - filled)
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use protocol::client::api_versions::ApiVersionsResponse;

    use super::*;
    use crate::generator::pipe::Pipe;
    use crate::rig::repository;
    use crate::sys::{Epoll, Ready};

    fn props(key: &str, file: &str) -> Props {
        let path = repository().join("protocol/security/tls/tests/data").join(file).display().to_string();
        Props::from([("security.protocol".to_owned(), "SSL".to_owned()), (key.to_owned(), path)])
    }

    fn frame(body: &[u8]) -> Vec<u8> {
        [&(body.len() as u32).to_be_bytes(), body].concat()
    }

    /// Responds to ApiVersions. Then it receives `size` bytes before it sends them all back.
    fn echo(listener: &TcpListener, size: usize) -> io::Result<()> {
        let props = props("ssl.keystore.location", "server.pem");
        let settings = tls::Settings::of_listener(&|key| props.get(key).map(String::as_str), "A", false);
        let mut session = tls::Context::load(&settings.unwrap()).unwrap().accept().unwrap();
        let (mut stream, _) = listener.accept()?;
        session.handshake(&mut stream)?;
        let mut input = Vec::new();
        session.drain(|plaintext| input.write(plaintext).unwrap());
        let mut socket =
            Socket { stream, tls: Some(Box::new(session)), ciphertext: vec![0; CIPHERTEXT_SIZE] };
        let mut versions = vec![0; 4];
        ApiVersionsResponse::default().encode(&mut versions, 3).unwrap();
        for (size, response) in [(1, Some(frame(&versions))), (size, None)] {
            while input.len() < size {
                let filled = input.len();
                socket.read(&mut input, filled)?;
            }
            socket.write(&[IoSlice::new(response.as_ref().unwrap_or(&input))])?;
            socket.flush()?;
            input.clear();
        }
        Ok(())
    }

    #[test]
    fn pipe_carries_small_and_large_frames_over_tls() {
        let body = |size: usize| (0..size).map(|at| (at % 251) as u8).collect::<Vec<u8>>();
        let bodies = [1, 100, 16 << 10, 300 << 10, 7, 12 << 20].map(body);
        let frames: Vec<Vec<u8>> = bodies.iter().map(|body| frame(body)).collect();
        let size = frames.iter().map(Vec::len).sum();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || echo(&listener, size));

        let at = Endpoint::new(&address, &props("ssl.truststore.location", "ca.crt")).unwrap();
        let epoll = Epoll::new().unwrap();
        let mut pipe = Pipe::connect(&at, &epoll, 0, frames).unwrap();
        while pipe.queue().is_some() {}
        let mut received = Vec::new();
        while pipe.used() > 0 {
            pipe.flush(&epoll).unwrap();
            assert_eq!(epoll.wait(&mut [Ready::NONE], 60_000).unwrap().len(), 1, "the pipe has stalled");
            let keep = |_: &mut _, response: &[u8]| {
                received.push(response.to_vec());
                Ok(())
            };
            pipe.receive(keep).unwrap();
        }
        assert!(received == bodies);
        server.join().unwrap().unwrap();
    }

    #[test]
    fn unusable_client_properties_name_the_file_or_the_key() {
        let missing = Endpoint::from_file("localhost:1", Path::new("no-such.properties")).unwrap_err();
        assert!(missing.to_string().starts_with("no-such.properties: "), "{missing}");
        let no_store = Endpoint::new("localhost:1", &props("ssl.truststore.location", "none")).unwrap_err();
        assert!(no_store.to_string().contains("ssl.truststore.location"), "{no_store}");
    }
}
