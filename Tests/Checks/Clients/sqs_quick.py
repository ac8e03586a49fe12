"""boto3 against a node with tokens: URL KEY SECRET. The token is for names that begin with "in"."""

import hashlib
import json
import sys

from sqs_common import client, outcome

url, key, secret = sys.argv[1:]
sqs = client(url, key, secret)


def create(name, **attributes):
    return sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]


def receive(queue, **more):
    return sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, **more).get("Messages", [])


assert outcome(client(url, key, "wrong").list_queues) == "SignatureDoesNotMatch"
assert outcome(client(url, "7", secret).list_queues) == "InvalidClientTokenId"
assert outcome(sqs.create_queue, QueueName="out") == "AccessDenied"
assert outcome(sqs.list_queues) == {}
try:
    sqs.get_queue_url(QueueName="in")
    raise AssertionError("there is no queue yet")
except sqs.exceptions.QueueDoesNotExist as error:
    assert error.response["Error"]["Code"] == "AWS.SimpleQueueService.NonExistentQueue"

dead = create("in-dead")
assert dead == f"{url}/000000000000/in-dead"
arn = sqs.get_queue_attributes(QueueUrl=dead, AttributeNames=["All"])["Attributes"]["QueueArn"]
queue = create("in", RedrivePolicy=json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 2}))
body = "\u00e9\U0001f600 <&>\n"
attributes = {"content-encoding": {"DataType": "String", "StringValue": "lz4"}}
sent = sqs.send_message(
    QueueUrl="https://elsewhere.invalid/1/in", MessageBody=body, MessageAttributes=attributes)
assert sent["MD5OfMessageBody"] == hashlib.md5(body.encode()).hexdigest()
assert sent["MD5OfMessageAttributes"] == "d5b1c8868f6406a7a6a8f4cebc4fcc94"
for count in "12":
    message, = receive(queue, AttributeNames=["All"], MessageAttributeNames=["All"])
    assert (message["Body"], message["MessageAttributes"]) == (body, attributes)
    assert message["Attributes"]["ApproximateReceiveCount"] == count
    sqs.change_message_visibility(
        QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
assert outcome(sqs.receive_message, QueueUrl=queue) == {}
letter, = receive(dead, WaitTimeSeconds=20, AttributeNames=["All"])
assert (letter["MessageId"], letter["Body"]) == (sent["MessageId"], body)
first_receive = "ApproximateFirstReceiveTimestamp"
assert letter["Attributes"][first_receive] == message["Attributes"][first_receive]

large = "x" * 2**20
sqs.send_message(QueueUrl=queue, MessageBody=large)
assert [message["Body"] for message in receive(queue)] == [large]
assert outcome(sqs.send_message, QueueUrl=queue, MessageBody=large + "x") == "InvalidParameterValue"
refused = outcome(sqs.set_queue_attributes, QueueUrl=queue, Attributes={"KmsMasterKeyId": "k"})
assert refused == "AWS.SimpleQueueService.UnsupportedOperation"

fifo = create("in.fifo", FifoQueue="true", ContentBasedDeduplication="true")
sqs.send_message_batch(QueueUrl=fifo, Entries=[
    {"Id": str(place), "MessageBody": text, "MessageGroupId": text[0]}
    for place, text in enumerate(["a1", "b1", "a1", "a2"])])
first, = sqs.receive_message(QueueUrl=fifo)["Messages"]
assert [message["Body"] for message in [first, *receive(fifo)]] == ["a1", "b1"]
deleted = sqs.delete_message_batch(QueueUrl=fifo, Entries=[
    {"Id": "good", "ReceiptHandle": first["ReceiptHandle"]}, {"Id": "bad", "ReceiptHandle": "x"}])
assert [deleted[kind][0]["Id"] for kind in ("Successful", "Failed")] == ["good", "bad"]
assert [message["Body"] for message in receive(fifo)] == ["a2"]

# A FIFO batch is all or nothing, a receive can be repeated, and a handle expires.
entries = [
    {"Id": "1", "MessageBody": "c1", "MessageGroupId": "c"}, {"Id": "2", "MessageBody": "c2"}]
assert outcome(sqs.send_message_batch, QueueUrl=fifo, Entries=entries) == "InvalidParameterValue"
assert receive(fifo) == []
sqs.send_message(QueueUrl=fifo, MessageBody="c1", MessageGroupId="c")
first, again = (receive(fifo, ReceiveRequestAttemptId="try") for _ in range(2))
assert len(first) == 1 and first == again
handle = {"QueueUrl": fifo, "ReceiptHandle": first[0]["ReceiptHandle"]}
sqs.change_message_visibility(VisibilityTimeout=0, **handle)
assert outcome(sqs.delete_message, **handle) == "InvalidParameterValue"

# FIFO messages follow their queue's delay, and one that is given back doesn't wait for its batch.
slow = create("in-slow.fifo", FifoQueue="true", DelaySeconds="900", VisibilityTimeout="900")
for text in "12":
    sqs.send_message(
        QueueUrl=slow, MessageBody=text, MessageGroupId="g", MessageDeduplicationId=text)
counts = sqs.get_queue_attributes(QueueUrl=slow, AttributeNames=["All"])["Attributes"]
assert [counts[f"ApproximateNumberOfMessages{kind}"] for kind in ("", "Delayed")] == ["0", "2"]
sqs.set_queue_attributes(QueueUrl=slow, Attributes={"DelaySeconds": "0"})
first, _ = receive(slow)
sqs.change_message_visibility(
    QueueUrl=slow, ReceiptHandle=first["ReceiptHandle"], VisibilityTimeout=0)
assert [message["Body"] for message in receive(slow)] == ["1"]


def add_fields(request, **_):
    """A later SDK may send more fields, and X-Ray's sends a header."""
    request.headers["X-Amzn-Trace-Id"] = "Root=1-2-3"
    request.data = json.dumps({**json.loads(request.data), "Novelty": 1}).encode()


traced = create("in-traced")
sqs.meta.events.register("before-sign.sqs.SendMessage", add_fields)
sqs.send_message(QueueUrl=traced, MessageBody="x")
assert receive(traced, AttributeNames=["All"])[0]["Attributes"]["AWSTraceHeader"] == "Root=1-2-3"

for arguments, code in [
    ({"SourceArn": arn.replace("in-dead", "in-traced")}, "InvalidParameterValue"),
    ({"SourceArn": arn + "x"}, "ResourceNotFoundException"),
    ({"SourceArn": arn, "DestinationArn": arn.replace("in-dead", "in.fifo")},
     "InvalidParameterValue"),
    ({"SourceArn": arn, "DestinationArn": arn.replace("in-dead", "out")}, "AccessDenied"),
]:
    assert outcome(sqs.start_message_move_task, **arguments) == code, arguments
# The only letter is in flight, so the task ends at once.
task = sqs.start_message_move_task(SourceArn=arn)["TaskHandle"]
assert sqs.list_message_move_tasks(SourceArn=arn)["Results"][0]["Status"] == "COMPLETED"
assert outcome(sqs.cancel_message_move_task, TaskHandle=task) == "InvalidParameterValue"

# Its letters can leave a dead-letter queue whose source is gone.
sqs.delete_queue(QueueUrl=queue)
sqs.start_message_move_task(SourceArn=arn, DestinationArn=arn.replace("in-dead", "in-traced"))
