"""The works of breadth.py. Each interface does a work in the cheapest way that it offers.

A "dashboard" way makes the calls of that page. To add a feature, add its works to ALL."""
import json
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

import brokers
import keyload
from breadth_trial import Library, Step, Trial, Work, in_libraries, quoted
from brokers import mqtt
from keyload import KEY, in_bulk, over_http, over_mqtt, publish

PAYLOAD = json.dumps("x" * 62)
DAY_S = 86400
CALLS = 50
DELAYED, NAMES = "/mqtt/delayed/messages", "/mqtt/delayed/names/"
RETAINED = "/mqtt/retainer/messages"
USERS = "/authentication/password_based:built_in_database"
RULES = "/authorization/sources/built_in_database"
DASHBOARD_IDS = 240  # BATCH in admin/dashboard/pages/letters.js


def steps(*all_steps: Step) -> Step:
    return lambda t: [step(t) for step in all_steps]


def send(t: Trial, topic: str, payload: str = PAYLOAD, retain: bool = False,
         **properties: str) -> None:
    """Publishes for each key. An underscore in a property's name stands for a hyphen."""
    named = {name.replace("_", "-"): value for name, value in properties.items()}
    over_mqtt(t.nodes, publish(topic, payload.encode(), retain, named), t.keys)


def post(t: Trial, topic: str, **fields: object) -> None:
    in_bulk(t.nodes, {"topic": topic, "payload": PAYLOAD, "qos": 1, **fields}, t.keys)


def client_of(t: Trial, name: str = "", **options: Any) -> mqtt.Client:
    client = t.node.client(name or t.name, **options)
    t.stack.callback(client.close)
    return client


def receive(t: Trial, topic_filter: str, reason: int = 0) -> None:
    """Acknowledges all that one read of the socket has brought with one write."""
    client = client_of(t)
    assert client.subscribe(topic_filter, 1) == [1]
    left = t.size
    while left > 0:
        messages = [client.message(ack=False), *client.take_early(), *iter(client.take, None)]
        client.send(b"".join(mqtt.packet(mqtt.PUBACK, 0, message.id.to_bytes(2) + bytes([reason]))
                             for message in messages))
        left -= len(messages)


def apply(t: Trial, section: str, definitions: dict[str, object]) -> None:
    changes = t.ctl("definitions", "apply", "-", stdin=json.dumps({section: definitions}))
    assert len(changes) == t.size


# Jobs

def declare(**policy: object) -> Step:
    return lambda t: t.call(t.path, "PUT", {"declared": True, **policy})


def enqueue(t: Trial) -> None:
    send(t, t.topic)


def consume(t: Trial) -> None:
    receive(t, t.queue)


def is_full(t: Trial) -> bool:
    return bool(t.call(t.path)["unfinished"] == t.size)


def is_empty(t: Trial) -> bool:
    return bool(t.call(t.path)["unfinished"] == 0)


def prepare_backlog(t: Trial) -> None:
    if t.interface != "sink":
        steps(declare(), enqueue)(t)
        return
    port, = brokers.free_ports(1)
    server = t.stack.enter_context(subprocess.Popen(
        [sys.executable, brokers.HERE + "/sink_http_server.py", str(port), "/dev/null"],
        stdout=subprocess.PIPE))
    t.stack.callback(server.kill)
    assert server.stdout is not None and server.stdout.readline() == b"ready\n"
    sink = t.call("/sinks/" + t.name, "PUT", {"type": "http", "filter": t.topic,
                                              "url": f"http://127.0.0.1:{port}/",
                                              "batch_format": "lines"})
    t.path = "/shared_groups/" + quoted(sink["group"])
    t.call(f"/sinks/{t.name}/pause", "POST")
    enqueue(t)


def prepare_topics(**policy: object) -> Step:
    """A queue for all topics below the trial's."""
    def prepare(t: Trial) -> None:
        t.queue += "/+"
        t.path = "/shared_groups/" + quoted(t.queue)
        declare(**policy)(t)
    return prepare


def send_to_topics(t: Trial) -> None:
    send(t, f"{t.topic}/{KEY}")


def send_with_ids(t: Trial) -> None:
    send(t, t.topic, dedup_id=f"{t.name}-{KEY}")


def look_up(state: str) -> dict[str, Step]:
    def check(job: dict[str, object]) -> None:
        assert job["state"] == state, job

    def last(t: Trial) -> str:
        return f"{t.name}-{t.size - 1:08}"

    return {"HTTP": lambda t: check(t.call(f"{t.path}/job?id={last(t)}")),
            "avocetctl": lambda t: check(t.ctl("queues", "job", t.queue, last(t)))}


def start_responder(t: Trial) -> None:
    responder = Library("Python", "reply")
    responder.run(responder.start(t))


BACKLOG = steps(declare(), enqueue)
JOBS = [
    Work("jobs", "enqueue", 10_000, prepare=declare(), is_done=is_full, ways={
        "MQTT": enqueue, "HTTP": lambda t: post(t, t.topic), **in_libraries("enqueue")}),
    Work("jobs", "consume", 10_000, prepare=prepare_backlog, is_done=is_empty, ways={
        "MQTT": consume, "sink": lambda t: t.call(f"/sinks/{t.name}/resume", "POST"),
        **in_libraries("work"), **in_libraries("batch", ", in batches")}),
    Work("jobs", "deduplicate", 10_000, prepare=declare(), is_done=is_full, ways={
        "MQTT": steps(send_with_ids, send_with_ids),
        "HTTP": lambda t: [post(t, t.topic, dedup_id=f"{t.name}-{KEY}") for _ in range(2)]}),
    Work("jobs", "consume-by-key", 5000, {"MQTT": consume}, is_done=is_empty,
         prepare=steps(prepare_topics(ordered=True, fair=True), send_to_topics)),
    Work("jobs", "replace", 5000, is_done=is_full,
         prepare=steps(prepare_topics(latest_only=True), send_to_topics), ways={
             "MQTT": send_to_topics, "HTTP": lambda t: post(t, f"{t.topic}/{KEY}")}),
    Work("jobs", "list-jobs", 5000, prepare=BACKLOG, ways={
        "HTTP": lambda t: t.by_page(t.path + "/messages"),
        "avocetctl": lambda t: t.by_ctl("queues", "jobs", t.queue)}),
    Work("jobs", "purge", 10_000, prepare=BACKLOG, is_done=is_empty, ways={
        "HTTP": lambda t: t.call(t.path + "/drain", "POST"),
        "avocetctl": lambda t: t.ctl("queues", "purge", t.queue, "--yes")}),
    Work("jobs", "request", 1000, prepare=start_responder, ways={
        "HTTP": lambda t: over_http(t.nodes, "POST", "/request", {
            "topic": t.topic, "payload": PAYLOAD, "response_topic": "replies/" + KEY}, t.keys)}),
    # No index has a backlog's jobs, so the items of this search are all of them.
    Work("look-up", "find-waiting", 10_000, look_up("waiting"),
         prepare=steps(declare(), send_with_ids)),
    Work("look-up", "find-ended", 3000, look_up("done"), calls=CALLS,
         prepare=steps(declare(history=True), send_with_ids, consume, lambda t: t.wait(is_empty))),
]


# Job sets and results

def declare_follow_ups(t: Trial) -> None:
    t.call("/shared_groups/" + quoted("$queue/done/" + t.name), "PUT", {"declared": True})


def has_follow_up(t: Trial) -> bool:
    return bool(t.call("/shared_groups/" + quoted("$queue/done/" + t.name))["unfinished"] == 1)


def store_set(t: Trial) -> None:
    opening = publish(f"$delayed/{DAY_S};id={t.name};once/done/{t.name}", PAYLOAD.encode(),
                      properties={"job-set-size": str(t.size)})
    over_mqtt(t.nodes, opening, [0], connections=1)
    for index, keys in ("0", t.keys[:1]), (KEY, t.keys[1:]):  # 0 must not have leading zeros
        job = publish(t.topic, PAYLOAD.encode(), False, {"job-set": t.name, "job-set-index": index})
        over_mqtt(t.nodes, job, keys, connections=1)


def post_set(t: Trial) -> None:
    t.call(NAMES + t.name, "PUT", {"topic": "done/" + t.name, "payload": PAYLOAD,
                                   "delay_s": DAY_S, "job_set_size": t.size})
    for first in range(0, t.size, 100):
        t.call("/publish/bulk", "POST", [
            {"topic": t.topic, "payload": PAYLOAD, "qos": 1, "job_set": t.name,
             "job_set_index": index} for index in t.keys[first:first + 100]])


def cancel_set(t: Trial) -> None:
    over_mqtt(t.nodes, publish(f"$delayed/0;id={t.name}/done/{t.name}"), [0], connections=1)


def store_results(t: Trial) -> None:
    send(t, f"results/{t.name}/{KEY}", retain=True)


def has_results(t: Trial) -> bool:
    return is_empty(t) and bool(t.call(f"{RETAINED}?limit=1&topic=results/{t.name}/%2B")["data"])


SET_QUEUES = steps(declare(), declare_follow_ups)
SETS = [
    Work("sets", "store-set", 10_000, prepare=SET_QUEUES, is_done=is_full, ways={
        "MQTT": store_set, "HTTP": post_set, **in_libraries("set")}),
    Work("sets", "finish-set", 10_000, {"MQTT": consume}, prepare=steps(SET_QUEUES, store_set),
         is_done=has_follow_up),
    Work("sets", "cancel-set", 10_000, is_done=lambda t: has_follow_up(t) and is_empty(t),
         prepare=steps(SET_QUEUES, lambda t: (post_set if t.interface == "HTTP" else store_set)(t)),
         ways={"MQTT": cancel_set, "HTTP": lambda t: t.call(NAMES + t.name, "DELETE")}),
    Work("results", "keep-result", 2000, in_libraries("keep"), is_done=has_results,
         prepare=steps(declare(), lambda t: send(t, t.topic, dedup_id=f"{t.name}-{KEY}",
                                                 job_result_topic=f"results/{t.name}/{KEY}"))),
    Work("results", "read-result", 1000, prepare=store_results, ways={
        "HTTP": lambda t: over_http(t.nodes, "GET", "/mqtt/retainer/message/"
                                    + quoted(f"results/{t.name}/{KEY}"), None, t.keys),
        **in_libraries("result")}),
]


# Time-outs

def schedule(t: Trial, delay_s: int = DAY_S) -> None:
    """A name belongs to the login that sets it, so an HTTP trial sets its own."""
    if t.interface == "HTTP":
        post(t, t.topic, delay_s=delay_s, name=f"{t.name}-{KEY}")
    else:
        send(t, f"$delayed/{delay_s};id={t.name}-{KEY}/{t.topic}")


def pending(t: Trial) -> int:
    return int(t.call("/mqtt/delayed")["count"])


def has_none_pending(t: Trial) -> bool:
    return pending(t) == 0


def cancel_all(t: Trial) -> None:
    t.ctl("delayed", "cancel", "--topic", "orders/#", "--yes")


PENDING = steps(declare(), schedule)
TIMEOUTS = [
    Work("time-outs", "schedule", 5000, prepare=steps(declare(), cancel_all),
         is_done=lambda t: pending(t) == t.size,
         ways={"MQTT": schedule, "HTTP": schedule, **in_libraries("schedule")}),
    Work("time-outs", "fire", 5000, {"MQTT": lambda t: schedule(t, 1)}, prepare=declare(),
         is_done=is_full),
    Work("time-outs", "settle", 3000, prepare=PENDING, is_done=has_none_pending, ways={
        "MQTT": lambda t: send(t, t.topic, delayed_cancel=f"{t.name}-{KEY}",
                               dedup_id=f"{t.name}-{KEY}"),
        "HTTP": lambda t: post(t, t.topic, delayed_cancel=f"{t.name}-{KEY}",
                               dedup_id=f"{t.name}-{KEY}"),
        **in_libraries("settle")}),
    Work("time-outs", "cancel", 3000, prepare=PENDING, is_done=has_none_pending, ways={
        "MQTT": lambda t: send(t, f"$delayed/0;id={t.name}-{KEY}/{t.topic}", ""),
        "HTTP": lambda t: post(t, f"$delayed/0;id={t.name}-{KEY}/{t.topic}", payload=""),
        **in_libraries("cancel")}),
    Work("time-outs", "cancel-all", 5000, {"avocetctl": cancel_all}, prepare=PENDING,
         is_done=has_none_pending),
    Work("time-outs", "list-time-outs", 5000, fill=PENDING, ways={
        "HTTP, pages": lambda t: t.by_page(DELAYED), "HTTP, cursor": lambda t: t.by_cursor(DELAYED),
        "dashboard": lambda t: t.by_page(DELAYED, "&sort=due"),
        "avocetctl": lambda t: t.by_ctl("delayed", "list")}),
]


# Dead letters

def letters(t: Trial) -> int:
    return int(t.call(t.path)["dead_letters_stored"])


def reject_all(t: Trial) -> None:
    steps(declare(max_deliveries=1), enqueue)(t)
    receive(t, t.queue, reason=0x80)
    t.wait(lambda t: letters(t) == t.size)
    client_of(t).disconnect()  # it takes over the consumer's session


def change_found(t: Trial, method: str, action: str) -> None:
    path = t.path + "/dead_letters"
    ids = [row["id"] for row in t.by_cursor(path, f"&topic={t.topic}&payload=none", 10_000)]
    for first in range(0, len(ids), DASHBOARD_IDS):
        body = {"ids": ids[first:first + DASHBOARD_IDS], "ignore_missing": True}
        while t.call(path + action, method, body)["pending"]:
            body = {"ids": []}


LETTERS = [
    Work("letters", "replay", 2500, prepare=reject_all, is_done=is_full, ways={
        "HTTP": lambda t: t.call(t.path + "/dead_letters/replay", "POST", {}),
        "avocetctl --all": lambda t: t.ctl("dead-letters", "replay", t.queue, "--all"),
        "avocetctl --topic": lambda t: t.ctl("dead-letters", "replay", t.queue, "--topic", t.topic),
        "dashboard": lambda t: change_found(t, "POST", "/replay")}),
    Work("letters", "delete-found", 2500, prepare=reject_all, is_done=lambda t: letters(t) == 0,
         ways={"avocetctl": lambda t: t.ctl("dead-letters", "delete", t.queue, "--topic", t.topic,
                                            "--yes"),
               "dashboard": lambda t: change_found(t, "DELETE", "")}),
    Work("letters", "list-letters", 2500, prepare=reject_all, ways={
        "HTTP, pages": lambda t: t.by_page(t.path + "/dead_letters"),
        "HTTP, cursor": lambda t: t.by_cursor(t.path + "/dead_letters"),
        "avocetctl": lambda t: t.by_ctl("dead-letters", "list", t.queue)}),
]


# Sessions and subscriptions

def add_sessions(t: Trial) -> None:
    keyload.add_sessions(t.nodes, t.keys)


def first_page(path: str) -> Step:
    def read(t: Trial) -> None:
        assert t.call(path)["meta"]["count"] >= t.size
    return read


def subscribe_often(t: Trial) -> None:
    """A clean session is on another node than the one that lists its subscriptions."""
    is_clean = "clean" in t.interface
    node = t.nodes.leader() if is_clean else t.node
    client = node.client(t.name, expiry=0 if is_clean else DAY_S)
    t.stack.callback(client.close)
    for first in range(0, t.size, 100):
        topics = [f"devices/{key}" for key in t.keys[first:first + 100]]
        assert set(client.subscribe(topics, 1)) == {1}


def own_pages(t: Trial) -> None:
    t.by_page("/subscriptions", "&clientid=" + t.name)


SESSIONS = [
    Work("sessions", "first-page", 10_000, fill=add_sessions, calls=CALLS, ways={
        "HTTP, clients of a user": first_page("/clients?username=" + keyload.USER),
        "HTTP, subscriptions at QoS 1": first_page("/subscriptions?qos=1"),
        "dashboard, clients": first_page("/clients?with_count=true"),
        "dashboard, subscriptions": first_page("/subscriptions?with_count=true")}),
    Work("sessions", "list-sessions", 5000, fill=add_sessions, ways={
        "HTTP, cursor": lambda t: t.by_cursor("/clients_v2"),
        "HTTP, pages": lambda t: t.by_page("/clients"),
        "HTTP, subscriptions": lambda t: t.by_page("/subscriptions"),
        "avocetctl": lambda t: t.by_ctl("clients", "list")}),
    Work("sessions", "list-subscriptions", 7000, prepare=subscribe_often,
         options=["max_subscriptions 4000000"], ways={
             "HTTP, persistent": own_pages, "HTTP, clean": own_pages,
             "avocetctl": lambda t: t.by_ctl("subscriptions", "list", "clientid=" + t.name)}),
]


# Definitions

def declare_queues(t: Trial) -> None:
    over_http(t.nodes, "PUT", "/shared_groups/" + quoted(f"{t.queue}/{KEY}"), {"declared": True},
              t.keys)


def export_policies(t: Trial) -> None:
    assert len(t.ctl("definitions", "export")["policies"]) >= t.size


def rules_of(t: Trial) -> dict[str, object]:
    return {f"{t.name}-{key}": [{"permission": "allow", "action": "all", "topic": f"devices/{key}"}]
            for key in t.keys}


def users_of(t: Trial) -> list[dict[str, object]]:
    return [{"user_id": f"{t.name}-{key}", "password_hash": f"{key:064x}", "salt": "salt"}
            for key in t.keys]


def post_users(t: Trial) -> None:
    assert t.call(USERS + "/import_users?type=hash", "POST", users_of(t))["total"] == t.size


DEFINITIONS = [
    Work("definitions", "declare", 1000, ways={
        "HTTP": declare_queues,
        "avocetctl": lambda t: apply(t, "policies", {f"{t.queue}/{key}": {"declared": True}
                                                     for key in t.keys})}),
    Work("definitions", "list-queues", 1000, fill=declare_queues, ways={
        "HTTP": lambda t: t.by_page("/shared_groups"),
        "dashboard": lambda t: t.by_page("/shared_groups", "&sort=subscription&trend=true"),
        "avocetctl": lambda t: t.by_ctl("queues", "list")}),
    Work("definitions", "list-policies", 1000, fill=declare_queues, ways={
        "HTTP": lambda t: t.by_page("/shared_policies"), "avocetctl": export_policies}),
    Work("access", "store-rules", 1000, ways={
        "import": lambda t: t.call(RULES + "/import_rules", "POST", {
            "users": [{"username": name, "rules": rules} for name, rules in rules_of(t).items()]}),
        "avocetctl": lambda t: apply(t, "rules", {"user:" + name: rules
                                                  for name, rules in rules_of(t).items()})}),
    Work("access", "import-users", 2000, ways={
        "HTTP": post_users,
        "import": lambda t: t.ctl("import", "emqx-users", "-", stdin=json.dumps(users_of(t)))}),
    Work("access", "list-users", 2000, fill=post_users, ways={
        "HTTP": lambda t: t.by_page(USERS + "/users"),
        "avocetctl": lambda t: t.by_ctl("logins", "list")}),
]


# Retained messages and streams

def retain(t: Trial) -> None:
    send(t, f"{t.topic}/{KEY}", retain=True)


def retained(t: Trial) -> int:
    return int(t.call(RETAINED + "?limit=1")["meta"]["count"])


def clear_retained(t: Trial) -> None:
    if retained(t) > 0:
        t.ctl("retained", "delete", "orders/#", "--yes")


def write_mosquitto_db(t: Trial) -> None:
    if t.interface != "import":
        return
    folder = t.stack.enter_context(tempfile.TemporaryDirectory(prefix="avocet-bench-"))
    pathlib.Path(folder).chmod(0o777)  # Mosquitto gives up root's permissions
    t.file = folder + "/mosquitto.db"
    lines = ["persistence true", f"persistence_location {folder}/"]
    with brokers.Broker("mosquitto", core="", options=lambda _: lines) as mosquitto:
        client = mqtt.Client(mosquitto.port, timeout=60)
        for key in t.keys:
            client.publish(f"{t.topic}/{key:08}", PAYLOAD, int(key == t.size - 1), retain=True)
        client.close()


def fill_stream(t: Trial) -> None:
    t.call("/streams", "POST", {"name": "orders", "topic_filter": "orders/#"})
    enqueue(t)


MESSAGES = [
    Work("retained", "retain", 5000, prepare=steps(clear_retained, write_mosquitto_db),
         is_done=lambda t: retained(t) == t.size, ways={
             "MQTT": retain, "HTTP": lambda t: post(t, f"{t.topic}/{KEY}", retain=True),
             "import": lambda t: t.ctl("import", "mosquitto-db", t.file)}),
    Work("retained", "list-retained", 5000, fill=retain, ways={
        "MQTT": lambda t: receive(t, "orders/#"), "HTTP": lambda t: t.by_page(RETAINED),
        "avocetctl": lambda t: t.by_ctl("retained", "list")}),
    Work("retained", "clear", 5000, prepare=retain, is_done=lambda t: retained(t) == 0, ways={
        "MQTT": lambda t: send(t, f"{t.topic}/{KEY}", "", retain=True),
        "avocetctl": clear_retained}),
    Work("streams", "read-stream", 5000, fill=fill_stream, ways={
        "MQTT": lambda t: receive(t, "$stream/orders;offset=earliest"),
        "HTTP": lambda t: t.by_cursor("/stream/orders/messages", "&offset=earliest")}),
]

ALL = [*JOBS, *SETS, *TIMEOUTS, *LETTERS, *SESSIONS, *DEFINITIONS, *MESSAGES]
