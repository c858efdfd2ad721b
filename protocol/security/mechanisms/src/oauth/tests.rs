//! Kafka's and Strimzi's handlers against fixed keys and an identity provider on loopback, which speaks
//! HTTPS.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaEncoding, RsaKeyPair};
use security::sasl::Mechanism;
use security::sasl::classes::*;
use security::sasl::external::{Progress, Spec};
use security::secret::Secret;
use serde_json::{Value, json};

use super::jwks::KeySet;
use super::jwt::{self, Jwt};
use super::login::Initiator;
use super::message::Initial;
use super::server::Acceptor;
use crate::Environment;
use crate::options::Options;

const RSA_KEYS: &str = include_str!("../../tests/data/rsa.json");
const RSA_TOKEN: &str = include_str!("../../tests/data/rsa.jwt");
const EC_KEYS: &str = include_str!("../../tests/data/ec.json");
const EC_TOKEN: &str = include_str!("../../tests/data/ec.jwt");
const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data");
const TLS_DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/data");
const NOW_MS: i64 = 2_000_000;
const EXPIRY_MS: i64 = 7_258_118_400_000;

/// A mock identity provider that records every request and returns the currently configured response.
struct Provider {
    url: String,
    state: Arc<Mutex<(u16, String, Vec<String>)>>,
}

impl Provider {
    fn start(body: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let store = format!("{TLS_DATA}/server.pem");
        let settings =
            tls::Settings::of_client(&|key| (key == "ssl.keystore.location").then_some(store.as_str()));
        let context = tls::Context::load(&settings.unwrap()).unwrap();
        let url = format!("https://{}/path", listener.local_addr().unwrap());
        let state = Arc::new(Mutex::new((200, body.to_owned(), Vec::new())));
        let shared = Arc::clone(&state);
        let serve = move |mut socket: TcpStream| {
            let mut session = context.accept().unwrap();
            let mut request = Vec::new();
            let mut buffer = [0; 8192];
            session.handshake(&mut socket).ok()?;
            while !session.has_plaintext() {
                let size = socket.read(&mut buffer).ok().filter(|size| *size > 0)?;
                session.decrypt(&buffer[..size], |_| 0).ok()?;
            }
            session.drain(|bytes| request.write(bytes).unwrap());
            let mut state = shared.lock().unwrap();
            state.2.push(String::from_utf8(request).unwrap());
            session.encrypt(format!("HTTP/1.0 {} X\r\n\r\n{}", state.0, state.1).as_bytes()).ok()?;
            session.close(&mut socket);
            Some(())
        };
        std::thread::spawn(move || listener.incoming().flatten().for_each(|socket| _ = serve(socket)));
        Self { url, state }
    }

    fn address(&self) -> &str {
        self.url.split('/').nth(2).unwrap()
    }

    fn respond(&self, status: u16, body: &str) {
        let mut state = self.state.lock().unwrap();
        state.0 = status;
        state.1 = body.to_owned();
    }

    /// The requests since the last call.
    fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().unwrap().2)
    }
}

/// `settings` are `name=value` pairs separated by spaces; if a name is repeated, the last value wins. Every
/// value is an allowed URL and file, unless it contains `forbidden`.
fn with<T>(settings: &str, build: impl FnOnce(Options<'_>) -> T) -> T {
    let trust =
        format!("ssl.truststore.location={TLS_DATA}/ca.crt oauth.ssl.truststore.location={TLS_DATA}/ca.crt");
    let pairs =
        || trust.split(' ').chain(settings.split_whitespace()).map(|pair| pair.split_once('=').unwrap());
    let keys: BTreeMap<_, _> = pairs().map(|(name, value)| (name.to_owned(), Secret::new(value))).collect();
    let allowed: Vec<&str> =
        pairs().map(|(_, value)| value).filter(|value| !value.contains("forbidden")).collect();
    let property = |kind| (format!("org.apache.kafka.sasl.oauthbearer.allowed.{kind}"), allowed.join(","));
    let variables = pairs()
        .filter(|(name, _)| name.starts_with("OAUTH_"))
        .map(|(name, value)| (name.into(), value.into()));
    let environment =
        Environment { properties: ["urls", "files"].map(property).into(), variables: variables.collect() };
    let spec = Spec { mechanism: Mechanism::OAuthBearer, options: keys.clone(), keys };
    build(Options { spec: &spec, environment: &environment })
}

fn acceptor(settings: &str) -> Result<Arc<Acceptor>, String> {
    let acceptor = with(settings, |options| Acceptor::new(options, |_, _| ()))?;
    acceptor.start("test").map(|()| acceptor.into())
}

fn initiator(settings: &str) -> Result<Initiator, String> {
    with(settings, |options| Initiator::new(options, |_, _| ()))
}

fn kafka(url: &str) -> String {
    format!(
        "sasl.server.callback.handler.class={KAFKA_VALIDATOR} sasl.oauthbearer.jwks.endpoint.url={url} \
         sasl.oauthbearer.expected.issuer=test-issuer sasl.oauthbearer.expected.audience=x,kafka \
         sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=0 "
    )
}

fn strimzi(more: &str) -> String {
    format!(
        "sasl.server.callback.handler.class={STRIMZI_VALIDATOR} oauth.valid.issuer.uri=test-issuer {more} "
    )
}

/// The claims of the fixed tokens with these changes; null removes a claim.
fn claims(changes: Value) -> Value {
    let mut claims = Jwt::parse(EC_TOKEN).unwrap().claims;
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    claims
}

fn signed(header: Value, changes: Value) -> String {
    let key = tls::private_key(include_bytes!("../../tests/data/ec.key"), None).unwrap();
    super::assertion::sign(&header, &claims(changes), key.expose()).unwrap()
}

fn token(changes: Value) -> String {
    signed(json!({"alg": "ES256", "kid": "ec"}), changes)
}

/// Returns the authenticated user name, or the cause of the rejection.
fn verdict(acceptor: &Acceptor, token: &str) -> String {
    acceptor.validate(token, NOW_MS).map_or_else(|cause| cause, |(user, _)| user)
}

#[track_caller]
fn eventually(mut holds: impl FnMut() -> bool) {
    let mut polls = (0..6_000).inspect(|_| std::thread::sleep(Duration::from_millis(10)));
    assert!(polls.any(|_| holds()));
}

#[test]
fn kafkas_validator_rejects_a_token_that_breaks_any_rule() {
    let rsa = acceptor(&kafka(&format!("file://{DATA}/rsa.json"))).unwrap();
    assert_eq!(rsa.validate(RSA_TOKEN, NOW_MS), Ok(("alice".into(), EXPIRY_MS)));
    let ec = acceptor(&kafka(&format!("file:{DATA}/ec.json"))).unwrap();
    let forged = |header, changes| {
        format!("{}.{}", jwt::unsigned(&header, &claims(changes)), EC_TOKEN.rsplit('.').next().unwrap())
    };
    for (token, expected) in [
        (EC_TOKEN.to_owned(), "alice"),
        (signed(json!({"alg": "ES256"}), json!({"aud": "x", "exp": 1971, "nbf": 2030})), "alice"),
        (token(json!({"exp": 1970})), "the token has expired"),
        (token(json!({"exp": null})), "the token has no claim exp"),
        (token(json!({"exp": "9999"})), "the claim exp is not a number"),
        (token(json!({"nbf": 2031})), "the token is not valid yet"),
        (token(json!({"iat": null})), "the token has no claim iat"),
        (token(json!({"sub": " "})), "the token has no claim sub"),
        (token(json!({"sub": " bob\u{a0} "})), "bob\u{a0}"),
        (token(json!({"sub": 7})), "the token has no claim sub"),
        (token(json!({"iss": "test-issuer/"})), "the token's issuer is not the expected one"),
        (token(json!({"iss": null})), "the token's issuer is not the expected one"),
        (token(json!({"aud": ["other"]})), "the token's audience is not the expected one"),
        (token(json!({"aud": null})), "the token's audience is not the expected one"),
        (
            signed(json!({"alg": "ES256", "crit": ["b64"]}), json!({})),
            "the token has a critical header extension",
        ),
        (RSA_TOKEN.to_owned(), "the JWKS has no key with the token's kid"),
        (
            forged(json!({"alg": "ES256", "kid": "ec"}), json!({"sub": "admin"})),
            "the token's signature is wrong",
        ),
        (
            forged(json!({"alg": "HS256", "kid": "ec"}), json!({})),
            "the token's algorithm is not that of its key",
        ),
        (
            jwt::unsigned(&json!({"alg": "none"}), &claims(json!({}))) + ".",
            "the token's algorithm is not that of its key",
        ),
        ("opaque".to_owned(), "the token is not a JWT"),
    ] {
        assert_eq!(verdict(&ec, &token), expected);
    }
}

#[test]
fn unusable_oauthbearer_settings_are_rejected_with_their_cause() {
    let provider = Provider::start(EC_KEYS);
    let file = kafka(&format!("file:{DATA}/ec.json"));
    let jwks = strimzi(&format!("oauth.jwks.endpoint.uri={}", provider.url));
    for (settings, cause) in [
        (kafka("file:/forbidden"), "add its value to -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls"),
        (kafka(&format!("file:{DATA}/missing")), "missing: No such file"),
        (kafka(&format!("file:{DATA}/ec.jwt")), "not a JSON Web Key Set"),
        (
            kafka(&provider.url) + &format!("ssl.truststore.location={TLS_DATA}/other-ca.crt"),
            "not issued by a CA",
        ),
        (format!("{file} sasl.oauthbearer.jwks.endpoint.url="), "jwks.endpoint.url is not set"),
        (format!("{file} sasl.oauthbearer.expected.audience=,"), "allow.unverified.audience=true"),
        (format!("{file} sasl.oauthbearer.expected.issuer="), "allow.unverified.issuer=true"),
        (
            format!("{file} sasl.oauthbearer.jwt.validator.class={OAUTH_PACKAGE}ClientJwtValidator"),
            "cannot run",
        ),
        (strimzi(""), "set either oauth.jwks.endpoint.uri or"),
        (format!("{jwks} oauth.custom.claim.check=@..a"), "claim.check: invalid or unsupported syntax"),
        (format!("{jwks} OAUTH_CUSTOM_CLAIM_CHECK=@..a"), "claim.check: invalid or unsupported syntax"),
        (format!("{jwks} oauth.check.something.new=true"), "oauth.check.something.new is not supported"),
        (format!("{jwks} oauth.valid.issuer.uri="), "oauth.check.issuer=false"),
        (format!("{jwks} oauth.check.audience=true"), "oauth.client.id is not set"),
        (format!("{jwks} oauth.username.claim=[?(@.a)]"), "must be a name"),
        (format!("{jwks} oauth.username.claim=['a'][0]"), "must be a name"),
        (format!("{jwks} oauth.username.claim=['a']..['b']"), "must be a name"),
        (format!("{jwks} OAUTH_FORCE_JSONPATH_USERNAME_EXTRACTION=true"), "extraction is not supported"),
        (format!("{file} sasl.server.callback.handler.class="), "handler.class is empty"),
    ] {
        let error = acceptor(&settings).err().expect(cause);
        assert!(error.contains(cause), "{error}");
    }
    provider.respond(503, "");
    let expected = format!("oauth.jwks.endpoint.uri: {}: HTTP status 503", provider.address());
    assert_eq!(acceptor(&jwks).err(), Some(expected));
    let started = acceptor(&format!("{jwks} oauth.fail.fast=false")).unwrap();
    assert_eq!(verdict(&started, EC_TOKEN), "the JWKS could not be fetched");
}

#[test]
fn an_unknown_kid_refreshes_the_jwks_only_after_the_minimum_refresh_pause() {
    let provider = Provider::start(RSA_KEYS);
    let with_pause = |pause| {
        let settings =
            format!("oauth.jwks.endpoint.uri={} oauth.jwks.refresh.min.pause.seconds={pause}", provider.url);
        acceptor(&strimzi(&settings)).unwrap()
    };
    let eager = with_pause(0);
    let patient = with_pause(3600);
    provider.respond(200, EC_KEYS);
    assert_eq!([verdict(&eager, RSA_TOKEN), verdict(&patient, RSA_TOKEN)], ["alice"; 2]);
    assert_eq!(verdict(&patient, EC_TOKEN), "the JWKS has no key with the token's kid");
    assert_eq!(provider.requests().len(), 2);
    eventually(|| verdict(&eager, EC_TOKEN) == "alice");
    assert_eq!(verdict(&eager, RSA_TOKEN), "the JWKS has no key with the token's kid");
}

#[test]
fn a_refresh_drops_a_revoked_key_and_a_failed_one_keeps_the_old_keys() {
    let provider = Provider::start(EC_KEYS);
    let settings = kafka(&provider.url) + "sasl.oauthbearer.jwks.endpoint.refresh.ms=0";
    let acceptor = acceptor(&settings).unwrap();
    provider.respond(500, "");
    provider.requests();
    // Wait for two JWKS fetches that no login has triggered. The second proves that the first has completed.
    (0..2).for_each(|_| eventually(|| !provider.requests().is_empty()));
    assert_eq!(verdict(&acceptor, EC_TOKEN), "alice");
    provider.respond(200, r#"{"keys":[]}"#);
    eventually(|| verdict(&acceptor, EC_TOKEN) == "the JWKS has no key with the token's kid");
}

#[test]
fn authentication_does_not_wait_for_a_jwks_fetch_in_flight() {
    let provider = Provider::start(EC_KEYS);
    let settings = format!("oauth.jwks.endpoint.uri={} oauth.jwks.refresh.min.pause.seconds=0", provider.url);
    let acceptor = acceptor(&strimzi(&settings)).unwrap();
    // The provider cannot respond while its state is locked.
    let mut stalled = provider.state.lock().unwrap();
    assert_eq!(verdict(&acceptor, RSA_TOKEN), "the JWKS has no key with the token's kid");
    assert_eq!(verdict(&acceptor, EC_TOKEN), "alice");
    stalled.1 = RSA_KEYS.to_owned();
    drop(stalled);
    // This token has a known key and triggers no fetch. So once it is rejected, the fetch that was in flight
    // has delivered the new keys.
    eventually(|| verdict(&acceptor, EC_TOKEN) != "alice");
    assert_eq!(verdict(&acceptor, RSA_TOKEN), "alice");
}

#[test]
fn strimzis_validator_checks_the_type_and_the_audience_and_finds_the_user() {
    let provider = Provider::start(EC_KEYS);
    let acceptor = acceptor(&strimzi(&format!(
        "oauth.jwks.endpoint.uri={} oauth.check.audience=true oauth.client.id=kafka oauth.username.claim=['a.b'].['name'] \
         oauth.fallback.username.claim=client oauth.fallback.username.prefix=client-",
        provider.url
    )));
    for (changes, expected) in [
        (json!({"a.b": {"name": "bob"}, "client": "c"}), "bob"),
        (json!({"client": "c"}), "client-c"),
        (json!({}), "the token has no claim a.b.name or client"),
        (json!({"client": "c", "typ": "ID"}), "the token's type is not the expected one"),
        (json!({"client": "c", "aud": "other"}), "the token's audience is not the expected one"),
    ] {
        assert_eq!(verdict(acceptor.as_ref().unwrap(), &token(changes)), expected);
    }
}

#[test]
fn strimzis_validator_trims_the_user_name_only_if_its_claim_is_a_json_path() {
    let provider = Provider::start(EC_KEYS);
    let changes = json!({"sub": "admin ", "name": " admin", "id": 7, "a": {"b": " c "}});
    for (claim, user) in
        [("", "admin "), ("name", " admin"), ("id", "7"), ("['a'].b", "c"), ("['a']['b']", "c")]
    {
        let settings = format!("oauth.jwks.endpoint.uri={} oauth.username.claim={claim}", provider.url);
        assert_eq!(verdict(&acceptor(&strimzi(&settings)).unwrap(), &token(changes.clone())), user);
    }
}

#[test]
fn introspection_sends_the_token_under_the_configured_name() {
    let provider = Provider::start(&claims(json!({"active": true})).to_string());
    let settings =
        format!("oauth.introspection.endpoint.uri={} oauth.introspection.token.param.name=a&b", provider.url);
    assert_eq!(verdict(&acceptor(&strimzi(&settings)).unwrap(), "t"), "alice");
    assert!(provider.requests()[0].ends_with("\r\na%26b=t"));
}

#[test]
fn a_signature_verifies_only_under_its_own_algorithm() {
    type Sign<'a> = Box<dyn Fn(&[u8]) -> Vec<u8> + 'a>;
    let rng = &SystemRandom::new();
    let rsa = tls::private_key(include_bytes!("../../tests/data/rsa.key"), None).unwrap();
    let rsa = &RsaKeyPair::from_pkcs8(rsa.expose()).unwrap();
    let mut signers: Vec<(&str, String, Sign<'_>)> = Vec::new();
    let encodings: [(&str, &'static dyn RsaEncoding); 6] = [
        ("RS256", &signature::RSA_PKCS1_SHA256),
        ("RS384", &signature::RSA_PKCS1_SHA384),
        ("RS512", &signature::RSA_PKCS1_SHA512),
        ("PS256", &signature::RSA_PSS_SHA256),
        ("PS384", &signature::RSA_PSS_SHA384),
        ("PS512", &signature::RSA_PSS_SHA512),
    ];
    for (name, encoding) in encodings {
        let sign = move |text: &[u8]| {
            let mut bytes = vec![0; rsa.public_modulus_len()];
            rsa.sign(encoding, rng, text, &mut bytes).unwrap();
            bytes
        };
        signers.push((name, RSA_KEYS.to_owned(), Box::new(sign)));
    }
    for (name, curve, algorithm) in [
        ("ES256", "P-256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
        ("ES384", "P-384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
        ("ES512", "P-521", &signature::ECDSA_P521_SHA512_FIXED_SIGNING),
    ] {
        let key = EcdsaKeyPair::generate(algorithm).unwrap();
        let point = &key.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let keys = json!({"keys": [{"kty": "EC", "crv": curve, "x": jwt::encode(x), "y": jwt::encode(y)}]});
        let sign = move |text: &[u8]| key.sign(rng, text).unwrap().as_ref().to_vec();
        signers.push((name, keys.to_string(), Box::new(sign)));
    }
    let key = Ed25519KeyPair::generate().unwrap();
    let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": jwt::encode(key.public_key())}]});
    signers.push(("EdDSA", keys.to_string(), Box::new(move |text: &[u8]| key.sign(text).as_ref().to_vec())));

    for (name, keys, sign) in &signers {
        let verifies = |keys: &str, claimed: &str| {
            let text = jwt::unsigned(&json!({"alg": claimed}), &json!({}));
            let token = format!("{text}.{}", jwt::encode(sign(text.as_bytes())));
            KeySet::parse(keys.as_bytes(), |_| true).unwrap().verify(&Jwt::parse(&token).unwrap()).is_ok()
        };
        for claimed in signers.iter().map(|(name, ..)| *name).chain(["HS256", "none"]) {
            assert_eq!(verifies(keys, claimed), claimed == *name, "{name} as {claimed}");
        }
        let pinned = keys.replace(r#""kty""#, r#""alg":"PS384","kty""#);
        assert_eq!(verifies(&pinned, name), *name == "PS384", "{name} with a key for PS384");
    }
}

#[test]
fn introspection_accepts_only_an_active_token_and_falls_back_to_userinfo() {
    let provider = Provider::start("");
    let users = Provider::start(r#"{"sub":"bob"}"#);
    let acceptor = acceptor(&strimzi(&format!(
        "oauth.introspection.endpoint.uri={} oauth.userinfo.endpoint.uri={} oauth.client.id=a oauth.client.secret=b",
        provider.url, users.url
    )));
    for (changes, expected) in [
        (json!({"active": true}), "alice"),
        (json!({"active": true, "sub": null}), "bob"),
        (json!({"active": false}), "the token is not active"),
        (json!({}), "the token is not active"),
        (json!({"active": true, "iss": "other"}), "the token's issuer is not the expected one"),
    ] {
        provider.respond(200, &claims(changes).to_string());
        assert_eq!(verdict(acceptor.as_ref().unwrap(), "a+b="), expected);
    }
    let request = &provider.requests()[0];
    assert!(
        request.contains("authorization: Basic YTpi\r\n") && request.ends_with("\r\ntoken=a%2Bb%3D"),
        "{request}"
    );
    assert!(users.requests()[0].contains("authorization: Bearer a+b=\r\n"));
}

#[test]
fn plain_takes_a_client_secret_or_an_access_token() {
    let keys = Provider::start(EC_KEYS);
    let tokens = Provider::start(&json!({"access_token": EC_TOKEN}).to_string());
    let base = strimzi(&format!(
        "sasl.server.callback.handler.class={STRIMZI_PLAIN_VALIDATOR} oauth.jwks.endpoint.uri={}",
        keys.url
    ));
    let user = |settings: &str, name: &str, password: &str| match acceptor(settings)
        .unwrap()
        .exchange()
        .step(format!("\0{name}\0{password}").as_bytes())
    {
        Ok(Progress::Authenticated { user, expires_at_ms: Some(EXPIRY_MS) }) => user,
        other => other.unwrap_err().cause,
    };
    assert_eq!(user(&base, "alice", EC_TOKEN), "alice");
    assert_eq!(user(&base, "admin", EC_TOKEN), "the user name is not the token's");
    let settings = format!("{base} oauth.token.endpoint.uri={}", tokens.url);
    assert_eq!(user(&settings, "alice", &format!("$accessToken:{EC_TOKEN}")), "alice");
    assert_eq!(user(&settings, "a", "b"), "a");
    assert_eq!(
        user(&format!("{settings} principal.builder.class={STRIMZI_PRINCIPAL_BUILDER}"), "a", "b"),
        "alice"
    );
    assert!(tokens.requests().iter().all(|request| request.contains("Basic YTpi\r\n")));
    tokens.respond(401, r#"{"error":"invalid_client","error_description":"secret"}"#);
    let expected =
        format!("oauth.token.endpoint.uri: {}: HTTP status 401 (invalid_client)", tokens.address());
    assert_eq!(user(&settings, "a", "b"), expected);
}

#[test]
fn an_unsecured_token_needs_its_scopes_and_an_error_is_sent_as_a_challenge_first() {
    let run = |client: &str| {
        let mut client = initiator(client).unwrap().exchange().unwrap();
        let mut server = acceptor("unsecuredValidatorRequiredScope=read").unwrap().exchange();
        let mut reply = Vec::new();
        loop {
            match server.step(&client.step(&reply).unwrap().unwrap()) {
                Ok(Progress::Continue(challenge)) => reply = challenge,
                Ok(Progress::Authenticated { user, .. }) => return user,
                Err(rejection) => {
                    return Some(rejection.message).filter(|it| it.as_bytes() == reply).unwrap();
                }
            }
        }
    };
    let good = "unsecuredLoginStringClaim_sub=a unsecuredLoginListClaim_scope=|write|read unsecuredLoginExtension_b=c";
    assert_eq!(run(good), "a");
    assert_eq!(
        run("unsecuredLoginStringClaim_sub=a"),
        r#"{"status":"insufficient_scope", "scope":"[read]"}"#
    );
    assert_eq!(run(&format!("{good} unsecuredLoginLifetimeSeconds=-1")), r#"{"status":"invalid_token"}"#);
    assert!(verdict(&acceptor("").unwrap(), EC_TOKEN).contains("the token is signed"));
    let other = Initial { authorization_id: Some("admin".into()), token: EC_TOKEN, extensions: Vec::new() };
    let rejection =
        acceptor(&kafka(&format!("file:{DATA}/ec.json"))).unwrap().exchange().step(&other.encode());
    assert_eq!(rejection.unwrap_err().cause, "the authorization id differs from the user name");
}

#[test]
fn each_login_handler_sends_its_grant() {
    let provider = Provider::start(r#"{"access_token":"t"}"#);
    let kafka = format!(
        "sasl.login.callback.handler.class={KAFKA_LOGIN} sasl.oauthbearer.token.endpoint.url={}",
        provider.url
    );
    let strimzi = format!(
        "sasl.login.callback.handler.class={STRIMZI_LOGIN} oauth.token.endpoint.uri={} oauth.client.id=a",
        provider.url
    );
    let request = |settings: String| {
        assert_eq!(initiator(&settings).unwrap().token().as_deref(), Ok("t"));
        provider.requests().concat()
    };
    let assertion = format!("jwt-bearer&client_assertion={EC_TOKEN}");
    for (settings, header, end) in [
        (
            format!("{kafka} clientId=a clientSecret=b scope=x/y"),
            "Basic YTpi",
            "grant_type=client_credentials&scope=x%2Fy",
        ),
        (format!("{kafka} sasl.oauthbearer.assertion.file={DATA}/ec.jwt"), "POST", &assertion),
        (
            format!("{strimzi} oauth.client.secret=b oauth.audience=k"),
            "Basic YTpi",
            "grant_type=client_credentials&audience=k",
        ),
        (
            format!("{strimzi} oauth.refresh.token=r"),
            "POST",
            "grant_type=refresh_token&refresh_token=r&client_id=a",
        ),
        (format!("{strimzi} oauth.client.assertion.location={DATA}/ec.jwt"), "POST", &assertion),
        (
            format!("{strimzi} oauth.password.grant.username=u oauth.password.grant.password=p"),
            "POST",
            "username=u&password=p&client_id=a",
        ),
    ] {
        let request = request(settings);
        assert!(request.contains(header) && request.ends_with(end), "{request}");
    }
    let bearer = format!("{kafka} sasl.oauthbearer.jwt.retriever.class={OAUTH_PACKAGE}JwtBearerJwtRetriever");
    for (algorithm, key, keys) in [("RS256", "rsa", RSA_KEYS), ("es256", "ec", EC_KEYS)] {
        let request = request(format!(
            "{bearer} sasl.oauthbearer.assertion.algorithm={algorithm} sasl.oauthbearer.assertion.claim.iss=me \
             sasl.oauthbearer.assertion.private.key.file={DATA}/{key}.key sasl.oauthbearer.assertion.claim.jti.include=true"
        ));
        let assertion = Jwt::parse(request.split_once("jwt-bearer&assertion=").unwrap().1).unwrap();
        assert_eq!(KeySet::parse(keys.as_bytes(), |_| true).unwrap().verify(&assertion), Ok(()));
        let time = |name: &str| assertion.claims[name].as_i64().unwrap();
        assert_eq!((time("exp") - time("iat"), time("iat") - time("nbf")), (300, 60));
        assert!(assertion.claims["iss"] == "me" && assertion.claims["jti"].is_string());
    }
    let forbidden = initiator(&format!("{bearer} sasl.oauthbearer.assertion.file=/forbidden"));
    assert!(forbidden.is_err_and(|error| error.contains("allowed.files")));
}

#[test]
fn strimzis_handlers_escape_the_client_id_and_secret_for_the_token_endpoint() {
    let keys = Provider::start(EC_KEYS);
    let tokens = Provider::start(&json!({"access_token": EC_TOKEN}).to_string());
    let endpoints = format!("oauth.jwks.endpoint.uri={} oauth.token.endpoint.uri={}", keys.url, tokens.url);
    let login = format!("sasl.login.callback.handler.class={STRIMZI_LOGIN} {endpoints}");
    initiator(&format!("{login} oauth.client.id=urn:a oauth.client.secret=b+%/=")).unwrap().token().unwrap();
    let plain = strimzi(&format!("sasl.server.callback.handler.class={STRIMZI_PLAIN_VALIDATOR} {endpoints}"));
    assert!(acceptor(&plain).unwrap().exchange().step(b"\0urn:a\0b+%/=").is_ok());
    let header = format!("authorization: {}\r\n", super::endpoint::basic("urn%3Aa", "b%2B%25%2F%3D"));
    let requests = tokens.requests();
    assert!(requests.len() == 2 && requests.iter().all(|it| it.contains(&header)), "{requests:?}");
}

#[test]
fn a_jwks_request_has_a_user_agent_and_accepts_the_media_type_of_key_sets() {
    let provider = Provider::start(EC_KEYS);
    for settings in [kafka(&provider.url), strimzi(&format!("oauth.jwks.endpoint.uri={}", provider.url))] {
        acceptor(&settings).unwrap();
        let request = provider.requests().concat();
        assert!(request.contains("user-agent: corelog/"), "{request}");
        assert!(request.contains("accept: application/json, application/jwk-set+json, */*"), "{request}");
    }
}

#[test]
fn mutated_jwts_key_sets_and_sasl_messages_cause_no_panic_or_false_acceptance() {
    let mut rng = protocol::Rng::new(1);
    let mut change = |text: &[u8]| {
        let mut bytes = text.to_vec();
        let at = rng.below(text.len() as u64) as usize;
        let byte = b"\x01\x00\xff.,=\"{}[]A-_ 0"[rng.below(16) as usize];
        match rng.below(4) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, byte),
            2 => _ = bytes.remove(at),
            _ => bytes[at] = byte,
        }
        bytes
    };
    let message =
        Initial { authorization_id: Some("a,=".into()), token: "a.b.c", extensions: vec![("k", "v=w")] };
    assert!(Initial::parse(&message.encode()).as_ref() == Some(&message));
    let pairs = [(RSA_KEYS, RSA_TOKEN, EC_TOKEN), (EC_KEYS, EC_TOKEN, RSA_TOKEN)];
    for (keys, token, foreign) in pairs.repeat(1000) {
        let set = KeySet::parse(keys.as_bytes(), |_| true).unwrap();
        let original = Jwt::parse(token).unwrap();
        if let Ok(changed) = Jwt::parse(&String::from_utf8_lossy(&change(token.as_bytes()))) {
            let is_same = (changed.signed, &changed.signature) == (original.signed, &original.signature);
            assert_eq!(set.verify(&changed).is_ok(), is_same);
        }
        if let Ok(changed) = KeySet::parse(&change(keys.as_bytes()), |_| true) {
            let _ = changed.verify(&original);
            assert!(changed.verify(&Jwt::parse(foreign).unwrap()).is_err());
        }
        if let Some(changed) = Initial::parse(&change(&message.encode())) {
            assert!(Initial::parse(&changed.encode()).as_ref() == Some(&changed));
        }
    }
}
