"""The Kafka modules of Testcontainers for Java and Python start the image, which then serves kcat."""

import os
import subprocess
from pathlib import Path

from dockerd.case import Case
from dockerd.test_manual import block
from engine import REPOSITORY, TIMEOUT_S, sh
from testcontainers.community.kafka import KafkaContainer


class Testcontainers(Case):
    def setUp(self):
        super().setUp()
        sh(*block("docker tag"))

    def test_java(self):
        classpath = f"{os.environ['TESTCONTAINERS_DIR']}/java/*"
        command = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classpath, Path(__file__).with_name("Modules.java")]
        served = []
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:
            for line in java.stdout:
                module, bootstrap = line.split()
                self.assert_serves(bootstrap.removeprefix("PLAINTEXT://"))
                served.append(module)
                print(file=java.stdin, flush=True)
            self.assertEqual(java.wait(TIMEOUT_S), 0)
        self.assertEqual(served, ["apache", "confluent", "zookeeper", "kraft"])

    def test_the_manual_shows_what_these_tests_run(self):
        page = (REPOSITORY / "docs/start/test-your-application.md").read_text()
        self.assertIn(page.split("```java\n")[1].split("\n```")[0], Path(__file__).with_name("Modules.java").read_text())
        self.assertIn('`KafkaContainer("corelog")`', page)

    def test_python_with_zookeeper(self):
        kafka = KafkaContainer("corelog").start(TIMEOUT_S)
        self.assert_serves(kafka.get_bootstrap_server())
        # The modules of other languages wait for this port.
        self.assertEqual(kafka.exec("nc -z localhost 2181").exit_code, 0)

    def test_python_with_kraft(self):
        kafka = KafkaContainer("corelog:8.0.0").with_kraft().start(TIMEOUT_S)
        self.assert_serves(kafka.get_bootstrap_server())
