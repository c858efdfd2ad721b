//! Checks that the client certificates in `tests/data/paths` are accepted and rejected as by the JDK, at a
//! fixed time.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::UnixTime;
use rustls::server::danger::ClientCertVerifier;

use crate::path::revocation::first_expiry_s;
use crate::stores::{self, Certificate};
use crate::verifier::{Trust, Verifier};
use crate::{CRL_LOCATION, Settings};

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/paths");

/// For each case: whether Java accepts the chain, and the names of the chain and of the trusted certificate.
fn cases() -> impl Iterator<Item = (bool, &'static str)> {
    let lines = include_str!("../tests/data/paths/verdicts.txt").lines();
    lines.map(|line| line.split_once(' ').unwrap()).map(|(verdict, names)| (verdict == "accepted", names))
}

fn certificates(names: &str) -> Vec<Certificate> {
    let all = include_str!("../tests/data/paths/certificates.txt");
    let find = |name| all.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap();
    names.split(' ').map(|name| STANDARD.decode(find(name)).unwrap().into()).collect()
}

fn verify(mut chain: Vec<Certificate>, crls: &str) -> Result<(), String> {
    let files = Vec::from_iter(crls.split_whitespace().map(|name| format!("{DATA}/{name}.crl"))).join(",");
    let settings = Settings::of_client(&|key| (key == CRL_LOCATION).then_some(files.as_str()))?;
    let crls = settings.crl_files.iter().flat_map(|file| stores::crls(file).unwrap()).collect();
    let trust = Trust { certificates: Vec::from_iter(chain.pop()), crls, load_error: None };
    let verifier =
        Verifier::new(trust, &settings, aws_lc_rs::default_provider().signature_verification_algorithms);
    let now = UnixTime::since_unix_epoch(Duration::from_hours(500000));
    verifier.verify_client_cert(&chain[0], &chain[1..], now).map(drop).map_err(|error| error.to_string())
}

#[test]
fn a_client_certificate_gets_the_verdict_of_the_jdk() {
    let verdicts = cases().map(|(is_accepted, names)| (is_accepted, names, verify(certificates(names), "")));
    let wrong: Vec<_> = verdicts.filter(|(is_accepted, _, ours)| *is_accepted != ours.is_ok()).collect();
    assert!(cases().count() > 200 && wrong.is_empty(), "{wrong:?}");
}

#[test]
fn a_wrong_signature_anywhere_in_a_chain_rejects_it() {
    for (_, names) in cases().filter(|(is_accepted, _)| *is_accepted) {
        for index in 0..names.matches(' ').count() {
            let mut chain = certificates(names);
            let mut der = chain[index].to_vec();
            *der.last_mut().unwrap() ^= 1;
            chain[index] = der.into();
            assert!(verify(chain, "").is_err(), "{index} of {names}");
        }
    }
}

#[test]
fn each_certificate_of_a_client_needs_a_current_crl_that_does_not_list_it() {
    for (names, crls, expected) in [
        ("plain team root", "root team", "accepted"),
        ("plain team root", "root expired team", "accepted"),
        ("plain team printable", "root team", "accepted"),
        ("plain team", "team", "accepted"),
        ("plain team root", "root team revokes-plain", "Revoked"),
        ("plain team printable", "revokes-team team", "Revoked"),
        ("plain team", "revokes-team team", "Revoked"),
        ("plain plain", "revokes-plain", "Revoked"),
        ("plain team root", "team", "has no CRL"),
        ("plain team root", "root other-key", "has no CRL"),
        ("plain team root", "root expired", "has expired"),
    ] {
        let verdict = verify(certificates(names), crls).err().unwrap_or_else(|| "accepted".to_owned());
        assert!(verdict.contains(expected), "{names} with {crls}: {verdict}");
    }
}

#[test]
fn the_earliest_crl_expiry_ignores_superseded_crls() {
    let expiry = |names: &[&str]| {
        let files = Vec::from_iter(names.iter().map(|name| format!("{DATA}/{name}.crl"))).join(",");
        let settings = Settings::of_client(&|key| (key == CRL_LOCATION).then_some(files.as_str())).unwrap();
        first_expiry_s(&Vec::from_iter(settings.crl_files.iter().flat_map(|it| stores::crls(it).unwrap())))
    };
    assert!(expiry(&["root", "expired"]).unwrap() < 1_600_000_000);
    assert!(expiry(&["root", "expired", "team"]).unwrap() > 30_000_000_000);
}
