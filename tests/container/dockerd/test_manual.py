"""The shell blocks of `docs/deploy/container.md` run as they are written."""

import re
import subprocess

from dockerd.case import Case, checkout, docker, inspect
from engine import REPOSITORY, TIMEOUT_S, sh, wait_until

BLOCKS = re.findall(r"^```sh\n(.*?)^```", (REPOSITORY / "docs/deploy/container.md").read_text(), re.DOTALL | re.MULTILINE)


def block(words):
    [found] = [text for text in BLOCKS if words in text]
    return ["sh", "-ec", found]


class Manual(Case):
    def test_every_block_has_a_test(self):
        # `test_testcontainers.py` runs the last.
        tested = [block(words)[-1] for words in ["docker build", "chown", "storage format", "docker tag"]]
        self.assertCountEqual(BLOCKS, tested)

    def test_the_first_start(self):
        self.assertIn("Created topic orders", sh(*block("docker build"), cwd=checkout()))
        self.assert_serves("localhost:9092")
        docker("stop", "--time", 100, "kafka")
        self.assertEqual(inspect("kafka")["State"]["ExitCode"], 0)

    def test_a_change_of_owner_and_a_start_from_a_file(self):
        docker("run", "--rm", "--user", 0, "-v", "corelog:/var/lib/corelog", "corelog",
               "sh", "-c", "touch /var/lib/corelog/.lock && chown -R 999:999 /var/lib/corelog")
        sh(*block("chown"))
        with subprocess.Popen(block("storage format"), cwd=checkout(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as shell:
            try:
                wait_until("the node is healthy", lambda: shell.poll() is not None or docker("ps", "--quiet", "--filter", "health=healthy"))
                self.assertIsNone(shell.poll())
                self.assert_serves("localhost:9092")
            finally:
                for container in docker("ps", "--quiet").split():
                    docker("stop", container)
            self.assertEqual(shell.wait(TIMEOUT_S), 0)
