"""One pod: its agent, probes, metrics and log, and the resources on which it must not start."""

import fcntl
import re
import signal

from engine import wait_until

from .authority import Certificate
from .case import StrimziCase
from .operator import Operator
from .resource import COMBINED, Spec


class SinglePod(StrimziCase):
    def test_a_start_and_a_restart_log_no_warning(self):
        self.deploy(Spec({0: COMBINED}, has_racks=True))
        self.assertEqual(self.pods[0].warnings(), [])
        self.assertIsNone(self.pods[0].get("/metrics")[0])
        self.spec.metrics = "jmxPrometheusExporter"
        self.assert_rolls()
        self.assertEqual(self.pods[0].warnings(), [])

    def test_the_agent_requires_a_certificate_of_the_cluster_ca(self):
        self.deploy(Spec({0: COMBINED}))
        for certificate in [None, Certificate("/CN=writer", self.operator.clients_ca)]:
            self.assertIsNone(self.operator.query_agent(self.pods[0], certificate)[0])
        self.assertEqual(self.broker_state(self.pods[0]), {"brokerState": 3})

    def test_a_pod_in_recovery_is_live_and_reports_its_progress(self):
        self.deploy(Spec({0: COMBINED}))
        pod = self.pods[0]
        with self.load():
            self.wait_for_records()
        pod.kill()
        leases = [self.lease(it) for it in self.files(pod, "orders-*/*.log")]
        pod.start()

        def blocking():
            return [it for it in leases if not it.closed and fcntl.fcntl(it, fcntl.F_GETLEASE) != fcntl.F_WRLCK]

        def state(logs):
            """As in Kafka, segments count once the recovery of their log has begun."""
            return {"brokerState": 2, "recoveryState": {"remainingLogsToRecover": logs, "remainingSegmentsToRecover": len(blocking())}}

        for remaining in range(len(leases), 0, -1):
            pod.container.wait_until("the recovery opens a segment", blocking)
            pod.container.wait_until(f"the agent reports {remaining} logs", lambda logs=remaining: self.broker_state(pod) == state(logs))
            self.assertTrue(pod.probe("liveness"))
            self.assertFalse(pod.probe("readiness"))
            blocking()[0].close()
        pod.wait_ready()
        self.assertEqual(self.broker_state(pod), {"brokerState": 3})
        self.assert_has_every_record()

    def lease(self, path):
        """Another process that opens the file blocks until the result is closed."""
        self.addCleanup(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
        file = self.enterContext(path.open("rb"))
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        return file

    def test_the_jmx_exporter_port_serves_only_metrics(self):
        self.deploy(Spec({0: COMBINED}, metrics="jmxPrometheusExporter"))
        self.assert_counts_records("kafka_server_brokertopicmetrics_messagesin_total")

    def test_the_metrics_reporter_follows_its_allow_list(self):
        self.deploy(Spec({0: COMBINED}, metrics="strimziMetricsReporter"))
        self.assert_counts_records("kafka_server_brokertopicmetrics_messagesinpersec_total")
        self.spec.allowlist = "kafka_server_replicamanager_leadercount,kafka_log_log_size"
        self.assertNotIn("kafka_server_replicamanager_leadercount", self.scrape(r"kafka_\w+"))
        self.assert_updates_dynamically()
        wait_until("the new list applies", lambda: set(self.scrape(r"kafka_\w+")) == set(self.spec.allowlist.split(",")))
        self.assertEqual(self.pods[0].warnings(), [])

    def scrape(self, pattern):
        return re.findall(f"^{pattern}", self.pods[0].get("/metrics")[1], re.MULTILINE)

    def assert_counts_records(self, name):
        with self.load():
            for path in ["/console/", "/jolokia/version"]:
                self.assertEqual(self.pods[0].get(path)[0], 404, path)
        wait_until(f"{name} is {self.sent}", lambda: [*map(float, self.scrape(name + r'\{topic="orders",?\} (\S+)'))] == [self.sent])

    def test_logging_levels_apply_at_the_start_and_without_a_restart(self):
        self.deploy(Spec({0: COMBINED}, loggers={"state.change.logger": "WARN"}))
        container = self.pods[0].container
        container.wait_for_log("created topic.*orders")
        self.spec.loggers = {}
        self.assertEqual(self.operator.reconcile(), [])
        wait_until("the level is reloaded", lambda: self.operator.brokers("log_level", node=0, logger="state.change.logger") == "INFO")
        self.operator.brokers("create_topic", topic="payments", replicas=1)
        container.wait_for_log("became leader.*payments")
        self.assertNotRegex(container.log(), "became leader.*orders")

    def test_a_custom_authorizer_stops_the_pod(self):
        self.assert_stops(Spec({0: COMBINED}, authorizer="com.example.Authorizer"), r"spec\.kafka\.authorization")

    def test_a_plugin_stops_the_pod(self):
        self.assert_stops(Spec({0: COMBINED}, config={"create.topic.policy.class.name": "com.example.Policy"}), r"spec\.kafka\.config")

    def test_a_secret_outside_the_role_stops_the_pod(self):
        self.assert_stops(Spec({0: COMBINED}), "events-trustbundle.*(403|[Ff]orbidden)", denied="events-trustbundle")

    def assert_stops(self, spec, message, denied=None):
        operator = Operator(self, spec)
        operator.write_secrets()
        operator.namespace.grant(operator.namespace.secrets.keys() - {denied})
        pod = operator.create_pod(operator.nodes()[0])
        self.assertNotEqual(pod.container.wait(), 0)
        self.assertRegex(pod.container.log(), message)
        self.assertEqual(self.files(pod, "*"), [])
