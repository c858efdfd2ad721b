//! Whether new stores may replace those of a running listener, by Kafka's rules (KIP-226).

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};

use crate::principal;
use crate::verifier::parse;
use crate::{Context, Session, Settings};

/// A TLS 1.2 handshake takes two round trips.
const ROUNDS_COUNT_MAX: usize = 4;

/// The certificate names of one key store entry, which a listener's peers rely on.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    subject: String,
    alternative_names: Vec<String>,
}

/// One end of a connection in memory.
struct Pipe<'a> {
    input: &'a mut VecDeque<u8>,
    output: &'a mut VecDeque<u8>,
}

impl Identity {
    pub(crate) fn of(der: &[u8]) -> Option<Self> {
        let certificate = parse(der).ok()?;
        let extension = certificate.subject_alternative_name().ok().flatten();
        let names = extension.iter().flat_map(|extension| &extension.value.general_names);
        Some(Self {
            subject: principal::rfc2253(certificate.subject()),
            alternative_names: names.map(ToString::to_string).collect(),
        })
    }

    fn check_replacement(&self, new: &Self, settings: &Settings) -> Result<(), String> {
        if !settings.allows_dn_changes && !self.subject.eq_ignore_ascii_case(&new.subject) {
            return Err(format!(
                "the key store's subject changes from {} to {}; this needs ssl.allow.dn.changes",
                self.subject, new.subject
            ));
        }
        match self.alternative_names.iter().find(|name| !new.alternative_names.contains(name)) {
            Some(name) if !settings.allows_san_changes => Err(format!(
                "the new certificate lacks the subject alternative name {name}; this needs ssl.allow.san.changes"
            )),
            _ => Ok(()),
        }
    }
}

impl Context {
    /// Fails if `new` changes the identities in the key store, or adds a trust store to a listener that had
    /// none.
    pub fn check_replacement(&self, new: &Self) -> Result<(), String> {
        if new.settings().trust_store.is_some() && self.settings().trust_store.is_none() {
            return Err("a trust store cannot be added to a listener that was opened without one".into());
        }
        let before = self.identities.len();
        let after = new.identities.len();
        if before != after {
            return Err(format!("the number of keys in the key store changes from {before} to {after}"));
        }
        // The entries of a key store may be in any order.
        for old in &self.identities {
            let verdicts = new.identities.iter().map(|it| old.check_replacement(it, new.settings()));
            verdicts.reduce(Result::or).unwrap_or(Ok(()))?;
        }
        Ok(())
    }

    /// Fails unless nodes with these stores and nodes with the new ones can connect to each other. Host names
    /// are not checked.
    pub fn check_compatible(&self, new: &Self) -> Result<(), String> {
        for (client, server, direction) in [(self, new, "old to new"), (new, self, "new to old")] {
            handshake(client.connect_to_any_host()?, server.accept()?).map_err(|cause| {
                format!("the inter-broker handshake from {direction} stores fails: {cause}")
            })?;
        }
        Ok(())
    }
}

fn handshake(mut client: Session, mut server: Session) -> io::Result<()> {
    let mut up = VecDeque::new();
    let mut down = VecDeque::new();
    let is_done = |result: io::Result<()>| match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
        result => result.map(|()| true),
    };
    for _ in 0..ROUNDS_COUNT_MAX {
        let is_client_done = is_done(client.handshake(&mut Pipe { input: &mut down, output: &mut up }))?;
        if is_done(server.handshake(&mut Pipe { input: &mut up, output: &mut down }))? && is_client_done {
            return Ok(());
        }
    }
    Err(ErrorKind::TimedOut.into())
}

impl Read for Pipe<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { self.input.read(buffer) }
    }
}

impl Write for Pipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.output.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
