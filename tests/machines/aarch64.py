#!/usr/bin/env python3
"""Runs the binary for aarch64 under qemu-user. That shows no fault of memory ordering, and has no io_uring.

    aarch64.py AARCH64_BINARY X86_64_BINARY [CHECK...]

It enters namespaces of its own: for the manual's ports, so that no node outlives it, and for a binfmt_misc through which the
binary can execute itself. That needs Linux 6.7.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from steps import (
    TIMEOUT_SECONDS,
    assert_no_error,
    assert_same,
    consume,
    passed,
    produce,
    records,
    run,
    wait_for,
)

ADDRESS = "127.0.0.1:9092"
SERVER = ("--bootstrap-server", ADDRESS)
# The start of an ELF header for aarch64, and the bits of it that count.
MAGIC = r"\x7fELF\x02\x01\x01" + r"\x00" * 9 + r"\x02\x00\xb7\x00"
MASK = r"\xff" * 7 + r"\x00" + r"\xff" * 8 + r"\xfe\xff\xff\xff"
# That of Graviton 2.
CPU = "neoverse-n1"
CPU_WITH_RNDR = "max,pauth-impdef=on,sve=off"
READ_RNDR = (0xD53B2402).to_bytes(4, "little")  # mrs x2, RNDR
FAILED_READ = (0xEA1F03E2).to_bytes(4, "little")  # ands x2, xzr, xzr: zero, with the Z flag set


def start(log, *command, ready="msg=ready", **options):
    with open(log, "w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)
    if ready:
        wait_until_ready(process, log, ready)
    return process


def wait_until_ready(process, log, ready):
    wait_for(f"`{ready}` in {log}", lambda: ready in Path(log).read_text() or process.poll() is not None)
    assert process.poll() is None, f"{process.args} ended with {process.returncode}"


def stop(*processes):
    """`corelog stop` would find no node, since the executable of each is QEMU."""
    for process in processes:
        process.terminate()
    for process in processes:
        assert process.wait(TIMEOUT_SECONDS) == 0, f"{process.args} ended with {process.returncode}"


def wait_for_isr(topic, expected):
    def has_isr():
        listed = subprocess.run(["kcat", "-L", "-J", "-b", ADDRESS, "-t", topic], capture_output=True, check=False)
        partitions = json.loads(listed.stdout)["topics"][0]["partitions"] if listed.returncode == 0 else []
        return partitions and all({it["id"] for it in partition["isrs"]} == expected for partition in partitions)

    wait_for(f"the ISR {expected} of {topic}", has_isr)


def quick_start(arm, _):
    node = start("node.log", arm, ready="is ready")
    assert run(arm, "topics", *SERVER, "--create", "--topic", "orders") == b"Created topic orders.\n"
    run(arm, "console-producer", *SERVER, "--topic", "orders", stdin=b"first\nsecond\n")
    read = ("--from-beginning", "--max-messages", "2")
    assert run(arm, "console-consumer", *SERVER, "--topic", "orders", "--group", "billing", *read) == b"first\nsecond\n"
    assert re.search(rb"billing +orders +0 +2 +2 +0 ", run(arm, "consumer-groups", *SERVER, "--describe", "--group", "billing"))
    stop(node)
    assert_no_error(Path("node.log").read_text())
    passed("the quick start with one node")

    cluster = start("cluster.log", arm, "cluster", "start", "-n", "3", ready="is ready")
    run(arm, "topics", *SERVER, "--create", "--topic", "payments", "--replica-assignment", "2:1:3")
    run(arm, "console-producer", *SERVER, "--topic", "payments", stdin=b"before\n")
    os.kill(int(re.search(r":9102 +pid (\d+)", Path("cluster.log").read_text())[1]), signal.SIGKILL)
    wait_for_isr("payments", {1, 3})
    run(arm, "console-producer", *SERVER, "--topic", "payments", stdin=b"after\n")
    assert run(arm, "console-consumer", *SERVER, "--topic", "payments", *read) == b"before\nafter\n"
    second = start("node-2.log", arm, "start", "cluster/node-2/server.properties")
    wait_for_isr("payments", {1, 2, 3})
    stop(second)
    stop(cluster)
    passed("the quick start with three nodes and a kill")


def mixed_cluster(arm, x86):
    """Each node leads a topic, and comes back on its directory as the other architecture."""
    stop(start("format.log", x86, "cluster", "start", "-n", "3", ready="is ready"))
    binaries, nodes, written = {1: arm, 2: x86, 3: arm}, {}, {}

    def start_nodes(*ids):
        for id in ids:
            nodes[id] = start(f"node-{id}.log", binaries[id], "start", f"cluster/node-{id}/server.properties", ready=None)
        for id in ids:
            wait_until_ready(nodes[id], f"node-{id}.log", "msg=ready")

    def write_and_read(seed):
        for topic in written:
            wait_for_isr(topic, {1, 2, 3})
        run(x86, "leader-election", *SERVER, "--election-type", "preferred", "--all-topic-partitions")
        for topic, expected in written.items():
            # The checksum of a short batch takes another path on each architecture.
            batches = [(records(f"{seed} {topic} {size}", 3, size), "-X", "batch.num.messages=1") for size in [2, 61, 500]]
            batches += [(records(f"{seed} {topic} {it}", 50, 1000), "-z", it) for it in ["none", "gzip", "snappy", "lz4", "zstd"]]
            for lines, *options in batches:
                produce(ADDRESS, topic, lines, *options)
                expected.extend(lines)
            assert_same(consume(ADDRESS, topic), expected)

    start_nodes(1, 2, 3)
    for replicas in ["1:2:3", "2:3:1", "3:1:2"]:
        topic = f"led-by-{replicas[0]}"
        run(x86, "topics", *SERVER, "--create", "--topic", topic, "--replica-assignment", replicas)
        written[topic] = bytearray()
    write_and_read(0)
    passed("a cluster of both architectures")

    for id, is_killed in [(1, True), (2, True), (3, False)]:
        if is_killed:
            nodes[id].kill()
            nodes[id].wait()
        else:
            stop(nodes[id])
        assert_no_error(Path(f"node-{id}.log").read_text())
        files = {path: path.read_bytes() for path in Path(f"cluster/node-{id}").glob("*/led-by-*/*.log")}
        assert len(files) == len(written), files.keys()
        binaries[id] = x86 if binaries[id] == arm else arm
        start_nodes(id)
        assert all(path.read_bytes() == before for path, before in files.items())
        write_and_read(id)
        passed(f"node {id} as {'aarch64' if binaries[id] == arm else 'x86-64'} after a {'kill' if is_killed else 'clean stop'}")

    for topic in written:
        wait_for(f"equal replicas of {topic}", lambda it=topic: len({path.read_bytes() for path in Path().glob(f"*/*/*/{it}-0/*.log")}) == 1)
    for id in nodes:
        assert_no_error(Path(f"node-{id}.log").read_text())
    stop(*nodes.values())
    passed("all replicas have the same bytes")


def failing_rndr(arm, _):
    """A copy of the binary stands in for a CPU that announces RNDR and fails every read of it."""
    code = Path(arm).read_bytes()
    assert READ_RNDR in code, "AWS-LC reads RNDR with another instruction, or not at all"
    failing = Path("corelog").absolute()
    failing.write_bytes(code.replace(READ_RNDR, FAILED_READ))
    failing.chmod(0o755)
    env = {**os.environ, "QEMU_CPU": CPU_WITH_RNDR}

    # This generates keys and starts the node as its child. Both ends of the connections are TLS.
    cluster = start("cluster.log", failing, "cluster", "start", "-n", "1", "--secure", ready="is ready", env=env)
    tool = (failing, "topics", *SERVER, "--command-config", "cluster/admin.properties")
    assert run(*tool, "--create", "--topic", "secure", env=env) == b"Created topic secure.\n"
    pid = re.search(r"pid (\d+)", Path("cluster.log").read_text())[1]
    assert b"OPENSSL_armcap" not in Path(f"/proc/{pid}/environ").read_bytes()
    passed("a node and a tool use TLS while RNDR fails")

    # This value masks nothing.
    env["OPENSSL_armcap"] = "~0"
    unmasked = subprocess.run([*tool, "--list"], env=env, capture_output=True, timeout=TIMEOUT_SECONDS, check=False)
    assert unmasked.returncode == -signal.SIGABRT, unmasked
    stop(cluster)
    passed("with the user's own OPENSSL_armcap, AWS-LC reads RNDR and aborts")


CHECKS = {check.__name__: check for check in [quick_start, mixed_cluster, failing_rndr]}


def main(arm, x86, *names):
    arm, x86 = os.path.abspath(arm), os.path.abspath(x86)
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "binfmt_misc", "none", "/proc/sys/fs/binfmt_misc")
    Path("/proc/sys/fs/binfmt_misc/register").write_text(f":aarch64:M::{MAGIC}:{MASK}:{shutil.which('qemu-aarch64')}:PF")
    os.environ.update(QEMU_LD_PREFIX="/usr/aarch64-linux-gnu", QEMU_CPU=CPU)
    os.environ.pop("OPENSSL_armcap", None)
    for name in names or CHECKS:
        with tempfile.TemporaryDirectory() as work:
            os.chdir(work)
            try:
                CHECKS[name](arm, x86)
            except Exception:
                for log in [*Path().glob("*.log"), *Path().glob("cluster/*/server.log")]:
                    print(f"== {log}", *log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
                raise


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if os.getpid() != 1:
        namespaces = ["--user", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    main(*sys.argv[1:])
