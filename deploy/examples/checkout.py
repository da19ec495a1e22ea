#!/usr/bin/env python3
"""An order service in which every order is paid or closed, never both.

    orders/new         starts a time-out, which publishes orders/closed
    payments/received  publishes orders/paid in time, and else payments/refund

Each payload is an order's id. Run any number of copies under one MQTT user. The
program exits when it loses its connection, so let a supervisor restart it.
See exactly-once.md.

    avocetctl groups set '$queue/orders/new' job_properties=true
    avocetctl groups set '$queue/payments/received' job_properties=true
    checkout.py 127.0.0.1:1883 900          (python3-paho-mqtt 1.6)"""
import os
import queue
import sys
import time
from typing import Any

import paho.mqtt.client as mqtt  # type: ignore[import]
from paho.mqtt.packettypes import PacketTypes  # type: ignore[import]
from paho.mqtt.properties import Properties  # type: ignore[import]

FILTERS = ["$queue/orders/new", "$queue/payments/received"]
JOB_FINISHED, NOT_PENDING, RETRY_LATER = 0x80, 0x83, 0x97


class Client(mqtt.Client):  # type: ignore[misc]
    """Adds what Paho 1.6 lacks: manual acknowledgement, and the code of a PUBACK."""

    def __init__(self) -> None:
        super().__init__(protocol=mqtt.MQTTv5)
        self.reason_codes: queue.Queue[int] = queue.Queue()

    def acknowledge(self, message: Any) -> None:
        super()._send_puback(message.mid)

    def _send_puback(self, mid: int) -> int:
        return 0

    def _handle_pubackcomp(self, command: str) -> Any:
        body = self._in_packet["packet"]
        self.reason_codes.put(body[2] if len(body) > 2 else 0)
        return super()._handle_pubackcomp(command)


def step(client: Client, topic: str, payload: str, conditions: dict[str, str]) -> bool:
    """Returns False if the time-out to cancel is over. True means that the job is finished,
    by this step or by another consumer's."""
    properties = Properties(PacketTypes.PUBLISH)
    properties.UserProperty = list(conditions.items())
    while True:
        client.publish(topic, payload, qos=1, properties=properties)
        code = client.reason_codes.get()
        if code <= JOB_FINISHED or code == NOT_PENDING:
            return code != NOT_PENDING
        if code != RETRY_LATER:
            raise RuntimeError(f"publishing to {topic} failed with 0x{code:02x}")
        time.sleep(0.5)


def handle(client: Client, message: Any, timeout_s: int) -> None:
    order = message.payload.decode(errors="replace")
    if message.qos == 0:  # Not a job. If it has a job-id, that is its publisher's.
        print(f"ignored a QoS 0 message on {message.topic}", file=sys.stderr)
        return
    job = dict(message.properties.UserProperty)["job-id"]
    if not (order.isascii() and order.isalnum() and len(order) <= 32):
        step(client, "orders/invalid", order, {"job-ack": job})
    elif message.topic == "orders/new":
        step(client, f"$delayed/{timeout_s};id=order-{order}/orders/closed", order,
             {"job-ack": job})
    elif not step(client, "orders/paid", order,
                  {"job-ack": job, "dedup-id": job, "delayed-cancel": f"order-{order}"}):
        step(client, "payments/refund", order, {"job-ack": job})
    client.acknowledge(message)


def main() -> None:
    address, timeout_s = sys.argv[1:]
    host, _, port = address.rpartition(":")
    jobs: queue.Queue[Any] = queue.Queue()
    client = Client()
    client.on_connect = lambda *_: client.subscribe([(name, 1) for name in FILTERS])
    client.on_message = lambda _client, _userdata, message: jobs.put(message)
    client.on_disconnect = lambda *_: os._exit(1)
    client.connect(host, int(port))
    client.loop_start()
    while True:
        handle(client, jobs.get(), int(timeout_s))


if __name__ == "__main__":
    main()
