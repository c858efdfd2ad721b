"""The operator reconfigures, rolls and scales clusters of the image under load."""

import re

from .authority import Certificate
from .case import FAST_FAILOVER, REPLICATED, THREE_COMBINED, StrimziCase
from .kubernetes import Namespace
from .operator import eventually
from .resource import AUDIENCE, BROKER, CONTROLLER, Spec

DYNAMIC = {"log.retention.ms": 86_400_000, "compression.type": "gzip", "num.io.threads": 12, "max.connections": 5000,
           "log.cleaner.min.cleanable.ratio": "0.40", "log.cleanup.policy": "compact,delete"}


class Cluster(StrimziCase):
    def test_combined_nodes_are_reconfigured_and_rolled(self):
        self.deploy(Spec(THREE_COMBINED, config=REPLICATED))
        with self.load():
            self.spec.config = REPLICATED | DYNAMIC
            self.assert_updates_dynamically()
            self.spec.config = REPLICATED
            self.assert_updates_dynamically()
            self.spec.config = REPLICATED | {"auto.create.topics.enable": "false"}
            self.assert_rolls()
            last = list(self.pods.values())[-1]
            self.assertEqual(last.warnings(), [])

            # With one pod gone, each rule alone holds back the next restart.
            self.operator.delete_pod(last.node)
            other = next(iter(self.pods.values())).node
            eventually("the quorum forbids a restart", lambda: not self.operator.keeps_quorum(other))
            eventually("the ISRs forbid a restart", lambda: not self.operator.keeps_min_isr(other))
            self.assertEqual(self.operator.reconcile(), [("create", last.node.id)])

        # As when the resource is deleted. The last pods have no quorum for a controlled shutdown.
        for node in self.operator.nodes():
            self.operator.delete_pod(node)
        self.operator.reconcile()
        self.assert_has_every_record()

    def test_fast_failover_is_turned_on_and_off_by_rolling_restarts(self):
        self.deploy(Spec(THREE_COMBINED, config=REPLICATED))
        with self.load():
            for config in [FAST_FAILOVER, FAST_FAILOVER | {"auto.create.topics.enable": "false"}]:
                self.spec.config = config
                self.assert_rolls()
            # The active controller was restarted last, so its successor has seen the heartbeats of the third pod.
            leader = self.operator.controllers("quorum")["leader"]
            standby = next(pod for pod in self.pods.values() if pod.node.id != leader)
            self.wait_for_records()
            standby.signal("STOP")
            eventually("it is fenced early", lambda: any("timed out (corelog.failover=fast)" in it.container.log() for it in self.pods.values()))
            standby.signal("CONT")
            self.spec.config = REPLICATED
            self.assert_rolls()

    def test_the_cluster_ca_is_replaced_in_three_rolling_restarts(self):
        self.deploy(Spec(THREE_COMBINED, config=REPLICATED))
        operator = self.operator
        old_certificate, new_ca = operator.certificate(), Certificate("/O=io.strimzi/CN=cluster-ca v1")
        operator.trusted.append(new_ca)
        with self.load():
            self.assert_rolls()
            self.assertEqual(operator.query_agent(self.pods[0], old_certificate)[0], 200)
            operator.cluster_ca = new_ca
            self.assert_rolls()
            operator.trusted = [new_ca]
            self.assert_rolls()
        for pod in self.pods.values():
            self.assertEqual(self.broker_state(pod), {"brokerState": 3})
            self.assertIsNone(operator.query_agent(pod, old_certificate)[0])

    def test_separate_controllers_with_two_volumes_and_racks_are_rolled_and_scaled(self):
        roles = dict.fromkeys(range(3), BROKER) | dict.fromkeys(range(10, 13), CONTROLLER)
        self.deploy(Spec(roles, ("data-0", "data-1"), has_racks=True, metrics="strimziMetricsReporter", config=REPLICATED))
        brokers = self.operator.brokers
        self.assertEqual(self.racks(), {0: "zone-0", 1: "zone-1", 2: "zone-2"})
        with self.load():
            self.spec.config = REPLICATED | DYNAMIC
            self.assert_updates_dynamically()
            self.spec.metadata_volume = 1
            self.assert_rolls()
            for pod in self.pods.values():
                self.assertEqual([it.parents[1].name for it in self.files(pod, "__cluster_metadata-0")], ["data-1"])
                self.assertIn("\nkafka_log_log_size" if pod.node.is_broker else "\nkafka_controller_", pod.get("/metrics")[1])
            self.assertEqual({it.parents[1].name for it in self.files(self.pods[0], "orders-*")}, {"data-0", "data-1"})

            roles[3] = BROKER
            self.assertEqual(self.operator.reconcile(), [("create", 3)])
            self.spec.cordoned = (0,)
            self.assert_updates_dynamically()
            for it in brokers("partitions"):
                brokers("reassign", topic=it["topic"], index=it["index"], replicas=[3 if node == 0 else node for node in it["replicas"]])
            del roles[0]
            self.assertEqual(self.operator.reconcile(), [("remove", 0)])
            eventually("broker 0 is unregistered", lambda: self.racks() == {1: "zone-1", 2: "zone-2", 3: "zone-0"})
            self.assert_settled()

    def test_the_cruise_control_reporter_is_added_by_a_rolling_restart(self):
        interval = {"cruise.control.metrics.reporter.metrics.reporting.interval.ms": 1000}
        self.deploy(Spec(THREE_COMBINED, metrics="jmxPrometheusExporter", config=REPLICATED))
        self.spec.has_cruise_control, self.spec.config = True, REPLICATED | interval
        self.assert_rolls()
        for pod in self.pods.values():
            for series in [r"corelog_server_service_up\{.*cruise-control.* 1", r"kafka_log_log_logendoffset\{.*cruisecontrol.* [1-9]"]:
                eventually(f"a scrape has {series}", lambda pod=pod, series=series: re.search(series, pod.get("/metrics")[1]))
        self.assertEqual(list(self.pods.values())[-1].warnings(), [])

    def test_nodes_and_the_agent_accept_service_account_tokens(self):
        self.deploy(Spec(THREE_COMBINED, has_token_login=True, config=REPLICATED))
        with self.load():
            self.spec.config = REPLICATED | {"auto.create.topics.enable": "false"}
            self.assert_rolls()
        self.assertEqual(list(self.pods.values())[-1].warnings(), [])
        own, other = self.operator.namespace, Namespace("other", "other")
        self.assertEqual(self.operator.query_agent(self.pods[0], token=own.token(AUDIENCE)), (200, '{"brokerState":3}'))
        for token in [None, own.token(), other.token(AUDIENCE)]:
            self.assertIn(self.operator.query_agent(self.pods[0], token=token)[0], (401, 403))

    def racks(self):
        return {it["id"]: it["rack"] for it in self.operator.brokers("brokers")}
