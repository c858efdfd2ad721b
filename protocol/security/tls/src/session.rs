//! One TLS connection. This is the only file that drives rustls's connection API.
//!
//! Invariant: no plaintext stays inside rustls between calls. Bytes that the caller could not accept are
//! buffered in `plaintext`. The caller must check [`Session::has_plaintext`], because the socket does not
//! poll as readable for them.

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read, Write};

use rustls::{AlertDescription, CertificateError, Connection, Error};

/// The most ciphertext that one [`Session::decrypt_bounded`] call processes beyond the plaintext that it
/// yields. It allows for an incomplete TLS record and many record headers. The limit exists because a 27-byte
/// KeyUpdate costs as much CPU time as kilobytes of data.
const OVERHEAD_SIZE_MAX: usize = 24 << 10;

#[derive(Debug)]
pub struct Session {
    connection: Connection,
    /// Decrypted bytes that the caller has not taken yet. No memory is allocated while it is empty.
    plaintext: VecDeque<u8>,
    /// The ciphertext that `decrypt_bounded` has left for a later call.
    deferred: Vec<u8>,
    is_closed_by_peer: bool,
}

/// A reader that never has bytes available, but does not report the end of the stream.
struct NoInput;

impl Read for NoInput {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

impl Session {
    pub(crate) fn new(mut connection: Connection) -> Self {
        // rustls needs no buffer limit, because callers limit how much they encrypt at once.
        connection.set_buffer_limit(None);
        Self { connection, plaintext: VecDeque::new(), deferred: Vec::new(), is_closed_by_peer: false }
    }

    /// Drives the handshake to its end. After `WouldBlock` it can be called again; a failure of TLS itself is
    /// `InvalidData`.
    pub fn handshake(&mut self, socket: &mut (impl Read + Write)) -> io::Result<()> {
        loop {
            self.flush(socket)?;
            if !self.connection.is_handshaking() {
                return Ok(());
            }
            match self.connection.read_tls(socket) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            }
            if let Err(error) = self.process(&mut |_| 0) {
                // Try to send the TLS alert, because clients show it to their users.
                let _ = self.flush(socket);
                return Err(error);
            }
        }
    }

    /// Decrypts received bytes. `take` returns how much of the plaintext it has taken; the rest is kept for
    /// [`Self::drain`].
    pub fn decrypt(&mut self, mut ciphertext: &[u8], mut take: impl FnMut(&[u8]) -> usize) -> io::Result<()> {
        while !ciphertext.is_empty() && !self.is_closed_by_peer {
            self.connection.read_tls(&mut ciphertext)?;
            self.process(&mut take)?;
        }
        self.shrink_receive_buffer();
        Ok(())
    }

    /// Appends the buffered plaintext, and that of the received bytes, to `plaintext`.
    pub fn decrypt_into(&mut self, ciphertext: &[u8], plaintext: &mut Vec<u8>) -> io::Result<()> {
        let mut take = |bytes: &[u8]| {
            plaintext.extend_from_slice(bytes);
            bytes.len()
        };
        self.drain(&mut take);
        self.decrypt(ciphertext, take)
    }

    /// [`Self::decrypt`] for an event loop: it stops early at a flood of KeyUpdates or tiny records. While
    /// [`Self::has_deferred`], the caller goes on with [`Self::decrypt_deferred`] in a later turn and
    /// receives nothing new.
    pub fn decrypt_bounded(
        &mut self,
        mut ciphertext: &[u8],
        mut take: impl FnMut(&[u8]) -> usize,
    ) -> io::Result<()> {
        let size = ciphertext.len();
        let mut plaintext_size = 0;
        while !ciphertext.is_empty() && !self.is_closed_by_peer {
            if size - ciphertext.len() > plaintext_size + OVERHEAD_SIZE_MAX {
                self.deferred = ciphertext.to_vec();
                break;
            }
            self.connection.read_tls(&mut ciphertext)?;
            plaintext_size += self.process(&mut take)?;
        }
        self.shrink_receive_buffer();
        Ok(())
    }

    pub fn decrypt_deferred(&mut self, take: impl FnMut(&[u8]) -> usize) -> io::Result<()> {
        let deferred = std::mem::take(&mut self.deferred);
        self.decrypt_bounded(&deferred, take)
    }

    #[must_use]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Passes the buffered plaintext to `take`, which returns how many bytes it has consumed.
    pub fn drain(&mut self, take: impl FnOnce(&[u8]) -> usize) {
        let taken = take(self.plaintext.make_contiguous());
        self.plaintext.drain(..taken);
        if self.plaintext.is_empty() {
            self.plaintext = VecDeque::new();
        }
    }

    #[must_use]
    pub fn has_plaintext(&self) -> bool {
        !self.plaintext.is_empty()
    }

    /// The peer has sent `close_notify`.
    #[must_use]
    pub fn is_closed_by_peer(&self) -> bool {
        self.is_closed_by_peer
    }

    /// Encrypts all of `plaintext` and buffers it until [`Self::flush`].
    pub fn encrypt(&mut self, plaintext: &[u8]) -> io::Result<()> {
        self.connection.writer().write_all(plaintext)
    }

    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.connection.wants_write()
    }

    /// Sends the buffered ciphertext, until the socket fails or would block.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.has_unsent() {
            match self.connection.write_tls(socket) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Sends a pending alert or `close_notify`, as far as the socket takes it.
    pub fn close(&mut self, socket: &mut impl Write) {
        self.connection.send_close_notify();
        let _ = self.flush(socket);
    }

    pub(crate) fn peer_certificate(&self) -> Option<&[u8]> {
        self.connection.peer_certificates()?.first().map(|der| &der[..])
    }

    /// A full record grows rustls's receive buffer to 32 KiB, and only the start of a read shrinks it again.
    /// Without this read, an idle connection would keep all of it.
    fn shrink_receive_buffer(&mut self) {
        let _ = self.connection.read_tls(&mut NoInput);
    }

    /// Returns the size of the plaintext.
    fn process(&mut self, take: &mut impl FnMut(&[u8]) -> usize) -> io::Result<usize> {
        let state = self.connection.process_new_packets();
        let state = state.map_err(|error| io::Error::new(ErrorKind::InvalidData, Failure(error)))?;
        self.is_closed_by_peer |= state.peer_has_closed();
        let mut reader = self.connection.reader();
        while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
            let taken = if self.plaintext.is_empty() { take(chunk) } else { 0 };
            self.plaintext.extend(&chunk[taken..]);
            let len = chunk.len();
            reader.consume(len);
        }
        Ok(state.plaintext_bytes_to_read())
    }
}

/// The inner error of an `io::Error` that TLS itself has caused.
#[derive(Debug)]
struct Failure(Error);

impl std::fmt::Display for Failure {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&describe(&self.0))
    }
}

impl std::error::Error for Failure {}

/// Whether a server's handshake has failed because the client sent no certificate.
#[must_use]
pub fn lacks_certificate(error: &io::Error) -> bool {
    matches!(error.get_ref().and_then(|it| it.downcast_ref()), Some(Failure(Error::NoCertificatesPresented)))
}

/// The common failures in an operator's terms.
fn describe(error: &Error) -> String {
    use AlertDescription as Alert;
    let text = match error {
        Error::NoCertificatesPresented => "the client sent no certificate, and ssl.client.auth is required",
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the peer's certificate is not issued by a CA in the trust store"
        }
        Error::InvalidCertificate(CertificateError::Expired) => "the peer's certificate has expired",
        Error::InvalidCertificate(CertificateError::Revoked) => {
            "a certificate in the peer's chain is revoked"
        }
        Error::InvalidCertificate(CertificateError::NotValidYet) => "the peer's certificate is not valid yet",
        Error::InvalidCertificate(CertificateError::InvalidPurpose) => {
            "the extended key usage of the peer's certificate does not allow this use"
        }
        Error::InvalidCertificate(CertificateError::NotValidForName) => {
            "the server's certificate is not for this host name (ssl.endpoint.identification.algorithm)"
        }
        Error::InvalidCertificate(CertificateError::Other(cause)) => return cause.to_string(),
        Error::AlertReceived(Alert::CertificateRequired) => {
            "the server requires a client certificate from a CA that it trusts"
        }
        Error::AlertReceived(
            alert @ (Alert::UnknownCA
            | Alert::CertificateUnknown
            | Alert::BadCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired),
        ) => {
            return format!("the peer rejected our certificate ({alert:?})");
        }
        Error::InvalidMessage(_) => "the peer does not speak TLS; check security.protocol",
        error => return error.to_string(),
    };
    text.to_owned()
}
