//! Distinguished names, compared by meaning as Java's `X500Principal` compares them.
//!
//! In a PrintableString or UTF8String of a well-known attribute, the string type, case, Unicode form and
//! extra spaces do not count. Every other value is compared by its type and bytes.

use unicode_normalization::UnicodeNormalization;
use x509_parser::asn1_rs::Tag;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::super::principal::keyword;

/// The relative names from the least specific on, each with its attributes sorted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Name(Vec<Vec<Attribute>>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Attribute {
    Text { keyword: &'static str, folded: String },
    Bytes { oid: Vec<u8>, tag: u32, value: Vec<u8> },
}

impl Name {
    pub fn of(name: &X509Name<'_>) -> Self {
        let mut parts: Vec<Vec<_>> = name.iter().map(|rdn| rdn.iter().map(Attribute::of).collect()).collect();
        parts.iter_mut().for_each(|attributes| attributes.sort());
        Self(parts)
    }

    pub fn is_within(&self, subtree: &Self) -> bool {
        self.0.starts_with(&subtree.0)
    }
}

impl Attribute {
    fn of(attribute: &AttributeTypeAndValue<'_>) -> Self {
        let oid = attribute.attr_type();
        let value = attribute.attr_value();
        match (keyword(&oid.to_id_string()), value.tag(), str::from_utf8(value.data)) {
            (Some(keyword), Tag::PrintableString | Tag::Utf8String, Ok(text)) => {
                let words = text.trim_matches(|c| c <= ' ').split(' ').filter(|word| !word.is_empty());
                let text = words.collect::<Vec<_>>().join(" ");
                Self::Text { keyword, folded: text.to_uppercase().to_lowercase().nfkd().collect() }
            }
            (_, tag, _) => {
                Self::Bytes { oid: oid.as_bytes().to_vec(), tag: tag.0, value: value.data.to_vec() }
            }
        }
    }
}
