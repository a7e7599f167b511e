"""Runs boto3 against the node at $SQS_ENDPOINT. Old versions speak Query, and current ones JSON."""

import hashlib
import json
import os
import time
import unittest
import urllib.request
from typing import Any

import boto3
from botocore.exceptions import ClientError

ENDPOINT = os.environ["SQS_ENDPOINT"]
TIMEOUT_SECONDS = 120

sqs = boto3.client("sqs", endpoint_url=ENDPOINT)


def create_queue(name: str, **attributes: str) -> str:
    return str(sqs.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "600", **attributes})["QueueUrl"])


def queue_attributes(url: str) -> dict[str, str]:
    return dict(sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"])


def receive(url: str, count: int) -> list[dict[str, Any]]:
    """Polls until it has count messages, with all their attributes."""
    messages: list[dict[str, Any]] = []
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while len(messages) < count:
        if time.monotonic() > deadline:
            raise TimeoutError(f"{url} delivered {len(messages)} of {count} messages")
        messages += sqs.receive_message(
            QueueUrl=url,
            MaxNumberOfMessages=count - len(messages),
            WaitTimeSeconds=5,
            AttributeNames=["All"],
            MessageAttributeNames=["All"],
        ).get("Messages", [])
    return messages


class Boto3Test(unittest.TestCase):
    def test_message_comes_back_unchanged(self) -> None:
        url = create_queue("jobs-message")
        body = " line\r\n\t<a b='c'> & + %20 ]]> ü \U0001F600 "
        attributes = {
            "count": {"DataType": "Number.int", "StringValue": "007"},
            "raw": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
        }
        sent = sqs.send_message(QueueUrl=url, MessageBody=body, MessageAttributes=attributes)
        [message] = receive(url, 1)
        self.assertEqual(message["Body"], body)
        self.assertEqual(message["MD5OfBody"], hashlib.md5(body.encode()).hexdigest())
        self.assertEqual(message["MessageAttributes"], attributes)
        self.assertEqual(message["MD5OfMessageAttributes"], sent["MD5OfMessageAttributes"])

        sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
        [again] = receive(url, 1)
        self.assertEqual(again["MessageId"], sent["MessageId"])
        self.assertEqual(again["Attributes"]["ApproximateReceiveCount"], "2")
        sqs.delete_message(QueueUrl=url, ReceiptHandle=again["ReceiptHandle"])
        self.assertNotIn("Messages", sqs.receive_message(QueueUrl=url))

    def test_fifo_batches_keep_order_and_drop_duplicates(self) -> None:
        url = create_queue("jobs.fifo", FifoQueue="true", ContentBasedDeduplication="true")
        entries = [{"Id": f"e{i}", "MessageBody": body, "MessageGroupId": "g"} for i, body in enumerate("abac")]
        sent = sqs.send_message_batch(QueueUrl=url, Entries=entries)
        self.assertEqual(len(sent["Successful"]), 4)
        self.assertNotIn("Failed", sent)
        messages = receive(url, 3)
        self.assertEqual([m["Body"] for m in messages], ["a", "b", "c"])

        handles = [{"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"]} for m in messages]
        changed = sqs.change_message_visibility_batch(
            QueueUrl=url, Entries=[{**h, "VisibilityTimeout": 900} for h in handles]
        )
        self.assertEqual(len(changed["Successful"]), 3)
        deleted = sqs.delete_message_batch(QueueUrl=url, Entries=[*handles, {"Id": "bad", "ReceiptHandle": "nonsense"}])
        self.assertEqual(len(deleted["Successful"]), 3)
        self.assertEqual(
            [(f["Id"], f["Code"], f["SenderFault"]) for f in deleted["Failed"]], [("bad", "ReceiptHandleIsInvalid", True)]
        )

    def test_queue_administration(self) -> None:
        url, dead = create_queue("jobs-admin"), create_queue("jobs-admin-dead")
        policy = {"deadLetterTargetArn": queue_attributes(dead)["QueueArn"], "maxReceiveCount": 3}
        sqs.set_queue_attributes(QueueUrl=url, Attributes={"RedrivePolicy": json.dumps(policy)})
        self.assertEqual(json.loads(queue_attributes(url)["RedrivePolicy"]), policy)
        self.assertEqual(sqs.list_dead_letter_source_queues(QueueUrl=dead)["queueUrls"], [url])

        sqs.tag_queue(QueueUrl=url, Tags={"team": "mail", "tier": "1"})
        sqs.untag_queue(QueueUrl=url, TagKeys=["tier"])
        self.assertEqual(sqs.list_queue_tags(QueueUrl=url)["Tags"], {"team": "mail"})
        sqs.add_permission(QueueUrl=url, Label="peer", AWSAccountIds=["111111111111"], Actions=["SendMessage"])
        self.assertEqual(json.loads(queue_attributes(url)["Policy"])["Statement"][0]["Sid"], "peer")
        sqs.remove_permission(QueueUrl=url, Label="peer")

        pages = sqs.get_paginator("list_queues").paginate(QueueNamePrefix="jobs-admin", PaginationConfig={"PageSize": 1})
        self.assertEqual([page["QueueUrls"] for page in pages], [[url], [dead]])
        sqs.purge_queue(QueueUrl=url)
        sqs.delete_queue(QueueUrl=url)
        with self.assertRaises(sqs.exceptions.QueueDoesNotExist):
            sqs.get_queue_url(QueueName="jobs-admin")

    def test_resource_interface(self) -> None:
        create_queue("jobs-resource")
        queue = boto3.resource("sqs", endpoint_url=ENDPOINT).get_queue_by_name(QueueName="jobs-resource")
        queue.send_message(MessageBody="hello")
        [message] = queue.receive_messages(WaitTimeSeconds=20)
        self.assertEqual(message.body, "hello")
        message.delete()

    def test_presigned_url(self) -> None:
        if sqs.meta.service_model.protocol != "query":
            self.skipTest("a presigned JSON request cannot carry its parameters")
        url = create_queue("jobs-presigned")
        link = sqs.generate_presigned_url("send_message", {"QueueUrl": url, "MessageBody": "a b+c/ü"}, HttpMethod="GET")
        urllib.request.urlopen(link, timeout=TIMEOUT_SECONDS).close()
        self.assertEqual(receive(url, 1)[0]["Body"], "a b+c/ü")

    def test_wrong_secret(self) -> None:
        stranger = boto3.client(
            "sqs",
            endpoint_url=ENDPOINT,
            aws_access_key_id=os.environ["AWS_ACCESS_KEY_ID"],
            aws_secret_access_key="notTheSecretOfThisKey",
        )
        with self.assertRaises(ClientError) as raised:
            stranger.list_queues()
        self.assertEqual(raised.exception.response["Error"]["Code"], "SignatureDoesNotMatch")


if __name__ == "__main__":
    print(f"boto3 {boto3.__version__}, protocol {sqs.meta.service_model.protocol}")
    unittest.main()
