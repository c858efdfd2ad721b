//! `corelog migrate check` on Apache Kafka 3.6, 3.9 and 4.4: it finds every planted problem, and a cluster
//! without a blocker is taken over without a client error.

use crate::exchange::output_text;
use crate::here;
use crate::host::{format_with_kafka, kafka_script, kafka_tool};
use crate::report::Report;
use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, corelog, poll};
use it::folder::Folder;
use it::node::{Node, free_ports};
use it::probe;
use it::process::Process;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const VERSIONS: [(&str, &str); 3] = [("3.6", "3.6.2"), ("3.9", "3.9.1"), ("4.4", "4.4.0")];
const WAIT_MAX: Duration = Duration::from_mins(3);
const SECRET: &str = "hunter2";
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SMALL: [(&str, &str); 4] = [
    ("log.cleaner.dedupe.buffer.size", "4194304"),
    ("offsets.topic.num.partitions", "3"),
    ("num.io.threads", "2"),
    ("num.network.threads", "1"),
];
const RATE: f64 = 300.0;
const RECORD_SIZE: f64 = 100.0;

type Outcome = Result<String, String>;

struct Kafka {
    release: &'static str,
    version: &'static str,
    classpath: String,
    /// The option that names the config of log4j 1, without which Kafka 3 logs nothing.
    logging: String,
}

/// Returns how many checks failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("migrate");
    let folder = Folder::new("migrate");
    for (release, version) in VERSIONS.into_iter().filter(|it| only.is_empty() || only.contains(&it.0)) {
        let mut found = None;
        report.check(&format!("{release}: the plugins compile"), || {
            found = Some(Kafka::fetch(release, version, folder.path())?);
            Ok(String::new())
        });
        let Some(kafka) = found else { continue };
        if release == "3.6" {
            report.check("3.6: ZooKeeper is a blocker", || with_zookeeper(&kafka));
        }
        with_problems(&kafka, &folder, &mut report);
        report.check(&format!("{release}: a clean cluster has no blocker, and is taken over"), || {
            take_over(&kafka)
        });
    }
    report.close()
}

impl Kafka {
    fn fetch(release: &'static str, version: &'static str, classes: &Path) -> Result<Self, String> {
        let mut peer = kafka_script(version);
        let jars = run_to_end(peer.arg("classpath").env("PEER_ARCHIVE", "no"))?;
        let jars = jars.lines().next().unwrap_or_default();
        let mut javac = Command::new("javac");
        run_to_end(
            javac
                .args(["-proc:none", "-cp", jars, "-d"])
                .arg(classes)
                .arg(here().join("migrate/Plugins.java")),
        )?;
        let home = jars.split("/libs/").next().unwrap_or_default();
        let logging = format!("-Dlog4j.configuration=file:{home}/log4j.properties");
        Ok(Self { release, version, classpath: format!("{jars}:{}", classes.display()), logging })
    }

    fn java(&self, options: &[String]) -> Command {
        let mut java = Command::new("java");
        java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-cp", &self.classpath]);
        java.args(["-Dpeer.level=ERROR", &self.logging]).args(options);
        java
    }

    /// Formats the node again with Kafka's tool, and starts Kafka with further `settings`.
    fn start(&self, node: &mut Node, settings: &str, options: &[String]) -> Result<(), String> {
        let text = std::fs::read_to_string(node.properties()).map_err(|error| error.to_string())?;
        // Kafka 3.6 rejects an advertised controller listener.
        let kept: Vec<&str> = text.lines().filter(|line| !line.starts_with("advertised.listeners")).collect();
        node.folder().file("server.properties", &(kept.join("\n") + "\n"));
        format_with_kafka(self.version, node, &[]);
        node.folder().file("server.properties", &format!("{}\n{settings}", kept.join("\n")));
        let mut java = self.java(options);
        java.arg("kafka.Kafka").arg(node.properties());
        node.start_program(java, |_| {});
        Ok(())
    }
}

fn with_zookeeper(kafka: &Kafka) -> Outcome {
    let [port] = free_ports();
    let mut node = Node::existing(Folder::new("zookeeper"), |folder, [client, ..]| {
        format!(
            "broker.id=1\nlisteners=PLAINTEXT://127.0.0.1:{client}\nzookeeper.connect=127.0.0.1:{port}\nlog.dirs={}\n\
             zookeeper.connection.timeout.ms=120000\nlog.cleaner.enable=false\nreplica.selector.class=Plugins$Selector\n",
            folder.join("data").display()
        )
    });
    let data = node.folder().join("zookeeper");
    let config = format!("clientPort={port}\nclientPortAddress=127.0.0.1\ndataDir={}\n", data.display());
    let mut zookeeper = kafka.java(&["-Dzookeeper.admin.enableServer=false".to_owned()]);
    zookeeper
        .arg("org.apache.zookeeper.server.ZooKeeperServerMain")
        .arg(node.folder().file("zoo.cfg", &config));
    let _zookeeper = Process::start(zookeeper.stdout(Stdio::null()).stderr(Stdio::null()));
    let mut java = kafka.java(&[]);
    java.arg("kafka.Kafka").arg(node.properties());
    node.start_program(java, |_| {});
    wait_until_it_serves(&node)?;
    let text = check(&format!("--bootstrap-server {}", node.address())).err().ok_or("the exit code is 0")?;
    expect(&text, &[("Blockers", "use ZooKeeper"), ("Blockers", "replica.selector.class")])
}

/// A controller, and a broker with a SASL listener, a JMX port and a Jolokia agent.
fn with_problems(kafka: &Kafka, shared: &Folder, report: &mut Report) {
    let release = kafka.release;
    let is_kafka_3 = kafka.release.starts_with('3');
    let acls = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let mut cluster =
        Cluster::format("migrate", &[CONTROLLER, BROKER], Voters::Static, &[&SMALL[..], &acls].concat());
    let [jmx, jolokia] = free_ports();
    if !report.check(&format!("{release}: Kafka starts with the problems"), || {
        plant(kafka, &mut cluster, &monitoring_options(release, shared, jmx, jolokia)?)
    }) {
        return;
    }
    let broker = &cluster[2];
    let client = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={LOGIN} username=checker password={SECRET};\n\
         ssl.truststore.location={}\nssl.truststore.type=PEM\n",
        shared.join("jmx.pem").display()
    );
    let client = broker.folder().file("client.properties", &client);
    let checker = format!("--bootstrap-server {} --command-config {}", broker.external(), client.display());
    report.check(&format!("{release}: each missing permission is named"), || {
        for (permission, acl) in [
            ("Describe on the cluster", "--operation Describe --cluster"),
            ("DescribeConfigs on the cluster", "--operation DescribeConfigs --cluster"),
            ("Describe on all topics", "--operation Describe --topic *"),
            ("DescribeConfigs on all topics", "--operation DescribeConfigs --topic *"),
        ] {
            expect(
                &check(&checker).err().unwrap_or_default(),
                &[("Blockers", &format!("it lacks {permission}."))],
            )?;
            cluster.tool("acls", &format!("--add --allow-principal User:checker {acl}"))?;
            let is_granted =
                || check(&checker).err().filter(|text| !text.contains(&format!("it lacks {permission}.")));
            poll(Duration::from_secs(20), is_granted).ok_or(format!("{permission} is not enough"))?;
        }
        Ok(String::new())
    });
    let mut expected = vec![
        ("Blockers", "sasl.server.callback.handler.class: Plugins$Handler"),
        ("Blockers", "replica.selector.class=Plugins$Selector"),
        ("Blockers", "dynamic config listener.name.later.principal.builder.class"),
        ("Warnings", "metric.reporters=Plugins$Reporter"),
        ("Warnings", "replication factor of 1"),
        ("Warnings", "Topics: tight"),
        ("Not checked", "listener.name.external.plain.sasl.jaas.config"),
        match release {
            "3.6" => ("Not checked", "controllers: Kafka describes them only from 3.7 on"),
            _ => ("Blockers", "create.topic.policy.class.name=Plugins$Policy"),
        },
    ];
    let of_kafka_3 = [
        ("Blockers", "Produce v2"),
        ("Warnings", "Topics: ahead"),
        ("Warnings", "also an upgrade to 4.4"),
        ("Warnings", "segment.bytes"),
        ("Warnings", "log.message.timestamp.difference.max.ms"),
    ];
    expected.extend(of_kafka_3.into_iter().filter(|_| is_kafka_3));
    for source in [format!("--jmx 127.0.0.1:{jmx}"), format!("--jolokia http://127.0.0.1:{jolokia}/jolokia")]
    {
        report.check(&format!("{release}: every problem is found, with {source}"), || {
            let text = check(&format!("{checker} {source}")).err().ok_or("the exit code is 0")?;
            let wrong = [SECRET, "it lacks", "JMX at", "Jolokia at", "Whether clients of these brokers"];
            match wrong.into_iter().find(|words| text.contains(words)) {
                Some(words) => Err(format!("it has {words:?}:\n{text}")),
                None => expect(&text, &expected),
            }
        });
    }
    report.check(&format!("{release}: the workload is within 10 %, with and without Read"), || {
        // One version is watched for the default minute.
        let seconds = if is_kafka_3 { "--workload-seconds 15" } else { "" };
        watch(
            broker,
            &[format!("--bootstrap-server {} {seconds}", broker.address()), format!("{checker} {seconds}")],
        )
    });
}

/// Both ports have a password. JMX has TLS from 3.9 on, and with 4.4 also on its registry.
fn monitoring_options(release: &str, shared: &Folder, jmx: u16, jolokia: u16) -> Result<Vec<String>, String> {
    let store = shared.join("jmx.p12");
    let agent = shared.join("jolokia-jvm-1.7.2.jar");
    if !agent.exists() {
        let line = format!(
            "-genkeypair -keyalg EC -dname CN=jmx -ext san=ip:127.0.0.1 -storepass {SECRET} -keystore"
        );
        run_to_end(Command::new("keytool").args(line.split(' ')).arg(&store))?;
        let line = format!("-exportcert -rfc -file jmx.pem -storepass {SECRET} -keystore jmx.p12");
        run_to_end(Command::new("keytool").args(line.split(' ')).current_dir(shared.path()))?;
        let line = "-q -B dependency:copy -Dartifact=org.jolokia:jolokia-jvm:1.7.2 -DoutputDirectory=.";
        run_to_end(Command::new("mvn").args(line.split(' ')).current_dir(shared.path()))?;
    }
    let passwords = shared.file("jmx.password", &format!("monitor {SECRET}\n"));
    run_to_end(Command::new("chmod").arg("600").arg(&passwords))?;
    let remote = [
        format!("port={jmx}"),
        "host=127.0.0.1".to_owned(),
        format!("password.file={}", passwords.display()),
        format!("access.file={}", shared.file("jmx.access", "monitor readonly\n").display()),
        format!("ssl={}", release != "3.6"),
        format!("registry.ssl={}", release == "4.4"),
    ];
    let others = [
        format!("-Djavax.net.ssl.keyStore={}", store.display()),
        format!("-Djavax.net.ssl.keyStorePassword={SECRET}"),
        format!(
            "-javaagent:{}=port={jolokia},host=127.0.0.1,discoveryEnabled=false,user=monitor,password={SECRET}",
            agent.display()
        ),
    ];
    Ok(remote.iter().map(|it| format!("-Dcom.sun.management.jmxremote.{it}")).chain(others).collect())
}

fn plant(kafka: &Kafka, cluster: &mut Cluster, options: &[String]) -> Outcome {
    let settings = format!(
        "listeners=PLAINTEXT://{},EXTERNAL://{}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN\n\
         listener.name.external.plain.sasl.jaas.config={LOGIN} user_checker=\"{SECRET}\";\n\
         listener.name.external.plain.sasl.server.callback.handler.class=Plugins$Handler\n\
         replica.selector.class=Plugins$Selector\nmetric.reporters=Plugins$Reporter\n\
         log.message.timestamp.difference.max.ms=86400000\n",
        cluster[2].address(),
        cluster[2].external()
    );
    kafka.start(&mut cluster[1], "create.topic.policy.class.name=Plugins$Policy\n", &[])?;
    kafka.start(&mut cluster[2], &settings, options)?;
    wait_until_it_serves(&cluster[2])?;
    cluster.tool(
        "configs",
        "--alter --broker 2 --add-config listener.name.later.principal.builder.class=Plugins$Builder",
    )?;
    cluster.tool("topics", "--create --topic tight --config min.insync.replicas=2")?;
    cluster.create("load", 3, 1);
    if kafka.release.starts_with('3') {
        cluster.create("ahead", 1, 1);
        use_kafka_3(&cluster[2]).map_err(|error| error.to_string())?;
    }
    Ok(String::new())
}

/// Creates a topic with small segments, produces a record that is stamped ahead, and sends a Produce v2.
fn use_kafka_3(node: &Node) -> Result<(), client::Error> {
    let mut connection = Connection::connect(node.address(), "migrate", WAIT_MAX)?;
    connection.create_topic("tiny", 1, 1, &[("segment.bytes", "1024")])?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(now + 7_200_000), None, Some(b"early"), []);
    let batch = batch.finish();
    poll(WAIT_MAX, || connection.produce("ahead", 0, &batch, &ProduceOptions::default()).ok());
    // The header, then acks, the timeout and no topics.
    connection.send_frame(b"\0\0\0\x02\0\0\0\x01\0\x03old\0\x01\0\0\x03\xe8\0\0\0\0")?;
    connection.recv_frame().map(drop)
}

/// Lets each of `users` watch a known load of small batches, in which the overhead is largest.
fn watch(broker: &Node, users: &[String; 2]) -> Outcome {
    let load = format!(
        "producer-perf-test --bootstrap-server {} --topic load --throughput {RATE} --record-size {RECORD_SIZE} \
         --num-records 10000000 --command-property linger.ms=0",
        broker.address()
    );
    let _load =
        Process::start(Command::new(it::binary()).args(load.split_whitespace()).stdout(Stdio::null()));
    std::thread::sleep(Duration::from_secs(5));
    let observe = |user: &str, name: &str| {
        let file = broker.folder().join(name);
        let text = check(&format!("{user} --workload {}", file.display())).unwrap_or_else(|text| text);
        let workload = std::fs::read_to_string(file).map_err(|_| text)?;
        let number = |key: &str| {
            workload.lines().find_map(|it| it.strip_prefix(key)?.parse::<f64>().ok()).unwrap_or(0.0)
        };
        let rate = number("producerRate: ");
        let size = number("messageSize: ");
        let is_near = |found: f64, known: f64| (found / known - 1.0).abs() <= 0.1;
        let is_right =
            is_near(rate, RATE) && is_near(size, RECORD_SIZE) && number("partitionsPerTopic: ") == 3.0;
        match is_right && workload.contains("Estimated") == (name == "estimated") {
            true => Ok(format!("{name}: {rate} records/s of {size} bytes")),
            false => Err(workload),
        }
    };
    std::thread::scope(|scope| {
        let measured = scope.spawn(|| observe(&users[0], "measured"));
        let estimated = observe(&users[1], "estimated")?;
        Ok(format!("{}; {estimated}", measured.join().expect("it does not panic")?))
    })
}

/// Follows docs/start/migrate.md on three nodes, while Kafka's own producer writes.
fn take_over(kafka: &Kafka) -> Outcome {
    let settings = [("min.insync.replicas", "2")];
    let mut cluster =
        Cluster::format("migrate", &[BOTH; 3], Voters::Static, &[&SMALL[..], &settings].concat());
    for id in cluster.ids() {
        kafka.start(&mut cluster[id], "controller.quorum.election.timeout.ms=1000\n", &[])?;
    }
    cluster.ids().try_for_each(|id| wait_until_it_serves(&cluster[id]))?;
    cluster.create("t", 3, 3);
    let folder = cluster[1].folder();
    let config = folder.file("producer.properties", "enable.idempotence=true\nretries=2147483647\n");
    let events = folder.join("events");
    let servers: Vec<String> = cluster.brokers().iter().map(ToString::to_string).collect();
    let mut producer = kafka_tool(kafka.version);
    producer.args(["verifiable-producer", "--topic", "t", "--throughput", "20", "--bootstrap-server"]);
    producer.arg(servers.join(",")).arg("--producer.config").arg(config).stderr(Stdio::null());
    let producer =
        Process::start(producer.stdout(std::fs::File::create(&events).map_err(|it| it.to_string())?));
    let read_events = || std::fs::read_to_string(&events).unwrap_or_default();
    let progresses = || {
        let count = || read_events().matches("producer_send_success").count();
        let before = count();
        poll(WAIT_MAX, || (count() > before + 20).then_some(())).ok_or("the producer is stuck")
    };
    progresses()?;
    let passes = |cluster: &Cluster| {
        let line = format!("--bootstrap-server {}", cluster.brokers()[0]);
        let is_whole = || check(&line).ok().filter(|text| !text.contains("Partitions"));
        poll(WAIT_MAX, is_whole).ok_or_else(|| check(&line).unwrap_or_else(|text| text))
    };
    let first = check(&format!("--bootstrap-server {}", cluster[1].address()))?;
    for id in cluster.ids() {
        corelog(&format!("config check {}", cluster[id].properties().display()))?;
        cluster[id].stop();
        let inspected = corelog(&format!("inspect --takeover {}", cluster[id].data().display()))?;
        if inspected.contains("KIP-896") != kafka.release.starts_with('3') {
            return Err(inspected);
        }
        cluster.start([id]);
        passes(&cluster)?;
        progresses()?;
    }
    drop(producer);
    let events = read_events();
    if let Some(error) = events.lines().find(|line| line.contains("producer_send_error")) {
        return Err(error.to_owned());
    }
    let stored = cluster.tool("console-consumer", "--topic t --from-beginning --timeout-ms 10000");
    let stored = stored.unwrap_or_else(|text| text);
    let values =
        events.lines().filter_map(|line| Some(line.split_once("\"value\":\"")?.1.split_once('"')?.0));
    let values: Vec<&str> = values.collect();
    let lost = values.iter().find(|value| stored.lines().filter(|line| line == *value).count() != 1);
    if values.is_empty() || lost.is_some() {
        return Err(format!("the acknowledged record {lost:?} is not stored once"));
    }
    Ok(first.lines().last().unwrap_or_default().to_owned())
}

fn check(arguments: &str) -> Outcome {
    let mut command = Command::new(it::binary());
    command.args(["migrate", "check"]).args(arguments.split_whitespace());
    run_to_end(command.env("CORELOG_JMX_USER", format!("monitor:{SECRET}")))
}

/// Each entry has a heading of the report, and words that must be under it.
fn expect(text: &str, expected: &[(&str, &str)]) -> Outcome {
    let has = |(heading, words): &(&str, &str)| {
        text.split("\n\n").any(|it| it.starts_with(heading) && it.contains(words))
    };
    match expected.iter().find(|it| !has(it)) {
        Some(missing) => Err(format!("{missing:?} is not in:\n{text}")),
        None => Ok(format!("{} findings", expected.len())),
    }
}

fn wait_until_it_serves(node: &Node) -> Result<(), String> {
    let has_exited = || node.times_logged("Exiting Kafka") + node.times_logged("fatal fault") > 0;
    match poll(WAIT_MAX, || Some(probe::serves(node.address())).filter(|serves| *serves || has_exited())) {
        Some(true) => Ok(()),
        _ => Err(format!(
            "it does not serve:
{}",
            std::fs::read_to_string(node.log_file()).unwrap_or_default()
        )),
    }
}

fn run_to_end(command: &mut Command) -> Outcome {
    output_text(command.output().map_err(|error| error.to_string())?)
}
