//! PEM files and inline PEM values. A properties file joins continued lines, so any white space may stand for
//! a line end.
//!
//! Keys are PKCS#8 (plain, PBES2 or PBE-SHA1-3DES), PKCS#1 or SEC1. The first certificate is the key's own.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use rustls::pki_types::PrivateKeyDer;
use x509_parser::asn1_rs::{Any, FromDer, oid};
use x509_parser::x509::AlgorithmIdentifier;

use super::{Certificate, KeyEntry};

const ITERATIONS_MAX: i32 = 10_000_000;

pub fn certificates(bytes: &[u8]) -> Result<Vec<Certificate>, String> {
    Ok(labelled(bytes, "CERTIFICATE")?.into_iter().map(Into::into).collect())
}

pub fn labelled(bytes: &[u8], wanted: &str) -> Result<Vec<Vec<u8>>, String> {
    Ok(blocks(bytes)?.into_iter().filter(|(label, _)| label == wanted).map(|(_, der)| der).collect())
}

pub fn key(bytes: &[u8], password: Option<&str>) -> Result<KeyEntry, String> {
    let mut keys = blocks(bytes)?.into_iter().filter(|(label, _)| label.ends_with("PRIVATE KEY"));
    let (Some((label, der)), None) = (keys.next(), keys.next()) else {
        return Err("it must have exactly one private key".into());
    };
    let key = match &*label {
        "PRIVATE KEY" => PrivateKeyDer::Pkcs8(der.into()),
        "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(der.into()),
        "EC PRIVATE KEY" => PrivateKeyDer::Sec1(der.into()),
        "ENCRYPTED PRIVATE KEY" => {
            let password = password.ok_or("the key is encrypted, and ssl.key.password is not set")?;
            PrivateKeyDer::Pkcs8(decrypt(&der, password)?.into())
        }
        _ => return Err("the private key is not PKCS#8, PKCS#1 or SEC1".into()),
    };
    Ok(KeyEntry { key, chain: certificates(bytes)? })
}

/// The label and the bytes of each block. Text between blocks is ignored.
fn blocks(bytes: &[u8]) -> Result<Vec<(String, Vec<u8>)>, String> {
    let text = String::from_utf8_lossy(bytes);
    let block = |text: &str| {
        let (label, rest) = text.split_once("-----").ok_or("a PEM header is not closed")?;
        let (body, _) = rest.split_once("-----END").ok_or("a PEM block has no END line")?;
        if body.contains("Proc-Type:") {
            return Err(
                "the key has OpenSSL's legacy encryption; convert it with openssl pkcs8 -topk8".to_owned()
            );
        }
        let der = STANDARD.decode(body.split_whitespace().collect::<String>());
        let label = label.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok((label, der.map_err(|_| "a PEM block is not base64")?))
    };
    let blocks: Vec<_> = text.split("-----BEGIN").skip(1).map(block).collect::<Result<_, _>>()?;
    if blocks.is_empty() { Err("it is not JKS, PKCS12 or PEM".into()) } else { Ok(blocks) }
}

fn decrypt(der: &[u8], password: &str) -> Result<Vec<u8>, &'static str> {
    const MALFORMED: &str = "the encrypted key is malformed";
    const WRONG: &str = "the key password (ssl.key.password) is wrong";
    let (_, info) = Any::from_der(der).map_err(|_| MALFORMED)?;
    let (rest, algorithm) = AlgorithmIdentifier::from_der(info.data).map_err(|_| MALFORMED)?;
    let (_, encrypted) = Any::from_der(rest).map_err(|_| MALFORMED)?;
    if algorithm.algorithm == oid!(1.2.840.113549.1.5.13) {
        let scheme = pkcs5::EncryptionScheme::try_from(&info.data[..info.data.len() - rest.len()]);
        return scheme.map_err(|_| MALFORMED)?.decrypt(password, encrypted.data).map_err(|_| WRONG);
    }
    if algorithm.algorithm != oid!(1.2.840.113549.1.12.1.3) {
        return Err(
            "the key's encryption is neither PBES2 nor PBE-SHA1-3DES; convert it with openssl pkcs8 -topk8",
        );
    }
    let (rest, salt) = Any::from_der(algorithm.parameters.ok_or(MALFORMED)?.data).map_err(|_| MALFORMED)?;
    let iterations =
        i32::from_der(rest).ok().map(|(_, count)| count).filter(|it| (1..=ITERATIONS_MAX).contains(it));
    let iterations = iterations.ok_or(MALFORMED)?;
    let derive = |kind, size| {
        derive_key_utf8::<sha1::Sha1>(password, salt.data, kind, iterations, size).map_err(|_| WRONG)
    };
    let key = derive(Pkcs12KeyType::EncryptionKey, 24)?;
    let iv = derive(Pkcs12KeyType::Iv, 8)?;
    let cipher = cbc::Decryptor::<des::TdesEde3>::new_from_slices(&key, &iv).map_err(|_| MALFORMED)?;
    cipher.decrypt_padded_vec::<Pkcs7>(encrypted.data).map_err(|_| WRONG)
}
