"""Every compose file in `compose/` and `deploy/compose/` starts, turns healthy, serves kcat and stops cleanly.

A file's `x-test` has the client's `bootstrap` and `properties`, the properties of a `rejected` client, and patterns for the `log`.
The volume source `./certificates` stands for the generated ones.
"""

import json
import re
import urllib.request

import yaml
from dockerd.case import Case, Project, inspect, log_of
from engine import REPOSITORY, certificates, sh


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
        return response.read().decode()


class Compose(Case):
    def check(self, file):
        project = Project(file).up()
        test = yaml.safe_load((REPOSITORY / file).read_text()).get("x-test", {})
        bootstrap = test.get("bootstrap", "localhost:9092")
        self.assert_serves(bootstrap, test.get("properties"))
        if "rejected" in test:
            self.assert_rejects(bootstrap, test["properties"] | test["rejected"])
        brokers = json.loads(sh(*self.kcat(bootstrap, test.get("properties")), "-L", "-J", cwd=certificates()))["brokers"]
        self.assertEqual(len(brokers), test.get("brokers", 1))
        log = "".join(log_of(project.container(name)) for name in project.services)
        for pattern in test.get("log", []):
            self.assertRegex(log, pattern)
        self.assertNotIn("-secret", log)
        self.assertNotIn("unknown setting", log.replace('"unknown setting" key=zookeeper.connect', ""))
        node = [name for name in project.lasting if name != "client"][-1]
        project.compose("stop", "--timeout", 100, node)
        self.assertEqual(inspect(project.container(node))["State"]["ExitCode"], 0)

    def test_shipped_single_keeps_its_records_and_serves_the_console(self):
        self.check("deploy/compose/single.yaml")
        project = Project("deploy/compose/single.yaml")
        project.compose("down")
        project.up()
        self.assert_consumes("localhost:9092", ["first"])
        self.assertIn("<title>", get("http://localhost:9404/console/"))
        self.assertRegex(project.compose("exec", "-T", "kafka", "sh", "-c", "corelog doctor || true"), "file-system of /var/lib/kafka/data:")

    def test_shipped_cluster_has_the_series_of_its_dashboard(self):
        Project("deploy/compose/cluster.yaml").up()
        self.assert_serves("localhost:9112")
        [job] = yaml.safe_load((REPOSITORY / "deploy/compose/prometheus.yaml").read_text())["scrape_configs"]
        scraped = "".join(get(f"http://{target}/metrics") for target in job["static_configs"][0]["targets"])
        names = re.findall(r"\b(?:kafka|corelog)_\w+", (REPOSITORY / "deploy/monitoring/dashboard.json").read_text())
        # This cluster has neither TLS nor tiered storage.
        names = [name for name in names if not name.startswith(("corelog_network_tls_", "corelog_remote_"))]
        self.assertGreater(len(names), 20)
        self.assertEqual([name for name in names if not re.search(f"^{name}[ {{]", scraped, re.MULTILINE)], [])


for path in (REPOSITORY / "tests/container/compose").glob("*.yaml"):
    setattr(Compose, f"test_{path.stem.replace('-', '_')}", lambda self, path=path: self.check(path.relative_to(REPOSITORY)))
