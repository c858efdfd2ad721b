//! `corelog cluster start --secure`.

use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use it::cluster::{corelog, eventually, wait_until};
use it::folder::Folder;
use it::process::Process;

use super::admin::https;

#[test]
fn a_secure_local_cluster_prints_commands_that_work_and_keeps_its_secrets_in_private_files() {
    let folder = Folder::new("secure");
    let dir = folder.join("my cluster");
    // This range lies between the ports of the plaintext local cluster and those of all other tests.
    let is_free =
        |first: &u16| (*first..first + 20).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let port = (19_040 + (std::process::id() % 40) as u16 * 20..19_980).step_by(20).find(is_free).unwrap();
    // The second start finds a secured cluster and its topic, and adds a node that the balancer fills.
    for (options, expected) in [("--secure -n 1", "Created topic greetings"), ("-n 2", "already exists")] {
        let mut command = Command::new(it::binary());
        command.args(format!("cluster start --port {port} {options} --dir").split_whitespace()).arg(&dir);
        let mut process = Process::start(command.stdout(Stdio::piped()));
        let lines = BufReader::new(process.stdout.take().unwrap()).lines().map(Result::unwrap);
        let lines: Vec<String> = lines.take_while(|line| !line.starts_with("Ctrl-C")).collect();
        let commands: Vec<&String> =
            lines.iter().filter(|line| line.contains("--bootstrap-server")).collect();
        assert_eq!(commands.len(), 2, "{lines:?}");
        for (command, expected) in commands.into_iter().zip([expected, "LeaderId"]) {
            let done = Command::new("sh").args(["-c", command]).output().unwrap();
            assert!(String::from_utf8_lossy(&done.stdout).contains(expected), "{command}: {done:?}");
        }

        assert!(lines.contains(&format!("The web console is at https://127.0.0.1:{}/console/", port + 2)));

        let client = std::fs::read_to_string(dir.join("admin.properties")).unwrap();
        let password = client.rsplit('"').nth(1).unwrap();
        assert!(password.len() == 32 && !lines.concat().contains(password));
        for line in lines.iter().filter(|line| line.contains(" pid ")) {
            let pid = line.split_whitespace().nth(2).unwrap();
            let arguments = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap();
            assert!(arguments.ends_with("/server.properties\0") && !arguments.contains(password));
        }
        eventually("the admin listener is open", || TcpStream::connect(("127.0.0.1", port + 2)).ok());
        let ca = dir.join("ca.pem").display().to_string();
        let url = format!("https://localhost:{}/metrics", port + 2);
        assert_eq!(https(&ca, &url, Some(&format!("admin:{password}")), None).unwrap().0, 200);
        assert_eq!(https(&ca, &url, None, None).unwrap().0, 401);
        assert!(
            client::Connection::connect(("127.0.0.1", port), "test", super::TIMEOUT)
                .unwrap()
                .metadata(None)
                .is_err()
        );
        let mut clients = Command::new(it::binary());
        let words =
            format!("clients --json --bootstrap-server 127.0.0.1:{port} --command-config admin.properties");
        let done = clients.args(words.split(' ')).current_dir(&dir).output().unwrap();
        let report: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
        assert_eq!(
            report["nodes"].as_array().map(Vec::len),
            Some(1 + usize::from(options == "-n 2")),
            "{done:?}"
        );
        if options == "-n 2" {
            balancer_fills_broker_2(&dir, port);
        }
        assert!(it::process::signal(process.id(), "TERM"));
        assert!(eventually("it ends", || process.try_wait().unwrap()).success());
    }
    let mode = |name: &str| std::fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        ["admin.properties", "ca.pem", "node-1/node.pem", "node-2/server.properties"].map(mode),
        [0o600; 4]
    );
    assert_eq!(["node-1", "node-2"].map(mode), [0o700; 2]);
}

fn balancer_fills_broker_2(dir: &Path, port: u16) {
    let tool = |words: &str| {
        let line = format!("{words} --bootstrap-server 127.0.0.1:{port} --command-config admin.properties");
        Command::new(it::binary()).args(line.split(' ')).current_dir(dir).output().unwrap()
    };
    let configs =
        ["enable=true", "interval.ms=300", "disk.percent.max=100"].map(|it| format!("corelog.balancer.{it}"));
    let altered = tool(&format!("configs --alter --broker-defaults --add-config {}", configs.join(",")));
    assert!(altered.status.success(), "{altered:?}");
    wait_until("a move is complete", || {
        let log = |id| std::fs::read_to_string(dir.join(format!("node-{id}/server.log"))).unwrap();
        (log(1) + &log(2)).contains("balancer move completed")
    });
    eventually("broker 2 leads half of the partitions", || {
        let status: serde_json::Value = serde_json::from_slice(&tool("cluster status --json").stdout).ok()?;
        (status["brokers"][1]["leaderCount"] == 3).then_some(())
    });
}

#[test]
fn a_plaintext_local_cluster_is_not_started_as_a_secure_one() {
    let folder = Folder::new("plaintext");
    std::fs::create_dir(folder.join("node-1")).unwrap();
    folder.file("node-1/server.properties", "");
    let error = corelog(&format!("cluster start --secure --dir {}", folder.path().display())).unwrap_err();
    assert!(error.contains("was created without --secure"), "{error}");
}
