//! Verifies signatures that Java accepts and webpki has no algorithm for, such as RSA-PSS with any salt
//! length.
//!
//! AWS-LC has them but its Rust wrapper does not offer them, so this file calls the C functions.
//!
//! Invariant: MD5, SHA-1, RSA and DSA keys below 2048 bits, and curves that Java lacks never verify.

use std::ffi::c_int;
use std::ptr::{null, null_mut};

use aws_lc_sys as lc;
use rustls::SignatureScheme;
use x509_parser::asn1_rs::{Oid, oid};
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

/// `rsa_pss_pss_sha256`, `384` and `512` (RFC 8446, 4.2.3), for a key that is itself of type RSA-PSS.
pub const PSS_KEY_SCHEMES: [SignatureScheme; 3] =
    [SignatureScheme::Unknown(0x0809), SignatureScheme::Unknown(0x080a), SignatureScheme::Unknown(0x080b)];
/// P-256, P-384 and P-521.
const CURVES: [Oid<'static>; 3] = [oid!(1.2.840.10045.3.1.7), oid!(1.3.132.0.34), oid!(1.3.132.0.35)];
const MODULUS_BITS_MIN: c_int = 2048;

type Digest = unsafe extern "C" fn() -> *const lc::EVP_MD;

/// In the order of their OIDs, from 2.16.840.1.101.3.4.2.1 on.
const DIGESTS: [Digest; 10] = [
    lc::EVP_sha256,
    lc::EVP_sha384,
    lc::EVP_sha512,
    lc::EVP_sha224,
    lc::EVP_sha512_224,
    lc::EVP_sha512_256,
    lc::EVP_sha3_224,
    lc::EVP_sha3_256,
    lc::EVP_sha3_384,
    lc::EVP_sha3_512,
];

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(Digest),
    Pss { digest: Digest, mask: Digest, salt_size: c_int },
    Dsa(Digest),
    Ecdsa(Digest),
    Ed25519,
}

/// Whether the owner of the key has signed a certificate or a CRL.
pub fn is_signed(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: &AlgorithmIdentifier<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    Algorithm::of(algorithm).is_some_and(|it| it.verifies(key, message, signature))
}

/// Verifies a handshake signature; `None` if the scheme is not one of [`PSS_KEY_SCHEMES`].
pub fn is_signed_with_pss_key(
    key: &SubjectPublicKeyInfo<'_>,
    scheme: SignatureScheme,
    message: &[u8],
    signature: &[u8],
) -> Option<bool> {
    let index = PSS_KEY_SCHEMES.iter().position(|known| *known == scheme)?;
    let digest = DIGESTS[index];
    let salt_size = [32, 48, 64][index];
    Some(Algorithm::Pss { digest, mask: digest, salt_size }.verifies(key, message, signature))
}

impl Algorithm {
    fn of(identifier: &AlgorithmIdentifier<'_>) -> Option<Self> {
        let sha3 = &DIGESTS[6..];
        Some(match arcs(&identifier.algorithm)?[..] {
            [1, 2, 840, 113_549, 1, 1, 10] => {
                let parameters = RsaSsaPssParams::try_from(identifier.parameters.as_ref()?).ok()?;
                Self::Pss {
                    digest: digest(parameters.hash_algorithm_oid())?,
                    mask: mask_digest(&parameters)?,
                    salt_size: parameters.salt_length().try_into().ok()?,
                }
            }
            [1, 2, 840, 113_549, 1, 1, arc @ 11..=16] => Self::Rsa(DIGESTS[arc - 11]),
            [1, 2, 840, 10_045, 4, 3, 1] => Self::Ecdsa(lc::EVP_sha224),
            [1, 2, 840, 10_045, 4, 3, arc @ 2..=4] => Self::Ecdsa(DIGESTS[arc - 2]),
            [2, 16, 840, 1, 101, 3, 4, 3, 2] => Self::Dsa(lc::EVP_sha256),
            [2, 16, 840, 1, 101, 3, 4, 3, arc @ 9..=12] => Self::Ecdsa(sha3[arc - 9]),
            [2, 16, 840, 1, 101, 3, 4, 3, arc @ 13..=16] => Self::Rsa(sha3[arc - 13]),
            [1, 3, 101, 112] => Self::Ed25519,
            _ => return None,
        })
    }

    fn fits(self, key: &SubjectPublicKeyInfo<'_>, kind: c_int, bits: c_int) -> bool {
        match (self, kind) {
            (Self::Rsa(_), lc::EVP_PKEY_RSA)
            | (Self::Pss { .. }, lc::EVP_PKEY_RSA | lc::EVP_PKEY_RSA_PSS)
            | (Self::Dsa(_), lc::EVP_PKEY_DSA) => bits >= MODULUS_BITS_MIN,
            (Self::Ecdsa(_), lc::EVP_PKEY_EC) => {
                let curve = key.algorithm.parameters.as_ref().and_then(|it| it.as_oid().ok());
                curve.is_some_and(|curve| CURVES.contains(&curve))
            }
            (Self::Ed25519, lc::EVP_PKEY_ED25519) => true,
            _ => false,
        }
    }

    fn verifies(self, info: &SubjectPublicKeyInfo<'_>, message: &[u8], signature: &[u8]) -> bool {
        let mut input = lc::CBS { data: info.raw.as_ptr(), len: info.raw.len() };
        // SAFETY: the slices outlive the calls, which only read them. `key` and `context` are used only if
        // they are not null, and are freed once, which null allows too. `options` belongs to `context`, and
        // is used only after the call that sets it has succeeded. Digests are static.
        unsafe {
            lc::CRYPTO_library_init();
            let key = lc::EVP_parse_public_key(&raw mut input);
            let context = lc::EVP_MD_CTX_new();
            let digest = match self {
                Self::Rsa(digest) | Self::Pss { digest, .. } | Self::Dsa(digest) | Self::Ecdsa(digest) => {
                    digest()
                }
                Self::Ed25519 => null(),
            };
            let mut options = null_mut();
            let is_valid = !key.is_null()
                && !context.is_null()
                && self.fits(info, lc::EVP_PKEY_id(key), lc::EVP_PKEY_bits(key))
                && lc::EVP_DigestVerifyInit(context, &raw mut options, digest, null_mut(), key) == 1
                && match self {
                    Self::Pss { mask, salt_size, .. } => {
                        lc::EVP_PKEY_CTX_set_rsa_padding(options, lc::RSA_PKCS1_PSS_PADDING) == 1
                            && lc::EVP_PKEY_CTX_set_rsa_mgf1_md(options, mask()) == 1
                            && lc::EVP_PKEY_CTX_set_rsa_pss_saltlen(options, salt_size) == 1
                    }
                    _ => true,
                }
                && lc::EVP_DigestVerify(
                    context,
                    signature.as_ptr(),
                    signature.len(),
                    message.as_ptr(),
                    message.len(),
                ) == 1;
            lc::EVP_MD_CTX_free(context);
            lc::EVP_PKEY_free(key);
            lc::ERR_clear_error();
            is_valid
        }
    }
}

/// MGF1 needs no collision resistance, and its default is SHA-1.
fn mask_digest(parameters: &RsaSsaPssParams<'_>) -> Option<Digest> {
    let hash = parameters.mask_gen_algorithm().ok()?.hash;
    if hash == oid!(1.3.14.3.2.26) { Some(lc::EVP_sha1) } else { digest(&hash) }
}

fn digest(oid: &Oid<'_>) -> Option<Digest> {
    let [2, 16, 840, 1, 101, 3, 4, 2, arc @ 1..=10] = arcs(oid)?[..] else { return None };
    DIGESTS.get(arc - 1).copied()
}

fn arcs(oid: &Oid<'_>) -> Option<Vec<usize>> {
    oid.iter()?.map(|arc| arc.try_into().ok()).collect()
}
