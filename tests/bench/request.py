#!/usr/bin/env python3
"""Prints the median latency of POST /request, beside a request over MQTT that first subscribes to
its reply. Both use raw sockets and the same responder, and take turns. Also prints the latency of
POST /publish without and with 1,000 waiting calls. AVOCETD selects the binary."""
import json
import resource
import socket
import statistics
import time

import system_modules  # noqa: F401
import mqtt
from harness import Cluster
from testlib.calls import Caller, correlation_of, make_key, responder

TURNS, CALLS_PER_TURN, WAITING = 10, 50, 1000
BODY = {"topic": "door", "payload": "open", "response_topic": "replies/door", "timeout": 60}
PROPERTIES = b"\x08" + mqtt.text("replies/door") + b"\x09" + mqtt.text("0" * 32)


def timed_ms(work):
    start = time.perf_counter()
    work()
    return (time.perf_counter() - start) * 1000


def compare(node, key, device):
    client = mqtt.Client(node.mqtt, version=5)
    web = socket.create_connection((node.host, node.http), 60)
    body = json.dumps(BODY)
    headers = {**Caller(node, key).headers, "Host": node.host, "Content-Length": len(body)}
    request = "\r\n".join(["POST /api/v5/request HTTP/1.1",
                           *(f"{k}: {v}" for k, v in headers.items()), "", body]).encode()

    def answer():
        device.publish("replies/door", "opened", properties=correlation_of(device.message()))

    def over_http():
        web.sendall(request)
        answer()
        response = web.recv(4096)
        assert b"opened" in response, response

    def over_mqtt():
        client.subscribe("replies/door")
        client.publish("door", "open", properties=PROPERTIES)
        answer()
        assert client.message().payload == b"opened"

    http_ms, mqtt_ms = [], []
    for _ in range(TURNS):
        http_ms += [timed_ms(over_http) for _ in range(CALLS_PER_TURN)]
        for _ in range(CALLS_PER_TURN):
            mqtt_ms.append(timed_ms(over_mqtt))
            client.unsubscribe("replies/door")
    return statistics.median(http_ms), statistics.median(mqtt_ms)


def publish_ms(node, key):
    caller, message = Caller(node, key), {"topic": "other", "payload": ""}
    return statistics.median(timed_ms(lambda: caller.send(message, "/publish").result())
                             for _ in range(TURNS * CALLS_PER_TURN))


def main():
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    print("| Nodes | `/request` | MQTT | `/publish` | `/publish` while 1,000 calls wait |")
    print("|---|---|---|---|---|")
    for count in 1, 3:
        with Cluster(count) as cluster:
            node, far = cluster.followers() if count > 1 else cluster.nodes * 2
            key, device = make_key(node, "backend", role="publisher"), responder(far, "door")
            row = [*compare(node, key, device), publish_ms(node, key)]
            calls = [Caller(node, key).send(BODY) for _ in range(WAITING)]
            assert all(device.message() for _ in calls)
            row.append(publish_ms(node, key))
            print(f"| {count} |", *(f"{ms:.2f} ms |" for ms in row))


if __name__ == "__main__":
    main()
