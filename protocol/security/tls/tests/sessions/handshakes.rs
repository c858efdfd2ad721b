//! Whole handshakes in memory, between contexts made from the files of `data/generate.sh`.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, HandshakeKind, RootCertStore, ServerConfig, ServerConnection,
    SupportedProtocolVersion,
};
use tls::{Context, Session, Settings};

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data");
const SERVER: &str = "keystore.location=@server.pem truststore.location=@ca.crt";
const CLIENT: &str = "truststore.location=@ca.crt";

/// `key=value` words without the `ssl.` of each key. `@a` is the path of a file, and `<a+b` the text of files
/// on one line.
fn load(words: &str) -> Result<Context, String> {
    let value = |text: &str| match (text.strip_prefix('@'), text.strip_prefix('<')) {
        (Some(name), _) => format!("{DATA}/{name}"),
        (_, Some(names)) => {
            let read = |name| std::fs::read_to_string(format!("{DATA}/{name}")).unwrap().replace('\n', " ");
            names.split('+').map(read).collect()
        }
        _ => text.to_owned(),
    };
    let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
    let props: BTreeMap<String, String> =
        pairs.map(|(key, text)| (format!("ssl.{key}"), value(text))).collect();
    Context::load(&Settings::of_listener(&|key| props.get(key).map(String::as_str), "A", false)?)
}

struct Wire<'a>(&'a mut VecDeque<u8>, &'a mut VecDeque<u8>);

impl Read for Wire<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { self.0.read(buffer) }
    }
}

impl Write for Wire<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The client's and the server's session with the client's user name, or the first failure.
fn connect(server: &str, client: &str, host: &str) -> Result<(Session, Session, Option<String>), String> {
    let context = load(server)?;
    let mut client = load(client)?.connect(host)?;
    let mut server = context.accept()?;
    let mut up = VecDeque::new();
    let mut down = VecDeque::new();
    let is_done = |result: io::Result<()>| match result {
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error.to_string()),
        result => Ok(result.is_ok()),
    };
    for _ in 0..5 {
        if is_done(client.handshake(&mut Wire(&mut down, &mut up)))?
            & is_done(server.handshake(&mut Wire(&mut up, &mut down)))?
        {
            client.decrypt(down.make_contiguous(), |_| 0).unwrap();
            let user = context.user(&server)?;
            return Ok((client, server, user));
        }
    }
    panic!("the handshake does not end");
}

#[track_caller]
fn check<T>(result: Result<T, String>, expected: &str, case: &str) {
    match result {
        Ok(_) => assert_eq!("", expected, "{case} is accepted"),
        Err(error) => assert!(
            !expected.is_empty() && error.contains(expected) && !error.contains("secret"),
            "{case}: {error}"
        ),
    }
}

#[test]
fn every_store_format_loads_and_a_bad_store_is_named() {
    for (store, expected) in [
        ("keystore.location=@server.jks keystore.password=störe-secret key.password=key-secret", ""),
        ("keystore.location=@server.p12 keystore.password=secret keystore.type=JKS", ""),
        (
            "keystore.location=@legacy.p12 keystore.password=secret key.password=secret keystore.type=pkcs12",
            "",
        ),
        ("keystore.location=@empty-password.p12 keystore.password=", ""),
        ("keystore.location=@pkcs1.pem", ""),
        ("keystore.location=@pbes2.pem key.password=secret", ""),
        ("keystore.location=@3des.pem key.password=secret", ""),
        ("keystore.key=<server.key keystore.certificate.chain=<server.crt+ca.crt", ""),
        (
            "keystore.location=@server.jks keystore.password=secret",
            "server.jks): the store password is wrong",
        ),
        ("keystore.location=@server.jks keystore.password=störe-secret", "ssl.key.password) is wrong"),
        ("keystore.location=@server.p12 keystore.password=other-secret", "the store password is wrong"),
        ("keystore.location=@server.p12", "ssl.keystore.password is not set"),
        ("keystore.location=@trust.jks keystore.password=secret", "it has no private key"),
        ("keystore.location=@3des.pem", "ssl.key.password is not set"),
        ("keystore.location=@pbes2.pem key.password=other-secret", "pbes2.pem): the "),
        ("keystore.location=@server.key", "has no certificate"),
        ("keystore.location=@absent", "absent): No such file"),
        ("keystore.location=@", "not a regular file"),
        ("keystore.location=@../../Cargo.toml", "it is not JKS, PKCS12 or PEM"),
        ("keystore.key=<client.key keystore.certificate.chain=<server.crt", "does not belong to"),
        ("keystore.key=<server.key", "must be set together"),
        ("keystore.location=@server.pem keystore.type=BCFKS", "ssl.keystore.type: BCFKS is not supported"),
        ("keystore.location=@server.pem engine.factory.class=my.Engine", "my.Engine is not supported"),
        ("", "neither ssl.keystore.location nor"),
    ] {
        check(connect(&format!("{store} {CLIENT}"), CLIENT, "localhost"), expected, store);
    }
    for (store, expected) in [
        ("truststore.location=@trust.jks", ""),
        ("truststore.location=@trust.p12 truststore.password=secret", ""),
        ("truststore.location=@server.jks", ""),
        ("truststore.certificates=<other-ca.crt+ca.crt", ""),
        ("truststore.location=@trust.jks truststore.password=other-secret", "password is wrong"),
        ("truststore.location=@trust.p12", "ssl.truststore.password is not set"),
        ("truststore.location=@untrusted.p12 truststore.password=secret", "it has no trusted certificate"),
        ("truststore.location=@other-ca.crt", "not issued by a CA in the trust store"),
    ] {
        check(connect(SERVER, store, "localhost"), expected, store);
    }
}

/// `KIND` is "ordinary", which webpki checks, or "odd", which our own path check does.
#[test]
fn certificates_are_accepted_and_rejected_by_the_same_rules_on_both_paths() {
    // The peer's chain, the trust store, and the verdict on it as a server and as a client.
    for (chain, trusted, as_server, as_client) in [
        ("KIND-good.crt", "ca.crt", "", ""),
        ("KIND-any-usage.crt", "ca.crt", "", ""),
        ("KIND-server-usage.crt", "ca.crt", "", "extended key usage"),
        ("KIND-client-usage.crt", "ca.crt", "extended key usage", ""),
        ("KIND-no-signature.crt", "ca.crt", "digitalSignature", "digitalSignature"),
        ("KIND-unknown-critical.crt", "ca.crt", "Critical", "Critical"),
        ("KIND-other-name.crt", "ca.crt", "not for this host name", ""),
        ("KIND-sha1.crt", "ca.crt", "SHA-1", "SHA-1"),
        ("KIND-expired.crt", "ca.crt", "expired", "expired"),
        ("KIND-future.crt", "ca.crt", "not valid yet", "not valid yet"),
        ("KIND-forged.crt+forged-ca.crt", "ca.crt", "ignature", "ignature"),
        ("KIND-self-signed.crt+ca.crt", "ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-self-signed.crt", "KIND-self-signed.crt", "", ""),
        ("KIND-sha1.crt", "KIND-sha1.crt", "", ""),
        ("KIND-expired.crt", "KIND-expired.crt", "", ""),
        ("KIND-below-middle.crt+other-ca.crt+middle.crt", "ca.crt", "", ""),
        ("KIND-below-middle.crt", "middle.crt", "", ""),
        ("KIND-below-middle.crt+ca.crt", "ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-below-middle.crt", "middle-no-ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-below-middle.crt", "middle-no-signing.crt", "not issued by a CA", "not issued by a CA"),
        // As in JDK 17, an X.509 version 1 certificate can act as a CA only if it is in the trust store.
        ("KIND-below-middle.crt", "middle-v1.crt", "", ""),
        ("KIND-below-middle.crt+middle-v1.crt", "ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-below-middle.crt+middle-no-ca.crt", "ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-below-middle.crt+middle-no-signing.crt", "ca.crt", "not issued by a CA", "not issued by a CA"),
        ("KIND-below-middle.crt+middle-expired.crt", "ca.crt", "expired", "expired"),
        ("KIND-below-lower.crt+lower.crt+middle.crt", "ca.crt", "ath", "ath"),
        ("KIND-weak.crt", "weak-ca.crt", "ignature", "ignature"),
        ("KIND-below-branch.crt+branch.crt", "root.crt", "", ""),
        ("KIND-below-branch.crt+branch-mail.crt", "root.crt", "", ""),
        ("KIND-below-branch.crt+branch-critical.crt", "root.crt", "Critical", "Critical"),
        ("KIND-below-branch.crt+branch-future.crt", "root.crt", "not valid yet", "not valid yet"),
        ("KIND-below-branch.crt+branch-constrained.crt", "root.crt", "name constraints", "name constraints"),
        ("odd-malformed.crt", "root.crt", "", ""),
        ("bad-name.crt", "root.crt", "not for this host name", ""),
        ("KIND-constrained.crt", "constrained-ca.crt", "not for this host name", ""),
    ] {
        for (kind, version) in
            [("ordinary", "TLSv1.2"), ("ordinary", "TLSv1.3"), ("odd", "TLSv1.2"), ("odd", "TLSv1.3")]
        {
            let peer = format!("keystore.key=<client.key keystore.certificate.chain=<{chain} {CLIENT}")
                .replace("KIND", kind);
            let judge =
                format!("truststore.location=@{trusted} enabled.protocols={version}").replace("KIND", kind);
            let case = format!("{kind} {chain} under {trusted}, {version}");
            check(connect(&peer, &judge, "localhost"), as_server, &case);
            let judge = format!("{judge} keystore.location=@server.pem client.auth=requested");
            let user = connect(&judge, &peer, "localhost")
                .map(|(.., user)| assert_eq!(user.unwrap(), "CN=localhost"));
            check(user, as_client, &case);
        }
    }
}

/// Path building over many intermediates of one subject would hold up all handshakes of a listener.
#[test]
fn a_chain_is_bounded_in_length_and_in_intermediates_of_one_subject() {
    let judge = format!("{SERVER} client.auth=required");
    for (filler, count, expected) in [
        ("+middle-expired.crt", 1, ""),
        ("+middle-expired.crt", 2, "expired"),
        ("+other-ca.crt", 8, ""),
        ("+other-ca.crt", 9, "more than 10 certificates"),
    ] {
        for kind in ["ordinary", "odd"] {
            let chain = format!("{kind}-below-middle.crt{}+middle.crt", filler.repeat(count));
            let peer = format!("keystore.key=<client.key keystore.certificate.chain=<{chain} {CLIENT}");
            check(connect(&judge, &peer, "localhost"), expected, &chain);
        }
    }
}

#[test]
fn our_own_path_check_tries_a_bounded_number_of_issuers() {
    let peer = format!("keystore.key=<client.key keystore.certificate.chain=<odd-good.crt {CLIENT}");
    for (count, expected) in [(15, ""), (16, "signature is wrong")] {
        let judge = format!("truststore.certificates=<{}ca.crt", "forged-ca.crt+".repeat(count));
        check(connect(&peer, &judge, "localhost"), expected, &judge);
    }
}

#[test]
fn no_signature_is_checked_with_a_key_that_is_not_trusted() {
    // The forged `CN=ca` did not sign `odd-good.crt`, so checking that signature would give a different
    // error.
    let peer =
        format!("keystore.key=<client.key keystore.certificate.chain=<odd-good.crt+forged-ca.crt {CLIENT}");
    check(
        connect(&peer, "truststore.location=@other-ca.crt", "localhost"),
        "not issued by a CA",
        "forged issuer",
    );
}

#[test]
fn an_ip_address_never_matches_a_common_name_and_the_check_can_be_turned_off() {
    let by_common_name =
        format!("keystore.key=<client.key keystore.certificate.chain=<odd-good.crt {CLIENT}");
    check(connect(SERVER, CLIENT, "127.0.0.1"), "", "address");
    check(connect(SERVER, CLIENT, "127.0.0.2"), "not for this host name", "other address");
    check(connect(SERVER, CLIENT, "node"), "not for this host name", "common name beside DNS names");
    check(connect(&by_common_name, CLIENT, "127.0.0.1"), "not for this host name", "no address");
    check(connect(SERVER, &format!("{CLIENT} endpoint.identification.algorithm="), "other"), "", "unchecked");
}

#[test]
fn ssl_client_auth_decides_whether_a_connection_has_a_certificate_principal() {
    let with_certificate = format!("{CLIENT} keystore.location=@client.pem");
    let user = |more: &str, client: &str| {
        connect(&format!("{SERVER} {more}"), client, "localhost").map(|(.., user)| user)
    };
    let subject = "1.2.840.113549.1.9.1=#16076340782e6f7267,CN=\\ c\\#1,OU=a+UID=b,O=Acme\\, Inc.,L=München,C=DE,DC=org";
    assert_eq!(user("client.auth=required", &with_certificate), Ok(Some(subject.to_owned())));
    assert_eq!(user("client.auth=none", &with_certificate), Ok(None));
    assert_eq!(user("client.auth=requested", CLIENT), Ok(None));
    check(user("client.auth=required", CLIENT), "sent no certificate", "required");
    let rules = "client.auth=required principal.mapping.rules=RULE:^.*,C=";
    assert_eq!(user(&format!("{rules}(..).*$/$1/L"), &with_certificate), Ok(Some("de".to_owned())));
    check(user(&format!("{rules}x/x/"), &with_certificate), "no rule of", "rules");
}

#[test]
fn a_pkcs12_chain_includes_an_intermediate_that_keytool_has_imported() {
    let server = format!("keystore.location=@paths/imported.p12 keystore.password=secret {CLIENT}");
    check(connect(&server, "truststore.location=@paths/root.crt", "localhost"), "", "imported");
}

#[test]
fn mapping_rules_do_not_apply_on_a_sasl_listener() {
    let client = format!("{CLIENT} keystore.location=@renewed.pem");
    let (_, session, _) = connect(&format!("{SERVER} client.auth=required"), &client, "localhost").unwrap();
    let props = BTreeMap::from([
        ("listener.name.a.ssl.client.auth", "required"),
        ("ssl.principal.mapping.rules", "RULE:x/x/"),
    ]);
    for has_sasl in [false, true] {
        let settings = Settings::of_listener(&|key| props.get(key).copied(), "A", has_sasl).unwrap();
        assert_eq!(Context::load(&settings).unwrap().user(&session).is_ok(), has_sasl);
    }
}

/// A resumed handshake would not notice that the client's certificate has expired.
#[test]
fn a_session_is_resumed_only_without_client_auth() {
    for (client_auth, second) in [("none", HandshakeKind::Resumed), ("requested", HandshakeKind::Full)] {
        for version in [&TLS12, &TLS13] {
            let context = load(&format!("{SERVER} client.auth={client_auth}")).unwrap();
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_file(format!("{DATA}/ca.crt")).unwrap()).unwrap();
            let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
            let config = config.with_protocol_versions(&[version]).unwrap();
            let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
            for expected in [HandshakeKind::Full, second] {
                let name = ServerName::try_from("localhost").unwrap();
                let mut client = ClientConnection::new(Arc::clone(&config), name).unwrap();
                let mut server = context.accept().unwrap();
                let mut up = VecDeque::<u8>::new();
                let mut down = VecDeque::<u8>::new();
                for _ in 0..4 {
                    while client.wants_write() {
                        client.write_tls(&mut up).unwrap();
                    }
                    let _ = server.handshake(&mut Wire(&mut up, &mut down));
                    while !down.is_empty() {
                        client.read_tls(&mut down).unwrap();
                        client.process_new_packets().unwrap();
                    }
                }
                assert!(!client.is_handshaking());
                assert_eq!(client.handshake_kind(), Some(expected), "{client_auth} {version:?}");
            }
        }
    }
}

#[test]
fn unsupported_protocols_and_suites_are_left_out_unless_none_remains() {
    let old = "enabled.protocols=TLSv1.2,TLSv1.1 cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    let server = format!("{SERVER} {old}");
    assert_eq!(load(&server).unwrap().ignored, ["TLS_RSA_WITH_AES_128_CBC_SHA", "TLSv1.1"]);
    check(connect(&server, CLIENT, "localhost"), "", "TLS 1.2");
    check(
        connect(&server, &format!("{CLIENT} enabled.protocols=TLSv1.3"), "localhost"),
        "incompatible",
        "TLS 1.3",
    );
    check(load("enabled.protocols=TLSv1"), "ssl.enabled.protocols has no supported entry", "TLS 1.0");
    check(load("enabled.protocols=TLSv1.2 cipher.suites=TLS_AES_256_GCM_SHA384"), "has no suite", "no suite");
}

#[test]
fn decrypted_bytes_arrive_in_order_with_any_fragmentation_and_read_size() {
    let sent: Vec<u8> = (0..100_000_u32).map(|number| (number % 251) as u8).collect();
    for (piece_size, room) in [(1, 7), (4_000, 1), (17_000, 16_384), (200_000, 50_000)] {
        let (mut client, mut server, _) = connect(SERVER, CLIENT, "localhost").unwrap();
        let mut wire = Vec::new();
        let mut received = Vec::new();
        client.encrypt(&sent).unwrap();
        client.close(&mut wire);
        let mut take = |bytes: &[u8]| received.write(&bytes[..bytes.len().min(room)]).unwrap();
        for piece in wire.chunks(piece_size) {
            server.decrypt(piece, &mut take).unwrap();
            server.drain(&mut take);
        }
        while server.has_plaintext() {
            server.drain(&mut take);
        }
        assert!(received == sent && server.is_closed_by_peer());
    }
}

/// Pairs a certificate with a private key, which need not match the certificate.
fn certified(certificate: CertificateDer<'static>, key: &str) -> Arc<SingleCertAndKey> {
    let key = PrivateKeyDer::from_pem_file(format!("{DATA}/{key}")).unwrap();
    let key = aws_lc_rs::default_provider().key_provider.load_private_key(key).unwrap();
    Arc::new(CertifiedKey::new(vec![certificate], key).into())
}

fn certificate(name: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(format!("{DATA}/{name}")).unwrap()
}

fn foreign_client(
    version: &'static SupportedProtocolVersion,
    own: Arc<SingleCertAndKey>,
) -> rustls::Connection {
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots);
    let name = ServerName::try_from("localhost").unwrap();
    ClientConnection::new(Arc::new(config.with_client_cert_resolver(own)), name).unwrap().into()
}

fn foreign_server(
    version: &'static SupportedProtocolVersion,
    own: Arc<SingleCertAndKey>,
) -> Arc<ServerConfig> {
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    Arc::new(config.with_protocol_versions(&[version]).unwrap().with_no_client_auth().with_cert_resolver(own))
}

/// Runs a handshake between our session and plain rustls, and delivers the tickets that follow it.
fn handshake_with(ours: &mut Session, peer: &mut rustls::Connection) -> Result<(), String> {
    let mut up = VecDeque::<u8>::new();
    let mut down = VecDeque::<u8>::new();
    for _ in 0..4 {
        while peer.wants_write() {
            peer.write_tls(&mut up).unwrap();
        }
        match ours.handshake(&mut Wire(&mut up, &mut down)) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error.to_string()),
            _ => {}
        }
        while !down.is_empty() {
            peer.read_tls(&mut down).unwrap();
            peer.process_new_packets().unwrap();
        }
    }
    assert!(!peer.is_handshaking());
    ours.decrypt(up.make_contiguous(), |_| 0).map_err(|error| error.to_string())
}

#[test]
fn a_peer_must_hold_the_key_of_a_well_formed_certificate() {
    let mut trailing = certificate("renewed.crt").to_vec();
    trailing.push(0);
    for (own, key, expected) in [
        (certificate("renewed.crt"), "client.key", ""),
        (certificate("renewed.crt"), "server.key", "ignature"),
        (certificate("ca.crt"), "client.key", "BadSignature"),
        (trailing.into(), "client.key", "BadEncoding"),
    ] {
        for version in [&TLS12, &TLS13] {
            let mut server = load(&format!("{SERVER} client.auth=required")).unwrap().accept().unwrap();
            let mut peer = foreign_client(version, certified(own.clone(), key));
            check(handshake_with(&mut server, &mut peer), expected, &format!("a client with {key}"));
            let client = load(&format!("{CLIENT} endpoint.identification.algorithm=")).unwrap();
            let mut peer =
                ServerConnection::new(foreign_server(version, certified(own.clone(), key))).unwrap().into();
            check(handshake_with(&mut client.connect("localhost").unwrap(), &mut peer), expected, key);
        }
    }
}

/// A resumed handshake would not notice that the server's certificate has expired.
#[test]
fn our_client_never_resumes_a_session() {
    for version in [&TLS12, &TLS13] {
        let server = foreign_server(version, certified(certificate("server.crt"), "server.key"));
        let context = load(CLIENT).unwrap();
        for _ in 0..2 {
            let mut peer = ServerConnection::new(Arc::clone(&server)).unwrap().into();
            handshake_with(&mut context.connect("localhost").unwrap(), &mut peer).unwrap();
            assert_eq!(peer.handshake_kind(), Some(HandshakeKind::Full));
        }
    }
}

#[test]
fn a_flood_of_key_updates_is_decrypted_in_bounded_steps_and_data_is_not() {
    let mut server = load(SERVER).unwrap().accept().unwrap();
    let mut peer = foreign_client(&TLS13, certified(certificate("client.crt"), "client.key"));
    handshake_with(&mut server, &mut peer).unwrap();
    peer.set_buffer_limit(None);
    let mut steps = |updates_count: usize, pieces: &[Vec<u8>]| {
        let mut wire = Vec::new();
        for piece in pieces {
            (0..updates_count).for_each(|_| peer.refresh_traffic_keys().unwrap());
            peer.writer().write_all(piece).unwrap();
            while peer.wants_write() {
                peer.write_tls(&mut wire).unwrap();
            }
        }
        let mut received = Vec::new();
        let mut count = 1;
        server.decrypt_bounded(&wire, |bytes| received.write(bytes).unwrap()).unwrap();
        while server.has_deferred() {
            server.decrypt_deferred(|bytes| received.write(bytes).unwrap()).unwrap();
            count += 1;
        }
        assert_eq!(received, pieces.concat());
        assert!(!server.has_unsent(), "responses to KeyUpdates must not add up");
        (count, wire.len())
    };
    assert_eq!(steps(0, &[vec![7; 256 << 10]]).0, 1);
    // rustls limits only consecutive KeyUpdates, so one byte of application data resets its limit.
    let (count, size) = steps(30, &(0..200).map(|byte| vec![byte]).collect::<Vec<_>>());
    assert!(count > 1 && size / count <= 29 << 10, "{size} bytes in {count} steps");
}

#[test]
fn replacement_tls_stores_must_keep_the_dn_and_sans_and_be_compatible_with_the_old_stores() {
    let named = |name: &str| format!("keystore.key=<client.key keystore.certificate.chain=<{name} {CLIENT}");
    let dn = " allow.dn.changes=true";
    let san = " allow.san.changes=true";
    for (old, new, expected) in [
        (SERVER.to_owned(), named("renewed.crt"), ""),
        (SERVER.to_owned(), named("ordinary-good.crt"), "from CN=node to CN=localhost"),
        (SERVER.to_owned(), named("ordinary-good.crt") + dn, "lacks the subject alternative name"),
        (SERVER.to_owned(), named("ordinary-good.crt") + dn + san, ""),
        (named("ordinary-good.crt"), named("ordinary-other-name.crt"), ""),
        (CLIENT.to_owned(), SERVER.to_owned(), "changes from 0 to 1"),
        ("keystore.location=@server.pem".to_owned(), SERVER.to_owned(), "a trust store cannot be added"),
        (named("ordinary-good.crt"), named("ordinary-expired.crt"), "from old to new stores fails"),
        (SERVER.to_owned(), SERVER.replace("@ca.crt", "@other-ca.crt"), "from new to old stores fails"),
        (
            named("ordinary-good.crt") + " client.auth=required",
            named("ordinary-server-usage.crt"),
            "extended key usage",
        ),
    ] {
        let before = load(&old).unwrap();
        let after = load(&new).unwrap();
        check(
            before.check_replacement(&after).and_then(|()| before.check_compatible(&after)),
            expected,
            &new,
        );
    }
}
