//! A Kerberos KDC on loopback, from MIT's programs, with all its files in a folder of its own.

use std::net::TcpStream;
use std::process::{Command, Stdio};

use crate::cluster::eventually;
use crate::folder::Folder;
use crate::ports::free_ports;
use crate::process::Process;

/// The realm is `EXAMPLE.TEST`.
pub struct Kdc {
    _process: Process,
    pub folder: Folder,
}

impl Kdc {
    /// Each name gets a keytab with the keys of its principals. `None` where the programs are missing, except
    /// in CI.
    pub fn start(keytabs: &[(&str, &[&str])]) -> Option<Kdc> {
        let folder = Folder::new("kdc");
        let [port] = free_ports();
        let dir = folder.path().display();
        let config = folder.file(
            "krb5.conf",
            &format!(
                "[libdefaults]\ndefault_realm = EXAMPLE.TEST\ndns_lookup_kdc = false\ndns_lookup_realm = false\n\
                 dns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = \"\"\nudp_preference_limit = 1\n\
                 default_ccache_name = FILE:{dir}/ccache\ndefault_rcache_name = file2:{dir}/rcache\n\
                 [realms]\nEXAMPLE.TEST = {{\nkdc = 127.0.0.1:{port}\ndatabase_name = {dir}/principal\n\
                 key_stash_file = {dir}/stash\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n}}\n\
                 [logging]\ndefault = FILE:{dir}/log\n"
            ),
        );
        let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin";
        let program = |name: &str| {
            let mut command = Command::new(name);
            command.env("PATH", &path).env("KRB5_CONFIG", &config).env("KRB5_KDC_PROFILE", &config);
            command.stdin(Stdio::null()).stdout(Stdio::null());
            command
        };
        if !["krb5kdc", "kadmin.local"]
            .iter()
            .all(|name| std::env::split_paths(&path).any(|dir| dir.join(name).exists()))
        {
            crate::skipped("Kerberos needs the packages krb5-kdc and krb5-admin-server");
            return None;
        }
        let run = |name, words: &[&str]| {
            let done = program(name).args(words).output().expect("it is installed");
            assert!(done.status.success(), "{name}: {}", String::from_utf8_lossy(&done.stderr));
        };
        run("kdb5_util", &["create", "-s", "-P", "master"]);
        for (name, principals) in keytabs {
            for principal in *principals {
                run("kadmin.local", &["addprinc", "-randkey", principal]);
                run("kadmin.local", &["ktadd", "-k", &format!("{dir}/{name}"), principal]);
            }
        }
        let process = Process::start(program("krb5kdc").arg("-n").stderr(Stdio::null()));
        eventually("the KDC listens", || TcpStream::connect(("127.0.0.1", port)).ok());
        Some(Kdc { _process: process, folder })
    }

    pub fn path(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    /// The option that makes Java and Corelog use this KDC.
    pub fn java_option(&self) -> String {
        format!("-Djava.security.krb5.conf={}", self.path("krb5.conf"))
    }

    /// The value of `sasl.jaas.config`.
    pub fn jaas(&self, keytab: &str, principal: &str) -> String {
        format!(
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"{}\" \
             principal=\"{principal}\";",
            self.path(keytab)
        )
    }
}
