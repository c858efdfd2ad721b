//! The RSA key pairs that wrap each segment's data key: OAEP with SHA3-512 as the hash and in MGF1, and an
//! empty label.
//!
//! AWS-LC has this pairing but its Rust wrapper does not offer it, so this file calls the C functions.

use std::collections::BTreeMap;
use std::ptr::{NonNull, null_mut};

use aws_lc_sys as lc;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivatePkcs8KeyDer, SubjectPublicKeyInfoDer};

use crate::failure::{Failure, Outcome};
use crate::options::Options;

/// The RSA key pairs. The active pair wraps new data keys, and every listed pair can unwrap.
pub struct KeyRing {
    /// `None` if encryption is off. Segments that were encrypted earlier stay readable while their pair is
    /// listed.
    active: Option<(String, Key)>,
    private: BTreeMap<String, Key>,
}

impl KeyRing {
    /// `options` are those under `encryption.`.
    pub fn read(options: &Options<'_>) -> Result<Self, String> {
        let is_enabled = options.flag("enabled")? == Some(true);
        let active_id = is_enabled.then(|| options.required("key.pair.id")).transpose()?;
        let mut ring = Self { active: None, private: BTreeMap::new() };
        for id in options.list("key.pairs") {
            match read_pair(&options.under(&format!("key.pairs.{id}."))) {
                Ok((public, private)) => {
                    ring.private.insert(id.to_owned(), private);
                    if active_id == Some(id) {
                        ring.active = Some((id.to_owned(), public));
                    }
                }
                Err(error) if is_enabled => return Err(error),
                // The error is ignored, because the plugin does not read the key files while encryption is
                // off.
                Err(_) => {}
            }
        }
        if is_enabled && ring.active.is_none() {
            return Err(options.error("key.pair.id", "must be one of encryption.key.pairs"));
        }
        Ok(ring)
    }

    pub fn is_enabled(&self) -> bool {
        self.active.is_some()
    }

    /// Encrypts a data key with the active key pair, and returns the value for the manifest's `dataKey`.
    pub fn wrap(&self, data_key: &[u8]) -> Option<String> {
        let (id, public) = self.active.as_ref()?;
        Some(format!("{id}:{}", STANDARD.encode(public.apply(Direction::Encrypt, data_key)?)))
    }

    pub fn unwrap(&self, wrapped: &str) -> Outcome<Vec<u8>> {
        let invalid = || Failure::corrupt("the manifest's data key is invalid");
        let (id, encoded) = wrapped.rsplit_once(':').ok_or_else(invalid)?;
        let encrypted = STANDARD.decode(encoded).map_err(|_| invalid())?;
        let failure = |cause: &str| Failure::corrupt(format_args!("the key pair {id:.64} {cause}"));
        let private = self.private.get(id).ok_or_else(|| failure("is not in encryption.key.pairs"))?;
        private.apply(Direction::Decrypt, &encrypted).ok_or_else(|| failure("does not decrypt the data key"))
    }
}

fn read_pair(options: &Options<'_>) -> Result<(Key, Key), String> {
    let file = |key: &str| {
        let path = options.required(key)?;
        std::fs::read(path).map_err(|error| options.error(key, format_args!("{path}: {error}")))
    };
    let public = SubjectPublicKeyInfoDer::from_pem_slice(&file("public.key.file")?)
        .ok()
        .and_then(|der| Key::parse(der.as_ref(), Direction::Encrypt))
        .ok_or_else(|| options.error("public.key.file", "must hold an RSA key as PEM, `BEGIN PUBLIC KEY`"))?;
    let private = PrivatePkcs8KeyDer::from_pem_slice(&file("private.key.file")?)
        .ok()
        .and_then(|der| Key::parse(der.secret_pkcs8_der(), Direction::Decrypt))
        .ok_or_else(|| options.error("private.key.file", "must hold an RSA key as unencrypted PKCS#8 PEM"))?;
    // Test that the public and the private key match. Otherwise segments would be written that can never be
    // decrypted.
    let probe = [7; 32];
    let back = public.apply(Direction::Encrypt, &probe).and_then(|it| private.apply(Direction::Decrypt, &it));
    if back.as_deref() != Some(&probe[..]) {
        return Err(options.error("private.key.file", "does not match the public key, or is too short"));
    }
    Ok((public, private))
}

#[derive(Clone, Copy)]
enum Direction {
    Encrypt,
    Decrypt,
}

/// A public or a private key.
struct Key(NonNull<lc::EVP_PKEY>);

// SAFETY: the key is never changed, and AWS-LC allows concurrent use of such a key.
unsafe impl Send for Key {}
// SAFETY: as above.
unsafe impl Sync for Key {}

impl Key {
    fn parse(der: &[u8], direction: Direction) -> Option<Self> {
        aws_lc_rs::init();
        let mut input = lc::CBS { data: der.as_ptr(), len: der.len() };
        // SAFETY: `input` points into `der`, which outlives the calls. The result is null or a key that the
        // caller owns.
        let key = Self(NonNull::new(unsafe {
            match direction {
                Direction::Encrypt => lc::EVP_parse_public_key(&raw mut input),
                Direction::Decrypt => lc::EVP_parse_private_key(&raw mut input),
            }
        })?);
        // SAFETY: the key is valid.
        (unsafe { lc::EVP_PKEY_id(key.0.as_ptr()) } == lc::EVP_PKEY_RSA).then_some(key)
    }

    fn apply(&self, direction: Direction, input: &[u8]) -> Option<Vec<u8>> {
        // SAFETY: the key is valid.
        let mut len = usize::try_from(unsafe { lc::EVP_PKEY_size(self.0.as_ptr()) }).ok()?;
        let mut output = vec![0; len];
        // SAFETY: the key is valid. The result is null or a context that the caller owns.
        let context = NonNull::new(unsafe { lc::EVP_PKEY_CTX_new(self.0.as_ptr(), null_mut()) })?.as_ptr();
        // SAFETY: the context is valid until it is freed, once. At most `len` bytes are written to `output`,
        // and `len` is set to their number.
        let is_done = unsafe {
            let to = output.as_mut_ptr();
            let from = input.as_ptr();
            let began = match direction {
                Direction::Encrypt => lc::EVP_PKEY_encrypt_init(context),
                Direction::Decrypt => lc::EVP_PKEY_decrypt_init(context),
            };
            let is_done = began == 1
                && lc::EVP_PKEY_CTX_set_rsa_padding(context, lc::RSA_PKCS1_OAEP_PADDING) == 1
                && lc::EVP_PKEY_CTX_set_rsa_oaep_md(context, lc::EVP_sha3_512()) == 1
                && lc::EVP_PKEY_CTX_set_rsa_mgf1_md(context, lc::EVP_sha3_512()) == 1
                && match direction {
                    Direction::Encrypt => lc::EVP_PKEY_encrypt(context, to, &raw mut len, from, input.len()),
                    Direction::Decrypt => lc::EVP_PKEY_decrypt(context, to, &raw mut len, from, input.len()),
                } == 1;
            lc::EVP_PKEY_CTX_free(context);
            lc::ERR_clear_error();
            is_done
        };
        output.truncate(len);
        is_done.then_some(output)
    }
}

impl Drop for Key {
    fn drop(&mut self) {
        // SAFETY: the key is valid, and nothing uses it afterwards.
        unsafe { lc::EVP_PKEY_free(self.0.as_ptr()) };
    }
}
