//! The SCRAM credentials of delegation tokens on one core. A job derives each at the token's first login.
//!
//! Invariants:
//! - there are entries only for tokens of the image, so an unauthenticated client can cause one job per token
//!   and hash at most;
//! - a credential counts only while its token is in the image.

use std::collections::BTreeMap;

use metadata::delta::Delta;
use metadata::image::Image;
use protocol::Timestamp;
use security::sasl::scram::{Credential, Hash};

use super::Node;
use crate::messages::effect::Effects;
use crate::messages::ids::ConnId;
use crate::messages::job::{JobQueue, JobResult, TokenCredential};

/// By token id and hash.
#[derive(Default)]
pub struct TokenCredentials(BTreeMap<(String, i8), Entry>);

enum Entry {
    /// The connections that wait for the job.
    Deriving(Vec<ConnId>),
    Ready(Credential),
}

impl TokenCredentials {
    #[must_use]
    pub fn get(&self, hash: Hash, id: &str) -> Option<Credential> {
        match self.0.get(&(id.to_owned(), hash as i8))? {
            Entry::Ready(credential) => Some(credential.clone()),
            Entry::Deriving(_) => None,
        }
    }

    /// Drops the credentials of removed tokens. One that is being derived is dropped when its job ends.
    pub fn publish(&mut self, image: &Image, delta: &Delta) {
        for id in delta.tokens.iter().filter(|id| !image.tokens.contains_key(*id)) {
            for key in [Hash::Sha256, Hash::Sha512].map(|hash| (id.clone(), hash as i8)) {
                if let Some(Entry::Ready(_)) = self.0.get(&key) {
                    self.0.remove(&key);
                }
            }
        }
    }
}

/// The owner's user name and the expiry time; `None` if the token is unknown or its owner is no user.
#[must_use]
pub fn token_login<'a>(image: &'a Image, id: &str) -> Option<(&'a str, Timestamp)> {
    let token = image.tokens.get(id)?;
    Some((token.owner.strip_prefix("User:")?, token.expires))
}

impl Node {
    /// Whether the token can log in but its credential is not derived yet.
    #[must_use]
    pub fn lacks_token_credential(&self, hash: Hash, id: &str) -> bool {
        self.identity.config.token_key.is_some()
            && token_login(&self.image, id).is_some()
            && self.authentication.tokens.get(hash, id).is_none()
    }

    /// Starts the job unless it is running. [`Self::on_token_credential`] will return the connection.
    pub fn derive_token_credential(&mut self, conn: ConnId, hash: Hash, id: String, effects: &mut Effects) {
        let Some(key) = self.identity.config.token_key.clone() else { return };
        let authentication = &mut self.authentication;
        let entry = authentication.tokens.0.entry((id.clone(), hash as i8)).or_insert_with(|| {
            let salt = authentication.rng.bytes();
            effects.job(JobQueue::Compute, move |_| {
                let credential = key.credential(&id, hash, &salt);
                JobResult::TokenCredential(Box::new(TokenCredential { id, hash, credential }))
            });
            Entry::Deriving(Vec::new())
        });
        if let Entry::Deriving(waiting) = entry {
            waiting.push(conn);
        }
    }

    /// Returns the connections that have waited for it.
    pub fn on_token_credential(&mut self, derived: TokenCredential) -> Vec<ConnId> {
        let entries = &mut self.authentication.tokens.0;
        let key = (derived.id, derived.hash as i8);
        let before = match self.image.tokens.contains_key(&key.0) {
            true => entries.insert(key, Entry::Ready(derived.credential)),
            false => entries.remove(&key),
        };
        if let Some(Entry::Deriving(waiting)) = before { waiting } else { Vec::new() }
    }
}
