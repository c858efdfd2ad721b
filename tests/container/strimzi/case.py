"""What the Strimzi tests share: a cluster with a topic and two users, a load, and the checks of a settled cluster."""

import contextlib
import json

from engine import Case, wait_until

from .authority import Certificate
from .clients import call, tls
from .operator import Operator, eventually
from .resource import CLUSTER_ID, COMBINED

THREE_COMBINED = dict.fromkeys(range(3), COMBINED)
REPLICATED = {"default.replication.factor": 3, "min.insync.replicas": 2}
FAST_FAILOVER = REPLICATED | {"corelog.failover": "fast"}
SCRAM = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512",
         "sasl.jaas.config": 'org.apache.kafka.common.security.scram.ScramLoginModule required username="reader" password="secret";'}


class StrimziCase(Case):
    maxDiff = None

    def deploy(self, spec):
        self.spec, self.operator = spec, Operator(self, spec)
        self.operator.reconcile()
        self.pods, brokers = self.operator.pods, self.operator.brokers
        self.assert_settled()
        brokers("set_password", user="reader", password="secret")
        for principal in ["User:reader", "User:CN=writer"]:
            brokers("allow", principal=principal)
        brokers("create_topic", topic="orders", replicas=spec.config.get("default.replication.factor", 1))
        # A broker that has created its replicas has applied the ACLs before them.
        for pod in self.pods.values():
            wait_until("the replicas exist", lambda pod=pod: not pod.node.is_broker or self.files(pod, "orders-*"))

    def files(self, pod, pattern):
        return [path for volume in pod.volumes for path in volume.glob(f"kafka-log{pod.node.id}/{pattern}")]

    def broker_state(self, pod):
        status, body = self.operator.query_agent(pod, self.operator.certificate())
        return json.loads(body) if status == 200 else {}

    def assert_settled(self):
        """No config differs, a reconciliation changes nothing, and the status of the resource is right."""
        for node in self.operator.nodes():
            # A dynamic change reaches a node after its response. After a timeout, the assertion shows the keys.
            with contextlib.suppress(AssertionError):
                eventually("no config differs", lambda node=node: not self.operator.differences(node))
            self.assertEqual(self.operator.differences(node), {}, node.name)
        self.assertEqual(self.operator.reconcile(), [])
        self.assertEqual(self.operator.brokers("cluster_id"), CLUSTER_ID)
        self.assertEqual(self.operator.brokers("metadata_version"), "4.3-IV0")

    def assert_rolls(self):
        self.assertCountEqual(self.operator.reconcile(), [("restart", it) for it in self.spec.roles])
        self.assert_settled()

    def assert_updates_dynamically(self):
        self.assertEqual({verb for verb, _ in self.operator.reconcile()}, {"alter"})
        self.assert_settled()

    def wait_for_records(self):
        before = call("acknowledged")
        wait_until("more records are acknowledged", lambda: call("acknowledged") > before + 50)

    @contextlib.contextmanager
    def load(self):
        """Produces over mutual TLS, also while each pod is down, so that it has to catch up. Once a test."""
        operator = self.operator
        writer = tls(Certificate("/CN=writer", operator.clients_ca), operator.trusted)
        call("start_load", writer | {"bootstrap.servers": operator.bootstrap(9093)})
        idle, operator.while_pod_is_down = operator.while_pod_is_down, self.wait_for_records
        try:
            self.wait_for_records()
            yield
            self.wait_for_records()
        finally:
            operator.while_pod_is_down = idle
            result = call("stop_load")
        self.assertEqual(result["errors"], [])
        self.sent = result["sent"]
        self.assert_has_every_record()

    def assert_has_every_record(self):
        """Each once and in order, read over SCRAM."""
        eventually("the ISRs are full", lambda: all(len(it["isr"]) == len(it["replicas"]) for it in self.operator.brokers("partitions")))
        partitions = call("consume", SCRAM | {"bootstrap.servers": self.operator.bootstrap(9092)})
        self.assertCountEqual([value for values in partitions for value in values], range(self.sent))
        self.assertTrue(all(values == sorted(values) for values in partitions), "records are out of order")
