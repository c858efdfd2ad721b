//! Startup, startup failures and shutdown.

mod manual;
mod migrate;
mod operators;
mod retention_hold;
mod way_back;

use it::binary;
use it::folder::Folder;
use it::node::{Node, free_ports};
use it::probe;
use it::process::Process;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

fn corelog(folder: &Folder, args: &[&str]) -> Output {
    Command::new(binary()).args(args).current_dir(folder.path()).output().expect("the binary runs")
}

fn has_lock(node: &Node) -> bool {
    node.data().join(".lock").exists() && node.times_logged("locked") > 0
}

#[test]
fn second_node_on_a_locked_log_dir_fails_startup() {
    let mut node = Node::format("lock", &[]);
    node.start();
    node.wait_until("it has the lock", has_lock);
    let second =
        Command::new(binary()).arg("start").arg(node.properties()).output().expect("the binary runs");
    assert_eq!(second.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&second.stderr);
    assert!(printed.contains("Failed to acquire lock on file .lock in"), "{printed}");
    node.wait_until("it is ready", |node| node.times_logged("msg=ready") > 0);
    assert!(node.stop().success());
    assert!(!node.data().join(".lock").exists(), "a clean stop takes the lock file away");
    assert_eq!(node.times_logged("opened listener"), 0, "a listener was reopened during shutdown");
}

#[test]
fn a_killed_node_leaves_no_lock_behind() {
    let mut node = Node::format("killed", &[]);
    node.start();
    node.wait_until("it has the lock", has_lock);
    node.kill();
    assert!(node.data().join(".lock").exists());
    std::fs::remove_file(node.log_file()).expect("it logged");
    node.start();
    node.wait_until("it has the lock again", has_lock);
    assert!(node.stop().success());
}

#[test]
fn wrong_node_id_or_missing_meta_properties_fails_startup() {
    let mut node = Node::format("identity", &[]);
    let meta = node.data().join("meta.properties");
    let text = std::fs::read_to_string(&meta).expect("it is formatted");
    std::fs::write(&meta, text.replace("node.id=1", "node.id=2")).expect("writable");
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("Stored node id 2 doesn't match previous node id 1"), "{}", node.log());
    std::fs::remove_file(&meta).expect("writable");
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("No readable meta.properties files found."), "{}", node.log());
    let holds = format!("{} holds other files and is not formatted", node.data().display());
    assert!(node.log().contains(&holds), "{}", node.log());
}

#[test]
fn unformatted_log_dir_error_suggests_storage_format() {
    let folder = Folder::new("unformatted");
    std::fs::create_dir(folder.join("empty")).expect("writable");
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
                controller.quorum.bootstrap.servers=127.0.0.1:1\nlog.dirs=empty,missing\n";
    folder.file("f.properties", text);
    let rejected = corelog(&folder, &["start", "f.properties"]);
    assert_eq!(rejected.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&rejected.stderr);
    for words in [
        "No readable meta.properties files found. empty is not formatted, missing does not exist.",
        "corelog storage format --standalone -t $(corelog storage random-uuid) -c f.properties",
        "corelog storage format --no-initial-controllers -t CLUSTER_ID -c f.properties",
    ] {
        assert!(printed.contains(words), "{printed}");
    }
}

#[test]
fn startup_adds_a_missing_directory_id_to_meta_properties() {
    let mut node = Node::format("no-id", &[]);
    let meta = node.data().join("meta.properties");
    std::fs::write(&meta, "version=1\nnode.id=1\ncluster.id=old\n").expect("writable");
    node.start();
    node.wait_until("it has the lock", has_lock);
    assert!(node.stop().success());
    let text = std::fs::read_to_string(&meta).expect("there");
    assert!(text.contains("directory.id=") && text.contains("cluster.id=old"), "{text}");
}

#[test]
fn development_mode_formats_its_log_dir_once_and_prints_example_commands() {
    let folder = Folder::new("develop");
    let [broker, controller, admin] = free_ports();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}");
    let quorum = format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}");
    let address = SocketAddr::from(([127, 0, 0, 1], broker));
    let start = || {
        let mut command = Command::new(binary());
        command.args(["--override", &listeners, "--override", &quorum]).current_dir(folder.path());
        command.arg(format!("--override=corelog.admin.listener=127.0.0.1:{admin}"));
        Process::start(command.stdout(Stdio::piped()).stderr(Stdio::null()))
    };
    let serves_and_ends = |node: &mut Process| {
        // The greeting can be printed before the listeners open.
        let is_serving = (0..400).any(|_| {
            let serves = probe::serves(address);
            std::thread::sleep(Duration::from_millis(if serves { 0 } else { 50 }));
            serves
        });
        let is_signalled = it::process::signal(node.id(), "TERM");
        let status = node.wait().expect("a child process");
        assert!(is_signalled && is_serving && status.success(), "{is_serving} {status}");
        let meta = std::fs::read_to_string(folder.join("data/meta.properties")).expect("it is formatted");
        meta.lines().find(|line| line.starts_with("cluster.id=")).expect("it has one").to_string()
    };

    let mut node = start();
    let mut printed = BufReader::new(node.stdout.take().expect("it is piped"));
    let mut greeting = String::new();
    while !greeting.ends_with("Ctrl-C stops it.\n") && printed.read_line(&mut greeting).is_ok_and(|n| n > 0) {
    }
    assert!(greeting.contains(&format!("console      http://127.0.0.1:{admin}/console/\n")), "{greeting}");
    let session = it::http::call(([127, 0, 0, 1], admin).into(), "GET", "/console/api/session", "");
    assert!(session.is_ok_and(|(_, body)| body.contains(r#""changesAllowed":true"#)));
    let cluster = serves_and_ends(&mut node);
    assert!(greeting.contains(&format!("listens on   127.0.0.1:{broker}")), "{greeting}");
    assert!(greeting.contains("data         data") && greeting.contains("uses         "), "{greeting}");
    let tries = greeting.lines().skip_while(|line| *line != "Try:").skip(1);
    assert_eq!(tries.take_while(|line| line.starts_with("  ")).count(), 3, "{greeting}");

    // A restart keeps the formatted dir, and tolerates a closed stdout, as under `| head`.
    let mut node = start();
    drop(node.stdout.take());
    assert_eq!(serves_and_ends(&mut node), cluster);
}

#[test]
fn development_mode_rejects_a_folder_with_unrelated_files() {
    let folder = Folder::new("thesis");
    std::fs::create_dir(folder.join("data")).expect("writable");
    folder.file("data/thesis.txt", "mine");
    let rejected = corelog(&folder, &[]);
    assert_eq!(rejected.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&rejected.stderr);
    assert!(printed.contains("data is not empty and is no Kafka directory"), "{printed}");
    assert_eq!(std::fs::read_dir(folder.join("data")).expect("there").count(), 1);
}

#[test]
fn unsupported_settings_fail_startup_before_locking() {
    let node = Node::format("not-built", &[]);
    for (overrides, key, reason) in [
        (
            "remote.log.storage.system.enable=true remote.log.metadata.manager.class.name=com.example.Metadata",
            "remote.log.metadata.manager.class.name",
            "Java plugins",
        ),
        ("authorizer.class.name=com.example.CustomAuthorizer", "authorizer.class.name", "Java plugins"),
    ] {
        let mut command = Command::new(binary());
        command.arg("start").arg(node.properties());
        command.args(overrides.split_whitespace().flat_map(|pair| ["--override", pair]));
        let rejected = command.output().expect("the binary runs");
        let printed = String::from_utf8_lossy(&rejected.stderr);
        assert_eq!(rejected.status.code(), Some(1), "{overrides:?}: {printed}");
        assert!(printed.contains("unsupported settings: "), "{overrides:?}: {printed}");
        assert!(
            printed.contains(&format!("{key}: ")) && printed.contains(reason),
            "{overrides:?}: {printed}"
        );
        assert!(!node.data().join(".lock").exists());
    }
}

#[test]
fn unusable_cpu_in_corelog_cpus_fails_startup() {
    let mut node = Node::format("cpus", &[("corelog.cpus", "1022,1023")]);
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(
        node.log().contains("corelog.cpus: CPU 1022 is not usable; this process may use ")
            && node.log().contains("CPUAffinity="),
        "{}",
        node.log()
    );
}

#[test]
fn ineffective_settings_are_logged_at_startup() {
    let settings = [
        ("num.io.threads", "9"),
        ("remote.log.storage.manager.class.path", "libs"),
        ("sasl.kerberos.kinit.cmd", "kinit"),
        ("super.users", "User:admin"),
        ("my.key", "1"),
    ];
    let mut node = Node::format("no-effect", &settings);
    node.start();
    node.wait_until("it has the lock", has_lock);
    assert!(node.stop().success());
    let log = node.log();
    for printed in [
        "msg=\"settings have no effect in Corelog\" keys=num.io.threads,remote.log.storage.manager.class.path,sasl.kerberos.kinit.cmd",
        "msg=\"settings have no effect: ACLs are not enforced because authorizer.class.name is unset\" keys=super.users",
        "msg=\"unknown setting\" key=my.key",
    ] {
        assert!(log.contains(printed), "{printed}: {log}");
    }
}

#[test]
fn controller_without_any_voters_fails_startup() {
    let mut node = Node::format_standalone("voters", &[]);
    std::fs::remove_dir_all(node.data()).expect("it is there");
    let format = ["storage", "format", "--no-initial-controllers", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c"];
    let done = Command::new(binary()).args(format).arg(node.properties()).output();
    assert!(done.as_ref().is_ok_and(|done| done.status.success()), "{done:?}");
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("The quorum has no voters"), "{}", node.log());
}

#[test]
fn redirected_log_is_logfmt_or_json() {
    for (format, begin) in [(None, "time="), (Some("json"), "{\"time\":\"")] {
        let mut node = Node::format("log", &[]);
        node.start_with(|command| {
            command.args(format.iter().flat_map(|format| ["--log-format", format]));
        });
        node.wait_until_it_serves();
        assert!(node.stop().success());
        let log = node.log();
        assert!(log.lines().count() >= 3 && log.lines().all(|line| line.starts_with(begin)), "{log}");
        if format.is_some() {
            assert!(log.lines().all(|line| line.ends_with('}')), "{log}");
        }
    }
}

#[test]
fn config_error_names_its_line_and_column() {
    let folder = Folder::new("fault");
    let file = folder.file("f", "process.roles=broker,controller\nnode.id=one\n");
    let rejected = corelog(&folder, &["start", &file.display().to_string()]);
    assert_eq!(rejected.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&rejected.stderr);
    assert!(printed.contains("line 2, column 1: Invalid value one for configuration broker.id"), "{printed}");
}

#[test]
fn symlinks_named_after_kafkas_scripts_behave_like_those_scripts() {
    let folder = Folder::new("links");
    for name in ["kafka-storage.sh", "kafka-server-start.sh", "kafka-server-stop.sh"] {
        std::os::unix::fs::symlink(binary(), folder.join(name)).expect("writable");
    }
    let uuid = Command::new(folder.join("kafka-storage.sh")).arg("random-uuid").output().expect("runs");
    assert_eq!(uuid.stdout.len(), 23);
    let usage = Command::new(binary()).arg0("kafka-server-start.sh").output().expect("runs");
    assert_eq!(usage.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&usage.stderr).starts_with("USAGE: kafka-server-start.sh"));
    let none =
        Command::new(folder.join("kafka-server-stop.sh")).arg("--node-id=4711").output().expect("runs");
    assert_eq!(none.status.code(), Some(1));
    assert_eq!(
        String::from_utf8_lossy(&none.stdout),
        "No kafka server found with 'node.id' that matches 4711\n"
    );
}

/// Stops a background node on drop.
struct Ended(i32);

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = Command::new(binary()).args(["stop", "--node-id", &self.0.to_string()]).output();
    }
}

#[test]
fn kafkas_scripts_format_start_in_the_background_and_stop() {
    let folder = Folder::new("scripts");
    let link = |name: &str| {
        let path = folder.join(name);
        std::os::unix::fs::symlink(binary(), &path).expect("writable");
        let mut command = Command::new(path);
        command.current_dir(folder.path()).env("LOG_DIR", folder.join("logs"));
        command
    };
    let [broker, controller] = free_ports();
    // `stop` selects by node id, so the id must be unique on this machine.
    let node_id = 1_000_000 + i32::from(broker);
    folder.file(
        "server.properties",
        &format!(
            "process.roles=broker,controller\nnode.id={node_id}\nlog.dirs=data\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}\n\
             controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n"
        ),
    );
    let done = |command: &mut Command, args: &[&str]| {
        let done = command.args(args).output().expect("the binary runs");
        let printed = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        assert!(done.status.success(), "{args:?}: {printed}");
    };
    done(
        &mut link("kafka-storage.sh"),
        &["format", "--standalone", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c", "server.properties"],
    );
    done(
        &mut link("kafka-server-start.sh"),
        &["-daemon", "server.properties", "--override", "num.partitions=3"],
    );
    let _ended = Ended(node_id);
    let output = || std::fs::read_to_string(folder.join("logs/kafkaServer.out")).unwrap_or_default();
    let until = |what: &str, holds: &dyn Fn() -> bool| {
        let end = Instant::now() + Duration::from_secs(30);
        while !holds() {
            assert!(Instant::now() < end, "never saw that {what}: {}", output());
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    until("the node serves", &|| probe::serves(([127, 0, 0, 1], broker).into()));
    done(&mut link("kafka-server-stop.sh"), &["--node-id", &node_id.to_string()]);
    until("it has stopped", &|| output().contains("msg=stopped"));
    assert!(folder.join("data/.kafka_cleanshutdown").exists());
}

#[test]
fn stop_selects_the_node_by_id() {
    let mut node = Node::format("stop", &[]);
    let text = std::fs::read_to_string(node.properties()).expect("there");
    std::fs::write(node.properties(), text.replace("node.id=1\n", "node.id=4712\n").replace("=1@", "=4712@"))
        .expect("ok");
    let meta = node.data().join("meta.properties");
    let text = std::fs::read_to_string(&meta).expect("there");
    std::fs::write(&meta, text.replace("node.id=1", "node.id=4712")).expect("ok");
    node.start();
    node.wait_until("it has the lock", has_lock);
    let stopped = Command::new(binary()).args(["stop", "--node-id", "4712"]).output().expect("runs");
    let named =
        format!("Stopping process {} ({})\n", node.pid().expect("it ran"), node.properties().display());
    assert_eq!(String::from_utf8_lossy(&stopped.stderr), named);
    assert!(stopped.status.success(), "{}", String::from_utf8_lossy(&stopped.stdout));
    assert!(node.wait().success());
}

#[test]
fn the_stop_script_finds_a_node_whose_executable_was_replaced() {
    let node = Node::format("upgraded", &[]);
    let node_id = 3_000_000 + i32::from(node.address().port());
    for file in [node.properties().to_owned(), node.data().join("meta.properties")] {
        let text = std::fs::read_to_string(&file).expect("there");
        let text = text.replace("node.id=1\n", &format!("node.id={node_id}\n"));
        std::fs::write(&file, text.replace("=1@", &format!("={node_id}@"))).expect("writable");
    }
    let at = |name: &str| node.folder().join(name);
    let old = at("old");
    let new = at("new");
    let called = at("corelog");
    let link = |file: &Path| std::os::unix::fs::symlink(file, &called).expect("writable");
    let upgrades: [&dyn Fn(); 3] = [
        &|| std::fs::rename(&new, &called).expect("writable"),
        &|| {
            std::fs::rename(&called, &old).expect("writable");
            std::fs::rename(&new, &called).expect("writable");
        },
        &|| {
            std::fs::remove_file(&called).expect("writable");
            link(&new);
        },
    ];
    for (number, upgrade) in upgrades.iter().enumerate() {
        for file in [&old, &new] {
            // Uses `cp`, because a concurrent test's fork could inherit our write descriptor and cause
            // ETXTBSY.
            let copied = Command::new("cp").arg(binary()).arg(file).status().expect("cp is installed");
            assert!(copied.success());
        }
        let _ = std::fs::remove_file(&called);
        if number == 2 {
            link(&old)
        } else {
            std::fs::rename(&old, &called).expect("there")
        }
        let log = std::fs::File::create(node.log_file()).expect("writable");
        let mut child = Process::start(Command::new(&called).arg("start").arg(node.properties()).stderr(log));
        while !has_lock(&node) {
            assert!(child.try_wait().expect("ours").is_none(), "{}", node.log());
            std::thread::sleep(Duration::from_millis(5));
        }
        upgrade();
        let stopped = Command::new(&called).args(["stop", "--node-id", &node_id.to_string()]).output();
        let is_found = stopped.is_ok_and(|stopped| stopped.status.success());
        if !is_found {
            child.kill().expect("ours");
        }
        assert!(child.wait().expect("ours").success() && is_found, "upgrade {number}: {}", node.log());
    }
}

#[test]
fn stop_finds_a_development_mode_node_by_its_node_id() {
    let folder = Folder::new("stop-develop");
    let [broker, controller] = free_ports();
    // `stop` selects by node id, so the id must be unique on this machine.
    let node_id = 2_000_000 + i32::from(broker);
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}");
    let quorum = format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}");
    let number = format!("node.id={node_id}");
    // The node id comes first from the command line, then from the log dir alone.
    for options in [&["--override", &number][..], &[]] {
        let mut command = Command::new(binary());
        command.args(["--override", &listeners, "--override", &quorum]).args(options);
        command.current_dir(folder.path()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut node = Process::start(&mut command);
        let mut printed = BufReader::new(node.stdout.take().expect("it is piped"));
        let mut line = String::new();
        while !line.contains("is ready") {
            line.clear();
            assert!(printed.read_line(&mut line).expect("text") > 0, "it is not ready");
        }
        let stopped = Command::new(binary()).args(["stop", "--node-id", &node_id.to_string()]).output();
        assert!(stopped.as_ref().is_ok_and(|stopped| stopped.status.success()), "{stopped:?}");
        // Drains the rest of the greeting.
        let _ = std::io::copy(&mut printed, &mut std::io::sink());
        assert!(node.wait().expect("a child process").success());
    }
}

#[test]
fn development_mode_explains_an_unusable_log_dir() {
    let folder = Folder::new("places");
    folder.file("data", "mine");
    for (options, words) in [
        (&[][..], "data is not a directory. Start in another folder, or name another place"),
        (&["--override", "log.dirs=/proc/x"], "/proc/x cannot be made: "),
        (&["--override", "log.dirs="], "--override log.dirs: "),
    ] {
        let rejected = corelog(&folder, options);
        let printed = String::from_utf8_lossy(&rejected.stderr);
        assert_eq!(rejected.status.code(), Some(1), "{printed}");
        assert!(printed.contains(words), "{printed}");
    }
    assert_eq!(std::fs::read_to_string(folder.join("data")).expect("there"), "mine");
}

#[test]
fn development_mode_takes_an_empty_file_system_and_names_an_address_to_connect_to() {
    let folder = Folder::new("lost");
    std::fs::create_dir_all(folder.join("data/lost+found")).expect("writable");
    let [broker, controller] = free_ports();
    let listeners = format!("listeners=PLAINTEXT://:{broker},CONTROLLER://127.0.0.1:{controller}");
    let quorum = format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}");
    let mut command = Command::new(binary());
    command.args(["--override", &listeners, "--override", &quorum]).current_dir(folder.path());
    let mut node = Process::start(command.stdout(Stdio::piped()).stderr(Stdio::null()));
    let mut printed = BufReader::new(node.stdout.take().expect("it is piped"));
    let mut greeting = String::new();
    while !greeting.ends_with("Ctrl-C stops it.\n") && printed.read_line(&mut greeting).is_ok_and(|n| n > 0) {
    }
    let is_signalled = it::process::signal(node.id(), "TERM");
    assert!(node.wait().expect("a child process").success() && is_signalled);
    assert!(greeting.contains(&format!("listens on   0.0.0.0:{broker}")), "{greeting}");
    assert!(
        greeting.contains(&format!("console-producer --bootstrap-server 127.0.0.1:{broker} ")),
        "{greeting}"
    );
}

#[test]
fn invalid_log_level_or_format_lists_the_valid_values() {
    let folder = Folder::new("log-choice");
    for (name, choices) in
        [("CORELOG_LOG", "error, warn, info, debug"), ("CORELOG_LOG_FORMAT", "human, logfmt, json, kafka")]
    {
        let rejected =
            Command::new(binary()).current_dir(folder.path()).env(name, "bogus").output().expect("runs");
        assert_eq!(rejected.status.code(), Some(1));
        let printed = String::from_utf8_lossy(&rejected.stderr);
        assert_eq!(printed, format!("corelog: {name}=bogus: must be one of {choices}\n"));
    }
}

#[test]
fn unsupported_script_link_lists_the_supported_scripts() {
    let rejected = Command::new(binary()).arg0("kafka-jmx.sh").arg("--list").output().expect("runs");
    assert_eq!(rejected.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&rejected.stderr);
    assert!(printed.contains("kafka-jmx.sh, only for kafka-server-start.sh, "), "{printed}");
}

#[test]
fn systemd_receives_ready_watchdog_and_stopping() {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let mut node = Node::format("systemd", &[]);
    // An abstract name: a path has only 107 bytes.
    let name = format!("corelog-test-{}", node.address().port());
    let address = SocketAddr::from_abstract_name(&name).expect("it is short");
    let socket = UnixDatagram::bind_addr(&address).expect("a free name");
    socket.set_read_timeout(Some(std::time::Duration::from_mins(1))).expect("a socket option");
    let mut heard = std::iter::repeat_with(|| {
        let mut bytes = [0; 64];
        let size = socket.recv(&mut bytes).expect("the node says something");
        String::from_utf8_lossy(&bytes[..size]).into_owned()
    });
    node.start_with(|command| {
        command
            .env("NOTIFY_SOCKET", format!("@{name}"))
            .env("WATCHDOG_USEC", "1000000")
            .env_remove("WATCHDOG_PID");
    });
    assert_eq!(heard.by_ref().take(3).collect::<Vec<_>>(), ["READY=1", "WATCHDOG=1", "WATCHDOG=1"]);
    node.signal("TERM");
    assert_eq!(heard.find(|state| state != "WATCHDOG=1").as_deref(), Some("STOPPING=1"));
    drop(socket);
    assert!(node.wait().success());
}

#[test]
fn unstable_metadata_version_needs_unstable_feature_versions_enable() {
    for is_allowed in [false, true] {
        let node = Node::up("unstable", &[("unstable.feature.versions.enable", &is_allowed.to_string())]);
        let mut upgrade = std::process::Command::new(it::binary());
        upgrade.args(["features", "--bootstrap-server", &node.address().to_string()]);
        let done = upgrade.args(["upgrade", "--feature", "metadata.version=34"]).output().expect("it runs");
        assert_eq!(done.status.success(), is_allowed, "{done:?}");
    }
}

#[test]
fn sigterm_ends_a_start_from_env_that_hangs_before_it_has_formatted() {
    let mut node = Node::format("hung-format", &[]);
    let file = node.data().join("meta.properties");
    std::fs::remove_file(&file).unwrap();
    assert!(Command::new("mkfifo").arg(&file).status().unwrap().success());
    node.start_with(|command| _ = command.arg("--from-env"));
    // This returns when the node tests whether it may write the pipe. Its read of the pipe then blocks.
    let opening = std::thread::spawn(move || std::fs::File::open(file).unwrap());
    node.wait_until("it opens the file", |_| opening.is_finished());
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&node.stop()), Some(15));
}
