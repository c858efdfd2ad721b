"""Writes tests/compat/results/system-tests.txt, and remembers outcomes so that a part can resume."""
import fcntl
import hashlib
import json
import os
import re
import subprocess
from pathlib import Path

import methods
from launch import Outcome, Setup
from methods import Test
from releases import CACHE, HERE

ROOT = HERE.parents[1]
FILE = ROOT / "tests/compat/results/system-tests.txt"
COMPAT = ROOT / "target/debug/compat"  # regenerates the pages that show the results
HEADER = "# Written by tests/system/run: outcome, test, commit of the binary, and seconds or the reason.\n"


def record(test: Test, setup: Setup, outcome: Outcome, on_kafka: Outcome | None = None) -> None:
    note = f"{outcome.seconds} s" + (f", waits x{setup.slow:g}" if setup.slow != 1 else "")
    if outcome.error and (expected := methods.excuse(test.name, outcome.error)):
        return write({test.name: f"XFAIL {test.name} {commit(setup)} {expected}"})
    if outcome.error:
        verdict = "not run" if not on_kafka else "fails" if on_kafka.error else "passes"
        # The file must hold no path of this machine.
        reason = re.sub(r"(?<![\w.])/(?!opt/kafka|mnt/)\S*/", "", outcome.error)[:200]
        note += f"; {verdict} on Kafka; {reason}"
    write({test.name: f"{'FAIL' if outcome.error else 'PASS'} {test.name} {commit(setup)} {note}"})


def record_skip(test: Test, reason: str) -> None:
    write({test.name: f"SKIP {test.name} - {reason}"})


def write(fresh: dict[str, str]) -> None:
    """Replaces these lines. Every test and method of methods.txt has one, also if it has never run."""
    listed = methods.read()
    running = {methods.method_of(name) for name in listed.chosen}
    lock = os.open(FILE.parent, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        lines = {name: f"TODO {name} -" for name in listed.chosen}
        for line in FILE.read_text().splitlines() if FILE.exists() else []:
            word, name = line.split()[:2]
            if word not in ("#", "TODO") and "[" in name and methods.method_of(name) in running:
                lines[name] = line
        lines |= {method: f"SKIP {method} - {reason}" for method, reason in listed.skipped.items()} | fresh
        new = FILE.with_suffix(".new")
        new.write_text(HEADER + "".join(f"{lines[name]}\n" for name in sorted(lines)))
        new.replace(FILE)
    finally:
        os.close(lock)
    if COMPAT.exists():
        subprocess.run([COMPAT, "pages"], check=False)


def commit(setup: Setup) -> str:
    assert setup.binary
    return subprocess.check_output([setup.binary, "--version"], text=True).split()[-1]


class Progress:
    """Whether each test has passed with this binary, checkout, harness and options."""

    def __init__(self, part: str, setup: Setup) -> None:
        assert setup.binary
        key = hashlib.sha256(setup.binary.read_bytes() + f"{methods.digest(setup.checkout)} {setup.slow} {setup.overrides}".encode())
        self.key = key.hexdigest()
        self.path: Path = CACHE / f"progress-{part}.json"
        saved = json.loads(self.path.read_text()) if self.path.exists() else {}
        self.outcomes: dict[str, bool] = saved.get(self.key, {})

    def has_passed(self, test: Test) -> bool | None:
        """None if the test has not run."""
        return self.outcomes.get(label(test))

    def add(self, test: Test, has_passed: bool) -> None:
        self.outcomes[label(test)] = has_passed
        self.save()

    def forget(self, tests: list[Test]) -> None:
        for test in tests:
            self.outcomes.pop(label(test), None)
        self.save()

    def save(self) -> None:
        new = self.path.with_suffix(".new")
        new.write_text(json.dumps({self.key: self.outcomes}))
        new.replace(self.path)


def label(test: Test) -> str:
    return " ".join([test.name, *sorted(test.flags)])
