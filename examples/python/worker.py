"""A Narad worker that needs only the standard library. See README.md."""

import base64
import hashlib
import json
import logging
import os
import signal
import sys
import time
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

TOPIC = "checksums-python"
NODES = (os.environ.get("NARAD_ADDR") or "http://localhost:7942").split(",")
HEADERS = {"X-Narad-Client": "checksum-worker"}
if user := os.environ.get("NARAD_USER"):
    credentials = f"{user}:{os.environ.get('NARAD_PASS', '')}"
    HEADERS["Authorization"] = "Basic " + base64.b64encode(credentials.encode()).decode()

stopping = False


def handle(job: Any) -> None:
    """Does one job. Put your own work here, and raise an exception to have it retried."""
    with open(job["path"], "rb") as file:
        logging.info("%s has SHA-256 %s", job["path"], hashlib.sha256(file.read()).hexdigest())


def call(method: str, action: str, **query: str) -> bytes:
    """Sends a request and returns the response's body. Retries until a node responds or the worker stops."""
    delay = 0.25
    while True:
        node = NODES[0] if "://" in NODES[0] else "http://" + NODES[0]
        url = f"{node.rstrip('/')}/v1/topics/{TOPIC}/{action}?{urlencode(query, errors='replace')}"
        try:
            with urlopen(Request(url, method=method, headers=HEADERS), timeout=30) as response:
                return bytes(response.read())
        except HTTPError as error:
            if error.code == 410:
                logging.warning("%s: the lease has ended, so the job may run again", action)
                return b""
            if error.code < 500 and error.code not in (421, 429):  # such as a wrong password or no topic
                sys.exit(f"{action}: {error.code} {error.read().decode().strip()}")
            logging.warning("%s: %s", action, error)
        except (OSError, HTTPException) as error:
            logging.warning("%s: %s", action, error)
        if stopping:
            return b""  # a job without an ack is delivered again
        NODES.append(NODES.pop(0))
        time.sleep(delay)
        delay = min(2 * delay, 5)


def stop(*_: object) -> None:
    global stopping
    stopping = True
    os.write(2, b"stopping after the current job\n")  # logging is not safe in a signal handler


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    signal.signal(signal.SIGINT, stop)
    signal.signal(signal.SIGTERM, stop)
    while not stopping:
        body = call("GET", "consume", wait="5s")
        if not body:
            continue
        message = json.loads(body)
        try:
            handle(message["payload"])
        except Exception as error:
            logging.warning("attempt %d failed: %s", message["delivery_count"], error)
            # The topic's backoff and max_deliveries decide what happens next.
            call("POST", "nack", receipt_handle=message["receipt_handle"], reason=str(error)[:256])
        else:
            call("POST", "ack", receipt_handle=message["receipt_handle"])


if __name__ == "__main__":
    main()
