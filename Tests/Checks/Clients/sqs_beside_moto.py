"""Makes the same random calls to a node and to moto's server, and compares the answers: URL.

The calls leave out what AWS doesn't specify; the comments say what that is.
"""

import json
import logging
import random
import sys

from moto.server import ThreadedMotoServer
from sqs_common import client, outcome

SEEDS = 40
CALLS = 150
# These differ between any two servers, or are the servers' own choice.
OWN = {
    "MessageId", "ReceiptHandle", "SequenceNumber", "SenderId", "SentTimestamp", "Message",
    "ApproximateFirstReceiveTimestamp", "CreatedTimestamp", "LastModifiedTimestamp",
}
ATTRIBUTES = [
    "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "DelaySeconds",
    "ApproximateNumberOfMessagesDelayed", "VisibilityTimeout", "MessageRetentionPeriod",
    "ReceiveMessageWaitTimeSeconds", "MaximumMessageSize",
]


def plain(value, name=""):
    if isinstance(value, dict):
        return {
            key: "own" if key in OWN else plain(item, key)
            for key, item in value.items() if item not in ([], {})}
    if isinstance(value, list):
        items = [plain(item, name) for item in value]
        return items if name == "Messages" else sorted(items, key=str)
    return value.rsplit("/", 1)[-1] if name.lower().startswith("queueurl") else value


class Server:
    def __init__(self, url, account):
        self.sqs = client(url)
        self.base = f"{url}/{account}/"
        # By body, those of the messages that are in flight.
        self.handles = {}

    def ask(self, action, queue, arguments):
        arguments = self.with_handles(arguments)
        if queue:
            arguments["QueueUrl"] = self.base + queue
        answer = outcome(getattr(self.sqs, action), **arguments)
        for message in answer.get("Messages", []) if isinstance(answer, dict) else []:
            self.handles[queue, message["Body"]] = message["ReceiptHandle"]
        return plain(answer)

    def with_handles(self, arguments):
        copy = dict(arguments)
        if "ReceiptHandle" in copy:
            copy["ReceiptHandle"] = self.handles.get(copy["ReceiptHandle"], copy.get("Id", "none"))
        if "Entries" in copy:
            copy["Entries"] = [self.with_handles(entry) for entry in copy["Entries"]]
        return copy


class Calls:
    def __init__(self, seed):
        self.dice = random.Random(seed)
        self.prefix = f"s{seed}-"
        self.count = 0
        self.in_flight = []
        self.purged = set()
        # AWS doesn't say which of two faults is named, so only these get bad arguments.
        self.made = set()

    def message(self, queue):
        self.count += 1
        message = {"MessageBody": f"{self.count} " + self.dice.choice(["", "\u00fc\t", '{"a":1}'])}
        if self.dice.random() < 0.4:
            message["MessageAttributes"] = dict(self.dice.sample([
                ("a.b", {"DataType": "String", "StringValue": "\u20ac"}),
                ("N", {"DataType": "Number.int", "StringValue": "12"}),
                ("z", {"DataType": "Binary", "BinaryValue": b"\0\xff"})], self.dice.randint(1, 3)))
        if queue.endswith(".fifo"):
            # One group: AWS doesn't say in which order those of several come.
            message |= {"MessageGroupId": "g", "MessageDeduplicationId": str(self.count)}
        elif self.dice.random() < 0.2:
            message["DelaySeconds"] = 900
        return message

    def handle(self, queue):
        """Of a message in flight: AWS doesn't say what an old one does."""
        own = [handle for handle in self.in_flight if handle[0] == queue]
        if own:
            self.in_flight.remove(own[0])
        return own[0] if own else None

    def next(self):
        pick = self.dice.choice
        queue = self.prefix + pick(["a", "a", "b", "c.fifo"])
        fifo = {"FifoQueue": "true"} if queue.endswith(".fifo") else {}

        def entries(make):
            return {"Entries": [{"Id": str(place), **make()} for place in range(pick([1, 2, 10]))]}

        def settle(**more):
            return {"ReceiptHandle": self.handle(queue), **more}

        def change():
            # Unlike SQS, moto holds a FIFO message back while later ones are in flight.
            has_later = fifo and sum(handle[0] == queue for handle in self.in_flight) > 1
            return settle(VisibilityTimeout=pick([900 if has_later else 0, 900]))

        send = ("send_message", queue, lambda: self.message(queue))
        receive = ("receive_message", queue, lambda: {
            "MaxNumberOfMessages": pick([1, 3, 10, 11 if queue in self.made else 2]),
            "VisibilityTimeout": 600,
            "MessageSystemAttributeNames": ["All"],
            "MessageAttributeNames": pick([["All"], ["a.*"], ["N", "none"]])})
        action, name, make = pick([
            send, send, receive, receive, receive,
            ("create_queue", None, lambda: {"QueueName": queue, "Attributes": fifo}),
            ("get_queue_url", None, lambda: {"QueueName": queue}),
            ("list_queues", None, lambda: {"QueueNamePrefix": self.prefix + pick(["", "a", "x"])}),
            ("get_queue_attributes", queue, lambda: {"AttributeNames": ATTRIBUTES}),
            ("get_queue_attributes", queue, lambda: {
                "AttributeNames": ["Nonsense"] * (queue in self.made)}),
            ("set_queue_attributes", queue, lambda: {"Attributes": {
                pick(["VisibilityTimeout", "MessageRetentionPeriod"]): pick(["600", "7200"])}}),
            ("tag_queue", queue, lambda: {"Tags": {pick("xyz"): pick(["", "1"])}}),
            ("untag_queue", queue, lambda: {"TagKeys": [pick("xyz")]}),
            ("list_queue_tags", queue, dict),
            ("send_message_batch", queue, lambda: entries(lambda: self.message(queue))),
            ("delete_message", queue, settle),
            ("delete_message_batch", queue, lambda: entries(settle)),
            ("change_message_visibility", queue, change),
            ("change_message_visibility_batch", queue, lambda: entries(change)),
            (pick(["purge_queue", "delete_queue", *["list_queue_tags"] * 10]), queue, dict),
        ])
        # Kraft takes a second purge within a minute.
        if action == "purge_queue" and queue in self.purged:
            return self.next()
        if action in ("purge_queue", "delete_queue"):
            self.purged.add(queue)
            self.in_flight = [handle for handle in self.in_flight if handle[0] != queue]
        if action == "create_queue":
            self.made.add(queue)
        if action == "delete_queue":
            self.made.discard(queue)
        return action, name, make()


def compare(seed, servers):
    calls = Calls(seed)
    for number in range(CALLS):
        action, queue, arguments = calls.next()
        ours, theirs = (server.ask(action, queue, arguments) for server in servers)
        if ours != theirs:
            print(f"seed {seed}, call {number}: {action} {queue} {arguments}")
            print("ours:", json.dumps(ours, default=repr, sort_keys=True))
            print("moto:", json.dumps(theirs, default=repr, sort_keys=True))
            return False
        if isinstance(ours, dict):
            calls.in_flight += [(queue, message["Body"]) for message in ours.get("Messages", [])]
    return True


logging.getLogger("werkzeug").setLevel(logging.ERROR)
moto = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
moto.start()
both = [
    Server(sys.argv[1], "000000000000"),
    Server(f"http://127.0.0.1:{moto.get_host_and_port()[1]}", "123456789012")]
same = sum(compare(seed, both) for seed in range(SEEDS))
print(f"summary: {same} of {SEEDS} sequences of {CALLS} SQS calls got the answers of moto")
sys.exit(same != SEEDS)
