"""The image in the private engine of `run`, and a test case that leaves that engine empty."""

import functools
import json
import os
import shutil
import subprocess
from pathlib import Path

from engine import REPOSITORY, Clients, certificates, sh, temporary


def docker(*words, **options):
    assert "ENGINE_DIR" in os.environ, "use tests/container/dockerd/run"
    return sh("docker", *words, **options)


def inspect(container):
    return json.loads(docker("inspect", container))[0]


def log_of(container, *options):
    return subprocess.run(["docker", "logs", *options, container], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout


@functools.cache
def checkout():
    """Builds the image `corelog`, and returns a copy of the files that the manual names.

    In its Containerfile, the assembled root replaces the first stage, which needs a registry.
    """
    path, root = temporary() / "checkout", temporary() / "assembled"
    sh(REPOSITORY / "deploy/image/assemble", os.environ["CORELOG_BIN"], root / "image")
    sh("tar", "-C", root, "-cf", temporary() / "assembled.tar", ".")
    docker("import", temporary() / "assembled.tar", "assembled")
    for folder in ["deploy/compose", "deploy/monitoring", "tests/container/compose"]:
        shutil.copytree(REPOSITORY / folder, path / folder)
    shutil.copy(REPOSITORY / "deploy/container.properties", path / "deploy")
    shutil.copy(REPOSITORY / "Cargo.toml", path)
    shutil.copytree(certificates(), path / "tests/container/compose/certificates")
    last_stage = (REPOSITORY / "deploy/Containerfile").read_text().split("\nFROM ")[-1]
    (path / "deploy/Containerfile").write_text(f"FROM assembled AS build\nFROM {last_stage}")
    sh("chmod", "-R", "a+rX", path)
    docker("build", "-f", "deploy/Containerfile", "-t", "corelog", ".", cwd=path)
    return path


class Project:
    """Compose on the services of a file that have our image. The others cannot be pulled."""

    def __init__(self, *files):
        self.options = [word for file in files for word in ["-f", checkout() / file]]
        services = json.loads(self.compose("config", "--format", "json"))["services"]
        self.services = {name: service for name, service in services.items() if service["image"] == "corelog"}
        self.lasting = [name for name, service in self.services.items() if service.get("restart") != "no"]
        self.up_options = ["--pull", "never", "--no-build", *["--no-deps"] * (len(services) > len(self.services))]

    def compose(self, *words):
        return docker("compose", *self.options, *words)

    def container(self, service):
        return self.compose("ps", "--all", "--quiet", service).strip()

    def up(self):
        # `--wait` fails on a container that exits, whatever its code.
        if one_offs := [name for name in self.services if name not in self.lasting]:
            self.compose("up", "--detach", *self.up_options, *self.services)
            codes = docker("wait", *map(self.container, one_offs)).split()
            assert codes == ["0"] * len(one_offs), codes
        self.compose("up", "--wait", *self.up_options, *self.lasting)
        # Clients of this process then reach the names that nodes advertise.
        with Path("/etc/hosts").open("a") as hosts:
            for name in self.lasting:
                found = inspect(self.container(name))
                [network] = found["NetworkSettings"]["Networks"].values()
                hosts.write(f"{network['IPAddress']} {name} {found['Config']['Hostname']}\n")
        return self


class Case(Clients):
    def setUp(self):
        checkout()

    def run(self, result=None):
        """Adds the end of every container's log to a failure."""
        before = len(result.failures) + len(result.errors)
        super().run(result)
        for container in docker("ps", "--all", "--format", "{{.Names}}").split():
            if len(result.failures) + len(result.errors) > before:
                print(f"\n--- {self.id()}: {container}\n{log_of(container, '--tail', '40')}")
            docker("rm", "--force", "--volumes", container)
        for volume in docker("volume", "ls", "--quiet").split():
            docker("volume", "rm", volume)
        docker("network", "prune", "--force")
        Path("/etc/hosts").write_text("127.0.0.1 localhost\n")
        return result
