//! A connection of the admin listener, with or without TLS, which sends in small writes.
//!
//! A non-preemptive kernel copies a whole write before it schedules another thread. For the megabytes of a
//! scrape, that stalls a shard on the same CPU for a millisecond.

use shards::ListenerTls;
use std::io::{self, ErrorKind, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tls::Session;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

const WRITE_SIZE_MAX: usize = 64 << 10;
const READ_SIZE_MAX: usize = 4 << 10;
/// The first byte of a ClientHello's record. No HTTP method starts with it.
const TLS_HANDSHAKE: u8 = 22;

pub struct Socket {
    stream: TcpStream,
    session: Option<Box<Session>>,
    /// Whether the client has sent a certificate, which the handshake has verified.
    pub has_certificate: bool,
}

/// Adapts the stream to the `Read` and `Write` traits that the TLS session uses.
struct NonBlocking<'a>(&'a TcpStream);

impl Socket {
    /// Completes the handshake if the listener has TLS and the client starts one. Health probes may still use
    /// plain HTTP.
    pub async fn accept(stream: TcpStream, tls: Option<&ListenerTls>) -> io::Result<Self> {
        let mut first = [0];
        let Some(tls) = tls else { return Ok(Self { stream, session: None, has_certificate: false }) };
        if stream.peek(&mut first).await? == 0 || first != [TLS_HANDSHAKE] {
            return Ok(Self { stream, session: None, has_certificate: false });
        }
        let client = stream.peer_addr()?;
        let context = tls.context();
        let mut session = context.accept().map_err(io::Error::other)?;
        loop {
            match session.handshake(&mut NonBlocking(&stream)) {
                Ok(()) => {
                    let has_certificate = matches!(context.user(&session), Ok(Some(_)));
                    return Ok(Self { stream, session: Some(Box::new(session)), has_certificate });
                }
                Err(error) if error.kind() != ErrorKind::WouldBlock => {
                    tls.on_failure(("client", client.to_string()), &error.to_string());
                    return Err(error);
                }
                Err(_) if session.has_unsent() => stream.writable().await?,
                Err(_) => stream.readable().await?,
            }
        }
    }

    pub fn has_tls(&self) -> bool {
        self.session.is_some()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, session, .. } = self.get_mut();
        let Some(session) = session else { return Pin::new(stream).poll_read(cx, buffer) };
        while !session.has_plaintext() && !session.is_closed_by_peer() {
            let mut bytes = [0; READ_SIZE_MAX];
            let mut ciphertext = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut *stream).poll_read(cx, &mut ciphertext))?;
            if ciphertext.filled().is_empty() {
                break;
            }
            session.decrypt(ciphertext.filled(), |_| 0)?;
        }
        session.drain(|plaintext| {
            let size = plaintext.len().min(buffer.remaining());
            buffer.put_slice(&plaintext[..size]);
            size
        });
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let bytes = &bytes[..bytes.len().min(WRITE_SIZE_MAX)];
        ready!(self.as_mut().poll_flush(cx))?;
        match &mut self.session {
            Some(session) => Poll::Ready(session.encrypt(bytes).map(|()| bytes.len())),
            None => Pin::new(&mut self.stream).poll_write(cx, bytes),
        }
    }

    /// Otherwise hyper would copy each response, and release its permit before it is sent.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, session, .. } = self.get_mut();
        while let Some(session) = session.as_mut().filter(|session| session.has_unsent()) {
            ready!(stream.poll_write_ready(cx))?;
            match session.flush(&mut NonBlocking(stream)) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Poll::Ready(Err(error)),
                _ => {}
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        let Self { stream, session, .. } = self.get_mut();
        if let Some(session) = session {
            session.close(&mut NonBlocking(stream));
        }
        Pin::new(stream).poll_shutdown(cx)
    }
}

impl Read for NonBlocking<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
