"""The image's size, its volumes across restarts and users, what wrappers and sidecars need, and replays of Testcontainers."""

import re
import struct
import subprocess
import time
import tomllib

from engine import REPOSITORY, TIMEOUT_S, Case, Container, Host, image, sh


class Image(Case):
    def setUp(self):
        super().setUp()
        self.host = Host(self, ["kafka"])
        self.host.publish(9092, 9092)

    def test_is_smaller_than_60_mb(self):
        self.assertLess(int(sh("du", "-sb", image()[0]).split()[0]), 60_000_000)

    def test_both_images_have_the_standard_labels(self) -> None:
        for stage in (REPOSITORY / "deploy/Containerfile").read_text().split("\nFROM scratch")[1:]:
            labels = re.findall(r"org\.opencontainers\.image\.(\w+)=", stage)
            self.assertEqual(labels, ["title", "description", "licenses", "version", "revision"])

    def test_each_documented_build_command_sets_the_version_label(self) -> None:
        version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
        for name in ["deploy/Containerfile", "docs/deploy/container.md", "docs/deploy/strimzi.md"]:
            text = re.sub(r"\\\n#?", "", (REPOSITORY / name).read_text())
            arguments = re.search(r"(?:docker|podman) build (.*)", text)[1]
            self.assertIn(f"CORELOG_VERSION={version}", sh("sh", "-c", f"echo {arguments}", cwd=REPOSITORY).split(), name)

    def test_a_node_without_settings_keeps_its_records_on_a_read_only_root(self):
        mounts = {"/var/lib/kafka/data": self.dir / "data"}
        node = Container(self.host, mounts=mounts, read_only=True)
        node.wait_healthy()
        self.assertTrue(node.is_healthy())
        self.assertEqual(node.exec("id", "-u").stdout, "1000\n")
        self.assertIn("file-system of /var/lib/kafka/data:", node.exec("corelog", "doctor").stdout)
        self.produce("localhost:9092", "first")
        self.assertEqual(node.stop(), 0)
        node = Container(self.host, mounts=mounts, read_only=True)
        node.wait_healthy()
        consumer = "kafka-console-consumer --bootstrap-server localhost:9092 --topic orders --partition 0 --offset 0 --max-messages 1"
        self.assertEqual(node.exec("bash", "-c", consumer).stdout, "first\n")
        node.exec("/opt/kafka/bin/kafka-server-stop.sh", "--node-id=1")
        self.assertEqual(node.wait(), 0)

    def test_has_the_kerberos_library(self):
        # Preloading finds it as dlopen does, and reports a missing file or dependency.
        shell = Container(self.host, ["bash", "-c", "grep -c -m 1 libgssapi_krb5 /proc/$$/maps; :"], {"LD_PRELOAD": "libgssapi_krb5.so.2"})
        self.assertEqual((shell.wait(), shell.log()), (0, "1\n"))

    def test_has_the_entry_point_and_command_of_bitnamis_older_images(self) -> None:
        node = Container(self.host, ["/entrypoint.sh", "/run.sh"], user=1001)
        node.wait_healthy()
        self.assert_serves("localhost:9092")
        self.assertEqual(node.stop(), 0)

    def test_cruise_control_gets_cpu_use_relative_to_the_cpu_limit(self) -> None:
        # Only the node's view of the limit is replaced. Any work at all exhausts this one.
        sh("install", "-d", "-m", 755, self.dir / "cgroup")
        sh("install", "-m", 644, "/dev/stdin", self.dir / "cgroup/cpu.max", input="1 1000000\n")
        env = {
            "KAFKA_METRIC_REPORTERS": "com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter",
            "KAFKA_CRUISE_CONTROL_METRICS_TOPIC": "load",
            "KAFKA_CRUISE_CONTROL_METRICS_REPORTER_METRICS_REPORTING_INTERVAL_MS": 200,
        }
        node = Container(self.host, env=env, mounts={"/sys/fs/cgroup": self.dir / "cgroup"})
        node.wait_healthy()

        def utilizations() -> list[float]:
            kcat = [*self.kcat("localhost:9092", {}), "-C", "-c", "500", "-t", "load"]
            records = subprocess.run(kcat, capture_output=True, timeout=TIMEOUT_S, check=False)
            # Class and version 0, BROKER_CPU_UTIL, the time, the broker id and the value.
            values = re.findall(rb"^\0\0\x05.{12}(.{8})$", records.stdout, re.DOTALL | re.MULTILINE)
            return [struct.unpack(">d", value)[0] for value in values]

        node.wait_until("five rounds are reported", lambda: len(utilizations()) >= 5)
        self.assertEqual(utilizations()[1:5], [1.0] * 4)

    def test_the_health_check_fails_without_a_node(self):
        self.assertEqual(Container(self.host, ["corelog-healthcheck"]).wait(), 1)

    def test_the_health_check_passes_in_a_sidecar_but_not_where_a_node_has_exited_or_will_start(self) -> None:
        sh("install", "-m", 755, "/dev/stdin", self.dir / "wrapper", input="#!/bin/sh\n/etc/kafka/docker/run\nsleep 600\n")
        exited = Container(self.host, ["/wrapper"], {"KAFKA_NUM_PARTITIONS": "many"}, {"/wrapper": self.dir / "wrapper"}, read_only=True)
        exited.wait_for_log("Invalid value many")
        waiting = Container(self.host, ["sh", "-c", "echo waiting; sleep 600; /etc/confluent/docker/run"])
        waiting.wait_for_log("waiting")
        since = time.monotonic()
        sidecar = Container(self.host, ["sleep", "600"])
        sidecar.wait_until("it is healthy", sidecar.is_healthy)
        self.assertGreater(time.monotonic() - since, 8)
        self.assertEqual([exited.is_healthy(), waiting.is_healthy()], [False, False])
        self.assertEqual(sidecar.exec("corelog-healthcheck").returncode, 1)

    def test_a_tool_that_is_process_1_exits_on_a_signal(self) -> None:
        # Nothing listens on that port, so each keeps retrying.
        for line, signal, code in [
            ("kafka-topics.sh --bootstrap-server localhost:9092 --list", "INT", 130),
            ("corelog cluster status --bootstrap-server localhost:9092", "TERM", 143),
            ("wait-for-port 9092", "TERM", 143),
        ]:
            tool = Container(self.host, line.split())
            # The kernel drops a signal that comes before the handler. Bit 14 is SIGTERM's.
            tool.wait_healthy(["sh", "-c", "(( 0x$(sed -n 's/^SigCgt:\\s*//p' /proc/1/status) >> 14 & 1 )) && ! grep -q runc /proc/1/comm"])
            self.assertEqual(tool.stop(signal), code, line)

    def test_wrappers_find_the_scripts_and_writable_directories_of_the_three_images(self) -> None:
        script = """
            for name in bash-config configureDefaults; do . /etc/kafka/docker/$name; done
            /__cacert_entrypoint.sh /etc/kafka/docker/configure
            test -x /etc/kafka/docker/launch
            for name in libbitnami libfs libkafka liblog libos libvalidations kafka-env; do . /opt/bitnami/scripts/$name.sh; done
            print_welcome_page
            /opt/bitnami/scripts/kafka/setup.sh
            kafka_server_conf_set log.dirs /var/lib/kafka/data/edited
            touch client.properties /var/log/kafka/file /usr/logs/file "$KAFKA_CERTS_DIR/file"
            ./opt/kafka/bin/kafka-storage.sh random-uuid
            corelog doctor || true
        """
        for user in [1000, 1001]:
            shell = Container(self.host, ["bash", "-euc", script], user=user)
            self.assertEqual(shell.wait(), 0, shell.log())
            self.assertIn("file-system of /var/lib/kafka/data/edited:", shell.log())

    def test_a_relative_log_dir_is_on_a_volume_in_the_root_directory(self) -> None:
        sh("install", "-d", "-o", 1000, self.dir / "data")
        node = Container(self.host, env={"KAFKA_LOG_DIRS": "./data/kafka"}, mounts={"/data": self.dir / "data"})
        node.wait_healthy()
        self.assertTrue((self.dir / "data/kafka/meta.properties").exists())
        self.assertIn("file-system of /data/kafka:", node.exec("corelog", "doctor").stdout)

    def test_development_mode_uses_a_volume_in_the_root_directory(self) -> None:
        sh("install", "-d", "-o", 1000, self.dir / "data")
        node = Container(self.host, ["corelog"], mounts={"/data": self.dir / "data"})
        node.wait_for_log("is ready")
        self.assertTrue((self.dir / "data/meta.properties").exists())

    def test_the_live_health_check_needs_no_quorum(self) -> None:
        env = {
            "KAFKA_NODE_ID": 1,
            "KAFKA_PROCESS_ROLES": "broker,controller",
            "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
            "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
            "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093",
            "KAFKA_CORELOG_ADMIN_LISTENER": "",
            "KAFKA_CORELOG_METRICS_LISTENER": "0.0.0.0:9405",
            "CORELOG_HEALTHCHECK": "live",
        }
        node = Container(self.host, env=env)
        node.wait_healthy()
        self.assertEqual(node.exec("env", "-u", "CORELOG_HEALTHCHECK", "corelog-healthcheck").returncode, 1)

    def test_a_volume_of_user_999_opens_as_that_user_or_after_chown(self):
        mounts = {
            "/var/lib/corelog": self.dir / "data",
            "/etc/corelog/server.properties": REPOSITORY / "deploy/container.properties",
        }
        # With that file, nothing is formatted unasked.
        self.assertEqual(Container(self.host, mounts=mounts).wait(), 1)
        sh("install", "-d", "-o", 999, "-g", 999, "-m", 755, self.dir / "data")
        (self.dir / "data/.lock").unlink(missing_ok=True)
        line = 'corelog storage format --standalone -t "$(corelog storage random-uuid)" -c /etc/corelog/server.properties'
        self.assertEqual(Container(self.host, ["sh", "-c", line], mounts=mounts, user="999:999").wait(), 0)
        node = Container(self.host, mounts=mounts, user=999)
        node.wait_healthy()
        self.produce("localhost:9092", "first")
        self.assertEqual(node.stop(), 0)

        refused = Container(self.host, mounts=mounts)
        self.assertEqual(refused.wait(), 1)
        self.assertIn("--user 999, or change the owner once, as root: chown -R 1000 /var/lib/corelog", refused.log())
        self.assertEqual(Container(self.host, ["chown", "-R", "1000", "/var/lib/corelog"], mounts=mounts, user=0).wait(), 0)
        Container(self.host, mounts=mounts).wait_healthy()
        self.assert_consumes("localhost:9092", ["first"])


class Testcontainers(Case):
    """A module starts a shell that waits, learns the published port, copies a script in, and waits for a log message.

    These replay the modules that `dockerd/test_testcontainers.py` does not run.
    """

    def start(self, script, message, **more):
        host = Host(self, ["3f2a9c1b7d4e"])
        host.publish(32768, 9093)
        env = {
            "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
            "KAFKA_BROKER_ID": 1,
            "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": 1,
            "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": 1,
            "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": 2**63 - 1,
            "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
        }
        env["KAFKA_LISTENERS"] += ",CONTROLLER://0.0.0.0:9094"
        env["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"] += ",CONTROLLER:PLAINTEXT"
        env |= {"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw", "KAFKA_NODE_ID": 1, "KAFKA_PROCESS_ROLES": "broker,controller"}
        env |= {"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER"}
        node = Container(host, ["sh", "-c", "while [ ! -f /start.sh ]; do sleep 0.1; done; /start.sh"], env | more)
        advertised = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i):9092"
        (node.root / "copying").write_text("\n".join(["#!/bin/bash", advertised, *script]))
        (node.root / "copying").chmod(0o755)
        (node.root / "copying").rename(node.root / "start.sh")
        node.wait_for_log(message)
        return node

    def test_confluent_image_formatted_by_an_edited_configure_script(self):
        script = [
            "source /etc/confluent/docker/bash-config",
            "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure",
            "echo 'kafka-storage format -g -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure",
            "echo '' > /etc/confluent/docker/ensure",
            "/etc/confluent/docker/configure",
            "/etc/confluent/docker/launch",
        ]
        node = self.start(script, "Kafka Server started")
        self.assertIn("Formatting metadata directory", node.log())
        self.assert_serves("localhost:32768")

    def test_confluent_image_with_a_scram_user_added_by_the_format(self):
        line = 'kafka-storage format -g -t $CLUSTER_ID -c /etc/kafka/kafka.properties --add-scram "SCRAM-SHA-256=[name=app,password=pw]"'
        more = {
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256",
            "KAFKA_LISTENER_NAME_PLAINTEXT_SCRAM-SHA-256_SASL_JAAS_CONFIG": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        }
        self.start([f"echo '{line}' >> /etc/confluent/docker/configure", "/etc/confluent/docker/run"], "Kafka Server started", **more)
        user = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "app", "sasl.password": "pw"}
        self.assert_serves("localhost:32768", {"security.protocol": "SASL_PLAINTEXT", **user})

    def test_dotnet_module_with_zookeeper_and_voters(self) -> None:
        script = ["unset KAFKA_PROCESS_ROLES KAFKA_CONTROLLER_LISTENER_NAMES", "KAFKA_ADVERTISED_LISTENERS+=,", "/etc/confluent/docker/run"]
        self.start(script, r"\[KafkaServer id=\d+\] started", KAFKA_ZOOKEEPER_CONNECT="localhost:2181")
        self.assert_serves("localhost:32768")

    def test_rust_module_writes_its_script_into_kafkas_home(self) -> None:
        path = "/opt/kafka/testcontainers_start.sh"
        self.start(["unset KAFKA_NODE_ID", f"echo /etc/kafka/docker/run > {path}", f"chmod 755 {path} && {path}"], "Kafka Server started")
        self.assert_serves("localhost:32768")
