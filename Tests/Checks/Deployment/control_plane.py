"""Kubernetes' own API server and controllers, on the loopback of the test's network."""

import json
import os
import secrets
from pathlib import Path

from kraft_cluster import expect, request, run, wait_until
from pods import ANY_CERTIFICATE, NAMESPACE

PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl"]
CONTROLLERS = "statefulset,disruption,endpoint,pvc-protection,serviceaccount,garbagecollector"
API = "127.0.0.1:6443"
ETCD = "http://127.0.0.1:2379"
ETCD_PEER = "http://127.0.0.1:2380"
# `kubectl exec POD -- COMMAND` needs a real kubelet. Ours leaves a script for each pod instead.
KUBECTL = """#!/bin/sh
[ "$1" = exec ] || exec '{programs}/kubectl' "$@"
pod=$2
shift 3
exec sh "$HOME/$pod.exec" "$@"
"""


class ControlPlane:
    """Starts the servers, and puts a kubectl for them on this process's PATH."""

    def __init__(self, processes, programs):
        self.token = secrets.token_hex()
        Path("tokens").write_text(f"{self.token},test,1,system:masters\n")
        run("openssl", "genrsa", "-out", "accounts.key", "2048")
        self.configure_kubectl(programs)

        def start(name, flags):
            processes.start(name, [f"{programs}/{name}", *flags.split()])

        def is_ready():
            processes.expect_running("etcd")
            processes.expect_running("kube-apiserver")
            return self.request("GET", "/readyz").status == 200

        start("etcd", f"""
            --data-dir /run/etcd --listen-client-urls {ETCD} --advertise-client-urls {ETCD}
            --listen-peer-urls {ETCD_PEER} --initial-advertise-peer-urls {ETCD_PEER}
            --initial-cluster default={ETCD_PEER}""")
        start("kube-apiserver", f"""
            --etcd-servers {ETCD} --bind-address 127.0.0.1 --advertise-address 127.0.0.1
            --endpoint-reconciler-type none --service-cluster-ip-range 10.78.0.0/24
            --cert-dir api-certs --token-auth-file tokens --service-account-issuer test
            --service-account-key-file accounts.key
            --service-account-signing-key-file accounts.key""")
        wait_until("the API server is ready", is_ready)
        start("kube-controller-manager", f"""
            --kubeconfig .kube/config --secure-port 0 --leader-elect=false
            --controllers {CONTROLLERS}""")
        kubectl("create", "namespace", NAMESPACE)
        wait_until("the controllers run", lambda: self.list("serviceaccounts"))
        self.version = json.loads(self.request("GET", "/version").body)["gitVersion"]

    def configure_kubectl(self, programs):
        script = Path("tools/kubectl").absolute()
        script.parent.mkdir()
        script.write_text(KUBECTL.format(programs=programs))
        script.chmod(0o755)
        os.environ.update(HOME=os.getcwd(), PATH=f"{script.parent}:{os.environ['PATH']}")
        for words in [
            f"set-cluster test --server https://{API} --insecure-skip-tls-verify",
            f"set-credentials test --token {self.token}",
            f"set-context test --cluster test --user test --namespace {NAMESPACE}",
            "use-context test",
        ]:
            kubectl("config", *words.split())

    def request(self, method, path, body=None):
        """A relative path begins at the namespace."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return request(
            API, method, os.path.join(f"/api/v1/namespaces/{NAMESPACE}", path),
            body and json.dumps(body),
            {"Authorization": f"Bearer {self.token}", "Content-Type": kind}, tls=ANY_CERTIFICATE,
        )

    def list(self, kind):
        """The namespace's objects of this kind, by name."""
        answer = self.request("GET", kind)
        expect(answer.status == 200, f"the {kind} are listed, not {answer[:2]}")
        return {item["metadata"]["name"]: item for item in json.loads(answer.body)["items"]}

    def evict(self, name):
        """Asks as `kubectl drain` does, and returns the status: 429 if the budget refuses."""
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return self.request("POST", f"pods/{name}/eviction", body).status


def kubectl(*words):
    return run("kubectl", *words)
