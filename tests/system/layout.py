"""Lays out the /opt of one test's nodes: kafka-dev, the version under test, and a folder for each release that the test names."""
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import releases
from methods import Test
from releases import CURRENT, HERE, WORKERS

# The tests parse the output of these as a Java client's, or read that client's JMX, so Corelog's never replace them.
JAVA_CLIENTS = re.compile("verifiable|console-|perf-test|e2e-latency|replica-verification|server-stop")
SERVER_SCRIPTS = ("kafka-server-start.sh", "kafka-storage.sh")
LOGS = "/mnt/kafka/kafka-operational-logs"


def write(opt: Path, checkout: Path, test: Test, binary: Path | None, overrides: list[str]) -> None:
    """Without a binary, Kafka is the version under test. nodes.py mounts the jars and the binary."""
    shutil.copytree(HERE / "node-bin", opt / "node-bin", symlinks=True)
    (opt / "jars").mkdir()
    for flag in test.flags & {"client-logs", "slow-jps"}:
        (opt / flag).touch()
    for release in test.old_releases():
        write_launchers(opt / f"kafka-{release}/bin", checkout, release, "kafka-*.sh")
    dev = opt / "kafka-dev"
    write_launchers(dev / "bin", checkout, CURRENT, "kafka-*.sh")
    write_launchers(dev / "bin", checkout, WORKERS, "connect-*.sh")
    write_script(dev / "bin/trogdor.sh", f'{run_class(WORKERS)} "org.apache.kafka.trogdor.$1.${{1^}}" "${{@:2}}"')
    test_jars = f"/opt/jars/kafka-{CURRENT}/test-libs"
    (dev / "core/build").mkdir(parents=True)
    (dev / "core/build/dependant-testlibs").symlink_to(test_jars)
    if binary:
        write_corelog(opt, binary, test.flags, overrides)
    else:
        # LocalTieredStorage needs the clients' test fixtures.
        write_script(dev / "bin/kafka-server-start.sh", f"CLASSPATH={test_jars}/kafka-clients-{CURRENT}-test-fixtures.jar "
                     f'KAFKA_HEAP_OPTS=-Xmx512m {run_class(CURRENT)} kafka.Kafka "$@"')


def write_corelog(opt: Path, binary: Path, flags: frozenset[str], overrides: list[str]) -> None:
    links = opt / "corelog"
    links.mkdir()
    subprocess.run([binary, "link-tools", links], check=True, stdout=subprocess.DEVNULL)
    for link in list(links.iterdir()):
        link.unlink()
        name = link.name
        if not name.endswith(".sh") or JAVA_CLIENTS.search(name) or ("java-tools" in flags and name not in SERVER_SCRIPTS):
            continue
        link.symlink_to("corelog")
        lines = []
        if name == "kafka-server-start.sh":
            # The tests name their log folders in a log4j config, which Corelog does not read.
            lines.append(f"export LOG_DIR={LOGS}/info; mkdir -p $LOG_DIR; [ -e {LOGS}/debug ] || ln -s info {LOGS}/debug")
            if "slow-start" in flags:
                lines.append("sleep 6")
            for setting in overrides:
                lines.append(f'sed -i {shlex.quote(f"/^{setting}/d")} "$1"' if setting.endswith("=")
                             else f'set -- "$@" --override {shlex.quote(setting)}')
        write_script(opt / "kafka-dev/bin" / name, "\n".join([*lines, f'exec /opt/corelog/{name} "$@"']))
    (links / "corelog").touch()


def write_launchers(folder: Path, checkout: Path, release: str, pattern: str) -> None:
    """Writes a launcher for each of these scripts of the checkout, with the class that the release has for it."""
    classes = releases.classes(release)
    folder.mkdir(parents=True, exist_ok=True)
    for script in (checkout / "bin").glob(pattern):
        found = re.search(r'kafka-run-class\.sh .*\.(\w+) "\$@"', script.read_text())
        if script.name == "kafka-run-class.sh":
            write_script(folder / script.name, f'{run_class(release)} "$@"')
        elif found and found[1] in classes:
            heap = "KAFKA_HEAP_OPTS=-Xmx512m " if re.search("server-start|connect-|perf-test|console-", script.name) else ""
            write_script(folder / script.name, f'{heap}{run_class(release)} {classes[found[1]]} "$@"')


def run_class(release: str) -> str:
    return f"JARS=/opt/jars/kafka-{release} exec /opt/node-bin/run-class"


def write_script(path: Path, body: str) -> None:
    path.write_text(f"#!/bin/bash\n{body}\n")
    path.chmod(0o755)
