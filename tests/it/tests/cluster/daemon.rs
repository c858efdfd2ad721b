//! A cluster for a test run: `corelog cluster start -daemon --port 0` and `corelog cluster stop`.

use it::binary;
use it::cluster::{connect, corelog, wait_until};
use it::folder::Folder;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;

/// A cluster's folder, whose processes are killed when the test ends.
struct Job(Folder);

impl Job {
    fn new() -> Self {
        Self(Folder::new("job"))
    }

    fn run(&self, command: &str) -> Result<String, String> {
        corelog(&format!("cluster {command} --dir {}/c", self.0.path().display()))
    }

    fn start(&self, options: &str) -> Vec<SocketAddr> {
        let printed = self.run(&format!("start -daemon --port 0 {options}")).unwrap();
        let line = printed.strip_suffix('\n').unwrap();
        Vec::from_iter(line.split(',').map(|it| it.parse().unwrap_or_else(|_| panic!("{printed}"))))
    }

    fn restart(&self, id: i32) {
        let mut start = Command::new(binary());
        start.args(["start", "-daemon"]).arg(self.0.join(&format!("c/node-{id}/server.properties")));
        assert!(start.env("LOG_DIR", self.0.path()).status().unwrap().success());
    }

    fn stop(&self) {
        assert_eq!(self.run("stop").as_deref(), Ok(""));
        wait_until("no process is left", || self.pids("/c").is_empty());
    }

    /// Stops the cluster while this broker, which was restarted by hand, is slow to take the signal.
    fn stop_with_slow_broker(&self, id: i32) {
        let broker = &self.pids(&format!("/c/node-{id}"))[0];
        assert!(it::process::signal(broker, "STOP"));
        std::thread::scope(|scope| {
            scope.spawn(|| self.stop());
            std::thread::sleep(std::time::Duration::from_secs(1));
            assert!(it::process::signal(broker, "CONT"));
        });
        let logs = std::fs::read_dir(self.0.path()).unwrap().flatten();
        let log = String::from_iter(logs.flat_map(|it| std::fs::read_to_string(it.path())));
        assert!(log.contains("msg=stopped") && !log.contains("timed out"), "{log}");
    }

    /// The processes with an argument that starts with this path in the folder.
    fn pids(&self, path: &str) -> Vec<String> {
        let path = format!("\0{}{path}", self.0.path().display());
        let all = std::fs::read_dir("/proc").unwrap().flatten();
        let own = all.filter(|it| {
            std::fs::read_to_string(it.path().join("cmdline")).is_ok_and(|it| it.contains(&path))
        });
        own.map(|it| it.file_name().to_string_lossy().into_owned()).collect()
    }

    fn kill(&self, path: &str) {
        for pid in self.pids(path) {
            let _ = it::process::signal(pid, "KILL");
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.kill("/c");
    }
}

fn brokers_count(address: SocketAddr) -> usize {
    broker_ids(address).len()
}

fn broker_ids(address: SocketAddr) -> Vec<i32> {
    let mut connection = connect(address).expect("the node serves");
    connection.set_timeout(std::time::Duration::from_secs(30)).unwrap();
    let brokers = connection.metadata(Some(&[])).unwrap().brokers;
    Vec::from_iter(BTreeSet::from_iter(brokers.iter().map(|broker| broker.node_id)))
}

#[test]
fn twenty_clusters_start_at_once_and_each_stops_alone() {
    let jobs = [(); 20].map(|()| Job::new());
    let servers = std::thread::scope(|scope| {
        jobs.each_ref().map(|job| scope.spawn(|| job.start("-n 1")[0])).map(|it| it.join().unwrap())
    });
    assert_eq!(BTreeSet::from(servers).len(), 20);
    for (job, server) in jobs.iter().zip(servers) {
        assert_eq!(brokers_count(server), 1);
        job.stop();
        assert!(job.0.join("c/node-1/data/.kafka_cleanshutdown").exists());
    }
}

#[test]
fn a_console_finds_an_added_broker_without_a_restart() {
    let job = Job::new();
    let first = job.start("-n 1")[0];
    let seen_by = |broker: SocketAddr| {
        let printed = corelog(&format!("clients --json --url 127.0.0.1:{}", broker.port() + 2)).ok()?;
        Some(serde_json::from_str::<serde_json::Value>(&printed).ok()?["nodes"].to_string())
    };
    wait_until("the console serves", || seen_by(first).as_deref() == Some("[1]"));
    let pids = job.pids("/c/node-1");
    for broker in job.start("-n 2") {
        wait_until("the console has both nodes", || seen_by(broker).as_deref() == Some("[1,2]"));
    }
    assert_eq!(job.pids("/c/node-1"), pids);
    job.stop();
}

#[test]
fn a_daemon_cluster_grows_and_keeps_its_ports_across_a_stop_and_a_kill() {
    let job = Job::new();
    let first = job.start("-n 1");
    assert!(job.run("start -daemon --port 0").unwrap_err().contains("already running"));
    let servers = job.start("-n 2");
    assert_eq!((servers[0], servers[1].port()), (first[0], first[0].port() + 10));
    job.stop();
    job.stop();
    // An interrupted stop leaves this file.
    job.0.file("c/stop", "");
    assert_eq!(job.start("--override broker.session.timeout.ms=3000"), servers);
    assert!(servers.iter().all(|server| brokers_count(*server) == 2));
    job.kill("/c");
    job.stop();
}

#[test]
fn cluster_stop_also_stops_a_node_that_was_restarted_by_hand() {
    let job = Job::new();
    job.start("-n 1");
    job.kill("/c/node-1");
    wait_until("the cluster has ended", || job.pids("/c").is_empty());
    job.restart(1);
    assert_eq!(job.pids("/c").len(), 1);
    job.stop();
}

#[test]
fn a_node_that_was_restarted_by_hand_stops_while_it_has_a_controller() {
    let job = Job::new();
    let servers = job.start("-n 2 --override broker.session.timeout.ms=3000");
    job.start("-n 3");
    job.kill("/c/node-3");
    wait_until("the node is fenced", || brokers_count(servers[0]) == 2);
    job.restart(3);
    wait_until("the node is back", || brokers_count(servers[0]) == 3);
    job.stop_with_slow_broker(3);
}

#[test]
fn a_controller_that_was_restarted_by_hand_stops_after_the_brokers() {
    let job = Job::new();
    let servers = job.start("-n 1");
    job.start("-n 2");
    job.stop();
    job.restart(1);
    job.restart(2);
    wait_until("the controller serves", || connect(servers[0]).is_some());
    wait_until("both nodes are back", || brokers_count(servers[0]) == 2);
    job.stop_with_slow_broker(2);
}

#[test]
fn first_id_numbers_the_nodes_also_after_a_restart_and_a_resize() {
    let job = Job::new();
    let servers = job.start("-n 2 --first-id 0");
    assert_eq!(broker_ids(servers[1]), [0, 1]);
    let servers = job.start("-n 3");
    assert_eq!(servers[2].port(), servers[0].port() + 20);
    assert_eq!(broker_ids(servers[2]), [0, 1, 2]);
    job.stop();
    let error = job.run("start -daemon --first-id 1").unwrap_err();
    assert!(error.contains("has the first id 0"), "{error}");
    assert_eq!(job.start("--first-id 0"), servers);
    job.stop();
}

#[test]
fn a_new_node_is_formatted_with_the_overrides_and_keeps_its_id_and_directories() {
    let job = Job::new();
    let top = job.0.path().display();
    let overrides = format!(
        "--override node.id=1000 --override log.dirs={top}/a,{top}/b --override metadata.log.dir={top}/m"
    );
    let error = job.run(&format!("start -daemon --port 0 -n 2 {overrides}")).unwrap_err();
    assert!(error.contains("needs -n 1"), "{error}");
    let server = job.start(&format!("-n 1 {overrides}"))[0];
    assert_eq!(broker_ids(server), [1000]);
    assert!(["a", "b", "m"].iter().all(|dir| job.0.join(dir).join("meta.properties").exists()));
    assert_eq!(broker_ids(job.start("-n 2")[1]), [1000, 1001]);
    job.stop();
    assert_eq!(job.start("")[0], server);
    job.stop();
    job.restart(1000);
    job.stop();
}

#[test]
fn a_node_whose_only_client_listener_has_sasl_is_seen_to_be_ready() {
    let job = Job::new();
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let overrides = [
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        &format!(
            "listener.name.plaintext.plain.sasl.jaas.config={module} required username=a password=b user_a=b;"
        ),
    ];
    let mut start = Command::new(binary());
    start.args("cluster start -daemon --port 0 -n 1 --dir".split(' ')).arg(job.0.join("c"));
    let done = start.args(overrides.map(|it| format!("--override={it}"))).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    assert_eq!(job.start("-n 2").len(), 2);
    job.stop();
}

#[test]
fn a_start_over_a_node_that_was_started_by_hand_fails_and_leaves_it_running() {
    let job = Job::new();
    let server = job.start("-n 1")[0];
    job.stop();
    job.restart(1);
    wait_until("the node is back", || connect(server).is_some() && brokers_count(server) == 1);
    // The start used to succeed whenever the old node responded before the new one had exited.
    for _ in 0..20 {
        let error = job.run("start -daemon --override num.partitions=7").unwrap_err();
        assert!(error.contains("has exited"), "{error}");
    }
    assert_eq!(brokers_count(server), 1);
    job.stop();
}

#[test]
fn a_cluster_keeps_to_its_own_folder() {
    let job = Job::new();
    let start = |dir: &str| {
        corelog(&format!("cluster start -daemon --port 0 -n 1 --dir {}", job.0.join(dir).display()))
    };
    start("gone/../c").unwrap();
    std::fs::remove_dir(job.0.join("gone")).unwrap();
    job.stop();
    job.start("");
    job.stop();
    assert!(
        Command::new("cp").arg("-a").arg(job.0.join("c")).arg(job.0.join("copy")).status().unwrap().success()
    );
    assert!(start("copy").unwrap_err().contains("copied or moved"));
}

#[test]
fn of_starts_at_once_in_one_folder_exactly_one_succeeds() {
    let job = Job::new();
    let results = std::thread::scope(|scope| {
        [(); 8].map(|()| scope.spawn(|| job.run("start -daemon --port 0 -n 3"))).map(|it| it.join().unwrap())
    });
    let errors = Vec::from_iter(results.iter().filter_map(|it| it.as_ref().err()));
    assert!(errors.len() == 7 && errors.iter().all(|it| it.contains("already running")), "{results:?}");
    job.stop();
}

#[test]
fn a_mistyped_override_is_reported_to_the_caller() {
    let job = Job::new();
    let mut start = Command::new(binary());
    start.args("cluster start -daemon --port 0 -n 1 --override num.partition=2 --dir".split(' '));
    let done = start.arg(job.0.join("c")).output().unwrap();
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && errors.contains("did you mean num.partitions?"), "{done:?}");
}

#[test]
fn a_failed_daemon_cluster_names_the_cause_and_leaves_no_process() {
    let job = Job::new();
    let other = Job::new();
    assert!(job.run("stop").unwrap_err().contains("holds no cluster"));
    let assert_fails = |options: &str, words: &str| {
        let error = job.run(&format!("start -daemon --port 0 -n 1 {options}")).unwrap_err();
        assert!(error.contains(words), "{error}");
        assert_eq!(job.pids("/c"), [""; 0]);
    };
    assert_fails("--override num.partitions=many", "Invalid value many");
    assert_fails("--override authorizer.class.name=x.Y", "authorizer.class.name");
    // The other cluster's responses must not pass for this one's.
    let server = job.start("")[0];
    job.stop();
    other.run(&format!("start -daemon -n 1 --port {}", server.port())).unwrap();
    assert_fails("", "in use");
}

#[test]
fn a_daemon_cluster_holds_no_pipe_of_its_caller_and_ends_with_its_folder() {
    let job = Job::new();
    let script = r#"servers=$("$0" cluster start -daemon --port 0 --dir "$1" 3>&1 2>&1) && echo "$servers""#;
    let done = Command::new("sh").args(["-c", script]).arg(binary()).arg(job.0.join("c")).output().unwrap();
    let printed = String::from_utf8_lossy(&done.stdout);
    let counts = printed.trim_end().split(',').map(|server| brokers_count(server.parse().unwrap()));
    assert_eq!(Vec::from_iter(counts), [3; 3], "{done:?}");
    std::fs::rename(job.0.join("c"), job.0.join("gone")).unwrap();
    wait_until("no process is left", || job.pids("/c").is_empty());
}

#[test]
fn a_cluster_whose_folder_is_replaced_ends_without_writing_into_the_new_one() {
    let job = Job::new();
    job.start("-n 1");
    let data = job.0.join("c/node-1/data");
    let signal = |name| {
        job.pids("/c").into_iter().for_each(|pid| _ = it::process::signal(pid, name));
    };
    signal("STOP");
    std::fs::remove_dir_all(job.0.join("c")).unwrap();
    std::fs::create_dir_all(&data).unwrap();
    signal("CONT");
    wait_until("no process is left", || job.pids("/c").is_empty());
    assert!(!data.join(".kafka_cleanshutdown").exists());
}

#[test]
fn a_cluster_that_is_stopping_is_killed_when_its_folder_goes() {
    let job = Job::new();
    job.start("-n 1");
    let node = job.pids("/c/node-1").remove(0);
    let _ = it::process::signal(&node, "STOP");
    std::fs::write(job.0.join("c/stop"), "").unwrap();
    wait_until("SIGTERM is pending", || {
        let status = std::fs::read_to_string(format!("/proc/{node}/status")).unwrap();
        status.lines().any(|line| line.starts_with("ShdPnd") && line.ends_with("4000"))
    });
    std::fs::remove_dir_all(job.0.join("c")).unwrap();
    wait_until("no process is left", || job.pids("/c").is_empty());
}

#[test]
fn a_copy_neither_stops_nor_uses_the_overridden_dirs_of_its_original() {
    for key in ["log.dirs", "metadata.log.dir"] {
        let job = Job::new();
        let top = job.0.path().display();
        let server = job.start(&format!("-n 1 --override {key}={top}/logs"))[0];
        job.stop();
        let mut copy = Command::new("cp");
        assert!(copy.arg("-a").arg(job.0.join("c")).arg(job.0.join("copy")).status().unwrap().success());
        let error = corelog(&format!("cluster start -daemon --dir {top}/copy")).unwrap_err();
        assert!(error.contains("copied or moved"), "{error}");
        std::os::unix::fs::symlink("c", job.0.join("c-link")).unwrap();
        corelog(&format!("cluster start -daemon --dir {top}/c-link")).unwrap();
        corelog(&format!("cluster stop --dir {top}/copy")).unwrap();
        assert_eq!(brokers_count(server), 1);
        job.stop();
    }
}

#[test]
fn an_old_folder_neither_stops_nor_uses_a_new_cluster_in_its_log_dirs() {
    let old = Job::new();
    let logs = old.0.join("logs");
    let options = format!("-n 1 --override log.dirs={}", logs.display());
    old.start(&options);
    old.stop();
    std::fs::remove_dir_all(&logs).unwrap();
    let new = Job::new();
    let server = new.start(&options)[0];
    old.stop();
    assert_eq!(brokers_count(server), 1);
    new.stop();
    let error = old.run("start -daemon").unwrap_err();
    assert!(error.contains("belongs to another cluster"), "{error}");

    // A folder of 0.9.0 has no such file.
    std::fs::remove_file(new.0.join("c/node-1/identity")).unwrap();
    new.start("");
    new.stop();
    new.restart(1);
    new.stop();
}

#[test]
fn a_secured_metadata_log_outside_the_folder_is_private() {
    use std::os::unix::fs::PermissionsExt;
    for key in ["log.dirs", "metadata.log.dir"] {
        let job = Job::new();
        job.start(&format!("-n 1 --secure --override {key}={}", job.0.join("logs").display()));
        job.stop();
        let log = job.0.join("logs/__cluster_metadata-0").metadata().unwrap();
        assert_eq!(log.permissions().mode() & 0o777, 0o700);
    }
}

#[test]
fn a_creation_that_fails_for_one_log_dir_formats_no_other() {
    let job = Job::new();
    let top = job.0.path().display();
    job.0.file("file", "");
    let options = format!("-n 1 --override log.dirs={top}/a,{top}/c/logs/b");
    for bad in [&format!("{top}/file"), &format!("{top}/file/logs"), "/proc/logs", "/proc"] {
        let error = job.run(&format!("start -daemon --port 0 {options},{bad}")).unwrap_err();
        assert!(error.contains(&format!("cannot write to {bad}")), "{error}");
        assert!(!job.0.join("a").exists() && !job.0.join("c").exists());
    }
    job.start(&options);
    job.stop();
}
