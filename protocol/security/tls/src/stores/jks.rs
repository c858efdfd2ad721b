//! Java's JKS format. No maintained crate reads a trust store without its password, or a password outside
//! ASCII.
//!
//! All numbers are big-endian: magic, version (1 or 2), entry count, the entries, and a SHA-1 digest that
//! covers the password. An entry is a tag (1 a key, 2 a trusted certificate), an alias and a time, then a
//! protected key with its chain, or one certificate. In version 2 a certificate has its type in front.

use rustls::pki_types::PrivateKeyDer;
use sha1::{Digest, Sha1};
use x509_parser::asn1_rs::{Any, FromDer};

use super::{Certificate, KeyEntry};

pub const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const DIGEST_SIZE: usize = 20;
/// A constant of the format, hashed between the password and the contents.
const DIGEST_SALT: &[u8] = b"Mighty Aphrodite";

pub struct Store<'a> {
    entries: Vec<Entry<'a>>,
}

struct Entry<'a> {
    protected_key: Option<&'a [u8]>,
    chain: Vec<Certificate>,
}

impl<'a> Store<'a> {
    /// Without a password the digest is not checked, as in Java.
    pub fn read(bytes: &'a [u8], password: Option<&str>) -> Result<Self, String> {
        const CORRUPT: &str = "the JKS file is truncated or corrupt";
        let mut reader = Reader(bytes);
        let entries = reader.entries().ok_or(CORRUPT)?;
        let contents = &bytes[..bytes.len() - reader.0.len()];
        let digest = reader.take(DIGEST_SIZE).ok_or(CORRUPT)?;
        match password {
            Some(password) if sha1(&[&utf16(password), DIGEST_SALT, contents]) != digest => {
                Err("the store password is wrong, or the file is corrupt".into())
            }
            _ => Ok(Self { entries }),
        }
    }

    pub fn trusted(self) -> Vec<Certificate> {
        self.entries.into_iter().filter_map(|entry| entry.chain.into_iter().next()).collect()
    }

    pub fn keys(self, password: &str) -> Result<Vec<KeyEntry>, String> {
        let keys = self.entries.into_iter().filter_map(|Entry { protected_key, chain }| {
            let key = unprotect(protected_key?, &utf16(password));
            Some(key.map(|key| KeyEntry { key: PrivateKeyDer::Pkcs8(key.into()), chain }))
        });
        keys.collect::<Option<_>>().ok_or_else(|| "the key password (ssl.key.password) is wrong".into())
    }
}

/// The octets of an EncryptedPrivateKeyInfo are a salt, the key XORed with a chain of digests, and a digest
/// of the key.
fn unprotect(protected: &[u8], password: &[u8]) -> Option<Vec<u8>> {
    let (_, info) = Any::from_der(protected).ok()?;
    let (after_algorithm, _) = Any::from_der(info.data).ok()?;
    let (_, octets) = Any::from_der(after_algorithm).ok()?;
    let (salt, rest) = octets.data.split_first_chunk::<DIGEST_SIZE>()?;
    let (encrypted, check) = rest.split_last_chunk::<DIGEST_SIZE>()?;
    let stream = std::iter::successors(Some(*salt), |last| Some(sha1(&[password, last]))).skip(1).flatten();
    let key: Vec<u8> = encrypted.iter().zip(stream).map(|(byte, mask)| byte ^ mask).collect();
    (sha1(&[password, &key]) == *check).then_some(key)
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> [u8; DIGEST_SIZE] {
    parts.iter().fold(Sha1::new(), |hash, part| hash.chain_update(part)).finalize().into()
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(&mut self) -> Option<Vec<Entry<'a>>> {
        self.take(MAGIC.len())?;
        let version = self.number(4).filter(|version| (1..=2).contains(version))?;
        let mut entries = Vec::new();
        for _ in 0..self.number(4)? {
            let tag = self.number(4)?;
            let _alias = self.sized(2)?;
            let _time = self.take(8)?;
            let (protected_key, count) = match tag {
                1 => (Some(self.sized(4)?), self.number(4)?),
                2 => (None, 1),
                _ => return None,
            };
            let mut chain = Vec::new();
            for _ in 0..count {
                if version == 2 {
                    self.sized(2)?;
                }
                chain.push(self.sized(4)?.to_vec().into());
            }
            entries.push(Entry { protected_key, chain });
        }
        Some(entries)
    }

    fn take(&mut self, size: usize) -> Option<&'a [u8]> {
        self.0.split_off(..size)
    }

    fn number(&mut self, size: usize) -> Option<usize> {
        Some(self.take(size)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Reads a length-prefixed byte string whose length field has `length_size` bytes.
    fn sized(&mut self, length_size: usize) -> Option<&'a [u8]> {
        let size = self.number(length_size)?;
        self.take(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_truncated_or_changed_store_loads_or_panics() {
        let bytes = include_bytes!("../../tests/data/server.jks");
        let load = |bytes: &[u8]| Store::read(bytes, Some("störe-secret"))?.keys("key-secret");
        assert_eq!(load(bytes).map(|keys| keys[0].chain.len()), Ok(2));
        for at in 0..bytes.len() {
            let mut changed = bytes.to_vec();
            changed[at] ^= 0x81;
            assert!(load(&bytes[..at]).is_err() && load(&changed).is_err(), "{at}");
            // Without the store password the store's digest is not checked, so the key's own digest must
            // detect the corruption.
            let keys = Store::read(&changed, None).and_then(|store| store.keys("key-secret"));
            assert!(keys.iter().flatten().all(|entry| entry.key == load(bytes).unwrap()[0].key), "{at}");
        }
    }
}
