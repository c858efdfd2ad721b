//! Access control entries (CreateAcls, versions 1 to 3) and SCRAM credentials (AlterUserScramCredentials,
//! version 0) as records.
//!
//! Authentication and authorization happen elsewhere. UNKNOWN enum codes in an ACL never reach this module,
//! because they close the connection, as in Kafka.

use super::api::{ErrorMessageBudget, Response, own};
use super::topics::too_large;
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, Turn};
use crate::access::{Acl, ScramCredential, ScramKey};
use crate::authorizer::Host;
use crate::records::Record;
use protocol::client::alter_user_scram_credentials as scram;
use protocol::client::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse};
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use protocol::{ErrorCode, Uuid};
use security::sasl::scram::{Hash, ITERATIONS};
use security::secret::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const SALT_SIZE_MAX: usize = 1024;

impl Turn<'_> {
    // Access control entries.

    pub(super) fn check_authorizer(&self) -> Result<(), ApiError> {
        if self.settings.authorizer {
            return Ok(());
        }
        Err(ApiError::new(ErrorCode::SecurityDisabled, "No Authorizer is configured."))
    }

    pub(super) fn create_acls(&mut self, request: &CreateAclsRequest<'_>) -> Result<Outcome, ApiError> {
        self.check_authorizer()?;
        // ANY is valid only in filters. Kafka throws an exception on it, which fails the whole request.
        if request.creations.iter().any(is_for_any) {
            return Err(ApiError::bare(ErrorCode::UnknownServerError));
        }
        let mut records: Vec<Record> = Vec::new();
        let mut created = BTreeSet::new();
        let mut texts = ErrorMessageBudget::default();
        let mut results = Vec::with_capacity(request.creations.len());
        for creation in &request.creations {
            if let Err(error) = check_creation(creation, self.level().has_cidr_acls()) {
                results.push(AclCreationResult {
                    error_code: error.code.code(),
                    error_message: texts.of(Some(&error)),
                });
                continue;
            }
            let acl = Acl {
                resource_type: creation.resource_type,
                resource_name: creation.resource_name.to_string(),
                pattern_type: creation.resource_pattern_type,
                principal: creation.principal.to_string(),
                host: creation.host.to_string(),
                operation: creation.operation,
                permission: creation.permission_type,
            };
            let acl = Arc::new(acl);
            if !self.state().acl_index.contains(&acl) && created.insert(Arc::clone(&acl)) {
                if records.len() == RECORDS_PER_REQUEST_MAX {
                    return Err(too_large());
                }
                // The id must be unused, because a record with an existing id would replace that ACL.
                let mut id = Uuid::random(self.rng);
                while self.state().acls.contains_key(&id) {
                    id = Uuid::random(self.rng);
                }
                records.push(Record::Acl { id, acl });
            }
            results.push(AclCreationResult::default());
        }
        let response = CreateAclsResponse { results, ..Default::default() };
        Ok(Outcome { records, response: Response::CreateAcls(response) })
    }

    // SCRAM credentials.

    pub(super) fn alter_scram(
        &mut self,
        request: &scram::AlterUserScramCredentialsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        // Each user may have one change, across all mechanisms. A second change fails both.
        let mut changes: BTreeMap<&str, Result<Record, ApiError>> = BTreeMap::new();
        let twice = || {
            ApiError::new(
                ErrorCode::DuplicateResource,
                "A user credential cannot be altered twice in the same request",
            )
        };
        let deletions = request.deletions.iter().map(|d| (&*d.name, self.delete_scram(d)));
        let upsertions = request.upsertions.iter().map(|u| (&*u.name, self.upsert_scram(u)));
        for (user, change) in deletions.chain(upsertions) {
            changes
                .entry(user)
                .and_modify(|known| {
                    if known.is_ok() {
                        *known = Err(twice());
                    }
                })
                .or_insert(change);
        }
        let mut records = Vec::new();
        let mut texts = ErrorMessageBudget::default();
        let results = changes.into_iter().map(|(user, change)| scram::AlterUserScramCredentialsResult {
            user: own(user),
            error_code: change.as_ref().err().map_or(0, |r| r.code.code()),
            error_message: texts.of(change.map(|record| records.push(record)).err().as_ref()),
        });
        let results = results.collect();
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        let response = scram::AlterUserScramCredentialsResponse { results, ..Default::default() };
        Ok(Outcome { records, response: Response::AlterUserScramCredentials(response) })
    }

    fn check_scram(&self, user: &str, mechanism: i8) -> Result<ScramKey, ApiError> {
        if !self.level().has_scram() {
            let text = "The current metadata.version does not support SCRAM";
            return Err(ApiError::new(ErrorCode::UnsupportedVersion, text));
        }
        if user.is_empty() {
            return Err(ApiError::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
        }
        if Hash::by_code(mechanism).is_none() {
            return Err(ApiError::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"));
        }
        Ok(ScramKey { mechanism, user: user.to_owned() })
    }

    fn delete_scram(&self, requested: &scram::ScramCredentialDeletion<'_>) -> Result<Record, ApiError> {
        let key = self.check_scram(&requested.name, requested.mechanism)?;
        if !self.state().scram.contains_key(&key) {
            let text = "Attempt to delete a user credential that does not exist";
            return Err(ApiError::new(ErrorCode::ResourceNotFound, text));
        }
        Ok(Record::RemoveScram { key })
    }

    fn upsert_scram(&self, requested: &scram::ScramCredentialUpsertion<'_>) -> Result<Record, ApiError> {
        let key = self.check_scram(&requested.name, requested.mechanism)?;
        let unacceptable = |text: &'static str| Err(ApiError::new(ErrorCode::UnacceptableCredential, text));
        if requested.iterations < *ITERATIONS.start() {
            return unacceptable("Too few iterations");
        }
        if requested.iterations > *ITERATIONS.end() {
            return unacceptable("Too many iterations");
        }
        let hash = Hash::by_code(key.mechanism).expect("`check_scram` knows the mechanism");
        if requested.salt.len() > SALT_SIZE_MAX {
            return unacceptable("Salt is too long");
        }
        let (stored_key, server_key) = scram_keys(hash, &requested.salted_password);
        // A salted password is as long as the hash, or no client can authenticate with it.
        if requested.salted_password.len() != stored_key.len() {
            return unacceptable("Invalid salted password length");
        }
        let credential = ScramCredential {
            salt: requested.salt.to_vec(),
            stored_key,
            server_key,
            iterations: requested.iterations,
        };
        Ok(Record::ScramCredential { key, credential: Arc::new(credential) })
    }
}

/// Derives the stored key and the server key from a salted password (RFC 5802).
fn scram_keys(hash: Hash, salted_password: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let credential = hash.credential(&Secret::new(salted_password), &[], 0);
    (credential.stored_key.expose().to_vec(), credential.server_key.expose().to_vec())
}

fn is_for_any(creation: &AclCreation<'_>) -> bool {
    creation.resource_type == ResourceType::Any.code()
        || creation.operation == AclOperation::Any.code()
        || creation.permission_type == AclPermissionType::Any.code()
        || [PatternType::Any.code(), PatternType::Match.code()].contains(&creation.resource_pattern_type)
}

fn check_creation(creation: &AclCreation<'_>, has_cidr: bool) -> Result<(), ApiError> {
    let invalid = |text: &'static str| Err(ApiError::new(ErrorCode::InvalidRequest, text));
    if creation.resource_type == ResourceType::Cluster.code() && creation.resource_name != "kafka-cluster" {
        return invalid("The only valid name for the CLUSTER resource is kafka-cluster");
    }
    if creation.resource_name.is_empty() {
        return invalid("Invalid empty resource name");
    }
    let AclCreation { principal, host, .. } = creation;
    if !principal.contains(':') {
        return invalid("Could not parse principal: expected Type:name, such as User:alice");
    }
    if host.is_empty() {
        return invalid("The host must not be empty: use * for any host");
    }
    if host.contains('/') && !has_cidr {
        let text = "CIDR ranges in ACL hosts require metadata.version 4.4-IV1 or higher";
        return Err(ApiError::new(ErrorCode::UnsupportedVersion, text));
    }
    if host.contains('/') && Host::parse(host) == Host::Unmatched {
        return invalid("Invalid CIDR range: expected an address and a prefix length, such as 10.0.0.0/8");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len() / 2).map(|i| u8::from_str_radix(&hex[2 * i..2 * i + 2], 16).unwrap()).collect()
    }

    /// Salted passwords from requests to Kafka, and the keys it wrote to its log.
    #[test]
    fn scram_keys_are_those_that_kafka_stored() {
        let salted = "1a81127cfd3a427f1e9845943b30d6abeb43ca4e193852b378446a2f6433deaf";
        let (stored, server) = scram_keys(Hash::Sha256, &bytes(salted));
        assert_eq!(stored, bytes("991d01249866b708545b5bba5d1eaf8861f11ff25677a8bd7b3921118afb26d6"));
        assert_eq!(server, bytes("2c396660b1b31f3be5879d66b233046df9c8bd95a1821a1d6ce07d01ff3a0011"));
        let salted = "201f6b2701fb9e5010d2e82511d760da38f9a43f6cfacb1a699d94df23178c3c\
                      d3d09a99dae420c8886b1ecf8bc94415c5910e555c925f2b558be4cffdeae888";
        let (stored, server) = scram_keys(Hash::Sha512, &bytes(salted));
        let expected = "928e350a7cd1d01b368972b18ae12452ca9f606d137af8dd80da4c238c113480\
                        c5998d73a4f337843c221079e3d026468e7a44d080e35b9dfec806994ceb0ef0";
        assert_eq!(stored, bytes(expected));
        let expected = "1b286e841a521069cd2a8ffd42a4ee31cec4b0d1fe3d9affbe962d536ceb3fa1\
                        4e3c54aa001250ce75c1c63b509c6685af82cd7c71e1b6f44c091d30005a611a";
        assert_eq!(server, bytes(expected));
    }
}
