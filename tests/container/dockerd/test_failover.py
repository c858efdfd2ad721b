"""Nodes of the shipped cluster are killed. The engine then removes their addresses and names, so they refuse only briefly."""

import json
import os
import re
import signal
import statistics
import time
from datetime import datetime

from dockerd.case import Case, Project, docker, inspect, log_of
from engine import sh, temporary, wait_until

PORTS = {1: 9092, 2: 9102, 3: 9112}
KILLS = int(os.environ.get("DOCKER_KILLS", "20"))


class Failover(Case):
    def up(self, *overrides):
        project = Project("deploy/compose/cluster.yaml", *overrides).up()
        self.nodes = {node: project.container(f"kafka-{node}") for node in PORTS}
        self.values = []
        self.tool("kafka-topics.sh", "--create", "--topic", "orders", "--partitions", 3)
        self.wait_for_full_isrs()

    def tool(self, name, *words):
        return docker("exec", self.nodes[1], name, "--bootstrap-server", "kafka-1:19092", *words)

    def wait_for_full_isrs(self):
        def are_full(port):
            try:
                [topic] = json.loads(sh("kcat", "-b", f"localhost:{port}", "-L", "-J", "-t", "orders"))["topics"]
            except AssertionError:
                return False
            return [len(partition["isrs"]) for partition in topic["partitions"]] == [3] * 3

        wait_until("all replicas are in sync", lambda: all(map(are_full, PORTS.values())))

    def kill(self, node):
        """Writes to every partition while the node is down. Returns the seconds until it was fenced."""
        others = [other for other in PORTS if other != node]
        # `docker kill` does the same, but its own start would be timed too.
        pid, since = inspect(self.nodes[node])["State"]["Pid"], time.time()
        self.assertGreater(pid, 1)
        os.kill(pid, signal.SIGKILL)

        def fencings():
            log = "".join(log_of(self.nodes[other], "--timestamps", "--since", str(since)) for other in others)
            return re.findall(rf'^(\S+) .*"fenced broker" broker={node} .*reason="(.*?)"', log, re.MULTILINE)

        # Polling would compete with the failover for the CPUs.
        time.sleep(1)
        wait_until(f"node {node} is fenced", fencings)
        [(at, reason)] = fencings()
        self.assertEqual(reason, "broker process has exited")
        for partition in range(3):
            self.values.append(f"record{len(self.values)}")
            sh("kcat", "-b", f"localhost:{PORTS[others[0]]}", "-P", "-t", "orders", "-p", partition, input=self.values[-1])
        docker("wait", self.nodes[node])
        docker("start", self.nodes[node])
        self.wait_for_full_isrs()
        return datetime.fromisoformat(at[:26] + "+00:00").timestamp() - since

    def kill_active_controllers(self, count):
        runtime = re.search(r" runtime=(\S+)", log_of(self.nodes[1]))[1]
        seconds = []
        for _ in range(count):
            status = self.tool("kafka-metadata-quorum.sh", "describe", "--status")
            seconds.append(self.kill(int(re.search(r"LeaderId:\s+(\d+)", status)[1])))
        self.assert_consumes("localhost:9092", self.values)
        print(f"\nseconds from the kill to the fencing, on {runtime}:", *(f"{it:.2f}" for it in seconds), flush=True)
        with open(os.environ.get("COUNTS_FILE", os.devnull), "a") as counts:
            print(f"{runtime}-median={statistics.median(seconds):.2f}s {runtime}-max={max(seconds):.2f}s", file=counts)

    def test_a_kill_of_each_node_loses_no_record(self):
        self.up()
        for node in PORTS:
            self.kill(node)
        self.assert_consumes("localhost:9092", self.values)

    def test_a_killed_active_controller_is_fenced_for_its_exit(self):
        self.up()
        self.kill_active_controllers(KILLS // 2)

    def test_a_killed_active_controller_is_fenced_for_its_exit_on_epoll(self):
        # Docker blocks io_uring from version 25 on. A dying node closes its sockets in another order without it.
        override = temporary() / "epoll.yaml"
        services = {f"kafka-{node}": {"environment": {"KAFKA_CORELOG_RUNTIME": "epoll"}} for node in PORTS}
        override.write_text(json.dumps({"services": services}))
        self.up(override)
        self.assertIn(" runtime=epoll", log_of(self.nodes[1]))
        self.kill_active_controllers(KILLS - KILLS // 2)
