//! The config from an HTTPS address.

#[path = "../../../tests/qemu/https.rs"]
mod https;

use super::*;
use crate::config::Config;
use crate::management::settings::{PUBLIC_KEYS, TRUST};
use crate::management::source::{Origin, Uplink, choose, urls};
use crate::management::{child, maybe_repeat_boot};

const LOCAL: &str = "appliance.config.url=https://localhost/{mac}\nb=local";

/// The server has this file, or is down. A config with the key `cut` cannot reach it.
struct Model<'a>(Option<&'a str>, bool);

impl Uplink for Model<'_> {
    fn connect(&mut self, config: &Config) {
        self.1 = config.get("cut").is_none();
    }

    fn fetch(&mut self, _: &Config) -> Result<Vec<u8>, String> {
        Ok(self.0.filter(|_| self.1).ok_or("down")?.into())
    }

    fn check(&mut self, config: &Config) -> Result<(), String> {
        config.get("invalid").map_or(Ok(()), |_| Err("invalid".into()))
    }

    fn has_failed_to_boot(&self, config: &Config) -> bool {
        config.kernel.has_failed_to_boot("\nextra=mem=1M\n", "quiet")
    }

    fn back_off(&mut self, _: &str) -> bool {
        false
    }
}

#[test]
fn last_good_config_outlives_every_failure_of_the_server() {
    let disk = Disk::new(LOCAL);
    for (served, expected, rollback) in [
        (None, None, ""),
        (Some("a=0\ncut=1"), None, ""),
        (Some("a=1\nb=server"), Some("1"), ""),
        (None, Some("1"), "down"),
        (Some(""), Some("1"), "no settings"),
        (Some("a=2\n\nappliance.typo=1"), Some("1"), "line 3: appliance.typo"),
        (Some("a=2\ninvalid=1"), Some("1"), "is rejected"),
        (Some("a=2\nappliance.sysctl.kernel.modprobe=x"), Some("1"), "could run a program"),
        (Some("a=2\ncut=1"), Some("1"), "cuts the node off"),
        (Some("a=2\ndown=1"), Some("2"), ""),
        (Some("a=2\ndown=1"), Some("1"), "did not pass its trial"),
        (Some("a=2\nappliance.kernel.arguments=mem=1M"), Some("1"), "does not boot"),
        (Some("a=3"), Some("3"), ""),
        (None, Some("3"), "down"),
    ] {
        let store = disk.boot();
        let mut model = Model(served, false);
        let choice = choose(&store, LOCAL.as_bytes(), &mut model).unwrap();
        assert!(model.1, "{served:?} leaves the node reachable");
        let values = choice.as_ref().map(|it| (it.config.get("a").unwrap(), it.config.get("b").unwrap()));
        assert_eq!(values, expected.map(|a| (a, "local")), "{served:?}");
        let reported = store.rollbacks().concat();
        assert!(reported.contains(rollback) && reported.is_empty() == rollback.is_empty(), "{reported}");
        if let Some(Origin::Fetched { text, .. }) =
            choice.filter(|it| it.config.get("down").is_none()).map(|it| it.origin)
        {
            store.keep_fetched_config(&text).unwrap();
        }
    }
    choose(&disk.boot(), b"", &mut Model(None, false)).unwrap();
    assert_eq!(disk.boot().fetched_config(), None, "a file without a server ends its use");
}

#[test]
fn privileged_key_counts_only_in_the_config_file_and_does_not_void_a_config_of_0_2_0() {
    const KEY: &str = "appliance.sysctl.kernel.core_pattern";
    let served = format!("a=1\n{KEY}=|x");
    for (local, is_kept, expected) in
        [(LOCAL.into(), true, None), (format!("{LOCAL}\n{KEY}=core"), false, Some("core"))]
    {
        let disk = Disk::new(&local);
        if is_kept {
            disk.boot().keep_fetched_config(served.as_bytes()).unwrap();
        }
        let config =
            choose(&disk.boot(), local.as_bytes(), &mut Model(Some(&served), false)).unwrap().unwrap().config;
        let value = config.tuning.overrides.first().map(|it| it.value.as_str());
        assert_eq!((config.get("a"), value), (Some("1"), expected));
    }
}

#[test]
fn config_is_fetched_by_any_mac_or_by_serial_number_from_a_trusted_server() {
    let server = https::Server::start("127.0.0.1");
    server.files.file("02-00-00-00-00-0b", "by=mac");
    server.files.file("A%20%2F1", "by=serial");
    server.files.file("large", &"#".repeat(2 << 20));
    let macs = ["02:00:00:00:00:0a", "02:00:00:00:00:0b"].map(String::from);
    let fetch = |path: &str, serial: &str, trust: &str| {
        let urls = urls(&format!("https://127.0.0.1:{}/{path}", server.port), &macs, serial)?;
        child::fetch(&child::https("", trust)?, &urls.iter().map(String::as_str).collect::<Vec<_>>())
    };
    assert_eq!(fetch("{mac}", "", &server.trust).unwrap(), b"by=mac");
    assert_eq!(fetch("{serial}", "A /1", &server.trust).unwrap(), b"by=serial");
    assert_fails(fetch("{serial}", "", &server.trust), "no serial number");
    assert_fails(fetch("{serial}", "B", &server.trust), "status 404");
    assert_fails(fetch("large", "", &server.trust), "larger than");
    assert_fails(fetch("{mac}", "", &os::read(Keys::new().0.join(keys::TRUST_FILE))), "certificate");
}

#[test]
fn fetched_config_is_tried_with_its_kernel_arguments_and_rolled_back_without_them() {
    let disk = Disk::new(LOCAL);
    disk.boot().keep_fetched_config(b"a=old").unwrap();
    for (expected, changes_arguments) in [("new", true), ("new", false), ("old", true), ("old", false)] {
        let store = disk.boot();
        let choice = choose(&store, LOCAL.as_bytes(), &mut Model(Some("a=new"), false)).unwrap().unwrap();
        assert_eq!(choice.config.get("a"), Some(expected));
        assert!(!changes_arguments || maybe_repeat_boot(&store, false, &choice.origin).unwrap());
    }
    assert!(!maybe_repeat_boot(&disk.boot(), false, &Origin::Stored).unwrap());
}

#[test]
fn fetched_config_cannot_close_the_management_port_and_needs_a_request_to_change_it() {
    let keys = Keys::new();
    for (served, expected) in [
        (keys.config("a=1"), Some(false)),
        (keys.config("appliance.management.listener=:1"), Some(true)),
        ("a=1".into(), None),
    ] {
        let disk = Disk::new(LOCAL);
        disk.boot().keep_fetched_config(keys.config("").as_bytes()).unwrap();
        let choice = choose(&disk.boot(), LOCAL.as_bytes(), &mut Model(Some(&served), false));
        match choice.unwrap().unwrap().origin {
            Origin::Fetched { changes_port, .. } => assert_eq!(Some(changes_port), expected),
            _ => assert_eq!(None, expected),
        }
    }
}

#[test]
fn only_the_first_fetched_config_can_name_operators_and_update_keys() {
    let own = Keys::new();
    let other = Keys::new();
    let signer = |keys: &Keys| format!("{PUBLIC_KEYS}={}", SigningKey::load(keys.0.path()).unwrap().public());
    let unsigned = own.config("").replace(&signer(&own), "");
    for (local, kept, served, rejected) in [
        (String::new(), None, own.config(""), None),
        (String::new(), Some(own.config("")), own.config("a=1"), None),
        (own.config(""), Some("a=1".into()), other.config(""), None),
        (String::new(), Some("a=1".into()), other.config(""), Some(TRUST)),
        (String::new(), Some(own.config("")), other.config(""), Some(TRUST)),
        (unsigned.clone(), Some("a=1".into()), signer(&other), Some(PUBLIC_KEYS)),
        (unsigned.clone(), Some(signer(&own)), signer(&other), Some(PUBLIC_KEYS)),
        (unsigned.clone(), Some(signer(&own)), "a=1".into(), Some(PUBLIC_KEYS)),
    ] {
        let local = format!("{LOCAL}\n{local}");
        let disk = Disk::new(&local);
        kept.iter().for_each(|text: &String| disk.boot().keep_fetched_config(text.as_bytes()).unwrap());
        let store = disk.boot();
        let choice = choose(&store, local.as_bytes(), &mut Model(Some(&served), false)).unwrap().unwrap();
        let reported = store.rollbacks().concat();
        assert_eq!(matches!(choice.origin, Origin::Fallback), rejected.is_some(), "{reported}");
        assert!(rejected.is_none_or(|key| reported.contains(&format!("it changes {key}"))), "{reported}");
    }
}

#[test]
fn invalid_file_opens_the_management_port_unless_the_error_is_in_its_keys() {
    let keys = Keys::new();
    let disk = Disk::new("");
    disk.boot().keep_fetched_config(keys.config("").as_bytes()).unwrap();
    for (text, is_open) in [
        (keys.config("appliance.typo=1"), true),
        (keys.config("node.id=1\nnode.id=2"), true),
        (keys.config("appliance.network.bond=lacp"), true),
        (format!("{LOCAL}\nappliance.typo=1"), true),
        (keys.config("appliance.management.listner={address}:1"), false),
        ("appliance.typo=1".into(), false),
    ] {
        let mut model = Model(None, false);
        assert_fails(choose(&disk.boot(), text.as_bytes(), &mut model), FILE);
        assert_eq!(model.1, is_open, "{text}");
    }
}
