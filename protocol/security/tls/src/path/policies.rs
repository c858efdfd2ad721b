//! Certificate policies (RFC 5280, 6.1) for a verifier that accepts any policy, as Java's trust manager does.
//!
//! Such a verifier only needs to know whether the policy tree is empty. So the state is the set of policies
//! that its deepest level expects, which cannot grow exponentially as the tree can.

use std::collections::BTreeSet;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, PolicyMapping};

use super::{POLICIES, Rejection, extension, is_self_issued, parsed_extensions};

const ANY_POLICY: &[u8] = &[0x55, 29, POLICIES, 0];

type Policies<'a> = BTreeSet<&'a [u8]>;

/// The path starts with the peer's own certificate.
pub fn check(path: &[&X509Certificate<'_>]) -> Result<(), Rejection> {
    let mut expected = Policies::from([ANY_POLICY]);
    // How many more certificates may lack a policy, map policies, and use anyPolicy.
    let [mut explicit, mut mapping, mut any] = [u32::MAX; 3];
    for (depth, certificate) in path.iter().enumerate().rev() {
        let is_issuer = depth > 0;
        let is_rollover = is_self_issued(certificate);
        expected = asserted(certificate, &expected, any > 0 || (is_issuer && is_rollover))?;
        let may_map = mapping > 0;
        if !is_rollover {
            [explicit, mapping, any] = [explicit, mapping, any].map(|count| count.saturating_sub(1));
        }
        for extension in parsed_extensions(certificate) {
            match extension {
                ParsedExtension::PolicyMappings(it) if is_issuer && !expected.is_empty() => {
                    expected = mapped(&expected, &it.mappings, may_map)?;
                }
                ParsedExtension::PolicyConstraints(it) => {
                    explicit = explicit.min(it.require_explicit_policy.unwrap_or(u32::MAX));
                    mapping = mapping.min(it.inhibit_policy_mapping.unwrap_or(u32::MAX));
                }
                ParsedExtension::InhibitAnyPolicy(it) => any = any.min(it.skip_certs),
                _ => {}
            }
        }
    }
    if explicit == 0 && expected.is_empty() {
        return Err(Rejection::Rule("the chain lacks a certificate policy that one of its CAs requires"));
    }
    Ok(())
}

/// Returns the policies in `expected` that the certificate asserts.
fn asserted<'a>(
    certificate: &'a X509Certificate<'_>,
    expected: &Policies<'a>,
    allows_any: bool,
) -> Result<Policies<'a>, Rejection> {
    let mut valid = Policies::new();
    let Some(extension) = extension(certificate, POLICIES).filter(|_| !expected.is_empty()) else {
        return Ok(valid);
    };
    let ParsedExtension::CertificatePolicies(policies) = extension.parsed_extension() else {
        return Ok(valid);
    };
    let (any, named): (Vec<_>, Vec<_>) =
        policies.iter().partition(|it| it.policy_id.as_bytes() == ANY_POLICY);
    if extension.critical && named.iter().any(|it| it.policy_qualifiers.is_some()) {
        return Err(Rejection::Rule("a critical certificate policy has qualifiers"));
    }
    let ids = named.into_iter().map(|it| it.policy_id.as_bytes());
    valid.extend(ids.filter(|id| expected.contains(id) || expected.contains(ANY_POLICY)));
    if allows_any && !any.is_empty() {
        valid.extend(expected);
    }
    Ok(valid)
}

fn mapped<'a>(
    valid: &Policies<'a>,
    mappings: &'a [PolicyMapping<'_>],
    may_map: bool,
) -> Result<Policies<'a>, Rejection> {
    let mut unmapped = valid.clone();
    let mut targets = Policies::new();
    for mapping in mappings {
        let from = mapping.issuer_domain_policy.as_bytes();
        let to = mapping.subject_domain_policy.as_bytes();
        if from == ANY_POLICY || to == ANY_POLICY {
            return Err(Rejection::Rule("a CA maps a certificate policy to or from anyPolicy"));
        }
        unmapped.remove(from);
        if may_map && (valid.contains(from) || valid.contains(ANY_POLICY)) {
            targets.insert(to);
        }
    }
    Ok(&unmapped | &targets)
}
