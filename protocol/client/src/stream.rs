//! A socket, with or without TLS.
//!
//! Invariant: a read hands over all the plaintext that it has decrypted, so the socket's readiness is all
//! there is to wait for.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;

use tls::Session;

/// The maximum bytes that are encrypted before the socket accepts them.
const ENCRYPTED_SIZE_MAX: usize = 64 << 10;

#[derive(Debug)]
pub struct Stream {
    pub socket: TcpStream,
    pub tls: Option<Box<Session>>,
}

impl Stream {
    /// Reads from the socket once, `size` bytes at most, and appends what that yields. Returns false at the
    /// end of the stream.
    pub fn read_into(&mut self, input: &mut Vec<u8>, size: usize) -> io::Result<bool> {
        let have = input.len();
        input.resize(have + size, 0);
        let read = self.socket.read(&mut input[have..]);
        input.truncate(have + *read.as_ref().unwrap_or(&0));
        if let Some(session) = &mut self.tls {
            let ciphertext = input.split_off(have);
            session.decrypt_into(&ciphertext, input)?;
        }
        Ok(read? > 0)
    }

    pub fn has_unsent(&self) -> bool {
        self.tls.as_ref().is_some_and(|session| session.has_unsent())
    }
}

impl Write for Stream {
    /// With TLS the encrypted bytes may stay buffered until the next write or [`Write::flush`].
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(session) = &mut self.tls else { return self.socket.write(bytes) };
        session.flush(&mut self.socket)?;
        let bytes = &bytes[..bytes.len().min(ENCRYPTED_SIZE_MAX)];
        session.encrypt(bytes).map_err(|_| ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().map_or(Ok(()), |session| session.flush(&mut self.socket))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(session) = self.tls.as_mut().filter(|_| self.socket.set_nonblocking(true).is_ok()) {
            session.close(&mut self.socket);
        }
    }
}
