"""Messages that are published at once: plain, retained, deduplicated, misaddressed, and wills."""
import base64
import dataclasses
import time

from conformance import wire
from actions import action
from clients import GUEST, QUOTA_EXCEEDED, SERVER_BUSY, Client, properties_of, user_properties
from model import Fate, area_of
from world import VERSIONS

HTTP = "http"  # in the place of an MQTT user
USERS = ("alice", "alice", "bob", None)
SIZES = (0, 0, 0, 0, 100, 300, 300, 2500, 9000)


@dataclasses.dataclass
class Outcome:
    reason: int = None  # None if it is unknown
    duplicate: bool = False
    timeout_state: str = None

    @property
    def accepted(self):
        return self.reason is not None and self.reason < 0x80 and not self.duplicate


def draw_message(world, qos=(0, 1, 1, 1, 2, 2), topic=None, **traits):
    return world.model.create(topic or world.draw_topic(), world.pick(qos),
                              size=world.pick(SIZES), **traits)


def publisher(world, user, versions=VERSIONS):
    key = world.pick(versions), user
    if key not in world.publishers:
        world.publishers[key] = Client(world, "p", *key)
    client = world.publishers[key]
    if client.socket is None:
        client.connect()
    return client


def record(world, message, outcome):
    if message.fate is not Fate.OPEN:  # the request was a repeat
        return
    # At a limit on retained messages, 0x97 means that the message was only routed.
    if message.retain and outcome.reason == QUOTA_EXCEEDED:
        outcome.reason = None
    if outcome.reason is None:
        return
    message.decide(Fate.ACCEPTED if outcome.accepted else Fate.VOID)
    world.log(f"{message} {message.fate.value}")
    if outcome.reason == QUOTA_EXCEEDED and not message.not_before:
        world.hot_area = area_of(message.topic)
    if message.is_retained_now:
        world.model.retained[message.topic] = message


def send(client, message, prefix="", properties=None, wait=True):
    """The outcome is filled in when the answer arrives."""
    outcome = Outcome()

    def on_answer(answer):
        # MQTT 3 acknowledges a message that is denied, as a guest's may be.
        if answer is not None and answer.reason != SERVER_BUSY and client.user != GUEST:
            outcome.reason = answer.reason
            outcome.duplicate = "duplicate" in properties_of(answer)
            outcome.timeout_state = properties_of(answer).get("timeout-state")
            record(client.world, message, outcome)
    props = user_properties({"customer": message.number % 3, **(properties or {})})
    if message.expires:
        props.append((wire.MESSAGE_EXPIRY, 1))
    message.connection = client.socket
    if client.world.model.limits & {"max_retained_messages", "max_retained_bytes"}:
        message.maybe_unretained = message.retain and client.version < 5
    client.publish(prefix + message.topic, message.payload, message.qos, on_answer,
                   message.retain, props)
    if wait:
        client.wait_for_answers()
    return outcome


def http_body(message, prefix="", **fields):
    properties = {"user_properties": {"customer": str(message.number % 3)}}
    if message.expires:
        properties["message_expiry_interval"] = 1
    # A named time-out is a job even with an explicit QoS of 0.
    qos = {} if message.is_job and not message.awaited else {"qos": message.qos}
    return {"topic": prefix + message.topic, **qos, "retain": message.retain,
            **fields, "properties": properties, "payload": message.payload}


def post(world, message, route="POST /publish", *names, **fields):
    answer = world.api.try_once(route, *names, body=http_body(message, **fields))
    assert answer.ok or answer.undecided or answer.status == 409, f"{route}: {answer}"
    outcome = Outcome()
    if not answer.undecided and (message.qos > 0 or message.is_job):
        outcome = Outcome(0 if answer.ok else 0x83, answer.body.get("duplicate", False),
                          answer.body.get("timeout_state"))
    elif answer.status == 503 and answer.body.get("refused") and not answer.body.get("routed"):
        outcome = Outcome(QUOTA_EXCEEDED)
    record(world, message, outcome)
    return outcome


@action(40)
def publish(world):
    client = publisher(world, world.pick(USERS))
    send(client, draw_message(world, retain=world.chance(0.25), expires=world.chance(0.1)))


def start_burst(world):
    client = publisher(world, world.pick((*USERS, GUEST)))
    topic = world.pick((None, world.draw_topic()))
    for _ in range(world.pick((4, 10, 30))):
        send(client, draw_message(world, topic=topic, expires=world.chance(0.05)), wait=False)
    return client


@action(25)
def publish_burst(world):
    start_burst(world).wait_for_answers()


@action(10, "POST /publish")
def publish_over_http(world):
    traits = {"qos": (0,), "is_job": True} if world.chance(0.25) else {}
    post(world, draw_message(world, retain=world.chance(0.25), expires=world.chance(0.1), **traits))


@action(4, "POST /publish/bulk")
def publish_bulk(world):
    messages = [draw_message(world, (1, 2)) for _ in range(8)]
    answer = world.api.try_once("POST /publish/bulk", body=[http_body(m) for m in messages])
    assert answer.ok or answer.undecided, answer
    if isinstance(answer.body, list):
        for message, result in zip(messages, answer.body, strict=True):
            if result.get("reason_code", 0) < 0x80 and "code" not in result:
                record(world, message, Outcome(0))


@action(10)
def publish_twice_with_key(world):
    user, key, topic = world.pick((*USERS, HTTP)), world.new_name("key"), world.draw_topic()

    def attempt(versions):
        message = draw_message(world, (1, 2), topic, retain=world.chance(0.1))
        if user == HTTP:
            return post(world, message, dedup_id=key)
        client = publisher(world, user, versions)
        if client.version < 5:
            return send(client, message, f"$dedup/{key}/")
        required = {"job-required": "true"} if world.chance(0.3) else {}
        return send(client, message, properties={"dedup-id": key, **required})
    start = time.monotonic()
    first, second = attempt(VERSIONS), attempt((5,))
    if time.monotonic() - start < 1:  # the shortest duplicate_window of a run
        assert not (first.accepted and second.accepted), f"M8: {key} was accepted twice"
    assert not first.duplicate, f"M8: the new {key} is a duplicate"


@action(5)
def publish_misaddressed(world):
    client = publisher(world, world.pick(USERS))
    send(client, draw_message(world, deferred=True, misaddressed=True),
         world.pick(("$queue/", "$share/workers/")))


@action(6)
def die_with_will(world):
    client = Client(world, "w", world.pick(VERSIONS), world.pick(USERS))
    client.persistent = client.version == 5 and world.chance(0.5)
    will = draw_message(world, deferred=True, retain=world.chance(0.1),
                        not_before=time.monotonic() + client.persistent)
    client.log(f"has the will {will}")
    if client.connect(will={"topic": will.topic, "payload": will.payload, "qos": will.qos,
                            "retain": will.retain, "props": [(wire.WILL_DELAY, 1)]}):
        will.decide(Fate.ACCEPTED)
    client.close()


def check_retained(world, topic):
    answer = world.api.call("GET /mqtt/retainer/message/{topic}", topic, allow=(404,))
    found = world.model.identify(base64.b64decode(answer.body["payload"])) if answer.ok else None
    world.model.check_retained(topic, found)


@action(4, "DELETE /mqtt/retainer/message/{topic}", "DELETE /mqtt/retainer/messages")
def delete_retained(world):
    topic = world.pick(world.model.retained) or world.draw_topic()
    if world.chance(0.5):
        world.api.call("DELETE /mqtt/retainer/message/{topic}", topic, allow=(404,))
    else:
        world.api.call("DELETE /mqtt/retainer/messages", topic=topic)
    world.model.retained[topic] = None


@action(1, "POST /data/import")
def import_retained(world):
    """The record's format is in broker/state/ground/import_record.c."""
    message = draw_message(world, retain=True)
    fields = message.topic.encode(), b"", message.payload.encode()
    encoded = bytes([1, message.qos, 0]) + b"".join(wire.varint(len(f)) + f for f in fields)
    world.api.call("POST /data/import", body={"records": [base64.b64encode(encoded).decode()]})
