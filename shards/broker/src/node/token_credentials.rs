//! The SCRAM credentials of delegation tokens on one core. A job derives each at the token's first login.
//!
//! Invariants:
//! - there are entries only for tokens of the image, so an unauthenticated client can cause one job per token
//!   and hash at most;
//! - a credential counts only while its token is in the image.

use metadata::delta::Delta;
use metadata::image::Image;
use protocol::{Map, Timestamp};
use security::sasl::scram::{Credential, Hash};

use super::Node;
use crate::messages::effect::Effects;
use crate::messages::ids::ConnId;
use crate::messages::job::{JobQueue, JobResult, TokenCredential};

/// By hash (`index_of`) and token id.
#[derive(Default)]
pub struct TokenCredentials([Map<String, Entry>; 2]);

enum Entry {
    /// The connections that wait for the job.
    Deriving(Vec<ConnId>),
    Ready(Credential),
}

impl TokenCredentials {
    #[must_use]
    pub fn get(&self, hash: Hash, id: &str) -> Option<Credential> {
        match self.0[index_of(hash)].get(id)? {
            Entry::Ready(credential) => Some(credential.clone()),
            Entry::Deriving(_) => None,
        }
    }

    /// Drops the credentials of removed tokens. One that is being derived is dropped when its job ends.
    pub fn publish(&mut self, image: &Image, delta: &Delta) {
        for entries in &mut self.0 {
            for id in &delta.tokens {
                if matches!(entries.get(id), Some(Entry::Ready(_))) && !image.tokens.contains_key(id) {
                    entries.remove(id);
                }
            }
        }
    }
}

fn index_of(hash: Hash) -> usize {
    match hash {
        Hash::Sha256 => 0,
        Hash::Sha512 => 1,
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
        let entry = authentication.tokens.0[index_of(hash)].entry(id.clone()).or_insert_with(|| {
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
        let entries = &mut self.authentication.tokens.0[index_of(derived.hash)];
        let before = match self.image.tokens.contains_key(&derived.id) {
            true => entries.insert(derived.id, Entry::Ready(derived.credential)),
            false => entries.remove(&derived.id),
        };
        if let Some(Entry::Deriving(waiting)) = before { waiting } else { Vec::new() }
    }
}
