//! A blocking TLS connection as a stream of plaintext.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use tls::Session;

const BUFFER_SIZE: usize = 16 << 10;

pub struct Channel {
    socket: TcpStream,
    pub session: Session,
}

impl Channel {
    /// Completes the handshake.
    pub fn open(socket: TcpStream, session: Session, timeout: Duration) -> io::Result<Channel> {
        socket.set_nodelay(true)?;
        let mut channel = Channel { socket, session };
        channel.set_timeout(timeout)?;
        channel.session.handshake(&mut channel.socket).map_err(name_timeout)?;
        Ok(channel)
    }

    /// Applies to each read and write.
    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.socket.set_read_timeout(Some(timeout))?;
        self.socket.set_write_timeout(Some(timeout))
    }
}

impl Read for Channel {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.session.has_plaintext() && !self.session.is_closed_by_peer() {
            let mut ciphertext = [0; BUFFER_SIZE];
            match self.socket.read(&mut ciphertext).map_err(name_timeout)? {
                0 => break,
                size => self.session.decrypt(&ciphertext[..size], |_| 0)?,
            }
        }
        let mut size = 0;
        self.session.drain(|plaintext| {
            size = plaintext.len().min(buffer.len());
            buffer[..size].copy_from_slice(&plaintext[..size]);
            size
        });
        Ok(size)
    }
}

impl Write for Channel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let size = bytes.len().min(BUFFER_SIZE);
        self.session.encrypt(&bytes[..size])?;
        self.flush().map(|()| size)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.session.flush(&mut self.socket).map_err(name_timeout)
    }
}

fn name_timeout(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}
