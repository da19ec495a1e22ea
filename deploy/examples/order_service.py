#!/usr/bin/env python3
"""A small service for an HTTP sink. It closes the orders whose time-out has fired.

If the environment variable HMAC_SECRET is set, it accepts only signed requests."""
import argparse
import hashlib
import hmac
import http.server
import json
import os
import time

SECRET = os.environ.get("HMAC_SECRET", "").encode()
MAX_BODY_BYTES = 1 << 20
MAX_SIGNATURE_AGE_S = 300

# A real service stores the id in the same transaction as its own change.
handled_ids: set[str] = set()


class Handler(http.server.BaseHTTPRequestHandler):
    timeout = 10

    def do_POST(self) -> None:
        try:
            status = self.close_order()
        except (KeyError, IndexError, TypeError, ValueError):
            status = 400  # the message becomes a dead letter
        self.send_response(status)
        self.end_headers()

    def close_order(self) -> int:
        size = int(self.headers["Content-Length"])
        if not 0 <= size <= MAX_BODY_BYTES:
            return 413
        body = self.rfile.read(size)
        if SECRET and not self.is_signed(body):
            return 401  # the sink keeps the message and retries
        message = json.loads(body)
        message_id = message.get("original_id", message["id"])
        if "Avocet-Test" not in self.headers and message_id not in handled_ids:
            order = int(message["topic"].split("/")[1])
            print(f"closed order {order}: {message['payload']!r}", flush=True)
            handled_ids.add(message_id)
        return 204

    def is_signed(self, body: bytes) -> bool:
        fields = [self.headers.get(f"Avocet-{name}", "")
                  for name in ("Timestamp", "Message-Id", "Topic")]
        signed = "".join(field + "\n" for field in fields).encode() + body
        expected = "sha256=" + hmac.new(SECRET, signed, hashlib.sha256).hexdigest()
        actual = self.headers.get("Avocet-Signature", "")
        return (hmac.compare_digest(expected.encode(), actual.encode())
                and abs(time.time() - int(fields[0])) <= MAX_SIGNATURE_AGE_S)

    def log_message(self, format: str, *args: object) -> None:
        pass


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-p", "--port", type=int, default=0, help="default: any free port")
    parser.add_argument("-C", "--count", type=int, help="exit after this many orders")
    arguments = parser.parse_args()
    http.server.HTTPServer.request_queue_size = 64
    with http.server.HTTPServer(("127.0.0.1", arguments.port), Handler) as server:
        print(f"listening on port {server.server_port}", flush=True)
        while len(handled_ids) != arguments.count:
            server.handle_request()


if __name__ == "__main__":
    main()
