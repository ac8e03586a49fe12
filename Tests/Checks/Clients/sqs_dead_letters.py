"""FIFO messages fail, become dead letters, are moved back and are then done: URL…

The caller kills a leader at the line "failing", and at "moving" a leader and the task's node.
"""

import json
import sys
import time

from botocore.exceptions import BotoCoreError, ClientError
from sqs_common import client

GROUPS, EACH = "abc", 40
clients = [client(url) for url in sys.argv[1:]]
deadline = time.monotonic() + 450


def call(action, **arguments):
    """Asks the nodes in turn, until one answers."""
    while True:
        for sqs in clients:
            assert time.monotonic() < deadline, f"no time is left for {action}"
            try:
                return getattr(sqs, action)(**arguments)
            except ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
                    raise
            except BotoCoreError:
                pass
        time.sleep(0.1)


def attribute(queue, name):
    return call("get_queue_attributes", QueueUrl=queue, AttributeNames=[name])["Attributes"][name]


def receive(**more):
    answer = call("receive_message", QueueUrl=work, MaxNumberOfMessages=10, **more)
    return answer.get("Messages", [])


def task():
    return call("list_message_move_tasks", SourceArn=arn)["Results"][0]


dead = call("create_queue", QueueName="dead.fifo", Attributes={"FifoQueue": "true"})["QueueUrl"]
arn = attribute(dead, "QueueArn")
work = call("create_queue", QueueName="work.fifo", Attributes={
    "FifoQueue": "true", "ContentBasedDeduplication": "true",
    "RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 2})})["QueueUrl"]
bodies = [f"{group}{number:02}" for number in range(EACH) for group in GROUPS]
for first in range(0, len(bodies), 10):
    call("send_message_batch", QueueUrl=work, Entries=[
        {"Id": body, "MessageBody": body, "MessageGroupId": body[0]}
        for body in bodies[first:first + 10]])

receives = 0
while int(attribute(dead, "ApproximateNumberOfMessages")) < len(bodies):
    receive(VisibilityTimeout=0)
    receives += 1
    if receives == 6:
        print("failing", flush=True)
    time.sleep(0.05)

# Node 1 may be the one that is starting again.
while True:
    try:
        clients[0].list_queues()
        break
    except (BotoCoreError, ClientError):
        assert time.monotonic() < deadline
        time.sleep(0.1)
call("start_message_move_task", SourceArn=arn, MaxNumberOfMessagesPerSecond=40)
while task()["ApproximateNumberOfMessagesMoved"] == 0:
    time.sleep(0.05)
print("moving", flush=True)
while task()["Status"] == "RUNNING":
    time.sleep(0.2)
assert (task()["Status"], task()["ApproximateNumberOfMessagesMoved"]) == ("COMPLETED", len(bodies))

done = []
while messages := receive(VisibilityTimeout=3600, AttributeNames=["All"]):
    assert {message["Attributes"]["ApproximateReceiveCount"] for message in messages} == {"1"}
    done += [message["Body"] for message in messages]
    call("delete_message_batch", QueueUrl=work, Entries=[
        {"Id": message["Body"], "ReceiptHandle": message["ReceiptHandle"]} for message in messages])
assert sorted(done, key=lambda body: body[0]) == sorted(bodies), done
assert attribute(dead, "ApproximateNumberOfMessages") == "0"
print(f"summary: {len(done)} dead letters went back, and were done once and in order")
