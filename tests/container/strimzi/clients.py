"""Kafka's Java clients, which the operator uses too. One JVM runs Clients.java for all tests."""

import atexit
import functools
import json
import os
import subprocess
from pathlib import Path

from engine import scratch

from .authority import bundle
from .resource import OAUTH


class ClientError(Exception):
    pass


def java():
    """The command for a JVM with Kafka's jars. It caches no address, since every new pod has another."""
    classpath = os.environ["KAFKA_CLASSPATH"]
    return ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-XX:SharedArchiveFile={kafka_home()}/cds.jsa",
            "-Xlog:disable", "-Dsun.net.inetaddr.ttl=0", "-Dsun.net.inetaddr.negative.ttl=0", "-cp", classpath]


def kafka_home():
    return Path(os.environ["KAFKA_CLASSPATH"].split(":")[0]).parents[1]


@functools.cache
def jvm():
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:{scratch()}/token"
    process = subprocess.Popen([*java(), allowed, "-Dlog4j2.level=OFF", Path(__file__).with_name("Clients.java")],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(process.communicate)
    atexit.register(process.kill)
    return process


def call(operation, client=None, **arguments):
    print(json.dumps({"operation": operation, "client": client, **arguments}), file=jvm().stdin, flush=True)
    response = json.loads(jvm().stdout.readline())
    if "error" in response:
        raise ClientError(f"{operation}: {response['error']}")
    return response["result"]


def token_login(token):
    (scratch() / "token").write_text(token)
    return {"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": f"{OAUTH}.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{OAUTH}.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": f"file:{scratch()}/token"}


def tls(certificate, trusted):
    return {"security.protocol": "SSL", "ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM",
            "ssl.keystore.key": certificate.key.read_text(), "ssl.keystore.certificate.chain": bundle([certificate]),
            "ssl.truststore.certificates": bundle(trusted)}
