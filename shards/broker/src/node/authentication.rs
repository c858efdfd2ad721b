//! What a core needs to authenticate clients, and itself to other nodes: settings, SCRAM credentials and
//! secret randomness.
//!
//! As in Kafka, SASL settings in the metadata log take effect at the next restart: they are read from the
//! first image, and when a listener is opened.
//!
//! Invariants:
//! - no client can authenticate while the settings are invalid;
//! - the controller listeners and the login to controllers use only the static config, so that the metadata
//!   log can always be repaired.

use std::cell::Cell;
use std::sync::Arc;

use metadata::access::ScramKey;
use metadata::config::Props;
use metadata::config::sasl::{SaslConfig, check_resolved};
use metadata::image::Image;
use security::sasl::client::Salting;
use security::sasl::scram::{Credential, Hash};
use security::sasl::settings::Listener;
use security::secret::{Secret, SecretRng};

use super::Identity;
use super::token_credentials::TokenCredentials;
use crate::messages::ids::CoreId;

/// A node has two logins, and a credential may be replaced while it runs.
const SALTED_PASSWORDS_COUNT_MAX: usize = 4;

pub struct Authentication {
    pub config: SaslConfig,
    /// Why `config` is incomplete.
    pub error: Option<String>,
    /// `config` is from settings whose config providers the I/O layer has resolved.
    pub is_resolved: bool,
    pub rng: SecretRng,
    pub tokens: TokenCredentials,
    /// Set only on a controller, until its committed metadata has caught up with the log that it started
    /// with.
    pub uncommitted: Option<Box<Uncommitted>>,
    /// The password, what it was salted with, and the result; the newest last.
    salted_passwords: Vec<(Secret, Salting, Secret)>,
}

/// The metadata in a controller's log at startup, including uncommitted records. Controllers authenticate
/// each other with these SCRAM credentials, since no record can be committed until they have authenticated.
pub struct Uncommitted {
    pub image: Image,
    pub end: protocol::Offset,
}

/// Finds a user's credential for both messages of one SCRAM exchange.
///
/// Each controller is formatted with salts of its own, which the first leader's records replace. So an
/// exchange that was challenged from [`Uncommitted`] keeps that credential, unless the user is gone.
#[derive(Default)]
pub struct ScramLookup(Cell<Option<Box<Credential>>>);

impl ScramLookup {
    pub fn find(
        &self,
        uncommitted: Option<&Image>,
        committed: &Image,
        hash: Hash,
        user: &str,
    ) -> Option<Credential> {
        let current = scram_credential(uncommitted.unwrap_or(committed), hash, user)?;
        let challenged = self.0.replace(uncommitted.map(|_| Box::new(current.clone())));
        Some(challenged.map_or(current, |credential| *credential))
    }
}

impl Authentication {
    #[must_use]
    pub fn new(core: CoreId, identity: &Identity) -> Self {
        let mut this = Self {
            config: SaslConfig::default(),
            error: None,
            is_resolved: false,
            rng: SecretRng::new(&identity.secret_seed, core.0),
            tokens: TokenCredentials::default(),
            uncommitted: None,
            salted_passwords: Vec::new(),
        };
        this.configure(identity, identity.config.originals());
        this
    }

    pub fn configure(&mut self, identity: &Identity, props: &Props) {
        let file = &identity.config;
        let jaas = identity.config.jaas.as_deref();
        self.config = SaslConfig::default();
        let controller = self.config.add_controller(file.originals(), &file.node, jaas);
        let broker = check_resolved(props, file.originals(), "")
            .and_then(|()| self.config.add_broker(props, &file.node, jaas));
        self.error = controller.and(broker).and_then(|()| self.config.add_remote_log(props, file)).err();
    }

    #[must_use]
    pub fn listener(&self, name: &str) -> Arc<Listener> {
        let found = self.config.listeners.iter().find(|(known, _)| known == name);
        found.map_or_default(|(_, listener)| Arc::clone(listener))
    }

    #[must_use]
    pub fn has_scram(&self) -> bool {
        let mut enabled = self.config.listeners.iter().flat_map(|(_, listener)| &listener.enabled);
        enabled.any(|enabled| matches!(enabled.mechanism, security::sasl::Mechanism::Scram(_)))
    }

    #[must_use]
    pub fn salted_password(&self, password: &Secret, salting: &Salting) -> Option<&Secret> {
        let found = self.salted_passwords.iter().find(|known| known.1 == *salting && known.0 == *password);
        found.map(|(.., salted)| salted)
    }

    pub fn cache_salted_password(&mut self, password: Secret, salting: Salting, salted: Secret) {
        if self.salted_password(&password, &salting).is_none() {
            if self.salted_passwords.len() == SALTED_PASSWORDS_COUNT_MAX {
                self.salted_passwords.remove(0);
            }
            self.salted_passwords.push((password, salting, salted));
        }
    }
}

fn scram_credential(image: &Image, hash: Hash, user: &str) -> Option<Credential> {
    let stored = image.scram.get(&ScramKey { mechanism: hash as i8, user: user.to_owned() })?;
    Some(Credential {
        salt: stored.salt.clone(),
        iterations: stored.iterations,
        stored_key: Secret::new(&*stored.stored_key),
        server_key: Secret::new(&*stored.server_key),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scram_exchange_keeps_a_replaced_credential_only_if_it_came_from_uncommitted_records() {
        let [own, leader] = [1, 2].map(|salt| {
            let mut image = Image::empty();
            let key = ScramKey { mechanism: Hash::Sha256 as i8, user: "node".into() };
            let credential = metadata::access::ScramCredential {
                salt: vec![salt],
                stored_key: vec![salt],
                server_key: vec![salt],
                iterations: 4096,
            };
            image.scram.insert(key, credential.into());
            image
        });
        let salt_of_proof = |uncommitted: Option<&Image>, committed: &Image| {
            let lookup = ScramLookup::default();
            assert_eq!(lookup.find(uncommitted, &own, Hash::Sha256, "node").unwrap().salt, [1]);
            lookup.find(None, committed, Hash::Sha256, "node").map(|credential| credential.salt)
        };
        assert_eq!(salt_of_proof(Some(&own), &leader), Some(vec![1]));
        assert_eq!(salt_of_proof(Some(&own), &Image::empty()), None);
        assert_eq!(salt_of_proof(None, &leader), Some(vec![2]));
    }

    #[test]
    fn a_config_provider_in_a_dynamic_jaas_entry_is_not_taken_for_the_password() {
        let entry = |password: &str| {
            let key = "listener.name.client.plain.sasl.jaas.config".to_owned();
            Props::from([(key, format!("M required user_app=\"{password}\";"))])
        };
        let reference = entry("${file:/etc/users:app}");
        let literal = entry("a:${b}");
        assert!(check_resolved(&reference, &literal, "").is_err());
        assert!(check_resolved(&literal, &reference, "").is_ok());
        assert!(check_resolved(&reference, &reference, "").is_ok(), "the file's values are resolved already");
    }
}
