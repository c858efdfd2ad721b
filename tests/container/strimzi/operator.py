"""A model of Strimzi's cluster operator: its Secrets, its comparison of configs, and its rules for restarts and scaling.

It is stricter than the operator: it also compares on controllers the keys that only brokers use, and a rejected dynamic update
fails the test where the operator would restart the pod.
"""

import functools
import http.client
import ssl

from engine import numbers, wait_until

from .authority import Certificate, bundle
from .clients import ClientError, call, tls, token_login
from .kubelet import KafkaPod, Pod
from .kubernetes import Namespace, request
from .resource import ALLOWLIST, AUDIENCE, CLUSTER, Node

FETCH_TIMEOUT_MS = 2000


@functools.cache
def model():
    keys = call("model") | {ALLOWLIST: {"type": "LIST", "scope": "cluster-wide"}}
    return {key: it for key, it in keys.items() if key not in ("broker.id", "advertised.listeners", "broker.rack")}


def eventually(what, holds):
    """Retries after a client's error too, as the operator does."""
    def attempt():
        try:
            return holds()
        except ClientError as error:
            print(f"retrying until {what}: {error}")
            return False

    wait_until(what, attempt)


class Operator:
    def __init__(self, case, spec):
        self.case, self.spec = case, spec
        self.namespace = Namespace(f"streaming-{next(numbers)}", f"{CLUSTER}-kafka")
        self.cluster_ca = Certificate("/O=io.strimzi/CN=cluster-ca v0")
        self.clients_ca = Certificate("/O=io.strimzi/CN=clients-ca v0")
        self.trusted = [self.cluster_ca]
        self.login = token_login(self.namespace.token(AUDIENCE)) if spec.has_token_login else {}
        self.pods, self.revisions, self.certificates = {}, {}, {}
        self.while_pod_is_down = lambda: None
        case.addCleanup(call, "disconnect")

    def reconcile(self):
        """Returns the actions in order, as pairs of a verb and a node id."""
        self.write_secrets()
        actions = [("remove", it) for it in self.pods if it not in self.spec.roles]
        for _, node_id in actions:
            self.remove(self.pods[node_id].node)
        for pod in self.pods.values():
            pod.update_config_map()
        for node in self.rolling_order():
            if verb := self.update(node):
                actions.append((verb, node.id))
        added = [self.create_pod(it) for it in self.nodes() if it.id not in self.pods]
        for pod in added:
            pod.wait_ready()
        return actions + [("create", pod.node.id) for pod in added]

    def nodes(self):
        return [Node(self.spec, self.namespace.name, it) for it in self.spec.roles]

    def certificate(self, common_name="cluster-operator", *names):
        key = self.cluster_ca, common_name, names
        if key not in self.certificates:
            self.certificates[key] = Certificate(f"/O=io.strimzi/CN={common_name}", self.cluster_ca, [f"DNS:{it}" for it in names])
        return self.certificates[key]

    def write_secrets(self):
        put = self.namespace.put_secret
        *old, newest = self.trusted
        put(f"{CLUSTER}-cluster-ca-cert", {"ca.crt": bundle([newest]), "ca.password": "not a certificate"}
            | {f"ca-{index}.crt": bundle([it]) for index, it in enumerate(old)})
        put(f"{CLUSTER}-trustbundle", {"cluster-ca.crt": bundle(self.trusted), "clients-ca.crt": bundle([self.clients_ca])})
        for node in self.nodes():
            own = self.certificate(f"{CLUSTER}-kafka", node.dns_name, f"{CLUSTER}-kafka-brokers")
            put(node.name, {f"{node.name}.key": own.key.read_text(), f"{node.name}.crt": bundle([own, own.issuer])})
        self.namespace.grant(self.namespace.secrets)

    def revision(self, node):
        """A change of any of these restarts the pod, whatever DescribeConfigs returns."""
        custom = {key: value for key, value in node.config().items() if key not in model()}
        return self.spec.image, self.spec.volumes, node.env(), custom, self.cluster_ca, tuple(self.trusted)

    def create_pod(self, node):
        self.pods[node.id] = (KafkaPod if self.spec.image == "kafka" else Pod)(self.case, self.namespace, node)
        self.revisions[node.id] = self.revision(node)
        return self.pods[node.id]

    def delete_pod(self, node):
        call("disconnect")
        self.case.assertEqual(self.pods.pop(node.id).delete(), 0, f"the exit code of {node.name}")

    def rolling_order(self):
        """Standby controllers, the active controller, brokers."""
        nodes = [pod.node for pod in self.pods.values()]
        leader = nodes and self.controllers("quorum")["leader"]
        return sorted(nodes, key=lambda it: (not it.is_controller, it.id == leader, it.id))

    def update(self, node):
        if self.revisions[node.id] != self.revision(node):
            return self.restart(node)
        differences = self.differences(node)
        if any(model()[key]["scope"] == "read-only" for key in differences):
            return self.restart(node)
        for scope, resource in [("per-broker", node.id), ("cluster-wide", "")]:
            if values := {key: value for key, value in differences.items() if model()[key]["scope"] == scope}:
                self.admin_of(node)("alter", node=resource, values=values)
        return "alter" if differences else None

    def differences(self, node):
        """The values to set, and None for each key to delete."""
        desired = {key: value for key, value in node.config().items() if key in model()}
        for key, value, is_default in self.admin_of(node)("configs", node=node.id):
            if key in desired:
                parse = float if model()[key]["type"] == "DOUBLE" else str
                if parse(value) == parse(desired[key]):
                    del desired[key]
            elif key in model() and not is_default:
                desired[key] = None
        return desired

    def restart(self, node):
        eventually(f"{node.name} may restart", lambda: self.may_restart(node))
        self.delete_pod(node)
        self.while_pod_is_down()
        self.create_pod(node).wait_ready()
        return "restart"

    def may_restart(self, node):
        return (not node.is_controller or self.keeps_quorum(node)) and (not node.is_broker or self.keeps_min_isr(node))

    def keeps_quorum(self, node):
        quorum = self.controllers("quorum")
        times = dict(quorum["caught_up_ms"])
        others = [it for it, time in times.items() if it != node.id and time >= 0 and times[quorum["leader"]] - time < FETCH_TIMEOUT_MS]
        return len(times) == 1 or len(others) > len(times) // 2

    def keeps_min_isr(self, node):
        return all(len(set(it["isr"]) - {node.id}) >= it["min_isr"]
                   for it in self.brokers("partitions") if node.id in it["replicas"] and len(it["replicas"]) > it["min_isr"])

    def remove(self, node):
        eventually(f"{node.name} has no replicas", lambda: all(node.id not in it["replicas"] for it in self.brokers("partitions")))
        self.delete_pod(node)
        eventually(f"{node.name} is fenced", lambda: any(it["id"] == node.id and it["fenced"] for it in self.brokers("brokers")))
        self.brokers("unregister", node=node.id)

    def bootstrap(self, port):
        nodes = [pod.node for pod in self.pods.values()]
        return ",".join(f"{it.dns_name}:{port}" for it in nodes if (it.is_controller if port == 9090 else it.is_broker))

    def credentials(self):
        return tls(self.certificate(), self.trusted) | self.login

    def admin_of(self, node):
        return self.brokers if node.is_broker else self.controllers

    def brokers(self, operation, **arguments):
        return call(operation, self.credentials() | {"bootstrap.servers": self.bootstrap(9091)}, **arguments)

    def controllers(self, operation, **arguments):
        return call(operation, self.credentials() | {"bootstrap.controllers": self.bootstrap(9090)}, **arguments)

    def query_agent(self, pod, certificate=None, token=None):
        context = ssl.create_default_context(cadata=bundle(self.trusted))
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        if certificate:
            context.load_cert_chain(certificate.crt, certificate.key)
        connection = http.client.HTTPSConnection(pod.node.dns_name, 8443, context=context, timeout=10)
        return request(connection, "GET", "/v1/broker-state/", headers=token and {"Authorization": f"Bearer {token}"})
