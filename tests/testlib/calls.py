"""Calls of POST /request that wait without a thread, and replies to them."""
import base64
import http.client
import json

import mqtt
from harness import PASSWORD

ADMIN = "admin", PASSWORD


class Caller:
    """One HTTP connection."""

    def __init__(self, node, user=ADMIN):
        self.connection = http.client.HTTPConnection(node.host, node.http, timeout=90)
        self.headers = {
            "Authorization": "Basic " + base64.b64encode(":".join(user).encode()).decode(),
            "Content-Type": "application/json"}
        self.close = self.connection.close

    def send(self, body, path="/request"):
        self.connection.request("POST", "/api/v5" + path, json.dumps(body).encode(), self.headers)
        return self

    def result(self):
        response = self.connection.getresponse()
        return response.status, json.load(response)


def make_key(node, name, **fields):
    status, key = node.api("/api/v5/api_key", "POST", {"name": name, **fields})
    assert status < 300, key
    return name, key["api_secret"]


def correlation_of(command):
    """The encoded Correlation Data property of a received command."""
    at = command.properties.index(b"\x09\x00\x20")
    return command.properties[at:at + 35]


def responder(node, topic_filter, qos=0, version=5, **options):
    client = mqtt.Client(node.mqtt, version=version, timeout=60, **options)
    client.subscribe(topic_filter, qos)
    return client
