//! What must hold for any JAAS text and any SASL message. The fuzz targets `jaas` and `sasl` include this
//! file.

use std::collections::BTreeMap;

use security::jaas::{Entry, File};
use security::sasl::Mechanism;
use security::sasl::client::{self, Login};
use security::sasl::scram::Hash;
use security::sasl::server::{Exchange, Step};
use security::sasl::settings::Enabled;
use security::secret::{Secret, SecretRng};

/// Checks that a parse error has a valid line number, and that any text can be quoted as an option's value.
pub fn jaas(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let lines_count = 1 + text.matches(['\n', '\r']).count();
    let properties = BTreeMap::from([("name".to_owned(), "${name}".to_owned())]);
    for error in [Entry::parse(&text).err(), File::parse("file", &text, &properties).err()].iter().flatten() {
        assert!((1..=lines_count).contains(&error.line), "{error}");
    }
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
    let entry = Entry::parse(&format!("Module required key=\"{escaped}\";")).expect("the value is quoted");
    assert_eq!(entry.options, BTreeMap::from([("key".to_owned(), Secret::new(text.as_bytes()))]));
}

/// The input is a client's or a server's messages, separated by line feeds, and also a user name. Without the
/// password neither end accepts them; with it the user logs in under exactly that name.
pub fn sasl(bytes: &[u8]) {
    let password = Secret::new(SecretRng::new(&Secret::default(), 1).nonce());
    let user = String::from_utf8_lossy(bytes).into_owned();
    let rng = &mut SecretRng::new(&Secret::default(), 0);
    // The plain password is used as the salted password, which avoids running PBKDF2.
    let credentials = |hash: Hash, _: &str, _: bool| Some(hash.credential(&password, b"salt", 4_096));
    // SCRAM runs first, because its input in the seed corpus contains the generator's first nonce.
    for mechanism in [Mechanism::Scram(Hash::Sha256), Mechanism::Plain] {
        let passwords = ["alice", &user].map(|user| (user.to_owned(), password.clone())).into();
        let enabled = Enabled { mechanism, passwords, session_ms_max: 0 };
        let mut server = Exchange::default();
        for message in bytes.split(|byte| *byte == b'\n') {
            let step = server.step(&enabled, &credentials, rng, message);
            assert!(!matches!(step, Ok(Step::Authenticated { .. })));
        }

        let login = Login { mechanism, user: user.clone(), password: password.clone(), is_token: false };
        let (mut client, mut message) = client::Exchange::start(&login, rng);
        let mut server = Exchange::default();
        let accepted = loop {
            assert_eq!(server.delegation_token(&message).filter(|_| mechanism != Mechanism::Plain), None);
            match server.step(&enabled, &credentials, rng, &message) {
                Ok(Step::Continue(reply)) => match client.step(&reply) {
                    Ok(client::Step::Challenged(challenge)) => {
                        (client, message) = challenge.respond(&password)
                    }
                    other => panic!("{other:?}"),
                },
                Ok(Step::Authenticated { user, .. }) => break Some(user),
                _ => break None,
            }
        };
        let is_name = !user.is_empty() && !user.contains('\0');
        if user.len() < 4_096 {
            assert_eq!(accepted.as_ref(), is_name.then_some(&user));
        }
    }

    let mut messages = bytes.split(|byte| *byte == b'\n');
    let first = client::Exchange::ScramFirst {
        hash: Hash::Sha256,
        nonce: "abc".into(),
        bare: "n=alice,r=abc".into(),
    };
    match first.step(messages.next().unwrap_or_default()) {
        Ok(client::Step::Challenged(challenge)) => {
            assert!(challenge.respond(&password).0.step(messages.next().unwrap_or_default()).is_err());
        }
        step => assert!(step.is_err()),
    }
}
