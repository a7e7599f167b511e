"""A Celery application with Narad as its SQS broker. See README.md."""

import hashlib
import os
from urllib.parse import quote, urlsplit

from celery import Celery
from celery.utils.log import get_task_logger

QUEUE = "checksums-celery"

# Without a host in the broker URL Celery calls Amazon, and without keys it searches for AWS credentials.
endpoint = urlsplit(os.environ.get("SQS_ENDPOINT") or "http://localhost:7942")
if endpoint.scheme not in ("http", "https") or not endpoint.hostname:
    raise SystemExit("SQS_ENDPOINT must be a URL, such as http://localhost:7942")
key_id = quote(os.environ.get("AWS_ACCESS_KEY_ID") or "dev", safe="")
secret = quote(os.environ.get("AWS_SECRET_ACCESS_KEY") or "dev", safe="")

app = Celery("tasks", broker=f"sqs://{key_id}:{secret}@{endpoint.netloc}")
app.conf.update(
    task_default_queue=QUEUE,
    task_acks_late=True,  # delete a message after its task, so that a crash loses nothing
    task_acks_on_failure_or_timeout=False,  # leave a failed task for Narad to retry or dead-letter
    worker_prefetch_multiplier=1,  # the visibility timeout of a prefetched task is already running
    broker_transport_options={
        "is_secure": endpoint.scheme == "https",
        "region": "us-east-1",  # Narad accepts any
        "client-config": {"retries": {"mode": "standard", "max_attempts": 10}},  # outlast a restart or failover
        "predefined_queues": {
            QUEUE: {
                "url": f"{endpoint.scheme}://{endpoint.netloc}/000000000000/{QUEUE}",
                "backoff_tasks": ["tasks.checksum"],
                "backoff_policy": {1: 1, 2: 2, 3: 4},  # seconds to wait after each failed attempt
            },
        },
    },
)


@app.task
def checksum(path: str) -> None:
    """Does one job. Put your own work here, and raise an exception to have it retried."""
    with open(path, "rb") as file:
        get_task_logger(__name__).info("%s has SHA-256 %s", path, hashlib.sha256(file.read()).hexdigest())
