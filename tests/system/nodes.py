"""A ducktape cluster whose nodes are namespaces on this machine, reached with nsenter instead of ssh.

The nodes are on a bridge with no route out. Each has its own PID namespace, because the tests kill every process on a node whose
command line contains a word.
"""
import ctypes
import functools
import logging
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from typing import IO, Any

from ducktape.cluster.json import JsonCluster
from ducktape.cluster.linux_remoteaccount import LinuxRemoteAccount
from ducktape.cluster.remoteaccount import RemoteCommandError, SSHOutputIter
from releases import JARS, JDK

USER_ID = 65534  # not root: a test fails a log dir with chmod
CLONE_NEWNET = 0x40000000
ENVIRONMENT = {"PATH": "/opt/node-bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/tmp", "LANG": "C.UTF-8", "JDK": str(JDK)}
HOLDERS: dict[str, "subprocess.Popen[bytes]"] = {}  # the process that holds each host's namespaces


class Files:
    """The part of an SFTP client that ducktape uses."""

    def __init__(self, host: str) -> None:
        self.root = f"/proc/{HOLDERS[host].pid}/root"

    def _local(self, path: str) -> str:
        return self.root + os.path.join(ENVIRONMENT["HOME"], path)

    def _give_to_user(self, path: str) -> None:
        os.chown(self._local(path), USER_ID, USER_ID)

    def stat(self, path: str) -> os.stat_result:
        return os.stat(self._local(path))

    def lstat(self, path: str) -> os.stat_result:
        return os.lstat(self._local(path))

    def listdir(self, path: str) -> list[str]:
        return os.listdir(self._local(path))

    def get(self, path: str, local: str) -> None:
        shutil.copyfile(self._local(path), local)

    def put(self, local: str, path: str) -> None:
        shutil.copyfile(local, self._local(path))
        self._give_to_user(path)

    def mkdir(self, path: str, mode: int) -> None:
        os.mkdir(self._local(path), mode)
        self._give_to_user(path)

    def open(self, path: str, mode: str) -> IO[Any]:
        file = open(self._local(path), mode)  # noqa: SIM115
        self._give_to_user(path)
        return file


class Tunnel:
    """The part of an SSH transport that forwards a node's port to the test, for the metrics that producers push."""

    class Channel(socket.socket):
        origin_addr = None

    def __init__(self, host: str) -> None:
        self.host = host

    def get_transport(self) -> "Tunnel":
        return self

    def request_port_forward(self, _address: str, port: int) -> None:
        # A thread has a network namespace of its own, and a socket stays in the one where it was made.
        def listen() -> None:
            with open(f"/proc/{HOLDERS[self.host].pid}/ns/net") as namespace:
                if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                    raise OSError(f"cannot enter the network of {self.host}")
            self.listener = socket.create_server(("127.0.0.1", port))
        thread = threading.Thread(target=listen)
        thread.start()
        thread.join()

    def accept(self, timeout: float) -> Channel | None:
        self.listener.settimeout(timeout)
        try:
            return self.Channel(fileno=self.listener.accept()[0].detach())
        except TimeoutError:
            return None

    def cancel_port_forward(self, _address: str, _port: int) -> None:
        self.listener.close()


class Account(LinuxRemoteAccount):
    ssh_client = property(lambda self: Tunnel(self.hostname))
    sftp_client = property(lambda self: Files(self.hostname))

    def _start(self, command: str, allow_fail: bool, combine_stderr: bool) -> Generator[bytes, None, int]:
        """Starts the command at once. Its lines end, as with ssh, when every process has closed standard output."""
        self._log(logging.DEBUG, f"Running ssh command: {command}")
        errors = tempfile.TemporaryFile()  # noqa: SIM115
        # Trogdor partitions a node with iptables, which the two capabilities allow.
        as_user = ["setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups",
                   "--inh-caps=+net_admin,+net_raw", "--ambient-caps=+net_admin,+net_raw", "env", "--chdir=/tmp"]
        child = subprocess.Popen([*enter(self.hostname), *as_user, "bash", "-c", command], env=ENVIRONMENT,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT if combine_stderr else errors)

        def lines() -> Generator[bytes, None, int]:
            assert child.stdin and child.stdout
            with errors, child.stdin, child.stdout:
                yield from child.stdout
                if child.wait() != 0:
                    errors.seek(0)
                    error = RemoteCommandError(self, command, child.returncode, errors.read())
                    if not allow_fail:
                        raise error
                    self._log(logging.DEBUG, str(error))
            return child.returncode
        return lines()

    def ssh(self, cmd: str, allow_fail: bool = False) -> int:
        lines = self._start(cmd, allow_fail, False)
        try:
            while True:
                next(lines)
        except StopIteration as end:
            return int(end.value)

    def ssh_output(self, cmd: str, allow_fail: bool = False, combine_stderr: bool = True, timeout_sec: float | None = None) -> bytes:
        return b"".join(self._start(cmd, allow_fail, combine_stderr))

    def ssh_capture(self, cmd: str, allow_fail: bool = False, callback: Callable[[str], Any] | None = None,
                    combine_stderr: bool = True, timeout_sec: float | None = None) -> Iterator[Any]:
        lines = java_version() if cmd == "java -version" else self._start(cmd, allow_fail, combine_stderr)
        output: Iterator[Any] = SSHOutputIter(lambda: ((callback or str)(line.decode(errors="replace")) for line in lines))
        return output


class Cluster(JsonCluster):
    def __init__(self, **_options: object) -> None:
        nodes = [{"ssh_config": {"host": host, "hostname": host}, "externally_routable_ip": address(number)}
                 for number, host in enumerate(HOLDERS, 1)]
        super().__init__({"nodes": nodes}, make_remote_account_func=Account)


def start(count: int, binary: str | None) -> None:
    """Makes the nodes, with their files below the working directory. The caller is in new network and mount namespaces."""
    hosts = [f"worker{number:02}" for number in range(1, count + 1)]
    names = [("127.0.0.1", "localhost"), *((address(number), host) for number, host in enumerate([socket.gethostname(), *hosts]))]
    Path("hosts").write_text("".join(f"{ip} {name}\n" for ip, name in names))
    Path("nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\nprotocols: files\n")
    sh(f"ip link set lo up; ip link add hub type bridge; ip addr add {address(0)}/24 dev hub; ip link set hub up;"
       f"mount --bind hosts /etc/hosts; mount --bind nsswitch.conf /etc/nsswitch.conf; mount --bind {shlex.quote(str(JARS))} opt/jars")
    if binary:
        sh(f"mount --bind {shlex.quote(binary)} opt/corelog/corelog")
    for number, host in enumerate(hosts, 1):
        for folder in ("mnt", "tmp"):
            Path("nodes", host, folder).mkdir(parents=True)
            os.chown(Path("nodes", host, folder), USER_ID, USER_ID)
        # A mount may hide the working directory, so the paths stay relative. The shell reaps the node's orphans.
        mounts = "".join(f"mount --no-canonicalize --rbind {source} /{Path(source).name};" for source in ("opt", f"nodes/{host}/mnt", f"nodes/{host}/tmp"))
        holder = subprocess.Popen(["unshare", "--net", "--pid", "--mount", "--uts", "--fork", "--mount-proc", "bash", "-ec",
                                   f"hostname {host}; {mounts} echo; cat || :; kill -KILL -1 2> /dev/null || :; sleep 0.3; :"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not (holder.stdout and holder.stdout.readline()):
            raise OSError(f"{host} did not start")
        HOLDERS[host] = holder
        sh(f"ip link add to{number} master hub up type veth peer name eth0 netns {holder.pid}")
        sh(f"ip link set lo up; ip addr add {address(number)}/24 dev eth0; ip link set eth0 up", *enter(host))


def stop() -> None:
    """Ends the nodes. The kernel would do so too, but then their CPU time would not count as the test's."""
    for holder in HOLDERS.values():
        assert holder.stdin
        holder.stdin.close()
    for holder in HOLDERS.values():
        holder.wait()


@functools.cache
def java_version() -> list[bytes]:
    """The tests ask for it before every command."""
    return subprocess.check_output([JDK / "bin/java", "-version"], stderr=subprocess.STDOUT).splitlines(keepends=True)


def enter(host: str) -> list[str]:
    base = f"/proc/{HOLDERS[host].pid}/ns"
    return ["nsenter", f"--net={base}/net", f"--mount={base}/mnt", f"--uts={base}/uts", f"--pid={base}/pid_for_children"]


def address(number: int) -> str:
    return f"10.99.0.{number + 1}"


def sh(script: str, *prefix: str) -> None:
    subprocess.run([*prefix, "sh", "-ec", script], check=True)
