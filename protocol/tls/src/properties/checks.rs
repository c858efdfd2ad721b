//! What must hold for any JKS file, certificate subject and mapping rule. The fuzz targets `jks`, `subject` and `rules` include this file.

use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use super::jks::Store;
use super::principal::{MappingRules, rfc2253};

/// No more comes out than went in, and a wrong password opens nothing.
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

/// The input is a name in DER. No value can pass for a further attribute in the printed name.
pub fn subject(bytes: &[u8]) {
    let Ok((_, name)) = X509Name::from_der(bytes) else { return };
    let text = rfc2253(&name);
    let (mut chars, mut commas_count, mut equals_count) = (text.chars(), 0, 0);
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
