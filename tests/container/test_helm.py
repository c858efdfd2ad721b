"""The chart's pods form a cluster and survive a rolling upgrade under load.

No Kubernetes runs. The test takes each pod's command, variables, mounts, user and probes from `helm template`, and plays the
kubelet and the StatefulSet controller.
"""

import json
import math
import os
import re
import subprocess
import tempfile
import threading
import urllib.error
import urllib.request
from pathlib import Path

import yaml
from engine import REPOSITORY, Case, Container, Host, certificates, sh, wait_until

CHART = REPOSITORY / "deploy/helm/corelog"
BOOTSTRAP = "events.streaming.svc.cluster.local:9092"
USERS = {"node-password": 'node-secret",\\', "client-users": "app,other", "client-passwords": "app-secret,other-secret"}
USERS["users"] = "prometheus:scrape-secret"
TLS = {"security.protocol": "SSL", "ssl.ca.location": "ca.crt"}
SCRAM = TLS | {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "app", "sasl.password": "app-secret"}


def render(**values):
    """The manifests by kind and name."""
    options = ["--namespace", "streaming", "--kube-version", "1.30.0", "--values", "-"]
    text = sh("helm", "template", "events", CHART, *options, input=yaml.safe_dump(values))
    return {(it["kind"], it["metadata"]["name"]): it for it in yaml.safe_load_all(text) if it}


def selects(selector, template):
    return selector.items() <= template["metadata"]["labels"].items()


class Pod:
    def __init__(self, case, manifests, key, index):
        spec = manifests[key]["spec"]
        self.case, self.key, self.index, self.name = case, key, index, f"{key[1]}-{index}"
        names = [self.name, f"{self.name}.{spec['serviceName']}.streaming.svc.cluster.local"]
        self.is_broker = selects(manifests["Service", "events"]["spec"]["selector"], spec["template"])
        self.host = Host(case, names + [BOOTSTRAP.split(":")[0]] * self.is_broker)
        self.start(manifests)

    def value(self, variable, env):
        if "value" in variable:
            return re.sub(r"\$\((\w+)\)", lambda name: str(env[name[1]]), variable["value"])
        [(kind, source)] = variable["valueFrom"].items()
        if kind == "secretKeyRef":
            return USERS[source["key"]]
        if kind == "resourceFieldRef":
            return math.ceil(float(self.spec["resources"]["requests"]["cpu"]))
        return {"metadata.name": self.name, "metadata.labels['apps.kubernetes.io/pod-index']": self.index}[source["fieldPath"]]

    def start(self, manifests):
        pod = manifests[self.key]["spec"]["template"]["spec"]
        [self.spec], context = pod["containers"], pod["securityContext"]
        env = {"KUBERNETES_SERVICE_HOST": "192.0.2.1"}
        for variable in self.spec["env"]:
            env[variable["name"]] = self.value(variable, env)
        sources = {"data": self.case.dir / self.name}
        sh("install", "-d", "-g", context["fsGroup"], "-m", "2775", sources["data"])
        for volume in pod.get("volumes", []):
            sources[volume["name"]] = certificates()
            if "configMap" in volume:
                sources[volume["name"]] = path = Path(tempfile.mkdtemp(dir=self.case.dir))
                for name, text in manifests["ConfigMap", volume["configMap"]["name"]]["data"].items():
                    (path / name).write_text(text)
                sh("chmod", "-R", "a+rX", path)
        mounts = {mount["mountPath"]: sources[mount["name"]] for mount in self.spec.get("volumeMounts", [])}
        user, read_only = "{runAsUser}:{runAsGroup}".format(**context), self.spec["securityContext"]["readOnlyRootFilesystem"]
        self.container = Container(self.host, self.spec["command"], env, mounts, user, read_only)

    def get(self, path, port=9404):
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"http://{self.host.address}:{port}{path}", timeout=15) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError:
            return None, ""

    def probe(self, kind):
        request = self.spec[f"{kind}Probe"]["httpGet"]
        return self.get(request["path"], next(it["containerPort"] for it in self.spec["ports"] if it["name"] == request["port"]))

    def wait_ready(self):
        for kind in ["startup", "readiness", "liveness"]:
            self.container.wait_until(f"the {kind} probe of {self.name} succeeds", lambda kind=kind: self.probe(kind)[0] == 200)


class Hook(Pod):
    """The pod of the job that Helm runs at an event."""

    def __init__(self, case, manifests, event):
        [self.key] = [key for key, it in manifests.items() if event in it["metadata"].get("annotations", {}).get("helm.sh/hook", "")]
        self.case, self.name, self.host = case, self.key[1], Host(case, [self.key[1]])
        case.assertFalse(selects(manifests["Service", "events-nodes"]["spec"]["selector"], manifests[self.key]["spec"]["template"]))
        self.start(manifests)


def java_properties(properties):
    java = {"security.protocol": properties.get("security.protocol", "PLAINTEXT"), "ssl.truststore.location": "ca.crt"}
    if "sasl.username" in properties:
        entry = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="app" password="app-secret";'
        java |= {"sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": entry}
    return java


class Helm(Case):
    def install(self, **values):
        manifests = render(**values)
        sets = [key for key in manifests if key[0] == "StatefulSet"]
        for key in sets:
            budget = manifests["PodDisruptionBudget", key[1]]["spec"]
            self.assertEqual(budget["maxUnavailable"], 1)
            self.assertEqual([it for it in sets if selects(budget["selector"]["matchLabels"], manifests[it]["spec"]["template"])], [key])
        pods = [Pod(self, manifests, key, index) for key in sets for index in range(manifests[key]["spec"]["replicas"])]
        for pod in pods:
            pod.wait_ready()
        return manifests, pods

    def topics(self, properties, *words):
        (self.dir / "client.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        options = ["--bootstrap-server", BOOTSTRAP, "--command-config", self.dir / "client.properties"]
        return sh(os.environ["CORELOG_BIN"], "topics", *options, *words, cwd=certificates())

    def upgrade_under_load(self, properties, **values):
        old, pods = self.install(**values)
        java = java_properties(properties)
        self.topics(java, "--create", "--topic", "orders", "--partitions", 6)
        options = ["-P", "-E", "-t", "orders", "-X", "enable.idempotence=true", "-X", "sticky.partitioning.linger.ms=0"]
        producer = subprocess.Popen([*self.kcat(BOOTSTRAP, properties), *options], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL,
                                    text=True, cwd=certificates())
        self.addCleanup(producer.kill)
        sent, done = [], threading.Event()
        self.addCleanup(done.set)

        def load():
            with producer.stdin:
                while not done.wait(0.02):
                    values = [f"{len(sent) + i:0100}" for i in range(20)]
                    sent.extend(values)
                    print(*values, sep="\n", file=producer.stdin, flush=True)

        def stored():
            metrics = "".join(pod.get("/metrics")[1] for pod in pods if pod.is_broker)
            return sum(map(float, re.findall(r'^kafka_log_log_logendoffset\{.*topic="orders".* (\S+)$', metrics, re.MULTILINE)))

        threading.Thread(target=load, daemon=True).start()
        new = render(**values, config={"log.retention.bytes": 10_000_000_000})
        for pod in reversed(pods):
            self.assertNotEqual(old[pod.key]["spec"]["template"], new[pod.key]["spec"]["template"])
            self.assertEqual(pod.container.stop(), 0)
            # Records are accepted while the pod is down, so it has to catch up.
            before = stored()
            wait_until("more records are stored", lambda before=before: stored() > before)
            pod.start(new)
            pod.wait_ready()
        wait_until("all brokers report full ISRs", lambda: self.topics(java, "--describe", "--under-replicated-partitions") == "")
        done.set()
        self.assertEqual(producer.wait(120), 0)
        received = sh(*self.kcat(BOOTSTRAP, properties), "-C", "-e", "-t", "orders", cwd=certificates()).split()
        self.assertEqual(len(received), len(sent))
        self.assertTrue(sorted(received) == sent)
        self.assertNotIn("-secret", "".join(container.log() for container in self.containers))
        self.assertEqual([line for it in self.containers for line in it.lines if "unknown setting" in line], [])

    def test_lint(self):
        for values in ["roles=combined", "roles=separate,tls.secretName=tls,scram.secretName=users"]:
            sh("helm", "lint", "--strict", "--kube-version", "1.30.0", CHART, "--set", values)
        for values in [{"roles": "both"}, {"controllers": {"replicas": 2}}, {"config": {"a\nb": "c"}}, {"image": {"tag": 1.10}}]:
            with self.assertRaisesRegex(AssertionError, "schema"):
                render(**values)

    def test_a_rolling_restart_outwaits_the_dns_cache_of_a_jvm(self) -> None:
        self.assertGreaterEqual(render()["StatefulSet", "events-node"]["spec"]["minReadySeconds"], 30)

    def test_a_key_that_the_chart_would_override_is_rejected(self):
        with self.assertRaisesRegex(AssertionError, "advertised.listeners would have no effect"):
            render(config={"advertised.listeners": "CLIENT://kafka:9092"})

    def test_the_metrics_port_does_not_bypass_a_protected_admin_port_by_default(self) -> None:
        for values, ports in [
            ({}, [9404, 9405]),
            ({"metrics": None, "admin": None}, [9404, 9405]),
            ({"config": {"corelog.admin.users": "a:b"}}, [9404]),
            ({"env": [{"name": "KAFKA_CORELOG_ADMIN_USERS", "value": "a:b"}]}, [9404]),
            ({"config": {"corelog.admin.users": "a:b"}, "metrics": {"enabled": True}}, [9404, 9405]),
        ]:
            self.assertEqual([it["port"] for it in render(**values)["Service", "events-nodes"]["spec"]["ports"]], ports, values)

    def test_probes_use_the_secured_metrics_port_without_the_admin_port(self) -> None:
        metrics = {"tls": True, "secretName": "scrapers"}
        _, [pod] = self.install(controllers={"replicas": 1}, admin={"enabled": False}, metrics=metrics, tls={"secretName": "tls"})
        self.assertEqual([pod.get("/metrics", port)[0] for port in [9404, 9405]], [None, 403])

    def test_shards_follow_the_cpu_request_without_a_limit(self):
        for limits, follows in [(None, True), ({"memory": "1Gi"}, True), ({"cpu": 2}, False)]:
            manifests = render(controllers={"resources": {"limits": limits}})
            self.assertEqual("KAFKA_CORELOG_SHARDS" in str(manifests["StatefulSet", "events-node"]), follows, limits)

    def test_a_volume_rejects_an_installation_with_more_voters(self):
        _, [pod] = self.install(controllers={"replicas": 1})
        self.assertEqual(pod.container.stop(), 0)
        pod.start(render(controllers={"replicas": 3}))
        self.assertEqual(pod.container.wait(), 1)
        self.assertIn("Invalid cluster.id", pod.container.log())

    def test_combined_roles_survive_an_upgrade(self):
        self.upgrade_under_load({})

    def test_separate_roles_with_tls_and_scram_survive_an_upgrade(self):
        self.upgrade_under_load(SCRAM, roles="separate", tls={"secretName": "tls"}, scram={"secretName": "users"})
        self.assert_rejects(BOOTSTRAP, SCRAM | {"sasl.password": "wrong"})

    def replica_counts(self):
        """By registered broker. `topics` has written the client's properties."""
        options = ["--json", "--bootstrap-server", BOOTSTRAP, "--command-config", self.dir / "client.properties"]
        done = subprocess.run([os.environ["CORELOG_BIN"], "cluster", "status", *options], cwd=certificates(),
                              capture_output=True, check=False)
        return {it["id"]: it["replicaCount"] for it in json.loads(done.stdout or "{}").get("brokers", [])}

    def assert_hook(self, manifests, event, code, words):
        container = Hook(self, manifests, event).container
        self.assertEqual(container.wait(), code, container.log())
        self.assertIn(words, container.log())

    def test_no_replica_moves_by_default(self):
        manifests = render(roles="separate")
        self.assertNotIn("Job", [kind for kind, _ in manifests])
        self.assertNotIn("corelog.balancer", str(manifests))

    def test_separate_brokers_scale_up_and_down(self):
        config = {"corelog.shards": 1, "offsets.topic.num.partitions": 4, "corelog.balancer.interval.ms": 1000}
        values = {"roles": "separate", "controllers": {"replicas": 1}, "tls": {"secretName": "tls"}, "scram": {"secretName": "users"}}
        values |= {"balancer": {"enabled": True}}
        # The disk of this machine may be nearly full.
        values |= {"config": config | {"corelog.balancer.disk.percent.max": 100}, "scaleDown": {"args": ["--disk-limit=100"]}}
        three, _ = self.install(**values)
        two, four = (render(**values, brokers={"replicas": count}) for count in [2, 4])
        brokers, records = ("StatefulSet", "events-broker"), [str(number) for number in range(200)]
        self.assertEqual(three[brokers]["spec"]["template"], four[brokers]["spec"]["template"])
        self.topics(java_properties(SCRAM), "--create", "--topic", "orders", "--partitions", 4)
        self.produce(BOOTSTRAP, "\n".join(records), SCRAM | {"sticky.partitioning.linger.ms": 0})
        self.assert_consumes(BOOTSTRAP, records, SCRAM)

        self.assert_hook(four, "pre-upgrade", 0, "No broker leaves")
        added = Pod(self, four, brokers, 3)
        added.wait_ready()
        wait_until("the new broker is filled", lambda: self.replica_counts() == dict.fromkeys(range(4), 6))

        self.assert_hook(two, "pre-upgrade", 1, "too few brokers")
        self.assertEqual(self.replica_counts(), dict.fromkeys(range(4), 6))
        self.assert_hook(three, "pre-upgrade", 0, "Broker 3 is empty")
        self.assertEqual(self.replica_counts()[3], 0)
        unregister = Hook(self, three, "post-upgrade").container
        unregister.wait_for_log("can be stopped")
        self.assertEqual(added.container.stop(), 0)
        self.assertEqual(unregister.wait(), 0)
        wait_until("it is unregistered", lambda: self.replica_counts() == dict.fromkeys(range(3), 8))

        # Kubernetes keeps the volume of a removed pod.
        added.start(four)
        wait_until("it is filled again", lambda: self.replica_counts() == dict.fromkeys(range(4), 6))
        self.assert_consumes(BOOTSTRAP, records, SCRAM)
        self.assertNotIn("-secret", "".join(container.log() for container in self.containers))

    def test_hooks_undo_their_own_scale_down_but_not_an_operators_decommission(self) -> None:
        values = {"roles": "separate", "controllers": {"replicas": 1}, "scaleDown": {"enabled": True, "args": ["--disk-limit=100"]}}
        three, pods = self.install(**values, config={"corelog.shards": 1})
        two, last = render(**values, brokers={"replicas": 2}), next(it for it in pods if it.name == "events-broker-2")
        cluster = [os.environ["CORELOG_BIN"], "cluster"]

        def expect_cordoned(*ids: int) -> None:
            def cordoned() -> list[int]:
                status = subprocess.run([*cluster, "status", "--bootstrap-server", BOOTSTRAP], capture_output=True, text=True, check=False)
                return [int(it) for it in re.findall(r"^(\d+)\s.* cordoned", status.stdout, re.MULTILINE)]

            wait_until(f"the cordoned brokers are {ids}", lambda: cordoned() == list(ids))

        sh(*cluster, "decommission", "--bootstrap-server", BOOTSTRAP, "--broker", 1, "--no-wait")
        self.assert_hook(two, "pre-upgrade", 0, "Broker 2 is empty")
        expect_cordoned(1, 2)
        self.assert_hook(three, "pre-rollback", 0, "The decommission of broker 2 is cancelled")
        expect_cordoned(1)

        # A scale-down that completes leaves a cordon too, and no balancer is there to lift it.
        self.assert_hook(two, "pre-upgrade", 0, "Broker 2 is empty")
        self.assertEqual(last.container.stop(), 0)
        self.assert_hook(two, "post-upgrade", 0, "not registered")
        self.assert_hook(three, "pre-upgrade", 0, "No broker leaves")
        hook = Hook(self, three, "post-upgrade").container
        last.start(three)
        self.assertEqual(hook.wait(), 0, hook.log())
        self.assertIn("The cordon of broker 2 is lifted", hook.log())
        expect_cordoned(1)

    def test_a_cluster_that_is_down_can_be_rolled_back_but_not_scaled_down(self):
        values = {"roles": "separate", "controllers": {"replicas": 1}, "tls": {"secretName": "tls"}, "scaleDown": {"enabled": True}}
        two, pods = self.install(**values, brokers={"replicas": 2})
        self.assert_hook(two, "pre-rollback", 0, "No broker leaves")
        for pod in pods:
            pod.container.remove()
        self.assert_hook(two, "pre-rollback", 0, "no pod events-broker-2 to remove")
        self.assert_hook(render(**values, brokers={"replicas": 1}), "pre-upgrade", 1, "no broker can be removed")

    def test_tls_without_scram_admits_only_nodes_to_the_internal_listener(self):
        self.install(controllers={"replicas": 1}, tls={"secretName": "tls", "keyStore": "tls-combined.pem"})
        self.assert_serves(BOOTSTRAP, TLS)
        self.assert_rejects(BOOTSTRAP.replace("9092", "9091"), TLS)

    def test_a_restarted_pod_is_not_ready_while_a_partition_is_under_replicated(self):
        manifests, pods = self.install(roles="separate", controllers={"replicas": 1})
        running, restarted, missing = (pod for pod in pods if pod.is_broker)
        self.produce(BOOTSTRAP, "first")
        for pod in [missing, restarted]:
            self.assertEqual(pod.container.stop(), 0)
        restarted.start(manifests)
        restarted.container.wait_healthy()
        self.assertEqual(restarted.probe("readiness"), (503, "under-replicated partitions: 1\n"))
        self.assertEqual(running.probe("readiness")[0], 200)
        missing.start(manifests)
        restarted.wait_ready()
        self.assertIn("shards=2 cpus=any", restarted.container.log())
