#!/usr/bin/env python3
"""What operators' scripts do with EMQX 5's HTTP API, and nothing of Avocet's own:
it runs against either.

    emqx_script.py URL API_KEY API_SECRET PREFIX

Five clients are connected whose ids are PREFIX1 … PREFIX5."""
import base64
import json
import sys
import time
import urllib.error
import urllib.request
from urllib.parse import quote, urlencode

URL, KEY, SECRET, PREFIX = sys.argv[1:]


def call(method, path, body=None, **query):
    url = URL + "/api/v5" + path + ("?" + urlencode(query) if query else "")
    request = urllib.request.Request(url, method=method)
    pair = base64.b64encode(("%s:%s" % (KEY, SECRET)).encode()).decode()
    request.add_header("Authorization", "Basic " + pair)
    if body is not None:
        request.data = json.dumps(body).encode()
        request.add_header("Content-Type", "application/json")
    try:
        with urllib.request.urlopen(request) as answer:
            text = answer.read()
            return answer.status, json.loads(text) if text else None
    except urllib.error.HTTPError as e:
        return e.code, json.loads(e.read())


def expect(status, method, path, body=None, **query):
    got, answer = call(method, path, body, **query)
    allowed = status if isinstance(status, tuple) else (status,)
    assert got in allowed, "%s %s: %d %r" % (method, path, got, answer)
    return answer


def refused(status, code, method, path, body=None):
    answer = expect(status, method, path, body)
    assert answer["code"] == code, answer


def every(path, limit, **query):
    """All rows of a list, page by page."""
    rows, page = [], 1
    while True:
        answer = expect(200, "GET", path, page=page, limit=limit, **query)
        assert len(answer["data"]) <= limit
        rows += answer["data"]
        if not answer["meta"]["hasnext"]:
            return rows
        page += 1


def eventually(condition, what):
    for _ in range(100):
        if condition():
            return
        time.sleep(0.05)
    raise AssertionError(what)


def cluster():
    nodes = expect(200, "GET", "/nodes")
    assert nodes and all(n["node_status"] == "running" for n in nodes)
    for node in nodes:
        expect(200, "GET", "/nodes/%s/stats" % node["node"])
    assert len(expect(200, "GET", "/stats")) == len(nodes)
    total = expect(200, "GET", "/stats", aggregate="true")
    assert total["connections.count"] >= 5
    expect(200, "GET", "/metrics", aggregate="true")
    expect(200, "GET", "/monitor_current")


def clients():
    rows = every("/clients", 2, like_clientid=PREFIX)
    assert sorted(r["clientid"] for r in rows) == \
        [PREFIX + str(i) for i in range(1, 6)], rows
    seen, cursor = [], {}
    while True:
        answer = expect(200, "GET", "/clients_v2", limit=2,
                        like_clientid=PREFIX, **cursor)
        seen += [r["clientid"] for r in answer["data"]]
        if "cursor" not in answer["meta"]:
            break
        cursor = {"cursor": answer["meta"]["cursor"]}
    assert sorted(seen) == sorted(r["clientid"] for r in rows), seen

    one = "/clients/" + PREFIX + "1"
    assert expect(200, "GET", one)["connected"] is True
    expect(200, "POST", one + "/subscribe",
           {"topic": "script/news", "qos": 1, "nl": 0, "rap": 0, "rh": 0})
    eventually(lambda: [s["topic"] for s in expect(
        200, "GET", one + "/subscriptions")] == ["script/news"], "subscribed")
    found = expect(200, "GET", "/subscriptions", clientid=PREFIX + "1")
    assert found["data"][0]["qos"] == 1
    assert expect(200, "GET", "/topics/" + quote("script/news", safe=""))
    expect(204, "POST", one + "/unsubscribe", {"topic": "script/news"})

    expect(204, "DELETE", "/clients/" + PREFIX + "2")
    expect(204, "POST", "/clients/kickout/bulk", [PREFIX + "3"])
    eventually(lambda: call("GET", "/clients/" + PREFIX + "2")[0] == 404,
               "kicked")
    refused(404, "CLIENTID_NOT_FOUND", "GET", "/clients/" + PREFIX + "2")


def bans():
    ban = {"as": "clientid", "who": PREFIX + "4", "reason": "a script's",
           "until": "2099-01-01T00:00:00Z"}
    expect(200, "POST", "/banned", ban)
    refused(400, "ALREADY_EXISTS", "POST", "/banned", ban)
    row, = [b for b in every("/banned", 10) if b["who"] == ban["who"]]
    assert (row["as"], row["reason"]) == ("clientid", ban["reason"])
    eventually(lambda: call("GET", "/clients/" + PREFIX + "4")[0] == 404,
               "banned and gone")
    expect(204, "DELETE", "/banned/clientid/" + PREFIX + "4")
    refused(404, "NOT_FOUND", "DELETE", "/banned/clientid/" + PREFIX + "4")


def retained():
    topic = "script/kept"
    path = "/mqtt/retainer/message/" + quote(topic, safe="")
    expect((200, 202), "POST", "/publish",
           {"topic": topic, "payload": "aGk=", "payload_encoding": "base64",
            "qos": 1, "retain": True})
    eventually(lambda: call("GET", path)[0] == 200, "retained")
    assert base64.b64decode(expect(200, "GET", path)["payload"]) == b"hi"
    rows = every("/mqtt/retainer/messages", 1, topic="script/#")
    assert [r["topic"] for r in rows] == [topic]
    expect(204, "DELETE", path)
    eventually(lambda: call("GET", path)[0] == 404, "deleted")
    expect(204, "DELETE", "/mqtt/retainer/messages")


def delayed():
    for i in range(3):
        expect((200, 202), "POST", "/publish",
               {"topic": "$delayed/600/script/%d" % i, "payload": "x"})
    rows = {m["topic"]: m for m in every("/mqtt/delayed/messages", 2)}
    assert {"script/0", "script/1", "script/2"} <= set(rows)
    m = rows["script/0"]
    path = "/mqtt/delayed/messages/%s/%s" % (m["node"], m["msgid"])
    assert base64.b64decode(expect(200, "GET", path)["payload"]) == b"x"
    assert m["delayed_interval"] == 600
    expect(204, "DELETE", path)
    refused(404, "MESSAGE_ID_NOT_FOUND", "GET", path)
    for topic in "script/1", "script/2":
        expect(204, "DELETE",
               "/mqtt/delayed/messages/" + quote(topic, safe=""))
    left = {m["topic"] for m in every("/mqtt/delayed/messages", 100)}
    assert not left & set(rows), left


def publishing():
    answer = expect((200, 202), "POST", "/publish", {
        "topic": "script/none", "payload": "x", "qos": 1,
        "properties": {"user_properties": {"a": "b"}}})
    assert "id" in answer or answer["reason_code"] == 16
    answers = expect((200, 202), "POST", "/publish/bulk",
                     [{"topic": "script/none", "payload": str(i)}
                      for i in range(3)])
    assert len(answers) == 3
    expect(400, "POST", "/publish", {"topic": "script/+", "payload": "x"})


for part in (cluster, clients, bans, retained, delayed, publishing):
    part()
print("done")
