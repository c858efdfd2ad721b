"""What the tests of other machines share: waiting, and kcat on this machine as their client."""

import random
import subprocess
import time

# Emulation on a busy host is slow.
TIMEOUT_SECONDS = 600


def run(*command, stdin=b"", **options):
    """Returns the standard output of a command that must succeed."""
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=TIMEOUT_SECONDS, check=False, **options)
    assert done.returncode == 0, f"{command} ended with {done.returncode}: {done.stdout[-2000:]} {done.stderr[-2000:]}"
    return done.stdout


def wait_for(what, condition):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)
    return result


def passed(what):
    print(f"ok: {what}", flush=True)


def records(seed, count, size):
    """Lines of `size` bytes, which differ from all others."""
    generator = random.Random(seed)
    return b"".join(generator.randbytes(size).hex()[: size - 1].encode() + b"\n" for _ in range(count))


def producer(address, topic, *options):
    return ["kcat", "-P", "-b", address, "-t", topic, "-p", "0", "-X", "enable.idempotence=true", *options]


def consumer(address, topic, *options):
    return ["kcat", "-C", "-q", "-b", address, "-t", topic, "-p", "0", "-X", "check.crcs=true", *options]


def produce(address, topic, lines, *options):
    run(*producer(address, topic, *options), stdin=lines)


def consume(address, topic):
    return run(*consumer(address, topic, "-o", "beginning", "-e"))


def assert_same(found, expected):
    assert found == expected, f"the {len(found)} consumed bytes differ from the {len(expected)} produced ones"


def assert_no_error(log):
    errors = [line for line in log.splitlines() if "level=error" in line or "panicked" in line]
    assert not errors, "\n".join(errors)
