//! Which ports open for which options, as `config check` reports it.

use super::*;
use crate::metrics::jar::tests::archive;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/protocol/security/tls/tests/data");
/// The password `hunter2`, as a JVM rewrites its file.
const HASHED: &str =
    "c2FsdA== 5TiWNWzZHRRZOLIW0Pr8BLdy8jqaBSsQL5hw7XUi0Bnoj/6S9o9+PC6swFUGfdZZzt8+QTtQucZuOTYuGqxxKQ==";

struct Files(PathBuf);

impl Files {
    fn new(name: &str) -> Self {
        let files = Self(std::env::temp_dir().join(format!("corelog-java-{name}-{}", std::process::id())));
        std::fs::create_dir_all(&files.0).unwrap();
        let stores =
            format!("javax.net.ssl.keyStore={DATA}/server.p12\njavax.net.ssl.keyStorePassword=secret");
        for (name, text) in [
            (
                "passwords",
                &*format!("# users\nplain hunter2\nhashed {HASHED}\nunlisted hunter2\n indented hunter2\n"),
            ),
            ("access", "plain readonly\nindented readonly\nhashed readwrite \\\n create a.* unregister\n"),
            ("stores", &stores),
            ("management", "com.sun.management.jmxremote.port=7\ncom.sun.management.jmxremote.host=::1"),
            ("jolokia", "port=5\nuser=a\npassword=hunter2"),
            ("rules.yml", "rules: []"),
            ("invalid.yml", "rules:\n- pattern: ("),
            ("plugin.yml", "httpServer: {authentication: {plugin: {class: a.B}}}"),
            ("secured.yml", "httpServer: {authentication: {basic: {username: a, password: hunter2}}}"),
        ] {
            std::fs::write(files.0.join(name), text).unwrap();
        }
        files
    }

    /// `variables` are separated by `|`. `~` stands for the prefix of the JMX agent's options.
    fn check(&self, config: &str, variables: &str, expected: &str) {
        let variables = variables.replace('~', "-Dcom.sun.management.jmxremote.").replace("DATA", DATA);
        let variables = variables.replace("DIR", self.0.to_str().unwrap());
        let pairs = variables.split('|').filter_map(|pair| pair.split_once('='));
        let pairs: Props = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        let mut settings = crate::settings::tests::with(config, &[]);
        settings.java.options = Options::read(&pairs, pairs.contains_key("CLUSTER_ID"));
        let report = settings.java_report().replace(self.0.to_str().unwrap(), "DIR");
        assert!(
            report.contains(expected) && report.is_empty() == expected.is_empty(),
            "{variables}\n{report}"
        );
        assert!(!format!("{report}{:?}", settings.java).contains("hunter2"), "{report}");
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[test]
fn jmx_port_has_the_defaults_of_kafkas_scripts_and_of_the_jdk() {
    let files = Files::new("jmx");
    let passwords = "JMX_PORT=1|KAFKA_JMX_OPTS=~password.file=DIR/passwords";
    for (variables, expected) in [
        ("KAFKA_JMX_OPTS=~ssl=false|KAFKA_JMX_PORT=1|JMX_PORT=tcp://service:1", ""),
        ("JMX_PORT=1", "0.0.0.0:1: opens, read-only, without authentication or TLS"),
        ("CLUSTER_ID=a|JMX_PORT=1|KAFKA_JMX_PORT=2", "0.0.0.0:2: opens, read-only"),
        ("JMX_PORT=1|KAFKA_OPTS=~port=2 ~host=a|EXTRA_ARGS=~rmi.port=3", "a:2: opens with a:3,"),
        ("KAFKA_OPTS=-Dcom.sun.management.config.file=DIR/management", "[::1]:7: opens"),
        ("JMX_PORT=1|KAFKA_OPTS=-Dcom.sun.management.config.file=DIR/absent", "closed: DIR/absent: No such"),
        ("JMX_PORT=65536", "JMX port: stays closed: com.sun.management.jmxremote.port is not"),
        ("JMX_PORT=1|KAFKA_OPTS=@DIR/options", "closed: @FILE and -XX:VMOptionsFile are not read"),
        ("JMX_PORT=1|EXTRA_ARGS=-XX:VMOptionsFile=DIR/options", "closed: @FILE and"),
        ("JMX_PORT=9404", "closed: corelog.admin.listener has this port"),
        ("JMX_PORT=9092", "closed: one of Kafka's listeners has this port"),
        ("JMX_PORT=1|KAFKA_JMX_OPTS=~ssl=false", "closed: com.sun.management.jmxremote.password.file is not"),
        ("JMX_PORT=1|KAFKA_JMX_OPTS=~authenticate=false", "closed: TLS is on, and javax.net.ssl.keyStore is"),
        ("JMX_PORT=1|KAFKA_OPTS=~authenticate=yes", "authenticate must be true or false"),
        ("JMX_PORT=1|KAFKA_OPTS=~authenticate=true ~login.config=Ldap", "needs a JVM"),
        (&format!("{passwords} ~ssl=false"), "no user of DIR/passwords is listed in the JDK's default"),
        (&format!("{passwords} ~access.file=DIR/passwords"), "needs the access level"),
        (
            &format!("{passwords} ~access.file=DIR/access ~ssl.config.file=DIR/stores"),
            "authentication and TLS",
        ),
        (
            "JMX_PORT=1|KAFKA_OPTS=~ssl=true -Djavax.net.ssl.keyStore=DATA/server.p12 \
             -Djavax.net.ssl.keyStorePassword=hunter2",
            "stays closed: javax.net.ssl.keyStore (",
        ),
    ] {
        files.check("", variables, expected);
    }
}

#[test]
fn jolokia_options_are_honoured_or_keep_the_port_closed() {
    let files = Files::new("jolokia");
    let pem = "protocol=https,serverCert=DATA/server.crt,serverKey=DATA/server.key";
    for (arguments, expected) in [
        ("", "Jolokia agent localhost:8778: opens, without authentication or TLS"),
        ("=host=*,config=DIR/jolokia", "0.0.0.0:5: opens, with authentication, without TLS"),
        ("=user=a,password=hunter2\\,port=x", "localhost:8778: opens, with authentication"),
        ("|JOLOKIA_USER=a", "user and password must be set together"),
        ("=user=a,password=[[hunter2]]", "password is encrypted"),
        ("=hunter2", "must be NAME=VALUE pairs"),
        ("=policyLocation=file:a.xml", "closed: policyLocation restricts access"),
        (" -Djolokia.authMode=jaas", "closed: authMode restricts access"),
        ("=protocol=https", "closed: https needs keystore"),
        ("=protocol=https,keystore=DATA/server.p12,keystorePassword=secret", "opens, with TLS, without"),
        (&format!("={pem},useSslClientAuthentication=true,caCert=DATA/ca.crt"), "authentication and TLS"),
        (&format!("={pem},useSslClientAuthentication=true"), "needs keystore or caCert"),
        (&format!("={pem},useSslClientAuthentication=true,caCert="), "needs keystore or caCert"),
    ] {
        files.check("", &format!("KAFKA_OPTS=-javaagent:/opt/jolokia-jvm.jar{arguments}"), expected);
    }
}

#[test]
fn jmx_port_has_the_defaults_of_the_jdk_that_kafkas_script_runs() {
    let files = Files::new("jdk");
    for (jdk, folder, host) in [("new", "conf", "127.0.0.2"), ("old", "jre/lib", "127.0.0.3")] {
        let [bin, management] = ["bin", &format!("{folder}/management")].map(|it| files.0.join(jdk).join(it));
        [&bin, &management].into_iter().for_each(|it| std::fs::create_dir_all(it).unwrap());
        std::fs::write(bin.join("java"), "").unwrap();
        std::fs::set_permissions(bin.join("java"), PermissionsExt::from_mode(0o755)).unwrap();
        let line = format!("{}.host={host}", options::REMOTE);
        std::fs::write(management.join("management.properties"), line).unwrap();
    }
    std::fs::create_dir(files.0.join("bin")).unwrap();
    symlink("../new/bin/java", files.0.join("bin/java")).unwrap();
    for (variables, host) in [
        ("PATH=DIR:DIR/bin:DIR/old/bin", "127.0.0.2"),
        ("PATH=DIR/old/bin|JAVA_HOME=", "127.0.0.3"),
        ("PATH=DIR/old/bin|JAVA_HOME=DIR", "127.0.0.2"),
        ("PATH=DIR", "0.0.0.0"),
    ] {
        files.check("", &format!("JMX_PORT=1|{variables}"), &format!("{host}:1: opens"));
    }
}

#[test]
fn version_of_jolokia_decides_whether_the_environment_overrides_its_file() {
    let files = Files::new("precedence");
    for (jar, rest, expected) in [
        ("2.6.0.jar", "=config=DIR/jolokia|JOLOKIA_PORT=6", "localhost:6: opens"),
        ("2.6.0.jar", "=config=DIR/jolokia -Djolokia.port=7|JOLOKIA_PORT=6", "localhost:7: opens"),
        ("2.6.0.jar", "=config=DIR/jolokia,port=8 -Djolokia.port=7", "localhost:8: opens"),
        ("2.6.0.jar", "=config=DIR/jolokia|JOLOKIA_PORT=tcp://a:6|JOLOKIA_HO_ST=*", "localhost:5: opens"),
        ("1.7.2.jar", "=config=DIR/jolokia -Djolokia.port=7 -Djolokia.host=*", "localhost:5: opens"),
        ("1.7.2.jar", "|JOLOKIA_USER=a|JOLOKIA_PASSWORD=hunter2", "opens, with authentication"),
        ("1.7.2.jar", "|JOLOKIA_POLICY_LOCATION=a", "closed: policyLocation"),
        ("jvm.jar", "=config=DIR/jolokia -Djolokia.port=7", "closed: the config file and the environment"),
        ("jvm.jar", "", "the jar's version is unknown; assuming 2.4"),
    ] {
        files.check("", &format!("KAFKA_OPTS=-javaagent:jolokia-{jar}{rest}"), expected);
    }
}

#[test]
fn agent_jars_are_read_for_their_version_and_jolokias_policy() {
    let files = Files::new("jars");
    let manifest = ("META-INF/MANIFEST.MF", "Implementation-Version: 0.12.0");
    std::fs::write(files.0.join("exporter.jar"), archive(&[manifest])).unwrap();
    std::fs::write(files.0.join("jolokia.jar"), archive(&[("jolokia-access.xml", "<restrict/>")])).unwrap();
    std::fs::write(files.0.join("newer.yml"), "excludeObjectNames: []").unwrap();
    for (agent, expected) in [
        ("DIR/exporter.jar=1:DIR/newer.yml", "TLS\n    DIR/newer.yml:1: excludeObjectNames has no effect"),
        ("/absent/exporter.jar=1:DIR/newer.yml", "the jar's version is unknown; assuming 1.x"),
        ("DIR/jolokia.jar", "closed: jolokia-access.xml on the class path"),
        ("/absent/jolokia.jar|CLASSPATH=/absent:DIR/jolokia.jar", "closed: jolokia-access.xml"),
    ] {
        files.check("", &format!("KAFKA_OPTS=-javaagent:{agent}"), expected);
    }
}

#[test]
fn exporter_shares_our_ports_without_changing_their_security() {
    let files = Files::new("exporter");
    for (config, arguments, expected) in [
        ("", "7071:DIR/rules.yml", "agent 0.0.0.0:7071: opens"),
        ("", "[::1]:7071:DIR/rules.yml", "agent [::1]:7071: opens"),
        ("", "7071:DIR/invalid.yml", "stays closed: DIR/invalid.yml:2: "),
        ("", "DIR/rules.yml", "must be [HOST:]PORT:FILE"),
        ("", "9404:DIR/secured.yml", "0.0.0.0:9404: opens, with authentication"),
        ("", "localhost:9404:DIR/rules.yml", "is served by corelog.admin.listener"),
        ("corelog.admin.users=a:b", "9404:DIR/rules.yml", "is served by corelog.admin.listener"),
        ("corelog.metrics.listener=0.0.0.0:1", "1:DIR/rules.yml", "is served by corelog.metrics.listener"),
        ("corelog.metrics.listener=0.0.0.0:1", "1:DIR/secured.yml", "address, with authentication, without"),
        (
            "corelog.metrics.listener=0.0.0.0:1",
            "1:DIR/plugin.yml",
            "corelog.metrics.listener serves no metrics",
        ),
        (
            "corelog.metrics.listener=0.0.0.0:1",
            "1:DIR/invalid.yml",
            "metrics at 0.0.0.0:1, without authentication",
        ),
        ("", "9404:DIR/secured.yml", "from 127.0.0.1 on this port, without authentication"),
        ("", "1:DIR/rules.yml|JMX_PORT=1", "closed: the jmx listener has this port"),
    ] {
        files.check(
            config,
            &format!("EXTRA_ARGS=-javaagent:/jmx_prometheus_javaagent.jar={arguments}"),
            expected,
        );
    }
    files.check(
        "",
        "KAFKA_OPTS=-javaagent:/renamed.jar=1:DIR/rules.yml",
        "JMX exporter agent 0.0.0.0:1: opens",
    );
    files.check("", "KAFKA_OPTS=-javaagent:/dd-java-agent.jar", "");
}

#[test]
fn listener_without_tls_is_locked_if_a_broken_exporter_file_may_ask_for_tls() {
    let files = Files::new("locked");
    let config = "corelog.metrics.listener=0.0.0.0:1\ncorelog.metrics.users=a:b";
    std::fs::write(files.0.join("torn.yml"), "httpServer: {ssl: {keyStore: [").unwrap();
    std::fs::write(files.0.join("empty.yml"), "httpServer:\n  ssl:\n").unwrap();
    // A directory is unreadable for root too.
    let locked = "corelog.metrics.listener serves no metrics";
    for (file, expected) in [
        ("DIR/torn.yml", locked),
        ("DIR/empty.yml", locked),
        ("DIR", locked),
        ("DIR/plugin.yml", "metrics at 0.0.0.0:1, with authentication"),
        ("DIR/absent.yml", "metrics at 0.0.0.0:1, with authentication"),
    ] {
        files.check(config, &format!("EXTRA_ARGS=-javaagent:/exporter.jar=1:{file}"), expected);
    }
}

#[test]
fn java_ports_need_the_password_and_tls_that_our_metrics_need() {
    let files = Files::new("security");
    let agents = "KAFKA_OPTS=-javaagent:jolokia.jar -javaagent:exporter.jar=2:DIR/rules.yml";
    for (config, expected) in [
        ("corelog.admin.users=a:b", "stays closed: it has no password, but corelog.admin.users is set"),
        (
            "corelog.metrics.listener=a:3\ncorelog.metrics.tls=A",
            "stays closed: it has no TLS, but corelog.metrics",
        ),
        ("corelog.admin.users=a:b\ncorelog.metrics.listener=0.0.0.0:3", "opens"),
        ("corelog.admin.users=a:b\ncorelog.java.ports.allow.insecure=true", "opens"),
        ("corelog.java.ports.enable=false", "stays closed: corelog.java.ports.enable is false"),
    ] {
        for port in ["0.0.0.0:1", "localhost:8778", "0.0.0.0:2"] {
            files.check(config, &format!("JMX_PORT=1|{agents}"), &format!("{port}: {expected}"));
        }
    }
    files.check("corelog.admin.users=a:b", "KAFKA_OPTS=-javaagent:jolokia.jar=config=DIR/jolokia", "opens");
}

#[test]
fn jmx_login_needs_the_current_password_and_an_access_entry() {
    let files = Files::new("login");
    let [path, access] = ["passwords", "access"].map(|name| files.0.join(name).display().to_string());
    let passwords = Passwords::Files { passwords: path.clone(), access: Some(access) };
    let admits = |user| ["hunter2", "hunter3", ""].map(|password| passwords.check(user, password).is_ok());
    assert_eq!([admits("plain"), admits("hashed")], [[true, false, false]; 2]);
    assert_eq!([admits("unlisted"), admits("absent"), admits("#"), admits("indented")], [[false; 3]; 4]);
    std::fs::write(&path, "plain hunter3").unwrap();
    assert_eq!(admits("plain"), [false, true, false]);
    std::fs::remove_file(&path).unwrap();
    assert_eq!(admits("plain"), [false; 3]);
}
