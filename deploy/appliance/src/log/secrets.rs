//! Finds the secrets of a config file, and removes them from text. Pure.
//!
//! The broker logs no secret that it knows as one. This also covers those under a misspelled key or in a URL.

use metadata::config::keys;
use metadata::config::properties::Entry;
use std::collections::BTreeSet;

/// Twice the largest config file.
const SIZE_BYTES_MAX: usize = 2 << 20;
/// A shorter secret is hidden only as a whole word, because it occurs in other words by chance.
const DISTINCT_BYTES_MIN: usize = 8;

#[derive(Default)]
pub struct Secrets {
    all: BTreeSet<String>,
    size_bytes: usize,
}

impl Secrets {
    pub fn add(&mut self, entries: &[Entry]) {
        for secret in entries.iter().flat_map(find).filter(|secret| !secret.is_empty()) {
            // The second form is that of a quoted field in the broker's log.
            for form in [secret.to_string(), secret.replace('\\', "\\\\").replace('"', "\\\"")] {
                let size_bytes = self.size_bytes + size_of::<String>() + form.len();
                if size_bytes <= SIZE_BYTES_MAX && self.all.insert(form) {
                    self.size_bytes = size_bytes;
                }
            }
        }
    }

    pub fn redact(&self, text: &str) -> String {
        let mut spans = Vec::new();
        for secret in self.all.iter().filter(|secret| text.contains(*secret)) {
            let found = text.match_indices(secret).map(|(start, _)| (start, start + secret.len()));
            spans.extend(found.filter(|(start, end)| {
                let is_in_word = text[..*start].ends_with(char::is_alphanumeric)
                    || text[*end..].starts_with(char::is_alphanumeric);
                secret.len() >= DISTINCT_BYTES_MIN || !is_in_word
            }));
        }
        spans.sort_unstable();
        let mut redacted = String::new();
        let mut position = 0;
        for (start, end) in spans {
            if start >= position {
                redacted.extend([&text[position..start], "[hidden]"]);
            }
            position = position.max(end);
        }
        redacted + &text[position..]
    }
}

fn find(Entry { key, value, .. }: &Entry) -> Vec<&str> {
    let value = value.trim();
    let mut found = Vec::new();
    let is_secret = keys::broker_key(key).map_or_else(|| is_secret_name(key), |key| key.is_secret());
    if is_secret && !value.starts_with("/boot/") {
        found.extend([value, value.trim_matches(['"', '\'', ';'])]);
        // The lines of a PEM key.
        found.extend(value.split_whitespace().filter(|word| is_base64(word)));
        // The options of a JAAS entry or a connection string.
        for (at, _) in value.match_indices('=').take(4096) {
            let name = value[..at].trim_end().rsplit([' ', '\t', '\n', ';', '&', '=']).next();
            found.extend(name.is_some_and(is_secret_name).then(|| unquote(value[at + 1..].trim_start())));
        }
    }
    // After a forgotten backslash, a line of a PEM key is reported as an unknown key.
    found.extend(is_base64(key).then_some(key.as_str()));
    if let Some((_, url)) = value.split_once("://") {
        let user = url.split('/').next().and_then(|authority| authority.rsplit_once('@'));
        found.extend(user.map(|(user, _)| user.split_once(':').map_or(user, |(_, password)| password)));
        let parameters = url.split(['?', '&']).skip(1).filter_map(|parameter| parameter.split_once('='));
        found.extend(parameters.filter(|(name, _)| is_secret_name(name)).map(|(_, value)| value));
    }
    found
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase();
    let endings = ["key", "token", "sig", "signature", "credentials.json", "connection.string", "user.info"];
    name.starts_with("user_")
        || ["passw", "passphrase", "secret", "jaas"].iter().any(|part| name.contains(part))
        || endings.iter().any(|ending| name.ends_with(ending))
}

fn is_base64(word: &str) -> bool {
    word.len() >= 32 && word.chars().all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
}

/// The quoted string or the word that `text` begins with.
fn unquote(text: &str) -> &str {
    let text = &text[..text.floor_char_boundary(super::LINE_BYTES_MAX)];
    let Some(quote) = text.chars().next().filter(|c| ['"', '\''].contains(c)) else {
        return text.split([' ', '\n', ';', '&']).next().unwrap_or(text);
    };
    let rest = &text[1..];
    let end = rest.match_indices(quote).map(|(at, _)| at).find(|at| !rest[..*at].ends_with('\\'));
    &rest[..end.unwrap_or(rest.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_of_the_config_file_are_hidden_and_other_values_are_not() {
        const PEM: &str = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASC+/";
        for (config, text, expected) in [
            ("ssl.key.password=read", "ready: 'read'", "ready: '#'"),
            ("ssl.key.passwort=a\"bcdefgh", "xa\\\"bcdefghx", "x#x"),
            ("a.secret=12345678\nb.secret=5678abcd", "é12345678abcdé", "é#é"),
            (
                "listener.name.a.plain.sasl.jaas.config=M required username=\"al\" password = \"p q\" user_bo=r;",
                "M, al, p q, bo, r",
                "M, al, #, bo, #",
            ),
            ("rsm.config.storage.azure.connection.string=AccountName=n;AccountKey=k==;", "n k==", "n #"),
            (&format!("ssl.keystore.key=-----BEGIN KEY-----\\n{PEM}\\n"), PEM, "#"),
            (PEM, PEM, "#"),
            (
                "a.url=https://u:pw@h/{mac}?v=1&token=t",
                "https://u:pw@h/a?v=1&token=t",
                "https://u:#@h/a?v=1&token=#",
            ),
            ("a.key=/boot/a.pem\nssl.key.password=\nnode.id=1", "/boot/a.pem 1", "/boot/a.pem 1"),
        ] {
            let mut secrets = Secrets::default();
            secrets.add(&metadata::config::properties::parse(config.as_bytes()).unwrap());
            assert_eq!(secrets.redact(text), expected.replace('#', "[hidden]"), "{config}");
        }
    }
}
