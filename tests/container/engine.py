"""What the tests need of a container engine, on runc: the image, a bridge with host names, volumes and published ports.

This process plays the host. `run` has given it a network and a mount namespace, so no packet leaves them.
"""

import atexit
import contextlib
import functools
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
TIMEOUT_S = 120
numbers = itertools.count(1)


def sh(*words, **options):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **options)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def wait_until(what, holds):
    end = time.monotonic() + TIMEOUT_S
    while not holds():
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(0.25)


@functools.cache
def temporary():
    """A directory that lasts for the run."""
    assert [name for _, name in socket.if_nameindex() if name.startswith(("en", "eth"))] == [], "use tests/container/run"
    path = Path(tempfile.mkdtemp(prefix="corelog-container-"))
    atexit.register(shutil.rmtree, path)
    return path


@functools.cache
def scratch():
    """Sets up the host on first use, and returns that directory."""
    path = temporary()
    Path("/run/netns").mkdir(exist_ok=True)
    sh("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
    sh("ip", "-batch", "-", input="link set lo up\nlink add br0 type bridge\naddr add 192.0.2.1/24 dev br0\nlink set br0 up\n")
    # Otherwise the bridge takes the lowest address of its ports, and a new host can cut off the running ones.
    sh("ip", "link", "set", "br0", "address", "02:00:00:00:00:01")
    (path / "hosts").write_text("127.0.0.1 localhost\n")
    (path / "hosts").chmod(0o644)
    sh("mount", "--bind", path / "hosts", "/etc/hosts")
    return path


@functools.cache
def image(variant=None):
    """The root file system, and the instructions of the Containerfile's last stage, or of the stage named `variant`."""
    root = scratch() / (variant or "image")
    sh(REPOSITORY / "deploy/image/assemble", *([f"--{variant}"] if variant else []), os.environ["CORELOG_BIN"], root)
    stages = (REPOSITORY / "deploy/Containerfile").read_text().split("\nFROM ")
    stage = next(it for it in stages if f" AS {variant}\n" in it) if variant else stages[-1]
    return root, dict(re.findall(r"^([A-Z]+) (.*)$", stage, re.MULTILINE))


@functools.cache
def certificates():
    """A CA and one certificate for every node and client, in the files that the images' conventions name."""
    path = temporary() / "certificates"
    path.mkdir()
    names = ["localhost", "kafka", "*.events-nodes.streaming.svc.cluster.local", "events.streaming.svc.cluster.local"]
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "3650"]
    sh(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.crt", cwd=path)
    sh(*request, "-subj", "/CN=node", "-keyout", "tls.key", "-out", "tls.crt", "-CA", "ca.crt", "-CAkey", "ca.key",
       "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names), cwd=path)
    sh("openssl", "pkcs12", "-export", "-in", "tls.crt", "-inkey", "tls.key", "-out", "node.p12", "-passout", "pass:store-secret", cwd=path)
    (path / "credentials").write_text("store-secret\n")
    (path / "tls-combined.pem").write_text((path / "tls.key").read_text() + (path / "tls.crt").read_text())
    for source, name in [("tls.key", "keystore.key"), ("tls.crt", "keystore.pem"), ("ca.crt", "truststore.pem")]:
        shutil.copy(path / source, path / f"kafka.{name}")
    sh("chmod", "-R", "a+rX", path)
    return path


class Host:
    """A network namespace on the bridge. It outlives the containers that run in it."""

    def __init__(self, case, names):
        self.name, self.hostname = f"host{next(numbers)}", names[0]
        self.address = f"192.0.2.{len(case.hosts) + 2}"
        case.hosts.append(self)
        with (scratch() / "hosts").open("a") as hosts:
            hosts.write(f"{self.address} {' '.join(names)}\n")
        sh("ip", "netns", "add", self.name)
        case.addCleanup(sh, "ip", "netns", "delete", self.name)
        sh("ip", "link", "add", self.name, "master", "br0", "up", "type", "veth", "peer", "eth0", "netns", self.name)
        case.addCleanup(sh, "ip", "link", "delete", self.name)
        sh("ip", "-n", self.name, "-batch", "-", input=f"link set lo up\naddr add {self.address}/24 dev eth0\nlink set eth0 up\n")
        sh("ip", "neigh", "flush", "dev", "br0")
        self.case = case

    def publish(self, host_port, port):
        server = socket.create_server(("127.0.0.1", host_port))
        self.case.addCleanup(server.close)
        self.case.addCleanup(server.shutdown, socket.SHUT_RDWR)

        def pump(source, sink):
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    sink.sendall(data)
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)

        def forward(client):
            with client, contextlib.suppress(OSError), socket.create_connection((self.address, port)) as node:
                threading.Thread(target=pump, args=(client, node), daemon=True).start()
                pump(node, client)

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    threading.Thread(target=forward, args=(server.accept()[0],), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()


class Container:
    """Has no capabilities and, as under the engines' default seccomp profile, no io_uring. `mounts` maps targets to sources."""

    def __init__(self, host, command=None, env=None, mounts=None, user=None, read_only=False, variant=None):
        source, instructions = image(variant) if variant else image()
        self.name = f"corelog-test-{os.getpid()}-{next(numbers)}"
        self.bundle = host.case.dir / self.name
        self.root = self.bundle / "rootfs"
        self.bundle.mkdir()
        # Hard links for the programs, and copies of what a container may edit.
        sh("cp", "-al", source, self.root)
        sh("cp", "-a", "--remove-destination", source / "etc", self.root)
        mounts = {target: None for target in json.loads(instructions.get("VOLUME", "[]"))} | (mounts or {})
        mounts = {target: path or self.bundle / f"volume{next(numbers)}" for target, path in mounts.items()}
        for target, path in mounts.items():
            # A new volume starts as a copy of the image's directory, with its owner.
            if not path.exists():
                sh(*(["cp", "-a", f"{source}{target}"] if Path(f"{source}{target}").is_dir() else ["mkdir"]), path)
        mounts["/etc/hosts"] = scratch() / "hosts"
        uid, _, gid = str(instructions["USER"] if user is None else user).partition(":")
        groups = dict(line.split(":")[2:4] for line in (source / "etc/passwd").read_text().splitlines())
        spec = {
            "ociVersion": "1.0.2",
            "hostname": host.hostname,
            "root": {"path": "rootfs", "readonly": read_only},
            "process": {
                "args": command or json.loads(instructions["CMD"]),
                "env": [instructions["ENV"], *(f"{name}={value}" for name, value in (env or {}).items())],
                "cwd": instructions["WORKDIR"],
                "user": {"uid": int(uid), "gid": int(gid or groups.get(uid, 0))},
                "capabilities": {kind: ["CAP_CHOWN"] * (uid == "0") for kind in ["bounding", "effective", "permitted"]},
                "noNewPrivileges": True,
            },
            "mounts": [
                {"destination": "/proc", "type": "proc", "source": "proc"},
                {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["mode=755"]},
                {"destination": "/dev/shm", "type": "tmpfs", "source": "shm", "options": ["mode=1777"]},
                {"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]},
                *({"destination": to, "source": str(path), "options": ["bind"]} for to, path in sorted(mounts.items())),
            ],
            "linux": {
                "namespaces": [
                    {"type": "network", "path": f"/run/netns/{host.name}"},
                    *({"type": kind} for kind in ["pid", "ipc", "uts", "mount"]),
                ],
                "seccomp": {
                    "defaultAction": "SCMP_ACT_ALLOW",
                    "syscalls": [{"names": ["io_uring_setup"], "action": "SCMP_ACT_ERRNO"}],
                },
            },
        }
        (self.bundle / "config.json").write_text(json.dumps(spec))
        self.runc = ["runc", "--root", str(scratch() / "runc")]
        self.process = subprocess.Popen([*self.runc, "run", self.name], cwd=self.bundle, stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.lines = []
        self.reader = threading.Thread(target=lambda: self.lines.extend(self.process.stdout), daemon=True)
        self.reader.start()
        host.case.containers.append(self)
        host.case.addCleanup(self.remove)

    def log(self):
        return "".join(self.lines)

    def exec(self, *words):
        return subprocess.run([*self.runc, "exec", self.name, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=TIMEOUT_S, check=False)

    def wait_until(self, what, holds):
        def while_running():
            assert self.process.poll() is None, f"exited with {self.wait()} before {what}"
            return holds()

        wait_until(what, while_running)

    def wait_for_log(self, pattern):
        self.wait_until(f"the log has {pattern}", lambda: re.search(pattern, self.log()))

    def wait_healthy(self, check=None):
        check = check or ["corelog-healthcheck"]
        self.wait_until(f"{check} succeeds", lambda: self.exec(*check).returncode == 0)

    def is_healthy(self):
        """As an engine sees it."""
        return self.exec(*json.loads(image()[1]["HEALTHCHECK"].split(" CMD ")[1])).returncode == 0

    def wait(self):
        code = self.process.wait(TIMEOUT_S)
        self.reader.join()
        return code

    def stop(self, signal=None):
        sh(*self.runc, "kill", self.name, signal or image()[1]["STOPSIGNAL"])
        return self.wait()

    def remove(self):
        subprocess.run([*self.runc, "delete", "--force", self.name], capture_output=True, check=False)
        self.wait()
        self.process.stdout.close()


class Clients(unittest.TestCase):
    def kcat(self, bootstrap, properties):
        options = [word for pair in (properties or {}).items() for word in ["-X", "{}={}".format(*pair)]]
        return ["kcat", "-b", bootstrap, *options]

    def produce(self, bootstrap, value, properties=None):
        sh(*self.kcat(bootstrap, properties), "-P", "-t", "orders", input=f"{value}\n", cwd=certificates())

    def assert_consumes(self, bootstrap, values, properties=None):
        """As a new group, which needs a working __consumer_offsets."""
        group = ["-X", "auto.offset.reset=earliest", "-c", len(values), "-G", f"group{next(numbers)}", "orders"]
        self.assertCountEqual(sh(*self.kcat(bootstrap, properties), *group, cwd=certificates()).split(), values)

    def assert_serves(self, bootstrap, properties=None):
        self.produce(bootstrap, "first", properties)
        self.assert_consumes(bootstrap, ["first"], properties)

    def assert_rejects(self, bootstrap, properties):
        with self.assertRaisesRegex(AssertionError, "Failed to acquire metadata"):
            sh(*self.kcat(bootstrap, properties), "-L", "-m", 2, cwd=certificates())


class Case(Clients):
    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(dir=scratch()))
        self.addCleanup(shutil.rmtree, self.dir)
        (scratch() / "hosts").write_text("127.0.0.1 localhost\n")
        self.hosts, self.containers = [], []

    def run(self, result=None):
        """Adds the end of every container's log to a failure."""
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before:
            for container in getattr(self, "containers", []):
                print(f"\n--- {self.id()}: {container.name}\n{''.join(container.lines[-25:])}")
        return result
