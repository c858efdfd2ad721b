//! The secrets and settings of `corelog cluster start --secure`: SASL_SSL with SCRAM for clients and brokers,
//! mutual TLS to controllers, ACLs, and HTTPS with a password on the admin listener.
//!
//! Invariant: a secret is only ever in a file of mode 0600, never in an argument or in the output.

use super::local::escaped;
use std::fmt::Write as _;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use tls::issue::Authority;

/// The admin user's client properties. A cluster is secured if its directory has this file.
pub const CLIENT_FILE: &str = "admin.properties";
pub const CA_FILE: &str = "ca.pem";
const KEY_STORE_FILE: &str = "node.pem";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

pub struct Secrets {
    authority: Authority,
    admin_password: String,
    node_password: String,
}

impl Secrets {
    /// Writes the CA's certificate and the client properties into the cluster's directory.
    pub fn create(dir: &Path) -> Result<Self, String> {
        let year = kafka_client::calendar::parts(crate::os::wall_clock().0).year;
        let authority = Authority::new("Corelog local CA", year as i32)?;
        let secrets = Self { authority, admin_password: password()?, node_password: password()? };
        write_private(&dir.join(CA_FILE), secrets.authority.certificate.as_bytes())?;
        let client = format!(
            "security.protocol=SASL_SSL\n\
             ssl.truststore.type=PEM\n\
             ssl.truststore.location={}\n\
             sasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config={SCRAM_MODULE} required username=\"admin\" password=\"{}\";\n",
            escaped(&dir.join(CA_FILE)),
            secrets.admin_password,
        );
        write_private(&dir.join(CLIENT_FILE), client.as_bytes())?;
        Ok(secrets)
    }

    /// The values of `storage format --add-scram`.
    pub fn users(&self) -> Vec<String> {
        let user = |name, password| format!("SCRAM-SHA-512=[name={name},password={password}]");
        vec![user("admin", &self.admin_password), user("node", &self.node_password)]
    }

    /// Writes a node's key store into its folder, and returns its security settings.
    pub fn add_node(&self, dir: &Path, folder: &Path) -> Result<String, String> {
        let key_store = folder.join(KEY_STORE_FILE);
        write_private(&key_store, self.authority.issue("node", &["localhost", "127.0.0.1"])?.expose())?;
        Ok(format!(
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SSL\n\
             inter.broker.listener.name=SASL_SSL\n\
             ssl.keystore.type=PEM\n\
             ssl.keystore.location={}\n\
             ssl.truststore.type=PEM\n\
             ssl.truststore.location={}\n\
             listener.name.controller.ssl.client.auth=required\n\
             sasl.enabled.mechanisms=SCRAM-SHA-512\n\
             sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n\
             listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={SCRAM_MODULE} required username=\"node\" password=\"{}\";\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:admin;User:node;User:CN=node\n\
             corelog.admin.tls=SASL_SSL\n\
             corelog.admin.users=admin:{}\n",
            escaped(&key_store),
            escaped(&dir.join(CA_FILE)),
            self.node_password,
            self.admin_password,
        ))
    }
}

/// Creates a file that only its owner can read.
pub fn write_private(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// 128 random bits.
pub fn password() -> Result<String, String> {
    let random = client::random_secret().map_err(|error| format!("/dev/urandom: {error}"))?;
    Ok(random.expose()[..16].iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    }))
}
