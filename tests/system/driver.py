"""Runs ducktape, in its own Python environment: `collect CHECKOUT` lists the tests, and `test PLAN` runs one.

For a test, launch.py starts this file as the first process of new network, PID and mount namespaces.
"""
import json
import logging
import multiprocessing
import os
import sys
import tempfile
from pathlib import Path
from typing import Any

import ducktape.mark
import ducktape.utils.util
from releases import CURRENT


def prepare(checkout: str, slow: float) -> None:
    """The tests import these by name, so they are replaced before any test is loaded."""
    # Only methods.txt decides what runs.
    ducktape.mark.ignore = lambda *method, **_parameters: method[0] if method else lambda method: method
    if slow != 1:
        import requests
        wait_until, request = ducktape.utils.util.wait_until, requests.Session.request
        ducktape.utils.util.wait_until = lambda condition, timeout_sec, *rest, **named: wait_until(condition, timeout_sec * slow, *rest, **named)
        requests.Session.request = lambda *arguments, timeout=None, **named: request(*arguments, timeout=timeout and timeout * slow, **named)
    # Some tests compare the version of the clients with that of the checkout, which names a snapshot.
    sys.path.insert(0, f"{checkout}/tests")
    import kafkatest
    kafkatest.__version__ = f"{CURRENT}.dev0"
    import kafkatest.version
    kafkatest.version.DEV_VERSION = kafkatest.version.KafkaVersion(CURRENT)


def collect(checkout: str) -> None:
    prepare(checkout, 1)
    from ducktape.tests.loader import TestLoader
    from ducktape.tests.session import SessionContext
    with tempfile.TemporaryDirectory() as scratch:
        loader = TestLoader(SessionContext(session_id="list", results_dir=scratch), logging.Logger("list", logging.ERROR))  # noqa: LOG001
        tests = loader.load([f"{checkout}/tests/kafkatest/{folder}" for folder in ("tests", "sanity_checks")])
    found = []
    for each in tests:
        method, parameters = f"{each.cls_name}.{each.function_name}", each.injected_args or {}
        name = f"{method}[{','.join(f'{key}={value}' for key, value in parameters.items())}]".replace(" ", "")
        symbol = f"{each.file}::{method}" + (f"@{json.dumps(parameters)}" if parameters else "")
        found.append((name, symbol, each.cluster_use_metadata.get("num_nodes", 14)))
    json.dump(sorted(found), sys.stdout)


def test(plan: dict[str, Any]) -> None:
    prepare(plan["checkout"], plan["slow"])
    import nodes
    from ducktape.command_line.main import main
    from ducktape.tests.reporter import FailedTestSymbolReporter
    FailedTestSymbolReporter.report = lambda _self: None  # it fails unless the tests are below the working directory
    multiprocessing.set_start_method("fork")  # the test's process needs the changes above, and the nodes
    work, driver = Path.cwd(), os.getpid()
    nodes.start(plan["nodes"], plan["binary"])
    sys.argv = ["ducktape", plan["symbol"], "--cluster", "nodes.Cluster", "--results-root", str(work / "results")]
    try:
        main()
    finally:
        if os.getpid() == driver:
            nodes.stop()


if __name__ == "__main__":
    if sys.argv[1] == "test":
        test(json.loads(sys.argv[2]))
    else:
        collect(sys.argv[2])
