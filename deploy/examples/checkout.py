#!/usr/bin/env python3
"""An order service in which every order is paid or closed, never both.

    orders/new         starts a time-out, which publishes orders/closed
    payments/received  publishes orders/paid in time, and else payments/refund

The payload of an order is its id. That of a payment is "ORDER PAYMENT", with the
provider's id of the payment. Both can be repeated for a week. Run any number of
copies under one MQTT user. The program exits when it loses its connection, so let
a supervisor restart it. See guides/exactly-once.md.

    avocetctl queues set '$queue/orders/new' job_properties=true
    avocetctl queues set '$queue/payments/received' job_properties=true on_reject=retry
    checkout.py 127.0.0.1:1883 900          (paho-mqtt 2.2)"""
import hashlib
import os
import queue
import re
import struct
import sys
import time
from typing import Any

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

FILTERS = ["$queue/orders/new", "$queue/payments/received"]
JOB_FINISHED, NOT_PENDING, RETRY_LATER = 0x80, 0x83, 0x97
SUCCESS, UNSPECIFIED_ERROR = 0x00, 0x80


class Client(mqtt.Client):
    """Adds a queue of the PUBACKs that it receives, and a reason code to those that it sends."""

    def __init__(self) -> None:
        super().__init__(CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5, manual_ack=True)
        self.answers: queue.Queue[tuple[int, dict[str, str]]] = queue.Queue()
        self.on_publish = lambda _client, _userdata, _id, code, properties: self.answers.put(
            (code.value, user_properties(properties)))

    def acknowledge(self, message: mqtt.MQTTMessage, code: int) -> None:
        packet = struct.pack("!BBHB", mqtt.PUBACK, 3, message.mid, code)
        self._packet_queue(mqtt.PUBACK, packet, message.mid, 1)


def user_properties(properties: Any) -> dict[str, str]:
    return dict(getattr(properties, "UserProperty", []))


def step(client: Client, topic: str, payload: str, conditions: dict[str, str]) -> str:
    """Returns "done" if this step or an earlier one has the job's result. Otherwise the time-out
    to cancel is not pending, and its state is returned."""
    properties = Properties(PacketTypes.PUBLISH)
    properties.UserProperty = list(conditions.items())
    while True:
        client.publish(topic, payload, qos=1, properties=properties)
        code, details = client.answers.get()
        if code <= JOB_FINISHED:
            return "done"
        if code == NOT_PENDING:
            return details.get("timeout-state", "unknown")
        if code != RETRY_LATER:
            raise RuntimeError(f"publishing to {topic} failed with 0x{code:02x}")
        time.sleep(0.5)


def handle(client: Client, topic: str, text: str, job: dict[str, str], timeout_s: int) -> bool:
    """Returns False if the job must be tried again."""
    order, key = text.partition(" ")[0], text.replace(" ", ":")
    if not re.fullmatch(r"[\w-]{1,40}( [\w-]{1,80})?", text, re.ASCII):
        step(client, "orders/invalid", text, job)
    elif topic == "orders/new":
        step(client, f"$delayed/{timeout_s};id=order-{order};once/orders/closed", order, job)
    else:
        state = step(client, "orders/paid", text,
                     job | {"dedup-id": key, "delayed-cancel": f"order-{order}"})
        if state == "unknown":  # The payment may have overtaken its order.
            return False
        if state != "done":  # The name makes it one refund, however often the payment comes.
            name = hashlib.sha256(key.encode()).hexdigest()
            step(client, f"$delayed/0;id={name};once/payments/refund", text, job)
    return True


def main() -> None:
    address, timeout_s = sys.argv[1:]
    host, _, port = address.rpartition(":")
    jobs: queue.Queue[mqtt.MQTTMessage] = queue.Queue()
    client = Client()

    def subscribe(*_: object) -> None:
        client.subscribe([(name, 1) for name in FILTERS])

    client.on_connect = subscribe
    client.on_message = lambda _client, _userdata, message: jobs.put(message)
    client.on_disconnect = lambda *_: os._exit(1)
    client.connect(host, int(port))
    client.loop_start()
    while True:
        message = jobs.get()
        if message.qos == 0:  # Not a job. If it has a job-id, that is its publisher's.
            print(f"ignored a QoS 0 message on {message.topic}", file=sys.stderr)
            continue
        job_id = user_properties(message.properties).get("job-id")
        done = handle(client, message.topic, message.payload.decode(errors="replace"),
                      {"job-ack": job_id} if job_id else {}, int(timeout_s))
        client.acknowledge(message, SUCCESS if done else UNSPECIFIED_ERROR)


if __name__ == "__main__":
    main()
