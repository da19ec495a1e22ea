"""One sample of everything that a broker stores.

populate() writes it to a node of a release. stored_checks.py reads it back from any later
version. Both cover the parts that the release's feature level has. The files in
tests/deploy/fixtures hold the same sample, so extend it only for a new level, together with a new
set of fixtures."""
import contextlib
import json
import os
import pathlib
import struct
import subprocess
import time
import urllib.parse

import harness
import mqtt
from testlib import bridge_case
from testlib.step_case import pairs, step, user_properties
from testlib.uplink import ScriptedBroker

OPTIONS = ["user_database true"]
FOREVER = 0xFFFFFFFF
YEAR_2090 = 3786912000
QUEUED = 40
GROUP = "$share/workers/jobs"
RETAINED = {"state/small": b"on", "state/binary": bytes(range(256)), "state/large": b"ab" * 40000}
PROPERTIES = b"\x03" + mqtt.text("text/plain") + b"\x26" + mqtt.text("unit") + mqtt.text("°C")
SUBSCRIPTION_ID = b"\x0b\x07"
RETRIED_PACKET_ID = 77
QUEUE_HEAD = 64  # messages of a queue in memory; the rest is on disk
ON_DISK = [b"sample %d" % i for i in range(400)]
ON_DISK_FIRST = 300  # in the fixtures' checkpoint; the others are in the Raft log only
DISK_GROUP = "$share/historians/samples"
LETTER_GROUP = "$share/mailers/mail"
CRON, CRON_ZONE = "30 6 * * MON", "Asia/Kathmandu"
SINK_MESSAGES = 100
SINK_SECRET = "sample-signing-secret"
STREAM = "$stream/events;offset=earliest"
STREAM_READ = 10  # by the stored reader
RETRY_GROUP, KEY_GROUP = "$queue/retries", "$queue/keys/#"
BLOCKED = 300  # jobs in each of those groups
WAITING_QUEUE, WAITING_GROUP = "$queue/waiting/+", "$share/reminders/remind"
FAIR_GROUP, FAILED_GROUP = "$queue/fair/+", "$queue/charges"
MOVED_QUEUE, SUCCESSOR, DELETED_QUEUE = "$queue/moved/+", "$queue/moved/#", "$queue/deleted"
TEAM_QUEUE, TRACED_QUEUE = "$queue/market/renewed", "$queue/traced"
SWITCHED_GROUP, RELEASED_QUEUE = "$share/switched/switch", "$queue/released"
DEPOT_QUEUE, PRICED_QUEUE = "$queue/depot/picks", "$queue/priced"
DOWNLINK_QUEUE, DOWNLINK_SUCCESSOR = "$queue/downlink/#", "$queue/downlink/+"
KEPT_QUEUE, LIMITED_QUEUE = "$queue/kept", "$queue/limited"
OVERDUE_QUEUE, ASKED_QUEUE = "$queue/overdue", "$queue/asked"
STORY_QUEUE, LOST_QUEUE, PROGRESS_QUEUE = "$queue/stories", "$queue/lost", "$queue/progress"
STORIES = 100  # paid orders, of which the last ones wait on disk
PRICE = 19.99
TRACE = "\n".join("at frame %d" % i for i in range(100))
# The history and deduplication keys expire. So from level 3 on, a fixture is written at this UNIX
# time, and is read half an hour later, while an undeclared queue of 0.4.0 still waits.
FIXTURE_TIME = 1798416000


def set_clock(node, unix_time):
    """From its next start on, the node's wall clock runs as if it were this time now."""
    offset = pathlib.Path(node.dir, "clock")
    offset.write_bytes(struct.pack("q", int((unix_time - time.time()) * 1000)))
    library = pathlib.Path(harness.AVOCETD).resolve().parents[1] / "tests/libwrong_clock.so"
    assert library.exists(), library
    node.env.update(LD_PRELOAD=str(library), WRONG_CLOCK=str(offset))


def control(node, *words, stdin=""):
    """Runs the avocetctl of the node's own version, and returns its output."""
    program = pathlib.Path(node.program or harness.AVOCETD).with_name("avocetctl")
    env = dict(os.environ, AVOCET_ADMIN_PASSWORD=harness.PASSWORD,
               AVOCET_URL="http://%s:%d" % (node.host, node.http))
    done = subprocess.run([program, *words], input=stdin, env=env, text=True, timeout=60,
                          capture_output=True)
    assert done.returncode == 0, done
    return done.stdout


def call(node, method, path, body=None):
    status, answer = node.api("/api/v5/" + path, method, body)
    assert status in (200, 202, 204), (path, status, answer)
    return answer


def cluster_counter(node, name):
    return sum(row[name] for row in call(node, "GET", "metrics"))


def group_path(group):
    return "shared_groups/" + urllib.parse.quote(group, safe="")


def persistent(node, client_id, **options):
    return mqtt.Client(node.mqtt, client_id, clean=False, version=5, expiry=FOREVER, **options)


def payloads(prefix, count=QUEUED):
    return [b"%s %d" % (prefix, i) for i in range(count)]


def publish_all(node, topic, messages, qos=1, **options):
    publisher = mqtt.Client(node.mqtt, "publisher", version=5)
    for payload in messages:
        assert publisher.publish(topic, payload, qos, **options).reason in (0, 0x10)
    publisher.disconnect()


def retained_text(node, topic):
    reader = mqtt.Client(node.mqtt, version=5)
    reader.subscribe(topic, 1)
    text = reader.message().payload.decode()
    reader.disconnect()
    return text


def reject_next(client):
    rejection = client.message(ack=False).id.to_bytes(2, "big") + b"\x80"
    client.send(mqtt.packet(mqtt.PUBACK, 0, rejection))


def populate_access(node):
    control(node, "logins", "add", "alice", stdin="alice-password\n")
    control(node, "rules", "set", "all", "allow all #")
    control(node, "rules", "set", "username=alice", "deny all private/#")
    control(node, "users", "add", "auditor", "role=viewer", stdin="auditor-password-1\n")
    control(node, "keys", "add", "monitoring", "role=viewer")
    control(node, "ban", "add", "clientid=banned-device")
    control(node, "config", "set", "max_delayed_messages=4321")


def populate_sessions(node):
    old_protocol = mqtt.Client(node.mqtt, "absent-v3", clean=False)
    old_protocol.subscribe("readings/+", 1)
    old_protocol.disconnect()
    new_protocol = persistent(node, "absent-v5")
    new_protocol.subscribe("readings/#", 2, properties=SUBSCRIPTION_ID)
    new_protocol.disconnect()
    publish_all(node, "readings/a", payloads(b"reading"), 2, properties=PROPERTIES)

    will = {"topic": "due/will", "payload": "gone", "qos": 1, "delay": 0x7FFFFFFF}
    persistent(node, "testator", will=will).close()


def populate_in_flight(node):
    """Leaves a QoS 2 exchange open at each of its stages."""
    receiver = persistent(node, "receiver", receive_max=2)
    receiver.subscribe("orders", 2)
    publish_all(node, "orders", payloads(b"order", 4), 2)
    first, _ = receiver.expect(mqtt.PUBLISH), receiver.expect(mqtt.PUBLISH)
    receiver.ack(mqtt.PUBREC, first.id)
    receiver.expect(mqtt.PUBREL)
    receiver.disconnect()

    sender = persistent(node, "sender")
    sender.publish("orders", b"unreleased", 2, wait=False, id=RETRIED_PACKET_ID)
    sender.expect(mqtt.PUBREC)
    sender.disconnect()


def populate_groups(node):
    control(node, "groups", "set", GROUP, "strategy=least_inflight", "max_deliveries=5",
            "dead_letter=failed/jobs")
    publish_all(node, "jobs", payloads(b"job"))

    member = persistent(node, "member", receive_max=1)
    member.subscribe("$share/billing/invoices", 2)
    publish_all(node, "invoices", payloads(b"invoice", 3), 2)
    member.expect(mqtt.PUBLISH)
    member.disconnect()


def populate_retained_and_delayed(node):
    for topic, payload in RETAINED.items():
        publish_all(node, topic, [payload], retain=True)
    publish_all(node, "state/deleted", [b"x", b""], retain=True)
    publish_all(node, "$delayed/%d/due/plain" % YEAR_2090, [b"plain"])
    publish_all(node, "$delayed/%d;id=order-42/due/named" % YEAR_2090, [b"named"])
    publish_all(node, "$delayed/%d;every=3600/due/repeated" % YEAR_2090, [b"repeated"])


def populate_backlog_on_disk(node):
    control(node, "config", "set", "max_queue_head_messages=%d" % QUEUE_HEAD)
    control(node, "groups", "set", DISK_GROUP, "strategy=round_robin")
    historian = persistent(node, "historian")
    historian.subscribe("samples", 1)
    historian.disconnect()
    publish_all(node, "samples", ON_DISK[:ON_DISK_FIRST], properties=PROPERTIES)
    harness.wait_until(
        lambda: cluster_counter(node, "backlog.written") >= 2 * (ON_DISK_FIRST - QUEUE_HEAD), 20,
        "the backlogs are on disk")


def extend_backlog_on_disk(node):
    publish_all(node, "samples", ON_DISK[ON_DISK_FIRST:], properties=PROPERTIES)


def populate_dead_letters(node):
    # The longest retention, so that the fixtures do not expire.
    control(node, "groups", "set", LETTER_GROUP, "dead_letter_max_age_s=%d" % FOREVER)
    mailer = mqtt.Client(node.mqtt, "mailer", version=5)
    mailer.subscribe(LETTER_GROUP, 1)
    publish_all(node, "mail", payloads(b"mail", 3), properties=PROPERTIES)
    for _ in range(3):
        reject_next(mailer)
    harness.wait_until(
        lambda: call(node, "GET", group_path(LETTER_GROUP))["dead_letters_stored"] == 3, 20,
        "the dead letters are stored")
    mailer.disconnect()


def populate_cron(node):
    properties = (b"\x26" + mqtt.text("delayed-cron") + mqtt.text(CRON) +
                  b"\x26" + mqtt.text("delayed-timezone") + mqtt.text(CRON_ZONE))
    publish_all(node, "$delayed/%d/cron/weekly" % YEAR_2090, [b"report"], properties=properties)


def populate_sink(node):
    """The sink is paused, so it never connects to the port that it stores."""
    call(node, "PUT", "sinks/export",
         {"type": "http", "filter": "exports/#", "url": "http://127.0.0.1:%d/in" % node.http,
          "hmac_secret": SINK_SECRET, "ordered": True, "paused": True, "timeout_s": 60})
    publish_all(node, "exports/a", payloads(b"export", SINK_MESSAGES))


def populate_stream(node):
    control(node, "streams", "create", "events", "events/#")
    control(node, "rules", "set", "all", "allow all #", "allow subscribe $stream/#")
    events = payloads(b"event")
    publish_all(node, "events/a", events[:STREAM_READ])
    reader = persistent(node, "event-reader")
    reader.subscribe(STREAM, 1)
    assert [reader.message().payload for _ in range(STREAM_READ)] == events[:STREAM_READ]
    reader.disconnect()
    node.wait_offline("event-reader", 20)
    publish_all(node, "events/a", events[STREAM_READ:])


def pay(node, order):
    return call(node, "POST", "publish", {"topic": "shop/paid", "payload": order, "qos": 1,
                                          "dedup_id": "pay-" + order, "delayed_cancel": order})


def populate_orders(node):
    """Time-outs with a history, and a payment with a deduplication key."""
    control(node, "config", "set", "duplicate_window=86400")
    control(node, "groups", "set", "$queue/shop/paid", "declared=true")
    for order in ("checkpointed", "logged", "open"):
        call(node, "PUT", "mqtt/delayed/names/" + order,
             {"topic": "shop/close", "payload": order, "delay_s": 86400})
    pay(node, "checkpointed")


def pay_another_order(node):
    pay(node, "logged")


def populate_blocked(node, group, topic, rejected):
    """Publishes jobs, of which the first ones fail, until the group has a side lane."""
    worker = mqtt.Client(node.mqtt, "failing", version=5)
    worker.subscribe(group, 1)
    shelved = cluster_counter(node, "backlog.shelved")
    publish_all(node, topic, payloads(b"blocked", BLOCKED))
    for _ in range(rejected):
        reject_next(worker)
    harness.wait_until(lambda: call(node, "GET", group_path(group))["retrying"] == rejected and
                       cluster_counter(node, "backlog.shelved") > shelved, 20, "a side lane")
    worker.disconnect()


def populate_side_lanes(node):
    retry = ["on_reject=retry", "retry_min_s=86400", "retry_max_s=86400"]
    control(node, "groups", "set", RETRY_GROUP, *retry)
    populate_blocked(node, RETRY_GROUP, "retries", BLOCKED)
    control(node, "groups", "set", KEY_GROUP, "strategy=hash_topic", "ordered=true", "prefetch=1",
            *retry)
    populate_blocked(node, KEY_GROUP, "keys/hot", 1)


def populate_waiting_groups(node):
    """Undeclared groups whose last member has left."""
    worker = mqtt.Client(node.mqtt, "departed", version=5)
    worker.subscribe([WAITING_QUEUE, WAITING_GROUP], 1)
    worker.disconnect()
    harness.wait_until(lambda: node.api("/api/v5/clients/departed")[0] == 404, 20, "it has left")
    publish_all(node, "waiting/a", payloads(b"waiting", ON_DISK_FIRST))
    publish_all(node, "$delayed/1/remind", [b"reminder"])


def team_member(node, username):
    return mqtt.Client(node.mqtt, version=5, username=username, password=username + "-password")


def populate_ended_names(node):
    """One name for each kind of end, in a tenant that shares its names."""
    for username in ("seller", "cashier"):
        control(node, "logins", "add", username, stdin=username + "-password\n")
    control(node, "tenants", "set", "market", "users=seller,cashier", "shared_names=true",
            "max_sessions=77")
    seller = team_member(node, "seller")
    seller.subscribe("market/close", 1)
    for name in ("settled", "logged", "pending", "cancelled"):
        assert step(seller, "$delayed/1d;id=sale-%s;once/market/close" % name).reason == 0
    assert step(seller, "$delayed/0;id=sale-cancelled/market/close", "").reason == 0
    assert step(seller, "$delayed/1;id=sale-fired;once/market/close").reason == 0
    assert seller.message()
    seller.disconnect()
    control(node, "groups", "set", "$queue/market/paid", "tenant=market")
    assert settle(node, "settled", "first").reason == 0


def settle(node, name, key):
    cashier = team_member(node, "cashier")
    answer = step(cashier, "market/paid", name, dedup_id=key, delayed_cancel="sale-" + name)
    cashier.disconnect()
    return answer


def settle_another_name(node):
    assert settle(node, "logged", "first").reason == 0


def populate_job_requests(node):
    """A job that its worker has failed with a text, and a backlog whose keys take turns."""
    control(node, "groups", "set", FAILED_GROUP, "job_properties=true")
    worker = mqtt.Client(node.mqtt, "charger", version=5)
    worker.subscribe(FAILED_GROUP, 1, properties=pairs(job_concurrency=1))
    publish_all(node, "charges", [b"charge"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    assert step(worker, "$job/fail/" + job_id, "card declined").reason == 0
    worker.disconnect()

    control(node, "groups", "set", FAIR_GROUP, "fair=true", "prefetch=1")
    publish_all(node, "fair/large", payloads(b"large"))
    publish_all(node, "fair/small", [b"small"])


def populate_misaddressed(node):
    publisher = mqtt.Client(node.mqtt, "careless")
    publisher.publish("$delayed/soon/typo", "misaddressed", 1)
    publisher.disconnect()


def populate_rotated_key(node):
    """The node chooses the secrets, so a retained message carries them to the checks."""
    keys = [json.loads(control(node, "--json", "keys", *words))
            for words in (("add", "scraper", "role=monitor"), ("rotate", "scraper"))]
    publish_all(node, "sample/secrets", [" ".join(key["api_secret"] for key in keys)], retain=True)


def leave_queue(node, queue, topic):
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(queue, 1)
    worker.disconnect()
    harness.wait_until(lambda: call(node, "GET", group_path(queue))["member_count"] == 0, 20,
                       "the worker has left")
    publish_all(node, topic, payloads(b"left"))


def populate_move(node):
    """A move that waits for room in the successor."""
    leave_queue(node, MOVED_QUEUE, "moved/a")
    control(node, "groups", "set", SUCCESSOR, "max_messages=10")
    call(node, "POST", group_path(MOVED_QUEUE) + "/move", {"to": SUCCESSOR})


def delete_queue(node):
    leave_queue(node, DELETED_QUEUE, "deleted")
    control(node, "groups", "delete", DELETED_QUEUE)


def renew(client, month):
    return step(client, "market/renewed", month, dedup_id=month, delayed_cancel="plan")


def populate_reused_name(node):
    """A pending time-out with two earlier payments, whose queue has joined a consumer's tenant."""
    control(node, "groups", "set", TEAM_QUEUE, "declared=true")
    seller = team_member(node, "seller")
    seller.subscribe(TEAM_QUEUE, 1)
    seller.unsubscribe(TEAM_QUEUE)
    reuse = ";once=false" if call(node, "GET", "cluster")["level"] >= 10 else ""
    for month in ("january", "february", None):
        assert step(seller, f"$delayed/1d;id=plan{reuse}/market/close").reason == 0
        assert not month or renew(seller, month).reason == 0
    seller.disconnect()


def bridges(node):
    return node.api("/api/v5/bridges")[1].get("data", [])


@contextlib.contextmanager
def bridge_to(node, remote, lines=None):
    """The bridge keeps its backlog when it is removed afterwards."""
    cluster, options = node.cluster, node.cluster.options
    lines = lines or bridge_case.bridge(remote.port, bridge_case.V5, "topic uplink/# out 1")
    with contextlib.closing(remote):
        for each in cluster.nodes:
            bridge_case.reload(each, options + lines)
        harness.wait_until(lambda: any(row["connected"] for row in bridges(node)), 60, "the bridge")
        yield remote
        for each in cluster.nodes:
            bridge_case.reload(each, options)


def populate_bridge(node):
    """A blocked topic on disk, and a dead letter."""
    reasons = {"uplink/full": 0x97, "uplink/invalid": 0x99}
    with bridge_to(node, ScriptedBroker(lambda message: reasons[message.topic])):
        publish_all(node, "uplink/full", payloads(b"held", 100))
        publish_all(node, "uplink/invalid", [b"invalid"])
        wanted = {"blocked_topics": 1, "dead_letters": 1}
        harness.wait_until(lambda: wanted.items() <= bridge_case.status(node).items(), 60, wanted)


def populate_login(node):
    login = call(node, "POST", "login", {"username": "auditor", "password": "auditor-password-1"})
    publish_all(node, "sample/token", [login["token"]], retain=True)


def worker_with_token(node):
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(TRACED_QUEUE, 1, properties=pairs(job_properties="true", job_token="t" * 16))
    return worker


def populate_trace_and_claim(node):
    """A job that failed with a stack trace, and one whose worker has just lost its connection."""
    worker = worker_with_token(node)
    publish_all(node, "traced", [b"failed"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    assert step(worker, "$job/fail/" + job_id, TRACE).reason == 0
    publish_all(node, "traced", [b"claimed"])
    assert worker.message(ack=False)
    worker.close()


def populate_tenant_topics(node):
    """A declared queue that has joined its consumer's tenant, because that has its topic."""
    control(node, "logins", "add", "picker", stdin="picker-password\n")
    control(node, "tenants", "set", "depot", "users=picker", "topics=depot/#")
    control(node, "groups", "set", DEPOT_QUEUE, "declared=true")
    picker = team_member(node, "picker")
    picker.subscribe(DEPOT_QUEUE, 1)
    picker.unsubscribe(DEPOT_QUEUE)
    picker.disconnect()
    publish_all(node, "depot/picks", payloads(b"pick"))


def populate_incoming(node):
    """Messages that a bridge has stored for a full queue, which is then moved."""
    control(node, "groups", "set", DOWNLINK_QUEUE, "max_messages=10")
    remote = ScriptedBroker()
    with bridge_to(node, remote, ["connection wan", f"address 127.0.0.1:{remote.port}",
                                  "remote_clientid wan", "topic downlink/# in 1"]):
        harness.wait_until(lambda: remote.filters, 60, "the bridge subscribes")
        for payload in payloads(b"down"):
            remote.connection.publish("downlink/a", payload, 1, wait=False)
        harness.wait_until(
            lambda: any(row["incoming_backlog"] == QUEUED - 10 for row in bridges(node)), 60,
            "the bridge stores the rest")
    control(node, "groups", "set", DOWNLINK_SUCCESSOR, "max_messages=10")
    control(node, "groups", "move", DOWNLINK_QUEUE, DOWNLINK_SUCCESSOR, "--undeclare")


def switch_to_durable(node):
    """A group becomes durable while its consumer holds a message."""
    consumer = mqtt.Client(node.mqtt, version=5, receive_max=1)
    consumer.subscribe(SWITCHED_GROUP, 1)
    publish_all(node, "switch", payloads(b"switched"))
    assert consumer.message(ack=False)
    control(node, "groups", "set", "$share/switched", "durable=true")
    harness.wait_until(
        lambda: call(node, "GET", group_path(SWITCHED_GROUP))["unfinished"] == QUEUED, 20,
        "the group has stored its messages")
    consumer.close()


def release_job(node):
    """A job that its worker returns without having started it."""
    control(node, "groups", "set", RELEASED_QUEUE, "job_properties=true")
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(RELEASED_QUEUE, 1)
    publish_all(node, "released", [b"released"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    worker.unsubscribe(RELEASED_QUEUE)
    assert step(worker, "$job/retry/" + job_id, "", job_started="false").reason == 0
    worker.disconnect()


def pay_price(node):
    return call(node, "POST", "publish", {"topic": "priced", "payload": {"amount": PRICE}, "qos": 1,
                                          "dedup_id": "price", "delayed_cancel": "priced"})


def pay_with_decimal(node):
    """A payment that is remembered by another text than its payload."""
    control(node, "groups", "set", PRICED_QUEUE, "declared=true")
    call(node, "PUT", "mqtt/delayed/names/priced",
         {"topic": "shop/close", "payload": "priced", "delay_s": 86400})
    pay_price(node)


def populate_group_rule(node):
    control(node, "logins", "add", "watcher", stdin="watcher-password\n")
    control(node, "rules", "set", "username=watcher", "deny subscribe " + KEPT_QUEUE)


def populate_kept_end(node):
    """A queue whose jobs wait for longer than its new policy says."""
    leave_queue(node, KEPT_QUEUE, "kept")
    control(node, "groups", "set", KEPT_QUEUE, "declared=false", "linger_s=1")


def populate_limit_request(node):
    """A stored subscription that asks for max_deliveries in each job."""
    control(node, "groups", "set", LIMITED_QUEUE, "max_deliveries=7")
    worker = persistent(node, "limited")
    worker.subscribe(LIMITED_QUEUE, 1,
                     properties=pairs(job_properties="true", job_max_deliveries="true"))
    worker.disconnect()
    node.wait_offline("limited", 20)
    publish_all(node, "limited", [b"limited"])


def populate_due_letter(node):
    """The dead letter of a time-out. A retained message carries its due time to the checks."""
    control(node, "groups", "set", OVERDUE_QUEUE, "job_properties=true",
            "dead_letter_max_age_s=%d" % FOREVER)
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(OVERDUE_QUEUE, 1)
    publish_all(node, "$delayed/1/overdue", [b"overdue"])
    job = user_properties(worker.message(ack=False))
    assert step(worker, "$job/fail/" + job["job-id"], "too late").reason == 0
    worker.disconnect()
    publish_all(node, "sample/due", [job["job-due"]], retain=True)


def let_request_expire(node):
    """A command whose log entry has a deadline."""
    control(node, "groups", "set", ASKED_QUEUE, "declared=true")
    status, answer = node.api("/api/v5/request", "POST", {
        "topic": "asked", "payload": "expired", "response_topic": "replies/asked", "timeout": "2s"})
    assert status == 504, answer
    publish_all(node, "asked", [b"lasting"])


def populate_stories(node):
    """Payments that carry their orders' names. The first order was moved, and its job failed."""
    control(node, "groups", "set", STORY_QUEUE, "job_properties=true")
    shop = mqtt.Client(node.mqtt, version=5)
    for number, payload in enumerate(payloads(b"story", STORIES)):
        assert step(shop, "$delayed/1d;id=story-%d/shop/close" % number).reason == 0
        if number == 0:
            rows = call(node, "GET", "mqtt/delayed/messages?delayed_id=story-0")["data"]
            control(node, "delayed", "move", rows[0]["msgid"], "+2d")
        assert step(shop, "stories", payload, dedup_id="story-%d" % number,
                    delayed_cancel="story-%d" % number).reason == 0
        if number == 0:
            shop.subscribe(STORY_QUEUE, 1)
            job_id = user_properties(shop.message(ack=False))["job-id"]
            assert step(shop, "$job/fail/" + job_id, "out of stock").reason == 0
            shop.unsubscribe(STORY_QUEUE)
    shop.disconnect()


def populate_lost_job(node):
    """A job that was lost with its consumer's connection so often that it yields."""
    control(node, "groups", "set", LOST_QUEUE, "max_deliveries=0")
    publish_all(node, "lost", [b"crashes"])
    for _ in range(3):
        worker = mqtt.Client(node.mqtt, version=5)
        worker.subscribe(LOST_QUEUE, 1)
        assert worker.message(ack=False)
        worker.close()
        harness.wait_until(lambda: call(node, "GET", group_path(LOST_QUEUE))["member_count"] == 0,
                           20, "the worker has left")


def report_progress(node):
    """A step that checks its job, and leaves it unfinished."""
    control(node, "groups", "set", PROGRESS_QUEUE, "job_properties=true")
    worker = mqtt.Client(node.mqtt, version=5)
    worker.subscribe(PROGRESS_QUEUE, 1)
    publish_all(node, "progress", [b"running"])
    job_id = user_properties(worker.message(ack=False))["job-id"]
    answer = step(worker, "sample/progress", "half", retain=True, if_job_unfinished=job_id)
    assert answer.reason in (0, 0x10), answer
    worker.close()


# By the feature level that they need. The fixtures hold the last steps in the Raft log only.
FIRST_STEPS = {
    1: [populate_access, populate_sessions, populate_retained_and_delayed, populate_groups],
    2: [populate_backlog_on_disk, populate_dead_letters, populate_cron, populate_sink],
    3: [populate_stream, populate_orders, populate_side_lanes],
    4: [populate_waiting_groups, populate_ended_names, populate_job_requests,
        populate_misaddressed, populate_rotated_key],
    5: [populate_move, populate_reused_name, populate_bridge, populate_login,
        populate_trace_and_claim],
    6: [populate_tenant_topics, populate_incoming],
    7: [populate_group_rule, populate_kept_end, populate_limit_request],
    8: [populate_due_letter],
    9: [populate_stories, populate_lost_job],
}
LAST_STEPS = {1: [populate_in_flight], 2: [extend_backlog_on_disk], 3: [pay_another_order],
              4: [settle_another_name], 5: [delete_queue],
              6: [switch_to_durable, release_job, pay_with_decimal], 8: [let_request_expire],
              9: [report_progress]}


def run_steps(steps_by_level, node, feature_level):
    for needed, steps in steps_by_level.items():
        if needed <= feature_level:
            for run in steps:
                run(node)


def populate(node, feature_level):
    run_steps(FIRST_STEPS, node, feature_level)
    run_steps(LAST_STEPS, node, feature_level)
