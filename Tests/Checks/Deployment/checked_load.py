"""Clients that write and read through a service, never retry, and check every answer."""

import contextlib
import itertools
import random
import threading
import time

from kraft_cluster import expect

CLIENTS = 3
PAUSE_SECONDS = 0.15
REQUEST_SECONDS = 15
VALUE_BYTES = 2000


def value_of(key):
    return key.ljust(VALUE_BYTES, ".").encode()


class CheckedLoad:
    """`endpoints` returns the pods that get clients. Each wrong answer is added to `faults`."""

    def __init__(self, endpoints, faults):
        self.endpoints, self.faults = endpoints, faults
        # The keys that the cluster must have, in the order of their acknowledgements.
        self.acknowledged = []
        self.latencies_seconds = []
        self.numbers = itertools.count()
        # Whether the clients have yet to move to TLS and tokens.
        self.is_plain = False

    @contextlib.contextmanager
    def running(self, allows_outage=False):
        done = threading.Event()
        clients = [
            threading.Thread(target=self.run_client, args=[done, allows_outage])
            for _ in range(CLIENTS)
        ]
        count = len(self.acknowledged)
        for client in clients:
            client.start()
        try:
            yield
        finally:
            done.set()
            for client in clients:
                client.join()
        expect(len(self.acknowledged) > count, "the clients have written something")

    def run_client(self, done, allows_outage):
        while not done.wait(PAUSE_SECONDS):
            if not self.endpoints() and not allows_outage:
                self.faults.append("no pod is ready")
                return
            key = f"key-{next(self.numbers)}"
            if self.send("PUT", key):
                self.acknowledged.append(key)
                self.send("GET", key)
                self.send("GET", random.choice(self.acknowledged))

    def send(self, method, key):
        """Returns whether a pod was ready and has answered as it should."""
        if not (pods := self.endpoints()):
            return False
        pod, started = random.choice(pods), time.monotonic()
        body = value_of(key) if method == "PUT" else None
        answer = pod.request(method, f"/v1/kv/{key}", body, self.is_plain, seconds=REQUEST_SECONDS)
        self.latencies_seconds.append(seconds := time.monotonic() - started)
        if answer.status == 200 and (method == "PUT" or answer.body == value_of(key)):
            return True
        self.faults.append(
            f"{time.strftime('%T', time.gmtime())} {method} {key} at {pod.name} got "
            f"{answer.status} after {seconds:.1f} s: {answer.text[:300]}"
        )
        return False

    def read_all(self):
        for key in self.acknowledged:
            expect(self.send("GET", key), f"the acknowledged {key} can be read")
