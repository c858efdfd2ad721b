//! The password file and the access file of the JDK's JMX agent.
//!
//! As in Java, both are read at each login, so that a change needs no restart. Unlike Java, nothing writes
//! hashes back to the password file.
//!
//! Invariant: no error quotes a line of the password file, or what a client has sent.

use super::stores;
use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use security::secret::Secret;
use std::os::unix::fs::MetadataExt;

/// The users of the access file that a JDK is installed with.
const DEFAULT_ROLES: [&str; 2] = ["monitorRole", "controlRole"];
/// Java's `\s`, within a line.
const SPACES: [char; 5] = [' ', '\t', '\x0b', '\x0c', '\r'];

#[derive(Clone, Debug)]
pub enum Passwords {
    Files {
        passwords: String,
        /// `None` stands for the JDK's own file.
        access: Option<String>,
    },
    /// Strimzi's user, whom its start script would write to the files.
    One { user: String, password: Secret },
}

struct Entry {
    user: String,
    /// The algorithm and the salt; `None` if `expected` is the password itself.
    hash: Option<(&'static digest::Algorithm, Vec<u8>)>,
    expected: Secret,
}

impl Passwords {
    /// Fails if no user could log in. Returns a warning otherwise, if there is one.
    pub fn validate(&self) -> Result<Option<String>, String> {
        let Passwords::Files { passwords, access } = self else { return Ok(None) };
        let entries = entries(passwords)?;
        let allowed = allowed_users(access.as_deref())?;
        if !entries.iter().any(|entry| allowed.contains(&entry.user)) {
            let access = access.as_deref().unwrap_or("the JDK's default access file");
            return Err(format!("no user of {passwords} is listed in {access}"));
        }
        let is_exposed = std::fs::metadata(passwords).is_ok_and(|it| it.mode() & 0o066 != 0);
        Ok(is_exposed
            .then(|| format!("other users have access to {passwords}; a JVM would not start with it")))
    }

    /// Reads files. The error is the reason for the log.
    pub fn check(&self, user: &str, password: &str) -> Result<(), String> {
        let (is_right, is_allowed) = match self {
            Passwords::One { user: known, password: expected } => {
                ((Secret::new(password) == *expected) & (user == known), true)
            }
            Passwords::Files { passwords, access } => {
                let entry = entries(passwords)?.into_iter().rfind(|entry| entry.user == user);
                let is_allowed = allowed_users(access.as_deref())?.iter().any(|allowed| allowed == user);
                (entry.is_some_and(|entry| entry.accepts(password)), is_allowed)
            }
        };
        match (is_right, is_allowed) {
            (false, _) => Err("unknown user or wrong password".into()),
            (true, false) => Err("the access file does not list the user".into()),
            (true, true) => Ok(()),
        }
    }
}

impl Entry {
    fn accepts(&self, password: &str) -> bool {
        let given = match &self.hash {
            Some((algorithm, salt)) => {
                Secret::new(digest::digest(algorithm, &[salt, password.as_bytes()].concat()).as_ref())
            }
            None => Secret::new(password),
        };
        given == self.expected
    }
}

/// A line is `USER PASSWORD` or `USER SALT HASH [ALGORITHM]`. Java ignores lines of other lengths,
/// and finds no user in an indented line.
fn entries(path: &str) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    for (line, number) in String::from_utf8_lossy(&stores::read(path)?).lines().zip(1..) {
        let invalid = |what: &str| format!("{path}: line {number}: {what}");
        let decode = |text| STANDARD.decode(text).map_err(|_| invalid("the salt or the hash is not Base64"));
        let words = line.split(SPACES).filter(|word| !word.is_empty());
        let (user, hash, expected) = match Vec::from_iter(words)[..] {
            _ if line.starts_with(SPACES) || line.starts_with('#') => continue,
            [user, password] => (user, None, password.into()),
            [user, salt, hash, ref rest @ ..] if rest.len() <= 1 => {
                let algorithm = match &*rest.first().unwrap_or(&"SHA3-512").to_ascii_uppercase() {
                    "SHA3-512" => &digest::SHA3_512,
                    "SHA3-384" => &digest::SHA3_384,
                    "SHA3-256" => &digest::SHA3_256,
                    "SHA-512" => &digest::SHA512,
                    "SHA-384" => &digest::SHA384,
                    "SHA-256" => &digest::SHA256,
                    "SHA-224" => &digest::SHA224,
                    "SHA-1" | "SHA1" | "SHA" => &digest::SHA1_FOR_LEGACY_USE_ONLY,
                    _ => return Err(invalid("the hash algorithm is not one of SHA-1, SHA-2 and SHA-3")),
                };
                (user, Some((algorithm, decode(salt)?)), decode(hash)?)
            }
            _ => continue,
        };
        entries.push(Entry { user: user.to_owned(), hash, expected: Secret::new(expected) });
    }
    Ok(entries)
}

/// Both access levels allow reads, and neither allows more here.
fn allowed_users(path: Option<&str>) -> Result<Vec<String>, String> {
    let Some(path) = path else { return Ok(DEFAULT_ROLES.map(str::to_owned).into()) };
    let users = stores::read_properties(path)?.into_iter();
    let user = |(user, access): (String, String)| match access.split_whitespace().next() {
        Some("readonly" | "readwrite") => Ok(user),
        _ => Err(format!("{path}: each user needs the access level readonly or readwrite")),
    };
    users.map(user).collect()
}
