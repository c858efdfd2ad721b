"""Downloads what the tests need into the cache: ducktape, and the jars of Kafka's releases. Nothing is compiled."""
import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Iterable
from pathlib import Path

HERE = Path(__file__).resolve().parent
PEER_HOME = Path(os.environ.get("PEER_HOME") or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "corelog-peer")
CACHE = PEER_HOME / "system-tests"
JARS = CACHE / "jars"  # every node's /opt/jars
PYTHON = CACHE / "venv/bin/python"
# The version of Kafka 4.4.0. It pins releases of its dependencies that have no build for Python 3.15.
DUCKTAPE = "ducktape==0.14.0"
DUCKTAPE_NEEDS = ["boto3==1.45.15", "jinja2==3.1.6", "paramiko==5.1.0", "psutil==7.2.2", "pycryptodome==4.8.1", "pyparsing==3.3.4",
                  "pywinrm==0.5.0", "pyyaml==6.0.5", "pyzmq==27.3.0", "requests==2.34.2", "setuptools==84.2.1"]
JDK = Path(shutil.which("java") or "java").resolve().parents[1]

CURRENT = "4.4.0"
# Trogdor and the connectors of the tests are not published for 4.4.0, and need the clients and the runtime of their own release.
WORKERS = "workers-4.3.1"
# Every class of these jars goes into the class-data archive, beside those that the peer's broker and tools load.
ARCHIVED = re.compile(r"kafka-(clients|streams)|connect-runtime|trogdor|jackson-(core|databind|dataformat-yaml)|snakeyaml|jersey-(common|server)")


def install_ducktape() -> None:
    ready = CACHE / f"venv/ready-{sys.implementation.cache_tag}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not ready.exists():
            subprocess.run([sys.executable, "-m", "venv", "--clear", CACHE / "venv"], check=True)
            for packages in DUCKTAPE_NEEDS, ["--no-deps", DUCKTAPE]:
                subprocess.run([PYTHON, "-m", "pip", "install", "-q", *packages], check=True)
            ready.touch()


def install(releases: Iterable[str]) -> None:
    """Downloads the releases that the cache lacks."""
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for release in releases:
            home = JARS / f"kafka-{release}"
            if (home / "classes.json").exists():
                continue
            print(f"fetching Kafka {release} from Maven Central into {home}", flush=True)
            shutil.rmtree(home, ignore_errors=True)
            download(release, home)
            names = {jar.name: class_names(jar) for jar in (home / "libs").glob("*.jar")}
            write_archive(home, [name for jar in names if ARCHIVED.match(jar) for name in names[jar]])
            own = [name.replace("/", ".") for jar in names if re.match("kafka|connect", jar) for name in names[jar] if "$" not in name]
            # Where two packages have a class of one name, the tool is the one in a package of tools.
            own.sort(key=lambda name: (".tools." in name, name.startswith("org.")))
            (home / "classes.json").write_text(json.dumps({name.rsplit(".", 1)[-1]: name for name in own}))


def classes(release: str) -> dict[str, str]:
    """Maps the simple name of each class to its full name, which changes between releases."""
    return dict(json.loads((JARS / f"kafka-{release}/classes.json").read_text()))


def download(release: str, home: Path) -> None:
    version = release.removeprefix("workers-")
    numbers = tuple(int(number) for number in version.split("."))
    profiles = {CURRENT: "release,current", WORKERS: "workers"}.get(release, "release") + (",log4j2" if numbers >= (4,) else ",reload4j")
    subprocess.run(["mvn", "-q", "-B", "-f", HERE / "pom.xml", f"-P{profiles}", f"-Dkafka={version}",
                    f"-Dscala={'2.13' if numbers >= (2, 4) else '2.12'}", "dependency:copy-dependencies",
                    f"-DoutputDirectory={home / 'libs'}", f"-DmarkersDirectory={home / 'markers'}",
                    "-DexcludeArtifactIds=api-ldap-schema-data,slf4j-log4j12,log4j"],
                   env={"MAVEN_OPTS": "-XX:TieredStopAtLevel=1", **os.environ}, check=True)
    # Test jars bring logging configs and plugins that only some programs expect on the class path.
    (home / "test-libs").mkdir()
    for jar in (home / "libs").glob("*-test*.jar"):
        if jar.name.endswith(("-test.jar", "-test-fixtures.jar")):
            jar.rename(home / "test-libs" / jar.name)


def class_names(jar: Path) -> list[str]:
    with zipfile.ZipFile(jar) as archive:
        return [name.removesuffix(".class") for name in archive.namelist()
                if name.endswith(".class") and not re.search("/shaded/|^META-INF|module-info", name)]


def write_archive(home: Path, names: list[str]) -> None:
    """Writes the class-data archive, which halves the CPU time of a JVM's start."""
    subprocess.run([HERE.parent / "compat/peer/kafka", "fetch", CURRENT], check=True, stdout=subprocess.DEVNULL)
    trained = PEER_HOME / f"kafka-{CURRENT}/class.list"
    loaded = (trained if trained.exists() else JDK / "lib/classlist").read_text()
    (home / "class.list").write_text(loaded + "".join(f"{name}\n" for name in names))
    # The archive records the paths of the jars, so it is written with the jars where the nodes have them.
    script = ('mount -t tmpfs opt /opt && mkdir /opt/jars && mount --no-canonicalize --bind . /opt/jars && cd "/opt/jars/$1" && '
              'exec "$0" -Xshare:dump -XX:SharedClassListFile=class.list -XX:SharedArchiveFile=cds.jsa -cp "$PWD/libs/*" > cds.log 2>&1')
    if subprocess.run(["unshare", "--mount", "sh", "-c", script, JDK / "bin/java", home.name], cwd=JARS, check=False).returncode != 0:
        print(f"no class-data archive, so JVMs start more slowly; see {home / 'cds.log'}", flush=True)
