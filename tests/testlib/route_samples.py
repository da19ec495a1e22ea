"""One object of each kind, and a valid request for each route of the HTTP API."""
import re
import urllib.parse

import mqtt
from harness import free_ports

GROUP = "/shared_groups/{subscription}"
USERS = "/authentication/{id}/users"
SOURCE = "/authorization/sources/built_in_database"
RULES = {"rules": [{"permission": "allow", "action": "all", "topic": "#"}]}
AUTHENTICATOR = {"mechanism": "password_based", "backend": "built_in_database"}
REQUEST = {"topic": "door", "payload": "open", "response_topic": "replies/door"}
MESSAGE = {"topic": "jobs", "payload": {"id": 42}, "qos": 1, "retain": True}
STREAM = {"name": "sample", "topic_filter": "jobs", "limits": {"max_shard_message_bytes": "1MiB"}}


class Samples:
    """`sink_url` must belong to a server of the test."""

    def __init__(self, node, sink_url):
        self.node = node
        self.client = None
        listener_port, member_port = free_ports(2)
        self.values = {
            "node": "1", "clientid": "sample", "topic": "jobs", "subscription": "$queue/jobs",
            "username": "sample", "name": "sample", "id": "password_based:built_in_database",
            "user_id": "sample", "kind": "users", "option": "max_queued_messages",
            "listener": "tcp:sample", "action": "restart", "as": "clientid", "who": "banned",
            "resource": "retained"}
        sink = {"type": "http", "filter": "jobs", "url": sink_url, "retry_max_ms": "30s"}
        self.creations = {
            "POST /users": {"username": "sample", "password": "first password"},
            "POST /api_key": {"name": "sample"},
            "PUT /tenants/{name}": {"users": ["sample"]},
            "POST /listeners": {"type": "tcp", "name": "sample",
                                "bind": f"127.0.0.1:{listener_port}"},
            "POST /trace": {"name": "sample", "type": "topic", "topic": "jobs"},
            f"POST {USERS}": {"user_id": "sample", "password": "x"},
            f"PUT {SOURCE}/rules/{{kind}}/{{name}}": RULES,
            "POST /banned": {"as": "clientid", "who": "banned"},
            f"PUT {GROUP}": {"ack_timeout_s": "1m", "fair": True},
            "POST /streams": STREAM,
            "PUT /sinks/{name}": sink,
            "POST /publish": MESSAGE,
            "PUT /mqtt/delayed/names/{name}": {**MESSAGE, "delay_s": "1h"}}
        self.bodies = {
            **self.creations,
            "POST /login": {"username": "sample", "password": "first password"},
            "POST /users/{username}/change_pwd": {"old_pwd": "first password",
                                                  "new_pwd": "second password"},
            "POST /cluster/members": {"id": 1, "address": f"127.0.0.1:{member_port}"},
            f"PATCH {GROUP}": {"max_deliveries": 10, "grace_s": None},
            "PUT /configs": {"max_queued_messages": 5000},
            "POST /clients/kickout/bulk": ["other"],
            "POST /clients/{clientid}/subscribe": {"topic": "a"},
            "POST /clients/{clientid}/subscribe/bulk": [{"topic": "b"}],
            "POST /clients/{clientid}/unsubscribe": {"topic": "a"},
            "POST /clients/{clientid}/unsubscribe/bulk": [{"topic": "b"}],
            "POST /authentication": AUTHENTICATOR,
            "PUT /authentication/{id}": AUTHENTICATOR,
            "POST /authentication/{id}/import_users": [{"user_id": "other", "password": "x"}],
            f"PUT {USERS}/{{user_id}}": {"password": "y"},
            "POST /authorization/sources": {"type": "built_in_database"},
            f"PUT {SOURCE}": {"type": "built_in_database"},
            f"POST {SOURCE}/import_rules": {"all": RULES["rules"]},
            f"POST {SOURCE}/rules/{{kind}}": [{"username": "other", **RULES}],
            "POST /publish/bulk": [MESSAGE],
            "POST /request": {**REQUEST, "timeout": "20ms"},
            "POST /plugin_api/emqx_sync_request/request": {
                "timeout": "20ms", "request": {**REQUEST, "request_id": "1"}},
            "POST /sinks/{name}/test": sink,
            "PUT /mqtt/delayed": {"max_delayed_messages": 1000},
            "PUT /mqtt/delayed/messages/{node}/{msgid}": {"delayed_remaining": "2h"},
            f"POST {GROUP}/move": {"to": "$share/other/jobs"},
            f"POST {GROUP}/seek": {"offset": "earliest"},
            "PUT /stream/{name}": STREAM}

    def path(self, pattern):
        return re.sub(r"{(\w+)}",
                      lambda name: urllib.parse.quote(self.values.get(name[1], "1"), safe=""),
                      pattern)

    def create(self):
        """Creates the objects that are missing."""
        self.close()
        self.client = mqtt.Client(self.node.mqtt, "sample", clean=False, expiry=600, timeout=60)
        self.client.subscribe("jobs", qos=1)
        self.node.api("/api/v5/shared_groups/%24share%2Fother%2Fjobs", "PUT", {})
        for route, body in self.creations.items():
            method, pattern = route.split()
            _, answer = self.node.api("/api/v5" + self.path(pattern), method, body)
        self.values["msgid"] = answer["msgid"]
        _, jobs = self.node.api("/api/v5" + self.path(GROUP + "/messages"))
        for job in jobs.get("data", [])[:1]:
            self.values["job"] = job["msgid"]

    def close(self):
        if self.client is not None:
            self.client.close()
