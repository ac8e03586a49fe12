"""Tasks for a Celery worker and for a loop of boto3, whose nodes die meanwhile: FOLDER URL…

Both have one endpoint, as they would behind a load balancer: a relay to a node that listens.
"""

import contextlib
import os
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError
from celery import Celery
from sqs_common import client

TASKS = 600
# While it is set, the relay drops every connection, as a client's only node does in a restart.
outage = threading.Event()
app = Celery("sqs_workers")
app.conf.update(task_acks_late=True, task_ignore_result=True, broker_transport_options={
    "region": "us-east-1", "is_secure": False, "visibility_timeout": 5, "polling_interval": 0.1,
    "wait_time_seconds": 1})


@app.task(name="note")
def note(path):
    Path(path).touch()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        for url in sys.argv[2:]:
            with contextlib.suppress(OSError):
                node = socket.create_connection(("127.0.0.1", int(url.rsplit(":", 1)[1])))
                threading.Thread(target=copy, args=(node, self.request), daemon=True).start()
                return copy(self.request, node)


def copy(source, target):
    with contextlib.suppress(OSError):
        while (piece := source.recv(65536)) and not outage.is_set():
            target.sendall(piece)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def work(sqs, queue):
    while True:
        with contextlib.suppress(BotoCoreError, ClientError):
            answer = sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=5, VisibilityTimeout=5)
            for message in answer.get("Messages", []):
                note(message["Body"])
                sqs.delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])


def main():
    folder = Path(sys.argv[1], "done")
    folder.mkdir()
    socketserver.ThreadingTCPServer.daemon_threads = True
    relay = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay)
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    address = f"127.0.0.1:{relay.server_address[1]}"
    os.environ["CELERY_BROKER_URL"] = f"sqs://dummy:dummy@{address}"
    sqs = client(f"http://{address}", attempts=10)
    queue = sqs.create_queue(QueueName="plain")["QueueUrl"]
    threading.Thread(target=work, args=(sqs, queue), daemon=True).start()
    worker = subprocess.Popen(
        [sys.executable, "-B", "-m", "celery", "-A", "sqs_workers", "worker", "-c", "2"],
        cwd=Path(__file__).parent, stdout=sys.stderr, process_group=0)
    try:
        for number in range(TASKS):
            note.delay(str(folder / f"celery-{number}"))
            sqs.send_message(QueueUrl=queue, MessageBody=str(folder / f"boto3-{number}"))
            if number == 10:
                print("working", flush=True)
            if number == TASKS // 2:
                outage.set()
                time.sleep(3)
                outage.clear()
            time.sleep(0.03)
        deadline = time.monotonic() + 120
        while len(os.listdir(folder)) < 2 * TASKS and time.monotonic() < deadline:
            time.sleep(0.2)
    finally:
        # With its pool.
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
    done = [name.split("-")[0] for name in os.listdir(folder)]
    print(f"summary: of {TASKS} tasks each, Celery ran {done.count('celery')},"
          f" boto3 {done.count('boto3')}")
    sys.exit(len(done) != 2 * TASKS)


if __name__ == "__main__":
    main()
