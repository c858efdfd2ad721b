"""Joins the tests of a Kafka checkout with methods.txt, which says what runs in which part."""
import hashlib
import json
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from releases import CACHE, HERE, PYTHON

FLAGS = {"client-logs", "java-tools", "netem", "slow-jps", "slow-start"}
DRIVER = [str(PYTHON), "-X", f"pycache_prefix={CACHE / 'pycache'}", "-W", "ignore", str(HERE / "driver.py")]


@dataclass(frozen=True)
class Test:
    """One parameter set of a method."""

    name: str
    symbol: str  # how ducktape selects it
    nodes: int
    part: str
    flags: frozenset[str]
    is_chosen: bool  # the other sets run only in the full matrix

    def old_releases(self) -> set[str]:
        return set(re.findall(r"version=(\d+\.\d+\.\d+)", self.name))


@dataclass(frozen=True)
class Methods:
    """The contents of methods.txt."""

    chosen: dict[str, tuple[str, frozenset[str]]]  # the part and the flags of a test
    skipped: dict[str, str]  # why a method does not run
    expected: dict[str, str]  # the error that a test may fail with, and why


def method_of(name: str) -> str:
    return name.split("[")[0]


def read() -> Methods:
    methods = Methods({}, {}, {})
    for line in (HERE / "methods.txt").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        part, name, *words = line.split()
        reasons = {"skip": methods.skipped, "xfail": methods.expected}.get(part)
        if reasons is not None and words:
            reasons[name] = " ".join(words)
        elif reasons is None and FLAGS.issuperset(words):
            methods.chosen[name] = (part, frozenset(words))
        else:
            raise SystemExit(f"methods.txt: a reason is missing, or a flag is unknown: {line}")
    return methods


def excuse(name: str, error: str) -> str | None:
    """Why this test may fail with this error."""
    pattern, _, reason = read().expected.get(name, "").partition(" ")
    return reason if pattern and re.search(pattern, error) else None


def load(checkout: Path) -> list[Test]:
    """Returns every test that can run, the chosen ones first and in the order of the list."""
    found, methods = collect(checkout), read()
    listed = {method_of(name): entry for name, entry in methods.chosen.items()}
    present = {method_of(name) for name in found}
    errors = [f"it lacks {method}" for method in sorted(present - listed.keys() - methods.skipped.keys())]
    errors += [f"the checkout lacks {name}" for name in sorted((methods.chosen.keys() - found.keys()) | (methods.skipped.keys() - present))]
    errors += [f"the checkout lacks {name}" for name in sorted(methods.expected.keys() - found.keys())]
    if errors:
        raise SystemExit("\n  ".join([f"methods.txt does not match {checkout}:", *errors]))
    # A set with a broker_version other than dev tests Kafka's clients on an old Kafka.
    others = [name for name in found if method_of(name) in listed and name not in methods.chosen and not re.search(r"broker_version=\d", name)]
    return [Test(name, *found[name], *methods.chosen.get(name, listed[method_of(name)]), name in methods.chosen)
            for name in [*methods.chosen, *others]]


def digest(checkout: Path) -> str:
    """Identifies the tests of the checkout, and the harness that runs them."""
    paths = [*checkout.glob("tests/kafkatest/**/*"), *HERE.glob("**/*")]
    paths = sorted(path for path in paths if path.is_file() and path.suffix not in (".pyc", ".md") and path.name != "methods.txt")
    return hashlib.sha256(b"".join(path.read_bytes() for path in paths)).hexdigest()


def collect(checkout: Path) -> dict[str, tuple[str, int]]:
    """Returns the symbol and the count of nodes of each test."""
    found = json.loads(subprocess.check_output([*DRIVER, "collect", checkout]))
    return {name: (symbol, nodes) for name, symbol, nodes in found}
