"""Runs a pod as the kubelet does: its address, mounts, variables and probes, and the grace period of a stop."""

import http.client
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from engine import Container, Host, numbers, scratch, sh

from .clients import java, kafka_home
from .kubernetes import ACCOUNT_DIR, ADDRESS, PORT, request
from .resource import AUDIENCE, CLUSTER, PROVIDERS, SECRET_PROVIDER

GRACE_PERIOD_S = 30


def project(path, files):
    """Writes or updates the volume of a ConfigMap or Secret: each file is a link through `..data`, which is swapped."""
    version = path / f"..{next(numbers)}"
    version.mkdir(parents=True)
    for name, text in files.items():
        (version / name).write_text(text)
        if not (path / name).is_symlink():
            (path / name).symlink_to(f"..data/{name}")
    sh("chmod", "-R", "a+rX", path)
    (path / "..next").symlink_to(version.name)
    (path / "..next").replace(path / "..data")
    return path


class Pod:
    """Only the data volumes outlive it. Its successor has the same name and another address."""

    def __init__(self, case, namespace, node):
        self.node, self.namespace = node, namespace
        self.dir = case.dir / f"pod{next(numbers)}"
        self.host = Host(case, [node.name, node.dns_name, *[f"{CLUSTER}-kafka-brokers"] * node.is_broker])
        self.volumes = [case.dir / node.name / it for it in node.spec.volumes]
        self.env = node.env() | {"HOSTNAME": node.name, "KUBERNETES_SERVICE_HOST": ADDRESS, "KUBERNETES_SERVICE_PORT": PORT}
        self.mounts = {f"/var/lib/kafka/{it.name}": it for it in self.volumes} | {
            "/opt/kafka/custom-config": self.update_config_map(),
            ACCOUNT_DIR: project(self.dir / "account", namespace.service_account_files()),
            "/var/opt/kafka": self.dir / "ready-files",
            "/tmp": self.dir / "tmp",
        }
        if node.spec.has_racks and node.is_broker:
            self.mounts["/opt/kafka/init"] = project(self.dir / "init", {"rack.id": node.rack})
        if node.spec.has_token_login:
            self.mounts[f"/var/run/secrets/{AUDIENCE}"] = project(self.dir / "token", {"token": namespace.token(AUDIENCE)})
        # As with fsGroup 0, which Strimzi sets.
        sh("install", "-d", "-g", 0, "-m", "2775", *self.volumes, self.dir / "ready-files", self.dir / "tmp")
        sh("mount", "-t", "tmpfs", "-o", "size=5m", "tmpfs", self.dir / "tmp")
        case.addCleanup(sh, "umount", self.dir / "tmp")
        self.start()

    def update_config_map(self):
        return project(self.dir / "config", self.node.config_map())

    def start(self):
        self.container = Container(self.host, ["/opt/kafka/kafka_run.sh"], self.env, self.mounts, read_only=True, variant="strimzi")

    def probe(self, kind):
        return self.container.exec(f"/opt/kafka/kafka_{kind}.sh").returncode == 0

    def wait_ready(self):
        self.container.wait_until(f"{self.node.name} is ready", lambda: self.probe("readiness"))
        assert self.probe("liveness")

    def get(self, path):
        return request(http.client.HTTPConnection(self.host.address, 9404, timeout=60), "GET", path)

    def warnings(self):
        lines = [line for line in self.container.lines if not re.search("slow (request|disk operation)", line)]
        return [line for line in lines if re.search(r"\b(WARN|ERROR|level=(warn|error))\b|^warning", line)]

    def signal(self, name):
        sh(*self.container.runc, "kill", self.container.name, name)

    def kill(self):
        self.signal("KILL")
        self.container.wait()

    def terminate(self):
        """Returns the exit code, which is 137 if the grace period ran out."""
        if self.container.process.poll() is None:
            self.signal("TERM")
        try:
            self.container.process.wait(GRACE_PERIOD_S)
        except subprocess.TimeoutExpired:
            self.kill()
        return self.container.wait()

    def delete(self):
        code = self.terminate()
        sh("ip", "link", "set", self.host.name, "down")
        # In place, since other pods are reading the file.
        with (scratch() / "hosts").open("r+") as hosts:
            hosts.seek(hosts.read().index(f"{self.host.address} "))
            hosts.write("#")
        return code


class KafkaPod(Pod):
    """Stands in for Strimzi's image: Apache Kafka on this machine's Java, as user 1001, with the Secrets as files."""

    def update_config_map(self):
        files = self.node.config_map()
        files["server.config"] = files["server.config"].replace(SECRET_PROVIDER, f"{PROVIDERS}.DirectoryConfigProvider")
        return project(self.dir / "config", files)

    def start(self):
        program = Path(shutil.which("java")).resolve()
        shared = [Path("/usr/lib"), program.parents[1], *Path("/etc").glob("java*"), kafka_home()]
        mounts = self.mounts | {str(it): it for it in shared}
        for name, values in self.namespace.secrets.items():
            mounts[f"/opt/kafka/{self.namespace.name}/{name}"] = project(self.dir / name, values)
        jvm = shlex.join([str(program), *java()[1:], "-Dlog4j2.configurationFile=custom-config/log4j2.properties"])
        metadata = self.node.config()["metadata.log.dir"]
        script = f"""
            cd /opt/kafka
            [ -e {metadata}/meta.properties ] || {jvm} kafka.tools.StorageTool format -c=custom-config/server.config \\
                -t="$(cat custom-config/cluster.id)" -r="$(cat custom-config/metadata.version)"
            rm -f {metadata}/__cluster_metadata-0/quorum-state
            exec {jvm} kafka.Kafka custom-config/server.config
        """
        self.container = Container(self.host, ["bash", "-ec", script], self.env, mounts, "1001:0")

    def wait_ready(self):
        self.container.wait_for_log("Kafka Server started")

    def terminate(self):
        code = super().terminate()
        return 0 if code == 143 else code
