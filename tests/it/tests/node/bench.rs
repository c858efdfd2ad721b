//! `corelog bench` in short runs at low rates. Counts and exit codes are asserted, never a speed.

use client::{Connection, FetchOptions, ProduceOptions};
use it::cluster::{BOTH, Cluster, eventually};
use it::folder::Folder;
use it::node::Node;
use it::process::Process;
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::Value;
use std::fs::File;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

pub const FEW_PARTITIONS: [(&str, &str); 2] =
    [("offsets.topic.num.partitions", "3"), ("transaction.state.log.num.partitions", "3")];

pub struct Bench {
    process: Process,
    pub folder: Folder,
}

impl Bench {
    /// Starts the workload `smoke` at 200 records/s for two seconds. `options` can override that.
    pub fn start(address: SocketAddr, options: &str) -> Self {
        Self::command(&format!(
            "smoke --bootstrap-server {address} --output run --rate 200 --warmup 0 --duration 2s \
             --command-property heartbeat.interval.ms=200 {options}"
        ))
    }

    pub fn command(line: &str) -> Self {
        let folder = Folder::new("bench");
        let log = File::create(folder.join("log")).unwrap();
        let mut command = Command::new(it::binary());
        command.arg("bench").args(line.split_whitespace()).current_dir(folder.path());
        Self { process: Process::start(command.stdout(log.try_clone().unwrap()).stderr(log)), folder }
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.join(name)).unwrap()
    }

    pub fn interrupt(&self) {
        assert!(it::process::signal(self.process.id(), "INT"));
    }

    /// Waits for this exit code, and returns the result if there is one.
    #[track_caller]
    pub fn ends_with(&mut self, code: i32) -> Value {
        assert_eq!(self.process.wait().unwrap().code(), Some(code), "{}", self.read("log"));
        std::fs::read(self.folder.join("run.json"))
            .map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).unwrap())
    }

    /// Waits until partition 0 of the benchmark's first topic has this many records, and returns the topic.
    pub fn wait_for_records(&self, address: SocketAddr, count: i64) -> String {
        eventually("the run has written", || {
            let topic = topics(address).into_iter().find(|name| name.starts_with("corelog-bench-"))?;
            (it::probe::end_offset_of(address, &topic, 0)? >= count).then_some(topic)
        })
    }
}

fn connect(address: SocketAddr) -> Connection {
    Connection::connect(address, "test", Duration::from_secs(30)).unwrap()
}

pub fn topics(address: SocketAddr) -> Vec<String> {
    let mut connection = connect(address);
    let topics = connection.metadata(None).unwrap().topics.into_iter().filter(|topic| !topic.is_internal);
    topics.map(|topic| topic.name.unwrap().into_owned()).collect()
}

pub fn count(result: &Value, name: &str) -> u64 {
    result["records"][name].as_u64().unwrap()
}

/// Checks that every scheduled record is acknowledged or unsent, and that each subscription has consumed all
/// acknowledged records.
#[track_caller]
fn assert_complete(result: &Value, due: u64, subscriptions: u64) {
    let acknowledged = count(result, "acknowledged");
    assert!(acknowledged > 0 && acknowledged + count(result, "unsent") == due, "{}", result["records"]);
    assert_eq!(result["publish"]["count"], acknowledged);
    assert_eq!(result["end_to_end"]["count"], acknowledged * subscriptions);
}

#[test]
fn bench_delivers_every_record_of_each_workload_and_deletes_only_its_own_topics() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    connect(node.address()).create_topic("corelog-bench-0", 1, 1, &[]).unwrap();
    let runs = [
        (
            "--set topics=2 --set producersPerTopic=2 --set subscriptionsPerTopic=2 --set consumerPerSubscription=2",
            2,
        ),
        (
            "--set keyDistributor=KEY_ROUND_ROBIN --set messageSize=5 --command-property compression.type=zstd",
            1,
        ),
        (
            "--transaction-ms 100 --command-property compression.type=lz4 --command-property group.protocol=consumer",
            1,
        ),
        ("--set subscriptionsPerTopic=0 --command-property acks=1", 0),
    ];
    for (mut bench, subscriptions) in
        runs.map(|(options, count)| (Bench::start(node.address(), options), count))
    {
        let result = bench.ends_with(0);
        assert_complete(&result, 400, subscriptions);
        assert_eq!(result["checked"], subscriptions > 0);
        assert!(bench.read("run.html").contains("<svg") && bench.read("log").contains("measure "));
    }
    eventually("only the other topic is left", || {
        (topics(node.address()) == ["corelog-bench-0"]).then_some(())
    });
}

#[test]
fn runs_at_the_maximum_rate_are_merged_and_compared() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let options = "--rate 0 --duration 1s --command-property buffer.memory=20000";
    let mut benches = [(); 2].map(|()| Bench::start(node.address(), options));
    let total: u64 = benches.iter_mut().map(|bench| count(&bench.ends_with(0), "acknowledged")).sum();
    let files = benches.each_ref().map(|bench| bench.folder.join("run.json").display().to_string()).join(" ");
    let merged = Bench::command(&format!("merge {files} --output run")).ends_with(0);
    assert!(total > 0 && merged["end_to_end"]["count"] == total && count(&merged, "acknowledged") == total);

    let mut compare = Bench::command(&format!("compare {files}"));
    compare.ends_with(0);
    assert_eq!(compare.read("compare.html").matches("scope=\"col\"").count(), 4);
    let mut onto_input =
        Bench::command(&format!("merge {files} --output {}", files.split(' ').next().unwrap()));
    onto_input.ends_with(1);
    assert!(onto_input.read("log").contains("would replace"));
}

#[test]
fn records_deleted_from_a_backlog_are_reported_as_lost() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let options = "--set partitionsPerTopic=1 --set consumerBacklogSizeGB=0.001 --duration 1s";
    let mut bench = Bench::start(node.address(), options);
    // Consumers are paused until about 1,000 records are waiting.
    let name = bench.wait_for_records(node.address(), 200).into();
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 200 }];
    let request =
        DeleteRecordsRequest { topics: vec![DeleteRecordsTopic { name, partitions }], timeout_ms: 30_000 };
    connect(node.address()).call_highest(&request).unwrap();
    let result = bench.ends_with(2);
    let consumed = result["end_to_end"]["count"].as_u64().unwrap();
    assert!((1..200).contains(&count(&result, "lost")));
    assert_eq!(consumed + count(&result, "lost"), count(&result, "acknowledged"));
}

#[test]
fn consumed_records_are_lost_if_the_log_is_truncated() {
    let mut node = Node::up("bench", &FEW_PARTITIONS);
    let options =
        "--set partitionsPerTopic=1 --duration 5s --keep-topics --command-property enable.idempotence=false";
    let mut bench = Bench::start(node.address(), options);
    let topic = bench.wait_for_records(node.address(), 200);
    // The run cannot end while it is frozen.
    let signal = |name| assert!(it::process::signal(bench.process.id(), name));
    signal("STOP");
    node.kill();
    let path = node.data().join(format!("{topic}-0/00000000000000000000.log"));
    File::options().write(true).open(path).unwrap().set_len(20_000).unwrap();
    node.start();
    node.wait_until_it_serves();
    signal("CONT");
    let result = bench.ends_with(2);
    let unconsumed = count(&result, "acknowledged") - result["end_to_end"]["count"].as_u64().unwrap();
    assert!(count(&result, "lost") > unconsumed, "{}", result["records"]);
    // One offset holds the record that the producer sent to set up its connection before the run.
    let stored = it::probe::end_offset_of(node.address(), &topic, 0).unwrap() as u64 - 1;
    assert!(count(&result, "lost") + stored >= count(&result, "acknowledged"), "{}", result["records"]);
}

#[test]
fn a_record_stored_twice_is_reported_after_ctrl_c() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let mut bench = Bench::start(node.address(), "--set partitionsPerTopic=1 --duration 0");
    let topic = bench.wait_for_records(node.address(), 10);
    let mut connection = connect(node.address());
    let fetched = connection.fetch(&topic, 0, Offset(5), &FetchOptions::default()).unwrap();
    let mut copy = BatchBuilder::new(Offset::ZERO);
    copy.append(Timestamp(0), None, fetched.records[0].value.as_deref(), []);
    let stored = connection.produce(&topic, 0, &copy.finish(), &ProduceOptions::default()).unwrap();
    bench.wait_for_records(node.address(), stored.base_offset.0 + 100);
    bench.interrupt();
    let result = bench.ends_with(2);
    assert_eq!(
        (count(&result, "duplicates"), count(&result, "lost"), &result["interrupted"]),
        (1, 0, &Value::Bool(true))
    );
    eventually("its topic is deleted", || topics(node.address()).is_empty().then_some(()));
}

#[test]
fn bench_latency_includes_the_wait_for_buffer_memory_while_the_broker_is_frozen() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let mut bench = Bench::start(
        node.address(),
        "--duration 0 --command-property buffer.memory=4096 --command-property batch.size=2048",
    );
    let topic = bench.wait_for_records(node.address(), 10);
    node.signal("STOP");
    std::thread::sleep(Duration::from_secs(2));
    node.signal("CONT");
    // Waits for 150 more records in one of the three partitions. By then the producer has sent the 400
    // records that were due during the freeze.
    bench
        .wait_for_records(node.address(), it::probe::end_offset_of(node.address(), &topic, 0).unwrap() + 150);
    bench.interrupt();
    let result = bench.ends_with(130);
    let buckets =
        result["publish"]["histogram"].as_str().unwrap().split(' ').filter_map(|pair| pair.split_once(':'));
    let late: u64 =
        buckets.filter(|(us, _)| us.len() > 6).map(|(_, count)| count.parse::<u64>().unwrap()).sum();
    // A closed loop would report only the few records in its buffer as waiting for over a second.
    assert!(late >= 150, "{late}");
    assert_eq!(result["rate_held"], false);
}

#[test]
fn a_cluster_that_stays_down_ends_the_run_with_a_result() {
    let mut node = Node::up("bench", &FEW_PARTITIONS);
    let mut bench = Bench::start(
        node.address(),
        "--duration 0 --command-property buffer.memory=4096 --command-property batch.size=2048",
    );
    bench.wait_for_records(node.address(), 10);
    node.kill();
    std::thread::sleep(Duration::from_millis(500));
    bench.interrupt();
    let result = bench.ends_with(130);
    assert!(
        (1..20).contains(&count(&result, "pending")) && count(&result, "unsent") > 0,
        "{}",
        result["records"]
    );
    assert!(count(&result, "lost") == 0 && bench.read("log").contains("were not deleted"));
}

#[test]
fn a_run_follows_the_leaders_when_its_bootstrap_broker_is_killed() {
    let settings = [
        ("broker.session.timeout.ms", "2500"),
        ("broker.heartbeat.interval.ms", "300"),
        ("offsets.topic.replication.factor", "3"),
        FEW_PARTITIONS[0],
    ];
    let mut cluster = Cluster::up("bench", &[BOTH; 3], &settings);
    cluster.create("all-brokers-are-registered", 1, 3);
    let mut bench = Bench::start(
        cluster[1].address(),
        "--duration 6s --topic-config min.insync.replicas=2 --replication-factor 3",
    );
    let topic = eventually("the run has started", || {
        let mut names =
            topics(cluster[1].address()).into_iter().filter(|_| bench.read("log").contains("Started"));
        names.find(|name| name.starts_with("corelog-bench-"))
    });
    assert!(
        cluster.wait_for(&topic, "it has leaders", |one| one.leader > 0).iter().any(|one| one.leader == 1)
    );
    cluster[1].kill();
    assert_complete(&bench.ends_with(0), 1200, 1);
    eventually("its topic is deleted", || (topics(cluster[2].address()).len() == 1).then_some(()));
}

#[test]
fn bench_runs_over_sasl_ssl_without_printing_the_password() {
    let data =
        |name: &str| format!("{}/../../protocol/security/tls/tests/data/{name}", env!("CARGO_MANIFEST_DIR"));
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let store = data("server.pem");
    let users = format!("{module} user_alice=\"alice-secret\";");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:SASL_SSL"),
        ("ssl.keystore.location", &store),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.external.plain.sasl.jaas.config", &users),
        FEW_PARTITIONS[0],
    ];
    let node = Node::up("bench", &settings);
    let start = |password: &str| {
        let properties = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={module} username=alice password=\"{password}\";\n",
            data("ca.crt")
        );
        let file = node.folder().file("client.properties", &properties);
        Bench::start(node.external(), &format!("--command-config {}", file.display()))
    };
    let mut bench = start("alice-secret");
    let result = bench.ends_with(0);
    assert_complete(&result, 400, 1);
    assert_eq!(result["settings"]["security.protocol"], "SASL_SSL");
    assert!(["log", "run.json", "run.html"].iter().all(|name| !bench.read(name).contains("alice-secret")));

    let mut rejected = start("wrong");
    assert!(rejected.ends_with(1).is_null() && rejected.read("log").contains("Authentication failed"));
}
