//! What must hold for any JKS file, subject, certificate chain and mapping rule. The fuzz targets `jks`,
//! `subject`, `path` and `rules` include this file.

use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::x509::X509Name;

use super::jks::Store;
use super::path::revocation::Crl;
use super::path::{IsSigned, Usage, Validator};
use super::principal::{MappingRules, rfc2253};

/// Checks that the parsed entries are no larger than the input, and that a wrong password is rejected.
pub fn jks(bytes: &[u8]) {
    assert!(Store::read(bytes, Some("wrong")).is_err());
    let Ok(store) = Store::read(bytes, None) else { return };
    assert!(store.trusted().iter().map(|certificate| certificate.len()).sum::<usize>() <= bytes.len());
    let keys = |password| Store::read(bytes, None).and_then(|store| store.keys(password)).unwrap_or_default();
    assert!(keys("wrong").is_empty());
    let sizes = keys("key-secret").into_iter().map(|entry| {
        entry.key.secret_der().len() + entry.chain.iter().map(|certificate| certificate.len()).sum::<usize>()
    });
    assert!(sizes.sum::<usize>() <= bytes.len());
}

/// The input is a distinguished name in DER. Checks that values are escaped, so that none can be mistaken for
/// another attribute in the printed name.
pub fn subject(bytes: &[u8]) {
    let Ok((_, name)) = X509Name::from_der(bytes) else { return };
    let text = rfc2253(&name);
    let mut chars = text.chars();
    let mut commas_count = 0;
    let mut equals_count = 0;
    while let Some(c) = chars.next() {
        match c {
            '\\' => assert!(chars.next().is_some(), "{text:?}"),
            ',' => commas_count += 1,
            '=' => equals_count += 1,
            _ => {}
        }
    }
    assert_eq!(commas_count, name.iter().count().saturating_sub(1), "{text:?}");
    assert_eq!(equals_count, name.iter_attributes().count(), "{text:?}");
    assert!(!text.contains('\0'), "{text:?}");
}

/// The input is the rules, a line feed and a subject. The first rule that matches decides, whatever follows.
pub fn rules(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (rules, subject) = text.split_once('\n').unwrap_or((&text, "CN=a"));
    let Ok(parsed) = MappingRules::parse(rules) else { return };
    let name = parsed.apply(subject);
    if let Ok(longer) = MappingRules::parse(&format!("{rules},DEFAULT")) {
        let fallback = longer.apply(subject);
        assert!(fallback == name || (name.is_none() && fallback.as_deref() == Some(subject)), "{text:?}");
    }
}

/// The input is certificates and CRLs in DER. Signatures are taken as valid, so that changed fields reach the
/// rules.
pub fn path(mut bytes: &[u8]) {
    const NOW_S: i64 = 1_800_000_000;
    let mut certificates = Vec::new();
    let mut crls = Vec::new();
    while let Ok((rest, _)) = Any::from_der(bytes) {
        let der = &bytes[..bytes.len() - rest.len()];
        certificates.extend(X509Certificate::from_der(der).map(|(_, certificate)| certificate));
        crls.extend(Crl::parse(der));
        bytes = rest;
    }
    let [own, chain @ .., anchor] = &certificates[..] else { return };
    let anchors = std::slice::from_ref(anchor);
    let valid: IsSigned = |_, _, _, _| true;
    let wrong: IsSigned = |_, _, _, _| false;
    for usage in [Usage::Client, Usage::Server] {
        let plain = Validator { usage, now_s: NOW_S, crls: &[], is_signed: valid };
        let passes = |validator: Validator<'_>| validator.search(own, chain, anchors).is_ok();
        assert!(plain.search(own, &certificates[1..], &[]).is_err());
        assert!(!passes(Validator { is_signed: wrong, ..plain }));
        assert!(!passes(Validator { now_s: own.validity().not_after.timestamp() + 1, ..plain }));
        let passes_with_crls = passes(Validator { crls: &crls, ..plain });
        assert!(passes(plain) || !passes_with_crls);
    }
}
