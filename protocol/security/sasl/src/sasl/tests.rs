//! Tests the SASL client and server against each other, against the example of RFC 7677, and with invalid
//! tokens and settings.

use std::collections::BTreeMap;

use super::Mechanism::{self, Plain, Scram};
use super::client::{self, Login};
use super::scram::{self, Credential, Hash};
use super::server::{Exchange, Failure, Step};
use super::settings::{Enabled, Source};
use crate::jaas::File;
use crate::secret::{Secret, SecretRng};

const USER: &str = "a,b=c";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

fn rng() -> SecretRng {
    SecretRng::new(&Secret::default(), 0)
}

/// Runs one step of a server that knows `USER`. A stand-in for the salted password avoids running PBKDF2.
fn serve(exchange: &mut Exchange, mechanism: Mechanism, token: &[u8]) -> Result<Step, Failure> {
    let passwords = BTreeMap::from([(USER.to_owned(), Secret::new("pässword"))]);
    let credentials = |hash: Hash, user: &str, is_token: bool| -> Option<Credential> {
        (user == USER && !is_token).then(|| hash.credential(&Secret::new("pässword"), b"salt", 4096))
    };
    exchange.step(&Enabled { mechanism, passwords, session_ms_max: 0 }, &credentials, &mut rng(), token)
}

/// Runs an exchange; `tamper` may change each of the client's tokens, which it gets with their number.
fn log_in(
    mechanism: Mechanism,
    user: &str,
    password: &str,
    tamper: impl Fn(usize, &mut Vec<u8>),
) -> Result<String, &'static str> {
    let login = Login { mechanism, user: user.into(), password: Secret::new(password), is_token: false };
    let (mut client, mut token) = client::Exchange::start(&login, &mut rng());
    let mut server = Exchange::default();
    for number in 0.. {
        tamper(number, &mut token);
        match serve(&mut server, mechanism, &token).map_err(|failure| failure.cause)? {
            Step::Continue(reply) => match client.step(&reply)? {
                client::Step::Challenged(challenge) => (client, token) = challenge.respond(&login.password),
                client::Step::Authenticated => break,
            },
            Step::Authenticated { token, user } => return client.step(&token).map(|_| user),
        }
    }
    Err("the client finished first")
}

#[test]
fn only_the_right_user_and_password_authenticate() {
    for mechanism in Mechanism::WITH_PASSWORD {
        assert_eq!(log_in(mechanism, USER, "pässword", |_, _| ()), Ok(USER.to_owned()));
        assert_eq!(log_in(mechanism, USER, "password", |_, _| ()), Err("wrong password"));
        assert!(log_in(mechanism, "other", "pässword", |_, _| ()).is_err());
        assert!(log_in(mechanism, "other", "", |_, _| ()).is_err());
    }
}

#[test]
fn no_changed_or_truncated_token_authenticates() {
    for (mechanism, number) in [(Plain, 0), (Scram(Hash::Sha256), 0), (Scram(Hash::Sha256), 1)] {
        for at in 0..140 {
            for byte in [None, Some(0), Some(b','), Some(b'='), Some(b'A'), Some(0xff)] {
                let is_changed = std::cell::Cell::new(false);
                let result = log_in(mechanism, USER, "pässword", |current, token| {
                    if current == number && token.get(at).is_some_and(|old| Some(*old) != byte) {
                        is_changed.set(true);
                        match byte {
                            Some(byte) => token[at] = byte,
                            None => token.truncate(at),
                        }
                    }
                });
                assert_eq!(result.is_err(), is_changed.get(), "{mechanism} {number} {at} {byte:?}");
            }
        }
    }
}

#[test]
fn scram_client_follows_the_example_of_rfc_7677() {
    let nonce = "rOprNGfwEbeRWgbNEkqO";
    let tail = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let first = || client::Exchange::ScramFirst {
        hash: Hash::Sha256,
        nonce: nonce.into(),
        bare: format!("n=user,r={nonce}"),
    };
    let reply =
        |nonce: &str, iterations: i64| format!("r={nonce}{tail},s=W22ZaJ0SNY7soEsUEjb6gQ==,i={iterations}");
    let Ok(client::Step::Challenged(challenge)) = first().step(reply(nonce, 4096).as_bytes()) else {
        panic!()
    };
    let salted = challenge.salting.derive(&Secret::new("pencil"));
    let (exchange, token) = challenge.respond(&salted);
    let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(String::from_utf8(token).unwrap(), format!("c=biws,r={nonce}{tail},p={proof}"));
    assert!(matches!(
        exchange.step(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
        Ok(client::Step::Authenticated)
    ));

    for reply in [reply("other", 4096), reply(nonce, 4095), reply(nonce, 16385), reply(nonce, 1 << 40)] {
        assert!(first().step(reply.as_bytes()).is_err(), "{reply}");
    }
    let last = client::Exchange::ScramFinal { server_signature: Secret::new("a") };
    assert_eq!(last.step(b"v=Yg==").unwrap_err(), "the server's SCRAM signature is wrong");
}

#[test]
fn scram_accepts_the_servers_nonce_alone_or_after_the_clients() {
    let hash = Hash::Sha512;
    let salted = Secret::new("pässword");
    for (prefix, is_accepted) in [("", true), ("abc", true), ("abcabc", false), ("x", false)] {
        let mut server = Exchange::default();
        let bare = "n=a=2Cb=3Dc,r=abc,unknown=extension";
        let Ok(Step::Continue(reply)) = serve(&mut server, Scram(hash), format!("n,,{bare}").as_bytes())
        else {
            panic!()
        };
        let reply = String::from_utf8(reply).unwrap();
        let last = format!("c=biws,r={prefix}{}", &reply[2..reply.find(',').unwrap()]);
        let stored_key = hash.credential(&salted, b"", 0).stored_key;
        let signature = hash.hmac(&stored_key, format!("{bare},{reply},{last}").as_bytes());
        let proof = scram::encode(scram::xor(&hash.client_key(&salted), &signature).unwrap().expose());
        let step = serve(&mut server, Scram(hash), format!("{last},p={proof}").as_bytes());
        assert_eq!(matches!(step, Ok(Step::Authenticated { .. })), is_accepted, "{prefix}");
    }
}

#[test]
fn failures_carry_kafkas_messages() {
    let scram = "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";
    let other_id =
        "Authentication failed: Client requested an authorization id that is different from username";
    for (mechanism, token, message) in [
        (Plain, "", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
        (Plain, "\0a\0b\0c\0d", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
        (Plain, "\0\0p", "Authentication failed: username not specified"),
        (Plain, "\0u\0", "Authentication failed: password not specified"),
        (Plain, "\0u\0p", "Authentication failed: Invalid username or password"),
        (Plain, "root\0a,b=c\0pässword", other_id),
        (Scram(Hash::Sha256), "n,a=root,n=a=2Cb=3Dc,r=x", other_id),
        (Scram(Hash::Sha256), "y,,n=a=2Cb=3Dc,r=x", scram),
        (Scram(Hash::Sha256), "n,,n=u,r=x", scram),
        (Scram(Hash::Sha256), "n,,n=a=2Cb=3Dc,r=x,tokenauth=true", scram),
    ] {
        assert_eq!(
            serve(&mut Exchange::default(), mechanism, token.as_bytes()).unwrap_err().message,
            message
        );
    }
}

fn with_source<T>(properties: &str, file: &str, read: impl FnOnce(Source<'_>) -> T) -> T {
    let properties: BTreeMap<&str, &str> =
        properties.lines().filter_map(|line| line.split_once('=')).collect();
    let file = (!file.is_empty()).then(|| File::parse("jaas.conf", file, &BTreeMap::new()).unwrap());
    read(Source { get: &|key| properties.get(key).copied(), file: file.as_ref() })
}

#[test]
fn a_client_without_a_mechanism_is_told_which_key_to_set() {
    let properties = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let error = with_source(properties, "", |source| source.client_login().err()).unwrap();
    assert!(error.ends_with("Krb5LoginModule (sasl.mechanism is not set)"), "{error}");
}

#[test]
fn listener_settings_override_general_ones_and_the_jaas_file() {
    let properties = format!(
        "sasl.enabled.mechanisms=PLAIN\nlistener.name.a.sasl.enabled.mechanisms=SCRAM-SHA-512, PLAIN\n\
         listener.name.a.plain.sasl.jaas.config={PLAIN} user_inline=p;\nconnections.max.reauth.ms=5\n\
         listener.name.a.plain.connections.max.reauth.ms=7\nsasl.mechanism.controller.protocol=SCRAM-SHA-512"
    );
    let file = format!(
        "KafkaServer {{ {PLAIN} username=p password=p user_general=p; {SCRAM} username=s password=s; }};\n\
         b.KafkaServer {{ {PLAIN} user_b=p; }};"
    );
    with_source(&properties, &file, |source| {
        let summary = |listener| {
            let enabled = source.listener(listener).unwrap().enabled;
            let line =
                |it: &Enabled| format!("{} {:?} {}", it.mechanism, it.passwords.keys(), it.session_ms_max);
            enabled.iter().map(line).collect::<Vec<_>>()
        };
        assert_eq!(summary("A"), ["SCRAM-SHA-512 [] 5", "PLAIN [\"inline\"] 7"]);
        assert_eq!(summary("B"), ["PLAIN [\"b\"] 5"]);
        assert_eq!(summary("C"), ["PLAIN [\"general\"] 5"]);
        let user = |listener| {
            source.node_login(listener, "sasl.mechanism.controller.protocol").unwrap().map(|method| {
                match method {
                    client::Method::Password(login) => login.user.clone(),
                    client::Method::External(spec) => spec.mechanism.to_string(),
                }
            })
        };
        assert_eq!([user("C"), user("B")], [Some("s".to_owned()), None]);
    });
}

#[test]
fn an_unusable_sasl_setting_is_named_in_the_error() {
    let plain = |more: &str| format!("sasl.enabled.mechanisms=PLAIN\nlistener.name.a.plain.{more}");
    for (properties, file, error) in [
        (String::new(), "", "gssapi.sasl.jaas.config is not set"),
        ("sasl.enabled.mechanisms=".into(), "", "sasl.enabled.mechanisms is empty"),
        ("sasl.enabled.mechanisms=plain".into(), "", "the mechanism plain is not supported"),
        (
            format!("sasl.enabled.mechanisms=PLAIN\nsasl.jaas.config={PLAIN};"),
            "",
            "a.plain.sasl.jaas.config is not set",
        ),
        (plain("x=y"), "KafkaClient { };", "jaas.conf has no section a.KafkaServer or KafkaServer"),
        (plain("sasl.jaas.config=my.Ldap required;"), "", "the login module my.Ldap"),
        (
            plain(&format!("sasl.jaas.config={PLAIN} user_a=1secret;")),
            "",
            "a.plain.sasl.jaas.config: put a value",
        ),
        (
            plain("sasl.server.callback.handler.class=my.Handler"),
            "",
            "handler.class: my.Handler is a Java class",
        ),
    ] {
        let text = with_source(&properties, file, |source| source.listener("A")).unwrap_err();
        assert!(text.contains(error) && !text.contains("secret"), "{text}");
    }
}
