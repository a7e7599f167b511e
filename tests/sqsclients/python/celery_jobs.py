"""A Celery application on Narad. "work" runs its worker, and "submit" sends it tasks.

The worker appends a line to the file $RESULTS for each attempt of a task.
"""

import os
import sys
import time
from urllib.parse import urlsplit

from celery import Celery, Task

COUNTDOWN_SECONDS = 2

credentials = f"{os.environ['AWS_ACCESS_KEY_ID']}:{os.environ['AWS_SECRET_ACCESS_KEY']}"
app = Celery("jobs", broker=f"sqs://{credentials}@{urlsplit(os.environ['SQS_ENDPOINT']).netloc}")
app.conf.broker_transport_options = {"is_secure": False, "region": os.environ["AWS_REGION"], "wait_time_seconds": 1}
app.conf.task_default_queue = "jobs"
app.conf.task_acks_late = True


def record(line: str) -> None:
    with open(os.environ["RESULTS"], "a", encoding="utf-8") as results:
        results.write(line + "\n")


@app.task(name="echo")
def echo(text: str) -> None:
    record(f"echo {text}")


@app.task(name="countdown")
def countdown(submitted: float) -> None:
    early = time.time() < submitted + COUNTDOWN_SECONDS / 2
    record("countdown ignored" if early else "countdown elapsed")


@app.task(name="flaky", bind=True, autoretry_for=(ConnectionError,), default_retry_delay=1)
def flaky(task: Task) -> None:
    record(f"flaky attempt {task.request.retries}")
    if task.request.retries < 2:
        raise ConnectionError("the first two attempts fail")


if __name__ == "__main__":
    if sys.argv[1] == "work":
        # The solo pool has no child processes that could outlive the test.
        app.worker_main(["worker", "--pool", "solo", "--loglevel", "info"])
    else:
        echo.delay("grüße <&> \U0001F600")
        flaky.delay()
        countdown.apply_async((time.time(),), countdown=COUNTDOWN_SECONDS)
