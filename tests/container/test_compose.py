"""Every compose file in `compose/` and `deploy/compose/` starts, turns healthy, serves kcat and stops cleanly.

A file's `x-test` has the client's `bootstrap` and `properties`, the properties of a `rejected` client, and patterns for the `log`.
The volume source `./certificates` stands for the generated ones.
"""

import json
import re
import shlex
import urllib.request
from pathlib import Path

import yaml
from engine import REPOSITORY, Case, Container, Host, certificates, sh

SHIPPED = REPOSITORY / "deploy/compose"


def words(command):
    return shlex.split(command) if isinstance(command, str) else command or []


class Compose(Case):
    def up(self, path):
        project = yaml.safe_load(path.read_text().replace("$$", "$"))
        services = {name: service for name, service in project["services"].items() if service["image"] == "corelog"}
        hosts = {name: Host(self, [service.get("hostname", name), name]) for name, service in services.items()}
        started = {}

        def wait_healthy(name):
            kind, *check = services[name].get("healthcheck", {}).get("test", [None])
            started[name].wait_healthy(["/bin/sh", "-c", *check] if kind == "CMD-SHELL" else check)

        for name, service in services.items():
            needed = service.get("depends_on", [])
            for other in needed:
                if isinstance(needed, dict) and needed[other]["condition"] == "service_healthy":
                    wait_healthy(other)
            env = service.get("environment", {})
            env = dict(pair.split("=", 1) for pair in env) if isinstance(env, list) else env
            mounts = {}
            for source, target, *_ in (volume.split(":") for volume in service.get("volumes", [])):
                is_named = not source.startswith(".")
                mounts[target] = certificates() if source == "./certificates" else (self.dir if is_named else path.parent) / source
            for ports in service.get("ports", []):
                hosts[name].publish(*map(int, ports.split(":")[-2:]))
            command = words(service.get("entrypoint")) + words(service.get("command"))
            started[name] = Container(hosts[name], command, env, mounts, service.get("user"), service.get("read_only", False))
        for name, service in services.items():
            if service.get("restart") == "no":
                self.assertEqual(started.pop(name).wait(), 0, name)
            else:
                wait_healthy(name)
        return project.get("x-test", {}), started

    def check(self, path):
        test, nodes = self.up(path)
        bootstrap = test.get("bootstrap", "localhost:9092")
        self.assert_serves(bootstrap, test.get("properties"))
        if "rejected" in test:
            self.assert_rejects(bootstrap, test["properties"] | test["rejected"])
        brokers = json.loads(sh(*self.kcat(bootstrap, test.get("properties")), "-L", "-J", cwd=certificates()))["brokers"]
        self.assertEqual(len(brokers), test.get("brokers", 1))
        log = "".join(container.log() for container in self.containers)
        for pattern in test.get("log", []):
            self.assertRegex(log, pattern)
        self.assertNotIn("-secret", log)
        self.assertNotIn("unknown setting", log.replace('"unknown setting" key=zookeeper.connect', ""))
        self.assertEqual(list(nodes.values())[-1].stop(), 0)

    def test_shipped_single(self):
        self.check(SHIPPED / "single.yaml")

    def test_shipped_cluster_has_the_series_of_its_dashboard(self):
        self.up(SHIPPED / "cluster.yaml")
        self.assert_serves("localhost:9112")
        [job] = yaml.safe_load((SHIPPED / "prometheus.yaml").read_text())["scrape_configs"]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        scraped = "".join(opener.open(f"http://{target}/metrics").read().decode() for target in job["static_configs"][0]["targets"])
        names = re.findall(r"\b(?:kafka|corelog)_\w+", (REPOSITORY / "deploy/monitoring/dashboard.json").read_text())
        # This cluster has neither TLS nor tiered storage.
        names = [name for name in names if not name.startswith(("corelog_network_tls_", "corelog_remote_"))]
        self.assertGreater(len(names), 20)
        self.assertEqual([name for name in names if not re.search(f"^{name}[ {{]", scraped, re.MULTILINE)], [])


for file in (Path(__file__).parent / "compose").glob("*.yaml"):
    setattr(Compose, f"test_{file.stem.replace('-', '_')}", lambda self, path=file: self.check(path))
