"""Runs one test in new namespaces, and reads ducktape's report."""
import datetime
import json
import os
import re
import shutil
import subprocess
import threading
import time
import zlib
from dataclasses import dataclass
from pathlib import Path

import layout
from methods import DRIVER, Test, method_of
from releases import CACHE, HERE, JDK

# A test that hangs must leave its part the time for others.
TEST_SECONDS_MAX = 900


@dataclass(frozen=True)
class Setup:
    checkout: Path
    binary: Path | None  # none runs the test on Kafka
    slow: float
    overrides: list[str]
    keeps_logs: bool


@dataclass(frozen=True)
class Outcome:
    error: str | None
    seconds: int
    cpu_seconds: int
    folder: Path


def run(test: Test, setup: Setup) -> Outcome:
    work = CACHE / "out" / f"{method_of(test.name)}.{zlib.crc32(test.name.encode()):08x}{'' if setup.binary else '.kafka'}"
    shutil.rmtree(work, ignore_errors=True)
    (work / "nodes/driver").mkdir(parents=True)
    layout.write(work / "opt", setup.checkout, test, setup.binary, setup.overrides)
    plan = {"checkout": str(setup.checkout), "symbol": test.symbol, "nodes": test.nodes, "slow": setup.slow,
            "binary": setup.binary and str(setup.binary)}
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment.update(PATH=f"{HERE / 'node-bin'}:{os.environ['PATH']}", JDK=str(JDK), TMPDIR=str(work / "nodes/driver"),
                       KEYTOOL_CACHE=str(key_cache()))
    started = time.monotonic()
    with open(work / "ducktape.log", "w") as log:
        # When this namespace's first process ends, the kernel ends all that the test started.
        child = subprocess.Popen(["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc",
                                  *DRIVER, "test", json.dumps(plan)], cwd=work, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    limit = threading.Timer(TEST_SECONDS_MAX * setup.slow, child.kill)
    limit.daemon = True
    limit.start()
    _, child.returncode, usage = os.wait4(child.pid, 0)
    limit.cancel()
    reports = [result for path in work.glob("results/2*/report.json") for result in json.loads(path.read_text())["results"]]
    if len(reports) != 1:
        error = "ducktape wrote no report: the test is over its time limit, or did not start"
    elif reports[0]["test_status"] == "PASS":
        error = None
    else:
        # The summary ends with a traceback.
        errors = re.findall(r"^(?:\w+\.)*(\w*(?:Error|Exception)(?:: .*)?)$", reports[0]["summary"] or "", re.MULTILINE)
        error = errors[-1] if errors else "no message; see ducktape.log"
    if not setup.keeps_logs and (reports or not error):
        # ducktape has copied the logs of the nodes.
        shutil.rmtree(work / "nodes" if error else work, ignore_errors=True)
    return Outcome(error, round(time.monotonic() - started), round(usage.ru_utime + usage.ru_stime), work)


def has_netem() -> bool:
    return subprocess.run(["unshare", "--net", "tc", "qdisc", "add", "dev", "lo", "root", "netem"], capture_output=True, check=False).returncode == 0


def key_cache() -> Path:
    """Certificates expire, so they are kept for a day. Yesterday's may still be in use."""
    today = datetime.datetime.now(datetime.UTC).date()
    for folder in CACHE.glob("keys/*"):
        if folder.name < str(today - datetime.timedelta(days=1)):
            shutil.rmtree(folder, ignore_errors=True)
    return CACHE / "keys" / str(today)
