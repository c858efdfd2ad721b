//! `corelog appliance`: the operator's commands, on the `fleet` crate.
//!
//! Invariant: control characters in a node's text are escaped before they reach the terminal.

mod health;
mod help;
mod options;

pub use help::HELPS;
pub use options::{Options, parse};

use crate::output;
use fleet::client::{Client, LogPosition};
use fleet::keys::{self, SigningKey};
use fleet::message::{CONFIG_SIZE_MAX, Command, Status};
use fleet::rolling::{Change, Rollout, previous_releases};
use fleet::update::Update;
use kafka_client::calendar;
use kafka_client::cluster::{self, Cluster};
use options::Action;
use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the exit code.
pub fn run(options: &Options) -> u8 {
    perform(options).unwrap_or_else(|cause| {
        print_error(&cause);
        1
    })
}

fn perform(options: &Options) -> Result<u8, String> {
    let dir = options.keys.clone().map(Into::into).or_else(|| std::env::var_os("CORELOG_APPLIANCE_KEYS"));
    let dir = dir.map(PathBuf::from).ok_or("--keys is missing; `corelog appliance keys DIR` creates them");
    let path = options.paths.first().map_or("", String::as_str);
    let nodes = options.nodes.iter().map(String::as_str);
    match options.action {
        Action::Keys => {
            keys::generate(path.as_ref(), calendar::parts(calendar::now()).year as i32)?;
            let file = Path::new(path).join(keys::PROPERTIES_FILE);
            Ok(print(&format!("Created the keys. Append {} to each node's config file.", file.display())))
        }
        Action::Sign => {
            let key = SigningKey::load(&dir?)?;
            let file = File::options().read(true).write(true).open(path).map_err(about(path))?;
            let update = Update::read(&file).map_err(about(path))?;
            update.sign(&file, &key).map_err(about(path))?;
            Ok(print(&format!("Signed {} for the public key {}", update.manifest.version, key.public())))
        }
        Action::Status => Ok(status(&Client::new(&dir?)?, options)),
        Action::Logs if options.is_previous => {
            let node = &options.nodes[0];
            Ok(print(&Client::new(&dir?)?.call(node, Command::PreviousLogs, &[]).map_err(about(node))?))
        }
        Action::Logs => logs(&Client::new(&dir?)?, &options.nodes[0], options.follows),
        Action::Doctor => Ok(doctor(&Client::new(&dir?)?, options)),
        Action::Apply => {
            let mut steps = Vec::new();
            for (node, path) in nodes.zip(&options.paths) {
                let file = File::open(path).map_err(about(path))?;
                let mut text = Vec::new();
                file.take(CONFIG_SIZE_MAX + 1).read_to_end(&mut text).map_err(about(path))?;
                let new_address = options.new_address.as_deref().unwrap_or(node);
                steps.push((node, Change::Apply { text, new_address }));
            }
            roll(&dir?, options, &steps)
        }
        Action::Update => {
            let file = &File::open(path).map_err(about(path))?;
            let update = Update::read(file).map_err(about(path))?;
            update.signature(file).map_err(about(path))?;
            let id = &update.manifest.id;
            let allows_downgrade = options.allows_downgrade;
            let steps = nodes.map(|node| (node, Change::Update { file, id, allows_downgrade }));
            roll(&dir?, options, &steps.collect::<Vec<_>>())
        }
        Action::Rollback => {
            let dir = dir?;
            let allows_downgrade = options.allows_downgrade;
            let ids = previous_releases(&Client::new(&dir)?, &nodes.clone().collect::<Vec<_>>())?;
            let steps = nodes.zip(&ids).map(|(node, id)| (node, Change::Rollback { id, allows_downgrade }));
            roll(&dir, options, &steps.collect::<Vec<_>>())
        }
        Action::Reboot => roll(&dir?, options, &nodes.map(|node| (node, Change::Reboot)).collect::<Vec<_>>()),
    }
}

fn status(client: &Client, options: &Options) -> u8 {
    let codes = options.nodes.iter().map(|node| match client.status(node) {
        Ok(status) => {
            let text = if options.is_json {
                status.to_json(Some(node)) + "\n"
            } else {
                visible(&describe(node, &status))
            };
            output::print(&text, if status.is_healthy() { 0 } else { 2 })
        }
        Err(cause) => {
            print_error(&format!("{node}: {cause}"));
            1
        }
    });
    codes.filter(|code| *code != 0).min().unwrap_or(0)
}

fn describe(node: &str, status: &Status) -> String {
    let broker = match status.broker.as_str() {
        _ if status.is_broker_ready => "ready".to_owned(),
        "" => "not ready".to_owned(),
        state => format!("not ready ({state})"),
    };
    let mut lines = vec![node.to_owned(), format!("broker: {broker}")];
    lines.extend(status.error.lines().map(|line| format!("error: {line}")));
    lines.extend(status.problems.iter().map(|line| format!("problem: {line}")));
    lines.extend(status.rollbacks.iter().map(|line| format!("warning: {line}")));
    lines.extend(status.is_on_trial.then(|| "on trial: a reboot rolls the last change back".to_owned()));
    lines.extend([format!("version: {}", status.version), format!("config: {}", status.config_id)]);
    lines.extend_from_slice(&status.details);
    lines.join("\n  ")
}

fn logs(client: &Client, node: &str, follows: bool) -> Result<u8, String> {
    let mut position = LogPosition::default();
    let mut code = print(&client.logs(node, &mut position).map_err(about(node))?);
    let mut was_reachable = true;
    while follows && code == 0 {
        std::thread::sleep(POLL_INTERVAL);
        let response = client.logs(node, &mut position);
        match &response {
            Ok(lines) => code = print(lines),
            Err(cause) if was_reachable => print_error(&format!("{node}: {cause}; retrying")),
            Err(_) => {}
        }
        was_reachable = response.is_ok();
    }
    Ok(code)
}

fn doctor(client: &Client, options: &Options) -> u8 {
    let examine = |node: &String| -> Result<u8, String> {
        const MALFORMED: &str = "the report is malformed";
        let response = client.call(node, Command::Doctor { is_json: options.is_json }, &[])?;
        let (code, report) = response.split_once('\n').ok_or(MALFORMED)?;
        let text = if options.is_json {
            let mut json: serde_json::Map<_, _> = serde_json::from_str(report).map_err(|_| MALFORMED)?;
            json.insert("node".into(), node.as_str().into());
            format!("{}\n", serde_json::Value::from(json))
        } else {
            visible(&format!("{node}\n{report}"))
        };
        Ok(output::print(&text, code.parse().map_err(|_| MALFORMED)?))
    };
    let codes = options
        .nodes
        .iter()
        .map(|node| examine(node).inspect_err(|cause| print_error(&format!("{node}: {cause}"))).unwrap_or(1));
    codes.filter(|code| *code != 0).min().unwrap_or(0)
}

fn roll(keys: &Path, options: &Options, steps: &[(&str, Change<'_>)]) -> Result<u8, String> {
    let servers = options.bootstrap_server.clone().unwrap_or_else(|| {
        let hosts = options.nodes.iter().filter_map(|node| node.rsplit_once(':'));
        hosts.map(|(host, _)| format!("{host}:9092")).collect::<Vec<_>>().join(",")
    });
    let props = cluster::load(options.command_config.as_deref()).map_err(about("--command-config"))?;
    let connect = || Cluster::new(&servers, false, props.clone()).map_err(|it| it.message().to_owned());
    if options.bootstrap_server.is_some() || options.command_config.is_some() {
        // Waiting would not correct these options.
        connect()?;
    }
    let ask = |seconds| {
        let mut cluster = connect()?;
        cluster.set_quiet();
        cluster.set_timeout(Duration::from_secs(seconds));
        Ok::<_, String>(cluster)
    };
    let rollout = Rollout {
        client: &Client::new(keys)?,
        check_cluster: &|id| health::check(&mut ask(20)?, id),
        has_leader: &|id| health::has_leader(&mut ask(10).ok()?, id),
        is_forced: options.is_forced,
        // A closed output must not abandon a node in mid-trial.
        report: &|line| _ = print(line),
        timeout: Duration::from_secs(options.timeout_seconds.into()),
        poll_interval: POLL_INTERVAL,
    };
    match options.is_dry_run {
        true => rollout.check(steps).map(|()| print("Every node accepts its file. No node was changed.")),
        false if options.is_together => rollout.run_together(steps).map(|()| 0),
        false => rollout.run(steps).map(|()| 0),
    }
}

fn about<E: Display>(subject: &str) -> impl Fn(E) -> String {
    move |error| format!("{subject}: {error}")
}

fn visible(text: &str) -> String {
    text.lines().map(|line| output::visible(line) + "\n").collect()
}

fn print(text: &str) -> u8 {
    output::print(&visible(text), 0)
}

fn print_error(text: &str) {
    output::print_error(&format!("corelog: {}", visible(text).trim_end()));
}

#[cfg(test)]
mod tests {
    use fleet::message::Status;

    /// Scripts read these keys, and a node may run another release than the command.
    #[test]
    fn status_keeps_its_json_and_is_read_without_the_later_keys() {
        let earlier = r#"{"boot_id":"b","broker_ready":true,"broker_state":"ready","cluster_id":"","config_id":"c",
            "details":["slot A"],"error":"","on_trial":false,"rollbacks":[],"update_id":"u","version":"0.9.0"}"#;
        let json = Status::parse(earlier).unwrap().to_json(Some("kafka-1"));
        let expected = concat!(
            r#"{"boot_id":"b","broker_ready":true,"broker_state":"ready","cluster_id":"","config_id":"c","#,
            r#""config_restarts":0,"details":["slot A"],"error":"","healthy":true,"node":"kafka-1","#,
            r#""on_trial":false,"previous_id":"","problems":[],"quorum_leader":null,"rollbacks":[],"#,
            r#""rolled_back":false,"update_id":"u","version":"0.9.0"}"#,
        );
        assert_eq!(json, expected);
        assert_eq!(Status::parse(&json), Status::parse(earlier));
        assert_eq!(Status::parse("{}"), None);
    }
}
