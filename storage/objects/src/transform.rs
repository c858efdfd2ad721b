//! The chunk encoding of Aiven's plugin: compression into one zstd frame, then AES-256-GCM, stored as nonce,
//! ciphertext and tag.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::rand;

use crate::failure::{Failure, Outcome};
use crate::manifest::Encryption;
use crate::rsa::KeyRing;

const TAG_LEN: usize = 16;
pub const ENCRYPTION_OVERHEAD: usize = NONCE_LEN + TAG_LEN;
/// zstd's default, which the plugin uses.
pub const ZSTD_LEVEL: i32 = 3;

/// How the chunks of one segment are stored.
#[derive(Default)]
pub struct Transform {
    pub is_compressed: bool,
    pub cipher: Option<Cipher>,
}

/// A segment's data key and associated data.
pub struct Cipher {
    key: LessSafeKey,
    aad: Vec<u8>,
}

impl Transform {
    pub fn is_identity(&self) -> bool {
        !self.is_compressed && self.cipher.is_none()
    }

    /// The maximum stored size of a chunk of `len` bytes.
    pub fn stored_len_max(len: usize) -> usize {
        zstd::zstd_safe::compress_bound(len) + ENCRYPTION_OVERHEAD
    }

    /// Writes the stored form of `chunk` to the start of `out`, which has [`Self::stored_len_max`] bytes;
    /// returns its length.
    pub fn encode(&self, chunk: &[u8], out: &mut [u8]) -> Outcome<usize> {
        let body = &mut out[if self.cipher.is_some() { NONCE_LEN } else { 0 }..];
        let len = if self.is_compressed {
            // Compressing in one call puts the content size into the frame, which the plugin needs.
            zstd::bulk::compress_to_buffer(chunk, body, ZSTD_LEVEL).map_err(Failure::unavailable)?
        } else {
            body[..chunk.len()].copy_from_slice(chunk);
            chunk.len()
        };
        let Some(cipher) = &self.cipher else { return Ok(len) };
        cipher.seal(&mut out[..len + ENCRYPTION_OVERHEAD])?;
        Ok(len + ENCRYPTION_OVERHEAD)
    }

    /// Decodes a stored chunk, which must fill `out` exactly. `stored` is overwritten in the process.
    pub fn decode(&self, stored: &mut [u8], out: &mut [u8]) -> Outcome<()> {
        let body = match &self.cipher {
            Some(cipher) => cipher.open(stored)?,
            None => &*stored,
        };
        if self.is_compressed {
            let len = zstd::bulk::decompress_to_buffer(body, out);
            return match len.is_ok_and(|len| len == out.len()) {
                true => Ok(()),
                false => Err(Failure::corrupt("a chunk does not decompress to its size")),
            };
        }
        if body.len() != out.len() {
            return Err(Failure::corrupt("a chunk does not have the size that the manifest gives"));
        }
        out.copy_from_slice(body);
        Ok(())
    }
}

impl Cipher {
    /// A fresh key, and its entry for the manifest.
    pub fn generate(keys: &KeyRing) -> Outcome<(Self, Encryption)> {
        let key = random::<32>()?;
        let aad = random::<32>()?.to_vec();
        let data_key =
            keys.wrap(&key).ok_or_else(|| Failure::unavailable("the data key cannot be wrapped"))?;
        Ok((Self::new(&key, aad.clone())?, Encryption { data_key, aad }))
    }

    pub fn recover(keys: &KeyRing, encryption: &Encryption) -> Outcome<Self> {
        Self::new(&keys.unwrap(&encryption.data_key)?, encryption.aad.clone())
    }

    fn new(key: &[u8], aad: Vec<u8>) -> Outcome<Self> {
        let key = UnboundKey::new(&AES_256_GCM, key)
            .map_err(|_| Failure::corrupt("the data key is not 256 bits"))?;
        Ok(Self { key: LessSafeKey::new(key), aad })
    }

    /// An index as one encrypted chunk.
    pub fn encrypt(&self, plain: &[u8]) -> Outcome<Vec<u8>> {
        let mut chunk = [&[0; NONCE_LEN][..], plain, &[0; TAG_LEN][..]].concat();
        self.seal(&mut chunk)?;
        Ok(chunk)
    }

    /// Encrypts in place. `chunk` has space for the nonce at its start and for the tag at its end.
    fn seal(&self, chunk: &mut [u8]) -> Outcome<()> {
        let nonce = random::<NONCE_LEN>()?;
        let tag_at = chunk.len() - TAG_LEN;
        let unique = Nonce::assume_unique_for_key(nonce);
        let aad = Aad::from(&self.aad);
        let tag = self.key.seal_in_place_separate_tag(unique, aad, &mut chunk[NONCE_LEN..tag_at]);
        let tag = tag.map_err(|_| Failure::unavailable("a chunk cannot be encrypted"))?;
        chunk[..NONCE_LEN].copy_from_slice(&nonce);
        chunk[tag_at..].copy_from_slice(tag.as_ref());
        Ok(())
    }

    /// Decrypts in place.
    pub fn open<'a>(&self, chunk: &'a mut [u8]) -> Outcome<&'a [u8]> {
        let failure = || Failure::corrupt("a chunk fails authentication");
        let (nonce, rest) = chunk.split_first_chunk_mut::<NONCE_LEN>().ok_or_else(failure)?;
        match self.key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(&self.aad), rest) {
            Ok(plain) => Ok(plain),
            Err(_) => Err(failure()),
        }
    }
}

pub fn random<const N: usize>() -> Outcome<[u8; N]> {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).map_err(|_| Failure::unavailable("the system has no random numbers"))?;
    Ok(bytes)
}
