//! `corelog config check FILE`: validates a config file without starting a node or reading a log.
//!
//! Lists, each with its line, the keys that are rejected, unknown, probably mistaken or without effect.
//!
//! Exit code: 0 if a node would start and every key is known, 1 if it would not start, 2 if a key is unknown.

use crate::args::{self, Exit, Reader};
use crate::settings::verdict::Verdict;
use crate::settings::{self, Settings, config_warnings, kafka_stores, network};
use crate::{output, start};
use std::fmt::Write as _;

pub const HELP: &str = "\
Report which settings of a file are rejected, unknown or without effect

Usage: corelog config check FILE [--override KEY=VALUE]...

Also warns of likely mistakes, such as a key that is set twice. Starts nothing and reads no log directory.

Exit code: 0 if a node would start and every key is known, 1 if it would not start, 2 if a key is unknown.
";

#[derive(Debug, PartialEq)]
pub struct Options {
    file: String,
    overrides: Vec<(String, String)>,
}

/// Parses the arguments after `config`.
pub fn parse(words: &[String]) -> Result<Options, Exit> {
    let mut args = Reader::new(HELP, words);
    let mut operands = Vec::new();
    let mut overrides = Vec::new();
    while let Some(word) = args.next() {
        match word {
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            _ if args.name() == "--override" => overrides.push(start::read_override(&mut args)?),
            _ if !word.starts_with("--") => operands.push(word),
            _ if operands.is_empty() => {
                let hint = "\nFor the configs of topics and brokers, use `corelog configs`.";
                return Err((args::unexpected(HELP, word) + hint).into());
            }
            _ => return Err(args.unexpected()),
        }
    }
    match operands[..] {
        ["check", file] => Ok(Options { file: file.to_owned(), overrides }),
        [] | ["check"] => Err(args.error("FILE is missing")),
        ["check", _, other, ..] | [other, ..] => Err(args::unexpected(HELP, other).into()),
    }
}

/// Prints the report and returns the exit code.
pub fn run(Options { file, overrides }: &Options) -> u8 {
    let (report, code) = match settings::load(file, overrides) {
        Ok(settings) => report(&settings, overrides),
        Err(why) => (format!("A node would not start:\n  {}\n", output::visible(&why)), 1),
    };
    output::print(&report, code)
}

fn report(settings: &Settings, overrides: &[(String, String)]) -> (String, u8) {
    let mut report = String::new();
    // A row is the key, its printable form and a remark.
    let mut section = |title: &str, rows: Vec<(&str, String, Option<String>)>| {
        let line = |key: &str| {
            let entry = settings.entries.iter().rev().find(|entry| entry.key == key);
            entry.map(|entry| entry.line).filter(|_| !overrides.iter().any(|(name, _)| name == key))
        };
        let mut rows: Vec<_> =
            rows.into_iter().map(|(key, shown, remark)| (line(key), shown, remark)).collect();
        rows.sort();
        if !rows.is_empty() {
            let _ = writeln!(report, "{title}:");
        }
        for (line, key, remark) in rows {
            let origin = if key.starts_with("-D") { "environment:" } else { "--override" };
            let location = line.map_or(origin.to_owned(), |line| format!("line {line}:"));
            let remark = remark.map_or_default(|remark| format!(" ({remark})"));
            let _ = writeln!(report, "  {location} {}{remark}", output::visible(&key));
        }
    };
    let notices = &settings.notices;
    let mut warnings = config_warnings::find(settings);
    warnings.extend(kafka_stores::warnings(&settings.config));
    let Verdict { rejected, secured, .. } = settings.verdict();
    section("Rejected", rejected.iter().map(|one| row(&one.key, Some(one.why))).collect());
    section(
        "Unknown keys (ignored)",
        settings.unknown_keys().map(|it| (it.key, it.printable, it.hint)).collect(),
    );
    section("Warnings", warnings.iter().map(|one| row(&one.key, Some(&one.reason))).collect());
    section(
        "ACLs are not enforced because authorizer.class.name is unset (ignored)",
        notices.without_authorizer.iter().map(|key| row(key, None)).collect(),
    );
    section("No effect in Corelog (ignored)", notices.tuning.iter().map(|key| row(key, None)).collect());
    let ignored = network::ignored(settings.config.originals(), tls::proxy::Proxies::of_process());
    if !ignored.is_empty() {
        report += "Settings of the JVM or of a cloud's SDK without effect (ignored):\n";
    }
    for network::Ignored { name, hint } in ignored {
        let hint = hint.map_or_default(|hint| format!(" ({hint})"));
        let _ = writeln!(report, "  environment: {}{hint}", output::visible(&name));
    }
    report += &settings.java_report();
    report.extend(crate::commands::migrate::defaults_notice(&settings.config));
    if let Some(cause) = crate::services::cruise_control::config_error(&settings.config) {
        let _ =
            writeln!(report, "Cruise Control's reporter would be disabled:\n  {}", output::visible(&cause));
    }
    let stores = secured.as_ref().map(|config| shards::Stores::check(config, &settings.https_listeners()));
    if let Some(invalid) = stores.into_iter().flatten().find(|invalid| !invalid.is_empty()) {
        let _ = writeln!(report, "Peers would reject a certificate:\n  {}", output::visible(&invalid));
    }
    let count = settings.entries.len();
    let insecure = secured.err();
    if let Some(cause) = &insecure {
        let _ = writeln!(report, "Security:\n  {}", output::visible(cause));
    }
    let (verdict, code) = match (rejected.is_empty() && insecure.is_none(), settings.unknown_keys().next()) {
        (false, _) => ("A node would not start with these settings.".to_owned(), 1),
        (true, Some(_)) => {
            (format!("A node would start with these {count} settings, and ignore the unknown keys."), 2)
        }
        (true, None) => (format!("A node would start with these {count} settings."), 0),
    };
    (report + &verdict + "\n", code)
}

fn row<'a>(key: &'a str, remark: Option<&str>) -> (&'a str, String, Option<String>) {
    (key, key.to_owned(), remark.map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(more: &str, overrides: &[(&str, &str)]) -> (String, u8) {
        let overrides: Vec<_> = overrides.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        report(&settings::tests::with(more, &overrides), &overrides)
    }

    #[test]
    fn config_check_passes_a_fully_honoured_file() {
        assert_eq!(check("", &[]), ("A node would start with these 5 settings.\n".into(), 0));
    }

    #[test]
    fn a_secret_that_is_wrapped_without_a_backslash_is_not_printed() {
        let more = "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBgkq\nhkiG9w0B==\nlog.dir.s=/x\nstray\n";
        let (report, _) = check(more, &[]);
        assert!(!report.contains("MIIE") && !report.contains("hkiG"), "{report}");
        assert!(report.contains("line 8: [hidden: may be part of ssl.keystore.key;"), "{report}");
        assert!(report.contains("line 10: stray"), "{report}");
        for key in ["bearer.auth.token", "basic.auth.user.info", "ssl.key.password"] {
            let (report, _) = check(&format!("corelog.console.schema.registry.{key}=a:b\nhkiG9w0B\n"), &[]);
            assert!(report.contains("[hidden") && !report.contains("hkiG"), "{report}");
        }
    }

    #[test]
    fn a_repeated_key_is_still_listed_as_having_no_effect() {
        let (report, _) = check("num.io.threads=4\nnum.io.threads=16\n", &[]);
        assert!(report.contains("No effect in Corelog (ignored):\n  line 7: num.io.threads"), "{report}");
    }

    #[test]
    fn config_check_warns_of_a_store_that_kafka_would_reject_and_still_exits_with_0() {
        let data = concat!(env!("CARGO_MANIFEST_DIR"), "/protocol/security/tls/tests/data/");
        let ca = std::fs::read_to_string(format!("{data}ca.crt")).unwrap().replace('\n', "\\n");
        let inline = format!("ssl.truststore.certificates={ca}");
        let tls = "listeners=A://:9092,B://:9094,CONTROLLER://:9093\ninter.broker.listener.name=A\n\
                   advertised.listeners=A://localhost:9092,B://localhost:9094\n\
                   listener.security.protocol.map=A:SSL,B:SSL,CONTROLLER:PLAINTEXT\n\
                   ssl.keystore.location=@server.p12\nssl.keystore.password=secret\n";
        for (lines, needs) in [
            ("ssl.truststore.location=@ca.crt", Some("ssl.truststore.type=PEM")),
            ("ssl.truststore.location=@ca.crt\nssl.truststore.type=pem", Some("ssl.truststore.type=PEM")),
            (inline.as_str(), Some("ssl.truststore.type=PEM")),
            (
                "listener.name.b.ssl.truststore.location=@ca.crt",
                Some("listener.name.b.ssl.truststore.type=PEM"),
            ),
            ("ssl.keystore.location=@server.pem", Some("ssl.keystore.type=PEM and no ssl.keystore.password")),
            ("ssl.keystore.type=PEM", Some("ssl.keystore.type=PKCS12 or JKS")),
            ("ssl.truststore.location=@ca.crt\nssl.truststore.type=PEM", None),
            ("listener.name.b.ssl.truststore.location=@ca.crt\nssl.truststore.type=PEM", None),
            ("listener.name.controller.ssl.truststore.location=@ca.crt", None),
            ("ssl.truststore.location=@trust.jks", None),
        ] {
            let (report, code) = check(&format!("{tls}{lines}\n").replace('@', data), &[]);
            let found =
                report.lines().filter_map(|line| line.split_once("(Kafka would load this store only with "));
            let found: Vec<_> = found.map(|(_, needs)| needs.trim_end_matches(')')).collect();
            assert_eq!((found, code), (Vec::from_iter(needs), 0), "{lines}\n{report}");
        }
    }

    #[test]
    fn config_check_knows_kafkas_filter_of_mbeans() {
        assert_eq!(check("metrics.jmx.exclude=kafka.log:.*\nmetrics.jmx.include=.*\n", &[]).1, 0);
    }

    #[test]
    fn config_check_names_the_changed_timestamp_default_on_a_directory_of_kafka_3() {
        const KEY: &str = "log.message.timestamp.after.max.ms";
        let dir = std::env::temp_dir().join(format!("corelog-kafka-3-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let names_key = |level: i16, more: &str| {
            let checkpoint = crate::format::bootstrap::Checkpoint {
                levels: &[("metadata.version".to_owned(), level)],
                users: &[],
                kraft_version: 0,
                voters: &[],
                listener: "",
                now: protocol::Timestamp(0),
            };
            std::fs::write(dir.join("bootstrap.checkpoint"), checkpoint.encode().unwrap()).unwrap();
            check(&format!("log.dirs={}\n{more}", dir.display()), &[]).0.contains(&format!("set {KEY}="))
        };
        let named = [names_key(14, ""), names_key(14, &format!("{KEY}=1")), names_key(25, "")];
        std::fs::remove_dir_all(&dir).unwrap();
        assert_eq!(named, [true, false, false]);
    }

    #[test]
    fn config_check_lists_each_ignored_key_with_its_line() {
        let more = "num.io.threads=9\nlog.retention.hour=1\nzookeeper.connect=a\nretention.ms=5\nsomething.else=1\n\
                    corelog.shard=2\nKAFKA_NUM_PARTITIONS=2\nclear\\u001b[2J=1\nbroker.rack='a'\nsuper.users=User:a\n";
        let (printed, code) = check(more, &[("create.topic.policy.class.name", "x")]);
        assert_eq!(
            printed,
            "\
Rejected:
  --override create.topic.policy.class.name (only controllers run policies, and they cannot load Java; built in is what fr.syalioune.kafka.policy.TopicPolicyEvaluator does)
Unknown keys (ignored):
  line 7: log.retention.hour (did you mean log.retention.hours?)
  line 8: zookeeper.connect (removed in Kafka 4.0)
  line 9: retention.ms (a topic or group config; the broker's default is log.retention.ms)
  line 10: something.else
  line 11: corelog.shard (did you mean corelog.shards?)
  line 12: KAFKA_NUM_PARTITIONS (did you mean num.partitions?)
  line 13: clear\\u{1b}[2J
Warnings:
  line 14: broker.rack (the quotes are part of the value; remove them)
ACLs are not enforced because authorizer.class.name is unset (ignored):
  line 15: super.users
No effect in Corelog (ignored):
  line 6: num.io.threads
A node would not start with these settings.
"
        );
        assert_eq!(code, 1);
        assert_eq!(check("log.dir.s=/x\n", &[]).1, 2);
    }
}
