"""A real kube-apiserver with RBAC, and its etcd, on the test's bridge. They hold the Secrets; no pod is registered there."""

import atexit
import base64
import functools
import http.client
import json
import ssl
import subprocess

from engine import scratch, wait_until

from .authority import Certificate

ADDRESS, PORT = "192.0.2.1", 6443
ISSUER = f"https://{ADDRESS}:{PORT}"
ACCOUNT_DIR = "/var/run/secrets/kubernetes.io/serviceaccount"
RBAC = "rbac.authorization.k8s.io"


def request(connection, method, path, body=None, headers=None):
    """The status and the body, or None and the error if there is no response."""
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    except OSError as error:
        return None, str(error)
    finally:
        connection.close()


class ApiServer:
    def __init__(self):
        self.ca = Certificate("/CN=kubernetes")
        serving = Certificate("/CN=kube-apiserver", self.ca, [f"IP:{ADDRESS}"])
        self.admin = Certificate("/O=system:masters/CN=admin", self.ca)
        self.processes, self.log = [], scratch() / "kubernetes.log"
        self.spawn("etcd", f"--data-dir={scratch() / 'etcd'}")
        self.spawn(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--authorization-mode=RBAC",
            f"--bind-address={ADDRESS}", f"--advertise-address={ADDRESS}", f"--secure-port={PORT}",
            f"--tls-cert-file={serving.crt}", f"--tls-private-key-file={serving.key}", f"--client-ca-file={self.ca.crt}",
            f"--service-account-key-file={serving.crt}", f"--service-account-signing-key-file={serving.key}",
            f"--service-account-issuer={ISSUER}", "--service-cluster-ip-range=198.51.100.0/24",
            # conda-forge's etcd is too old for it.
            "--feature-gates=WatchList=false",
        )
        wait_until("the API server is ready", self.is_ready)

    def spawn(self, *words):
        with self.log.open("a") as log:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.processes.append(process)
        atexit.register(process.wait)
        atexit.register(process.kill)

    def is_ready(self):
        assert all(it.poll() is None for it in self.processes), self.log.read_text()[-4000:]
        return self.request("GET", "/readyz")[0] == 200

    def request(self, method, path, body=None):
        context = ssl.create_default_context(cafile=self.ca.crt)
        context.load_cert_chain(self.admin.crt, self.admin.key)
        connection = http.client.HTTPSConnection(ADDRESS, PORT, context=context, timeout=60)
        return request(connection, method, path, body and json.dumps(body), {"Content-Type": "application/json"})

    def apply(self, collection, name, **fields):
        """Creates or replaces an object."""
        body = {"metadata": {"name": name}, **fields}
        status, text = self.request("POST", collection, body)
        if status == 409:
            status, text = self.request("PUT", f"{collection}/{name}", body)
        assert status in (200, 201), text
        return json.loads(text)


api_server = functools.cache(ApiServer)


class Namespace:
    """Has one service account, which may get only the Secrets that `grant` names."""

    def __init__(self, name, account):
        self.name, self.account, self.api = name, account, api_server()
        self.core, self.rbac = f"/api/v1/namespaces/{name}", f"/apis/{RBAC}/v1/namespaces/{name}"
        self.secrets = {}
        self.api.apply("/api/v1/namespaces", name)
        self.api.apply(f"{self.core}/serviceaccounts", account)
        self.api.apply(f"{self.rbac}/rolebindings", account, roleRef={"apiGroup": RBAC, "kind": "Role", "name": account},
                       subjects=[{"kind": "ServiceAccount", "name": account, "namespace": name}])

    def put_secret(self, name, values):
        self.secrets[name] = values
        self.api.apply(f"{self.core}/secrets", name, data={key: base64.b64encode(it.encode()).decode() for key, it in values.items()})

    def grant(self, secrets):
        rule = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": list(secrets)}
        self.api.apply(f"{self.rbac}/roles", self.account, rules=[rule])
        wait_until("the role is in effect", lambda: all(self.may_get(it) == (it in secrets) for it in self.secrets))

    def may_get(self, secret):
        spec = {"user": f"system:serviceaccount:{self.name}:{self.account}",
                "resourceAttributes": {"namespace": self.name, "verb": "get", "resource": "secrets", "name": secret}}
        return self.api.apply("/apis/authorization.k8s.io/v1/subjectaccessreviews", "", spec=spec)["status"]["allowed"]

    def token(self, *audiences):
        path = f"{self.core}/serviceaccounts/{self.account}/token"
        return self.api.apply(path, self.account, spec={"audiences": audiences})["status"]["token"]

    def service_account_files(self):
        return {"token": self.token(), "namespace": self.name, "ca.crt": self.api.ca.crt.read_text()}
