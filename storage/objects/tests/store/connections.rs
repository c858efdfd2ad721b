//! How the clients of the three clouds reach their store: proxies, certificates and `User-Agent`.

use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::mock::{Fault, Mock};
use crate::rig::{Rig, SECRET, Scratch, Segment, clouds, s3};

/// The JVM options for a proxy that is also used for loopback addresses.
pub fn behind(proxy: &Mock) -> String {
    let options = ["http", "https"].map(|scheme| {
        let prefix = format!("-D{scheme}.proxy");
        format!(
            "{prefix}Host=127.0.0.1 {prefix}Port={} {prefix}User=me {prefix}Password={SECRET}",
            proxy.port
        )
    });
    format!("$KAFKA_OPTS={} -Dhttp.nonProxyHosts=\n", options.join(" "))
}

fn authorization() -> String {
    format!("proxy-authorization: Basic {}", STANDARD.encode(format!("me:{SECRET}")))
}

/// Reruns the calling test in a process that trusts only the certificates in a file. Returns that file in the
/// new process, and `None` in the old one once the test has passed.
fn own_trust_store() -> Option<String> {
    if std::env::var_os("OWN_TRUST_STORE").is_some() {
        return std::env::var("SSL_CERT_FILE").ok();
    }
    let folder = Scratch::new();
    let test = std::thread::current();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test.name().unwrap()]).env_remove("KAFKA_OPTS").env_remove("SSL_CERT_DIR");
    let done =
        command.env("OWN_TRUST_STORE", "1").env("SSL_CERT_FILE", folder.0.join("pem")).output().unwrap();
    let printed = String::from_utf8_lossy(&done.stdout);
    assert!(done.status.success() && printed.contains(" 1 passed"), "{printed}");
    None
}

#[test]
fn trusted_self_signed_certificate_is_accepted_for_its_host_only() {
    let Some(trust_store) = own_trust_store() else { return };
    let mock = Mock::with_tls("127.0.0.1");
    let other = Mock::with_tls("other.example");
    std::fs::write(trust_store, format!("{}{}", mock.certificate, other.certificate)).unwrap();
    let segment = Segment::new(0, 1000, 100);
    for (right, wrong) in clouds(mock.port).into_iter().zip(clouds(other.port)) {
        Rig::new(&right.replace("http://", "https://")).round_trip(&segment);
        let rig = Rig::new(&wrong.replace("http://", "https://"));
        let _copy = rig.submit(segment.copy());
        rig.wait_for_log("TLS handshake: invalid peer certificate: NotValidForName");
    }
    assert_eq!(other.count(&[]), 0);
}

#[test]
fn https_store_is_reached_through_a_tunnel_that_hides_the_proxy_password() {
    let Some(trust_store) = own_trust_store() else { return };
    let store = Mock::start();
    let proxy = Mock::with_tls("127.0.0.1");
    std::fs::write(trust_store, &proxy.certificate).unwrap();
    for settings in clouds(store.port) {
        proxy.state().requests.clear();
        Rig::new(&(settings.replace("http://", "https://") + &behind(&proxy)))
            .round_trip(&Segment::new(0, 1000, 100));
        let tunnels_count = proxy.count(&[&format!("CONNECT 127.0.0.1:{} ", store.port)]);
        assert!(tunnels_count > 0, "{settings}");
        assert_eq!(proxy.count(&[&authorization()]), tunnels_count);
        assert_eq!(proxy.count(&["user-agent: corelog/"]), proxy.count(&[]));
        assert_eq!(proxy.count(&["PUT /bucket/"]), 3);
    }
    assert_eq!(store.count(&[]), 0);
}

#[test]
fn http_store_is_reached_through_the_proxy_with_its_whole_url() {
    let store = Mock::start();
    for settings in clouds(store.port) {
        let proxy = Mock::start();
        Rig::new(&(settings + &behind(&proxy))).round_trip(&Segment::new(0, 1000, 100));
        let url = format!(" http://127.0.0.1:{}/bucket", store.port);
        assert_eq!(proxy.count(&[&url, &authorization(), "user-agent: corelog/"]), proxy.count(&[]));
    }
    assert_eq!(store.count(&[]), 0);
}

#[test]
fn s3_uses_http_proxy_unless_no_proxy_has_its_host() {
    for (exceptions, counts) in [("other.example", [0, 3]), ("other.example,127.0.0.1", [3, 0])] {
        let store = Mock::start();
        let proxy = Mock::start();
        let variables =
            format!("$HTTP_PROXY=http://me:{SECRET}@127.0.0.1:{}\n$NO_PROXY={exceptions}", proxy.port);
        Rig::new(&(s3(store.port) + &variables)).copy(&Segment::new(0, 1000, 100));
        assert_eq!([store.count(&[]), proxy.count(&[])], counts);
        assert_eq!(store.count(&["proxy-authorization"]), 0);
    }
}

#[test]
fn rejection_by_the_proxy_names_it_without_its_password() {
    let store = Mock::start();
    let proxy = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    proxy.state().lasting_fault = Some(("", Fault::Status(407, "")));
    for (scheme, cause) in
        [("https://", "connecting to the proxy: tunnel error: proxy auth"), ("http://", "407")]
    {
        let rig = Rig::new(&(s3(store.port).replace("http://", scheme) + &behind(&proxy)));
        let _copy = rig.submit(segment.copy());
        rig.wait_for_log(&format!(
            "127.0.0.1:{} through the proxy 127.0.0.1:{}: {cause}",
            store.port, proxy.port
        ));
        assert!(!rig.log().contains(SECRET), "{}", rig.log());
    }
}
