//! The values of `storage format --add-scram`: `SCRAM-SHA-256=[name=alice,password=secret]`, optionally with
//! `salt` and `iterations`, or with `saltedpassword` and `salt` in place of the password. Binary values are
//! base64, and any value may be quoted.
//!
//! Invariant: no error quotes a value.

use std::collections::BTreeMap;

use security::sasl::Mechanism;
use security::sasl::scram::{self, Credential, Hash};
use security::secret::Secret;

#[derive(Debug)]
pub struct User {
    pub name: String,
    pub hash: Hash,
    pub credential: Credential,
}

pub fn parse(text: &str) -> Result<User, String> {
    let malformed = || "expected MECHANISM=[name=NAME,password=PASSWORD]".to_owned();
    let (mechanism, list) = text.split_once('=').ok_or_else(malformed)?;
    let Some(Mechanism::Scram(hash)) = Mechanism::by_name(mechanism) else {
        return Err("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512".into());
    };
    let mut rest = list.strip_prefix('[').and_then(|list| list.strip_suffix(']')).ok_or_else(malformed)?;
    let mut values = BTreeMap::new();
    while !rest.is_empty() {
        let (key, after) = rest.split_once('=').ok_or_else(malformed)?;
        let quoted = after
            .strip_prefix('"')
            .and_then(|it| it.split_once("\",").or_else(|| Some((it.strip_suffix('"')?, ""))));
        let (value, tail) = quoted.or_else(|| after.split_once(',')).unwrap_or((after, ""));
        if !["name", "password", "salt", "saltedpassword", "iterations"].contains(&key) {
            return Err("the keys are name, password, salt, saltedpassword and iterations".into());
        }
        values.insert(key, value);
        rest = tail;
    }
    let binary = |key| {
        values.get(key).map(|text| scram::decode(text).ok_or(format!("{key} is not base64"))).transpose()
    };
    let name = values.get("name").filter(|name| !name.is_empty()).ok_or("name is missing")?;
    let iterations =
        values.get("iterations").map_or(Some(*scram::ITERATIONS.start()), |text| text.parse().ok());
    let iterations = iterations
        .filter(|it| scram::ITERATIONS.contains(it))
        .ok_or("iterations must be from 4096 to 16384")?;
    let (salted, salt) = match (values.get("password"), binary("saltedpassword")?, binary("salt")?) {
        (None, Some(salted), Some(salt)) => (Secret::new(salted), salt),
        (Some(password), None, salt) => {
            let random =
                || client::random_secret().map(|it| it.expose().to_vec()).map_err(|error| error.to_string());
            let salt = salt.map_or_else(random, Ok)?;
            (hash.salted_password(&Secret::new(*password), &salt, iterations), salt)
        }
        _ => return Err("give either password, or saltedpassword with salt".into()),
    };
    Ok(User { name: (*name).to_owned(), hash, credential: hash.credential(&salted, &salt, iterations) })
}

/// A user whose name and password may have any character.
pub fn with_password(mechanism: &str, name: &str, password: &str) -> Result<User, String> {
    let Some(Mechanism::Scram(hash)) = Mechanism::by_name(mechanism) else {
        return Err(format!("{mechanism} is not SCRAM-SHA-256 or SCRAM-SHA-512"));
    };
    let salt = client::random_secret().map_err(|error| error.to_string())?.expose().to_vec();
    let iterations = *scram::ITERATIONS.start();
    let salted = hash.salted_password(&Secret::new(password), &salt, iterations);
    Ok(User { name: name.to_owned(), hash, credential: hash.credential(&salted, &salt, iterations) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_and_its_salted_form_give_the_same_credential() {
        let user = parse("SCRAM-SHA-256=[name=\"a\",password=\"password\",salt=c2FsdA==]").unwrap();
        let salted = "xeR41ZKIyEGqUw22hFxMjZYok6ABzk4RpJY4c6qYE0o=";
        let same = parse(&format!(
            "SCRAM-SHA-256=[name=a,salt=\"c2FsdA==\",saltedpassword={salted},iterations=4096]"
        ))
        .unwrap();
        assert_eq!((user.name, user.credential), (same.name, same.credential));
        assert_eq!(parse("SCRAM-SHA-512=[password=\"p,q=]\",name=b]").unwrap().name, "b");
    }

    #[test]
    fn an_invalid_add_scram_value_is_rejected_without_printing_its_secret() {
        for list in [
            "name=a",
            "password=secret",
            "name=a,password=x,secret=y",
            "name=a,saltedpassword=secret==",
            "name=a,password=secret,iterations=1",
        ] {
            assert!(!parse(&format!("SCRAM-SHA-256=[{list}]")).unwrap_err().contains("secret"), "{list}");
        }
        assert!(parse("PLAIN=[name=a,password=b]").is_err() && parse("SCRAM-SHA-256=name=a").is_err());
    }
}
