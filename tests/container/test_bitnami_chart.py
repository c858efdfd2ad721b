"""What the pods of Bitnami's chart need of the image: its shell library, variables from files, and its probes."""

from engine import Case, Container, Host, sh

PASSWORD = "a&b/c|$d"
TEMPLATE = """\
node.id=9\\
9
process.roles=controller,broker
listeners=CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093
advertised.listeners=CLIENT://address-placeholder:9092,INTERNAL://address-placeholder:9094
listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=INTERNAL
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=kafka-0:9093,kafka-1:9093
log.dir=/bitnami/kafka/data
sasl.enabled.mechanisms=PLAIN
listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app="password-0";"""
INIT = """
. /opt/bitnami/scripts/libkafka.sh
printf %s "$TEMPLATE" > "$KAFKA_CONF_FILE"
retry_while "test -f $KAFKA_CONF_FILE" || error "no file"
kafka_server_conf_set node.id "${HOSTNAME##*-}"
replace_in_file "$KAFKA_CONF_FILE" address-placeholder "$HOSTNAME"
replace_in_file "$KAFKA_CONF_FILE" password-0 "$PASSWORD"
echo 0@kafka-0:9093:JEXY6aqzQY-32P5TStzaFA,1@kafka-1:9093:JEXY6aqzQY-32P5TStzaFQ > /shared/voters
echo -Djava.security.auth.login.config=/absent.conf -Xss1m > /shared/options
"""


class BitnamiChart(Case):
    def start_pod(self, host: Host) -> Container:
        shared, data = self.dir / f"{host.name}-shared", self.dir / f"{host.name}-data"
        sh("install", "-d", "-g", 1001, "-m", 2775, shared, data)
        mounts = {"/shared": shared, "/bitnami/kafka": data}
        env = {"TEMPLATE": TEMPLATE, "PASSWORD": PASSWORD, "KAFKA_CONF_FILE": "/shared/server.properties"}
        self.assertEqual(Container(host, ["/bin/bash", "-ec", INIT], env, mounts, "1001:1001", read_only=True).wait(), 0)
        mounts["/opt/bitnami/kafka/config/server.properties"] = shared / "server.properties"
        env = {
            "KAFKA_INITIAL_CONTROLLERS_FILE": "/shared/voters",
            "KAFKA_OPTS_FILE": "/shared/options",
            "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS": "true",
        }
        return Container(host, None, env, mounts, "1001:1001", read_only=True)

    def test_pods_form_a_cluster_and_pass_their_probes(self) -> None:
        hosts = [Host(self, [f"kafka-{index}"]) for index in range(2)]
        for pod in [self.start_pod(host) for host in hosts]:
            pod.wait_healthy()
            self.assertEqual(pod.exec("pgrep", "-f", "kafka").stdout, "1\n")
            self.assertEqual(pod.exec("pgrep", "-f", "java").returncode, 1)
            waits = [pod.exec("wait-for-port", "--host=kafka-0", "--state=inuse", "--timeout=0", port) for port in ["9092", "9099"]]
            self.assertEqual([it.returncode for it in waits], [0, 1])
            self.assertIn("variable=KAFKA_OPTS ", pod.log())
            self.assertNotIn("unknown setting", pod.log())
        user = {"sasl.mechanism": "PLAIN", "sasl.username": "app", "sasl.password": PASSWORD}
        self.assert_serves("kafka-0:9092", {"security.protocol": "SASL_PLAINTEXT", **user})
