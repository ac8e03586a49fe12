"""A client that asks only the endpoint that it is given."""

import os

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

for name in list(os.environ):
    if name.startswith("AWS_") or name.lower().endswith("_proxy"):
        del os.environ[name]
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


def client(url, key="dummy", secret="dummy", attempts=1):
    return boto3.client(
        "sqs", endpoint_url=url, region_name="us-east-1", aws_access_key_id=key,
        aws_secret_access_key=secret,
        config=Config(retries={"total_max_attempts": attempts, "mode": "standard"}))


def outcome(call, **arguments):
    """The answer, or the code of the error."""
    try:
        answer = call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    del answer["ResponseMetadata"]
    return answer
