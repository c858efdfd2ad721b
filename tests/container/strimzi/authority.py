"""A certificate authority that issues what Strimzi's do: RSA keys in PKCS #8, signed with SHA-512."""

import tempfile
from pathlib import Path

from engine import scratch, sh


class Certificate:
    """A CA if it has no `issuer`. `names` are subject alternative names, such as DNS:host."""

    def __init__(self, subject, issuer=None, names=()):
        path = Path(tempfile.mkdtemp(dir=scratch()))
        self.crt, self.key, self.issuer = path / "tls.crt", path / "tls.key", issuer
        options = ["-subj", subject, "-keyout", self.key, "-out", self.crt]
        if issuer:
            options += ["-CA", issuer.crt, "-CAkey", issuer.key, "-addext", "basicConstraints=CA:FALSE"]
        else:
            # Python's default context rejects a CA without it.
            options += ["-addext", "keyUsage=critical,keyCertSign,cRLSign"]
        if names:
            options += ["-addext", "subjectAltName=" + ",".join(names)]
        sh("openssl", "req", "-x509", "-newkey", "rsa:2048", "-sha512", "-nodes", "-days", 365, *options)


def bundle(certificates):
    return "".join(it.crt.read_text() for it in certificates)
