#!/usr/bin/env python3
"""Runs a node on a Debian kernel under QEMU: on its default runtime with ext4, and on epoll with XFS, as RHEL has it.

    linux.py BINARY KERNEL_FOLDER        the folder is that of fetch-linux

The guest has busybox and the binary, and runs the commands that arrive on its serial port. It can reach no other host.
"""

import os
import re
import select
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from steps import (
    TIMEOUT_SECONDS,
    assert_no_error,
    assert_same,
    consume,
    consumer,
    passed,
    produce,
    producer,
    records,
    run,
    wait_for,
)

# In the order of their dependencies.
MODULES = """virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk failover net_failover
    virtio_net crc32c_generic libcrc32c xfs crc16 mbcache jbd2 ext4"""
DISKS = {"ext4": "vda", "xfs": "vdb"}
DEFAULT_RUNTIMES = {"6.1": "ring", "5.10": "epoll"}
END = "end of command, status"
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev
for module in {" ".join(MODULES.split())}; do [ ! -e /modules/$module.ko ] || insmod /modules/$module.ko || exit; done
ip link set lo up; ip link set eth0 up; ip address add 10.0.2.15/24 dev eth0
stty -echo -onlcr
echo "{END} 0"
while read -r command; do (eval "$command") < /dev/null 2>&1; echo "{END} $?"; done
"""


def make_initramfs(work, binary, kernel):
    root = work / "root"
    for folder in ["bin", "dev", "etc", "modules", "proc", "sys", "tmp", *DISKS]:
        (root / folder).mkdir(parents=True)
    run("strip", "-o", root / "bin/corelog", binary)
    busybox = shutil.copy(shutil.which("busybox"), root / "bin")
    # ldd fails for a static busybox. The machine searches only Debian's directories.
    command = ["env", "LD_LIBRARY_PATH=/lib/x86_64-linux-gnu", "ldd", binary, busybox]
    libraries = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    for library in re.findall(r"(/\S+) \(0x", libraries):
        (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, root / library[1:])
    for module in MODULES.split():
        # In Linux 5.10 these are parts of virtio_pci.
        if not module.endswith("_dev") or (kernel / f"{module}.ko").exists():
            shutil.copy(kernel / f"{module}.ko", root / "modules")
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\ncorelog:x:999:999::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\ncorelog:x:999:\n")
    (root / "init").write_text(INIT)
    run("chmod", "-R", "a+rx", root)
    names = run("find", ".", cwd=root)
    (work / "initramfs").write_bytes(run("cpio", "-o", "-H", "newc", "-R", "0:0", stdin=names, cwd=root))


class Guest:
    def __init__(self, work, kernel):
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        command = ["qemu-system-x86_64", "-accel", "tcg", "-cpu", "Westmere", "-smp", "2", "-m", "1024", "-no-reboot"]
        command += ["-nodefaults", "-display", "none", "-serial", "stdio"]
        command += ["-kernel", next(kernel.glob("vmlinuz-*")), "-initrd", work / "initramfs"]
        # Its test of the timer fails on a busy host.
        command += ["-append", "console=ttyS0 loglevel=1 panic=-1 no_timer_check"]
        command += ["-netdev", f"user,id=n,restrict=on,hostfwd=tcp:{self.address}-:9092"]
        command += ["-device", "virtio-net-pci,netdev=n,romfile="]
        for filesystem in DISKS:
            disk = work / filesystem
            run("truncate", "-s", "2G", disk)
            run(f"mkfs.{filesystem}", "-q", disk)
            command += ["-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def read_result(self, command):
        output = b""
        while not (end := re.search(f"{END} (\\d+)\n".encode(), output)):
            is_ready = select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0]
            more = is_ready and os.read(self.process.stdout.fileno(), 1 << 16)
            assert more, f"the guest hangs or has ended in `{command}`: {output}"
            output += more
        text = output[: end.start()].decode(errors="replace").strip()
        assert end[1] == b"0", f"`{command}` ended with {end[1]}: {text}"
        return text

    def run(self, command):
        self.process.stdin.write(f"{command}\n".encode())
        return self.read_result(command)

    def bytes_read(self, filesystem):
        return int(self.read_file(f"/sys/block/{DISKS[filesystem]}/stat").split()[2]) * 512

    def read_file(self, path):
        return self.run(f"cat {path}")


class Node:
    """It runs without privileges, and with the kernel's default limits."""

    def __init__(self, guest, filesystem, runtime):
        self.guest, self.runtime, self.home = guest, runtime, f"/{filesystem}/{runtime}"
        settings = [
            "node.id=1",
            "process.roles=broker,controller",
            "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://127.0.0.1:9093",
            f"advertised.listeners=PLAINTEXT://{guest.address}",
            "controller.listener.names=CONTROLLER",
            "controller.quorum.bootstrap.servers=127.0.0.1:9093",
            f"log.dirs={self.home}/data",
            "log.segment.bytes=2097152",
            "corelog.shards=2",
            "corelog.admin.listener=127.0.0.1:9404",
        ]
        # On ext4 the node must choose the runtime by itself.
        settings += ["corelog.runtime=epoll"] if filesystem == "xfs" else []
        guest.run(f"mkdir {self.home} && chown corelog {self.home}")
        guest.run(f"printf '%s\\n' {' '.join(settings)} > {self.home}/server.properties")
        self.run("corelog storage format --standalone -t MkU3OEVBNTcwNTJENDM2Qk -c server.properties")
        # The log is not on the disk, whose reads are counted.
        self.log_path = f"/tmp/{filesystem}-{runtime}.log"

    def run(self, command):
        return self.guest.run(f"cd {self.home} && su corelog -c '{command}'")

    def log(self):
        return self.guest.read_file(self.log_path)

    def start(self):
        self.guest.run(f": > {self.log_path} && chown corelog {self.log_path}")
        self.pid = self.run(f"corelog start server.properties > {self.log_path} 2>&1 & echo $!")
        self.guest.run(f"until grep -q msg=ready {self.log_path}; do kill -0 {self.pid} || exit; sleep 1; done")
        assert f"runtime={self.runtime}" in self.log(), self.log()
        descriptors = self.guest.run(f"ls -l /proc/{self.pid}/fd")
        # One for each shard, and one for the quorum.
        assert descriptors.count("[io_uring]") == (3 if self.runtime == "ring" else 0), descriptors

    def stop(self, signal):
        self.guest.run(f"kill -{signal} {self.pid}; while [ -e /proc/{self.pid} ]; do sleep 1; done")
        assert_no_error(self.log())


def check_node(guest, node, filesystem):
    address, name = guest.address, f"{node.runtime} on {filesystem}"
    node.start()
    written = records("first", 1, 100)
    produce(address, "t", written)

    # Small batches come from the node's memory, and large ones from the page cache.
    small, large = records("small", 200, 100), records("large", 300, 10_000)
    with tempfile.TemporaryFile() as hot:
        waiting = subprocess.Popen(consumer(address, "t", "-u", "-o", "beginning", "-c", "501"), stdout=hot)
        try:
            wait_for("the consumer", lambda: os.fstat(hot.fileno()).st_size)
            before = guest.bytes_read(filesystem)
            produce(address, "t", small, "-X", "batch.num.messages=5")
            produce(address, "t", large)
            assert waiting.wait(TIMEOUT_SECONDS) == 0
        finally:
            waiting.kill()
        written += small + large
        hot.seek(0)
        assert_same(hot.read(), written)
    assert_same(consume(address, "t"), written)
    assert guest.bytes_read(filesystem) - before < len(large) / 10, "hot fetches read the disk"
    passed(f"{name}: produce and hot fetches")

    def consume_cold():
        guest.run("sync; echo 3 > /proc/sys/vm/drop_caches")
        before = guest.bytes_read(filesystem)
        consumed = consume(address, "t")
        assert guest.bytes_read(filesystem) - before > len(large) * 0.9, "cold fetches did not read the disk"
        return consumed

    assert_same(consume_cold(), written)
    passed(f"{name}: cold fetches")

    def log_size():
        return int(guest.run(f"stat -c %s {node.home}/data/t-0/*.log | awk '{{ sum += $1 }} END {{ print sum }}'"))

    in_flight, size = records("in flight", 50_000, 100), log_size()
    with tempfile.TemporaryFile() as lines:
        lines.write(in_flight)
        lines.seek(0)
        busy = subprocess.Popen(producer(address, "t", "-X", "batch.num.messages=5"), stdin=lines, stderr=subprocess.DEVNULL)
        try:
            wait_for("appends", lambda: log_size() > size)
            assert busy.poll() is None, "the producer has ended before the kill"
            node.stop("KILL")
        finally:
            busy.kill()
            busy.wait()
    guest.run(f"test ! -e {node.home}/data/.kafka_cleanshutdown")
    node.start()
    last = records("last", 1, 100)
    produce(address, "t", last)
    consumed = consume_cold()
    kept_size = len(consumed) - len(written) - len(last)
    assert kept_size > 0, "appended records are lost"
    assert_same(consumed, written + in_flight[:kept_size] + last)
    node.stop("TERM")
    guest.run(f"test -e {node.home}/data/.kafka_cleanshutdown")
    passed(f"{name}: recovery after a kill under load, and a clean shutdown")


def check(guest):
    guest.read_result("the boot")
    release = guest.run("uname -rv")
    runtimes = {"ext4": DEFAULT_RUNTIMES[".".join(release.split(".")[:2])], "xfs": "epoll"}
    passed(f"Linux {release}")
    for filesystem, disk in DISKS.items():
        guest.run(f"mount -t {filesystem} /dev/{disk} /{filesystem}")
        node = Node(guest, filesystem, runtimes[filesystem])
        try:
            check_node(guest, node, filesystem)
        except Exception:
            print(node.log(), file=sys.stderr)
            raise
    messages = guest.run("dmesg")
    assert not re.search(r"WARNING: CPU|kernel BUG|Oops|segfault", messages), messages


def main(binary, kernel):
    with tempfile.TemporaryDirectory() as work:
        make_initramfs(Path(work), binary, Path(kernel))
        guest = Guest(Path(work), Path(kernel))
        try:
            check(guest)
        finally:
            guest.process.kill()
            guest.process.wait()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
