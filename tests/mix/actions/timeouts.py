"""Delayed messages, and the life of a name: set, replaced, paid, cancelled, moved and reused."""
import base64
import dataclasses
import time

from actions import action
from actions.messages import HTTP, USERS, draw_message, post, publisher, send
from clients import GUEST
from model import Fate, Message

NAME = "/mqtt/delayed/names/{name}"
MESSAGES = "/mqtt/delayed/messages"
MESSAGE = MESSAGES + "/{node}/{msgid}"
DISTANT_S = 7200
NOT_PENDING = 0x83
PAYLOAD_SHOWN_MAX = 2000  # look_up() needs the payload
SCHEDULES = ({"every": 1, "times": 2}, {"every": 1, "until": None},
             {"cron": "* * * * *", "timezone": "Europe/Berlin", "times": 1})


@dataclasses.dataclass(eq=False)
class Timeout:
    """A name stays in world.timeouts only while all answers about it are known."""
    user: str
    name: str
    message: Message = None
    is_settled: bool = False


def is_pending(message):
    return message.distant and message.fate is Fate.ACCEPTED


def withdraw(message, certain):
    """A request has removed the message, if that was still pending."""
    if message is not None and message.fate is not Fate.VOID:
        message.decide(Fate.VOID if certain and is_pending(message) else Fate.OPEN)


def schedule(world, user, parameters, may_be_refused=False):
    """Returns the message and the outcome."""
    repeats = bool(parameters.keys() & {"every", "cron"})
    delay_s = world.pick((0, 1, 1) if repeats else (0, 1, 1, 2, DISTANT_S, DISTANT_S))
    message = draw_message(
        world, (0, 0, 1, 1, 1, 2), deferred=True, awaited=True, is_job="id" in parameters,
        retain=user != GUEST and world.chance(0.05), expires=world.chance(0.05),
        distant=delay_s == DISTANT_S, not_before=time.monotonic() + delay_s)
    message.size = min(message.size, PAYLOAD_SHOWN_MAX)
    if user == HTTP:
        once = {"once": parameters["once"] == "true"} if "once" in parameters else {}
        return message, post(world, message, "PUT " + NAME, parameters["id"], delay_s=delay_s,
                             **once)
    # MQTT 3 cannot report a duplicate or a refusal, and has no syntax for cron.
    needs_v5 = may_be_refused or parameters.get("once") == "true" or "cron" in parameters
    client = publisher(world, user, (5,)) if needs_v5 else publisher(world, user)
    if needs_v5 or (client.version == 5 and world.chance(0.5)):
        properties = {f"delayed-{name}": value for name, value in parameters.items()}
        return message, send(client, message, f"$delayed/{delay_s}/", properties)
    words = "".join(f";{name}={value}" for name, value in parameters.items())
    return message, send(client, message, f"$delayed/{delay_s}{words}/")


@action(20)
def publish_delayed(world):
    schedule(world, world.pick((*USERS, GUEST)), {})


@action(4)
def publish_repeating(world):
    parameters = dict(world.pick(SCHEDULES), id=world.new_name("repeat"))
    if "until" in parameters:
        parameters["until"] = int(time.time()) + 4
    message, _ = schedule(world, world.pick(USERS), parameters)
    if "until" in parameters:  # an outage can outlast it
        withdraw(message, False)


@action(50, "PUT " + NAME)
def set_timeout(world):
    if not world.timeouts or world.chance(0.6):
        world.timeouts.append(Timeout(world.pick((*USERS, HTTP)), world.new_name("order")))
        timeout = world.timeouts[-1]
    else:
        timeout = world.pick(world.timeouts)
    once = world.pick(({"once": "true"}, {"once": "false"}, {}))
    is_stray = timeout.is_settled and not once
    message, outcome = schedule(world, timeout.user, {"id": timeout.name, **once}, is_stray)
    if is_stray and "max_ended_names" not in world.model.limits:
        assert not outcome.accepted, f"M8: {timeout} was set again after its payment"
    if outcome.accepted or outcome.reason is None:
        withdraw(timeout.message, outcome.accepted)
        timeout.message, timeout.is_settled = message, False
    if outcome.reason is None or timeout.message is None:
        world.timeouts.remove(timeout)


def draw_timeout(world):
    return world.pick(world.timeouts[-2:] + [t for t in world.timeouts if is_pending(t.message)])


@action(20)
def pay(world):
    if not (timeout := draw_timeout(world)):
        return
    key = world.new_name("payment")
    payment = draw_message(world, (1, 2), awaited=True, deferred=True)

    def attempt():
        if timeout.user == HTTP:
            return post(world, payment, dedup_id=key, delayed_cancel=timeout.name)
        return send(publisher(world, timeout.user, (5,)), payment,
                    properties={"dedup-id": key, "delayed-cancel": timeout.name})
    outcome = attempt()
    assert not outcome.duplicate, f"M8: the new {key} is a duplicate"
    if outcome.accepted:
        assert timeout.message.fate is not Fate.VOID, f"M8: {timeout} was paid after its end"
        timeout.message.decide(Fate.VOID)
        timeout.is_settled = True
        if "max_ended_names" not in world.model.limits:
            repeat = attempt()
            assert repeat.duplicate or repeat.reason is None, f"M8: {key} repeats as {repeat}"
    elif outcome.reason == NOT_PENDING:
        assert not is_pending(timeout.message), f"M8: {timeout} is {outcome.timeout_state}"
    elif outcome.reason is None:
        withdraw(timeout.message, False)
        world.timeouts.remove(timeout)


@action(5, "DELETE " + NAME)
def cancel_timeout(world):
    if not (timeout := draw_timeout(world)):
        return
    if timeout.user == HTTP or (timeout.user and world.chance(0.5)):
        owner = {} if timeout.user == HTTP else {"username": timeout.user}
        answer = world.api.call("DELETE " + NAME, timeout.name, allow=(404,), **owner)
        certain = not answer.repeated
    else:
        answers = []
        client = publisher(world, timeout.user)
        client.publish(f"$delayed/0;id={timeout.name}/{timeout.message.topic}", "", 1,
                       answers.append)
        client.wait_for_answers()
        certain = answers[0] is not None and answers[0].reason < 0x80
    withdraw(timeout.message, certain)
    if not certain:
        world.timeouts.remove(timeout)


@action(2, "POST " + NAME + "/move")
def fire_timeout(world):
    if (timeout := draw_timeout(world)) and timeout.message.distant:
        timeout.message.distant, timeout.message.not_before = False, time.monotonic()
        owner = {} if timeout.user == HTTP else {"owner": "mqtt:" + (timeout.user or "")}
        world.api.call("POST " + NAME + "/move", timeout.name, body={"delayed_remaining": 0},
                       allow=(404,), **owner)


def look_up(world, row):
    """The message of a row of the list, or None if it has fired since."""
    answer = world.api.call("GET " + MESSAGE, row["node"], row["msgid"], allow=(404,))
    return world.model.identify(base64.b64decode(answer.body["payload"])) if answer.ok else None


def fire_now(world, row):
    if message := look_up(world, row):
        message.distant, message.not_before = False, time.monotonic()
        world.api.call("PUT " + MESSAGE, row["node"], row["msgid"], body={"delayed_remaining": 0},
                       allow=(404,))


@action(4, "PUT " + MESSAGE)
def move_delayed(world):
    if row := world.pick(world.api.rows(MESSAGES)):
        fire_now(world, row)


@action(2, "DELETE " + MESSAGE)
def cancel_delayed(world):
    if (row := world.pick(world.api.rows(MESSAGES))) and (message := look_up(world, row)):
        world.api.call("DELETE " + MESSAGE, row["node"], row["msgid"], allow=(404,))
        withdraw(message, True)


@action(2, "DELETE " + MESSAGES, "DELETE " + MESSAGES + "/{topic}")
def cancel_by_topic(world):
    topic = world.draw_topic()
    if world.chance(0.5):
        world.api.call("DELETE " + MESSAGES + "/{topic}", topic, allow=(404,))
    else:
        world.api.wait_until_none(
            lambda: world.api.call("DELETE " + MESSAGES, topic=topic).body.get("cursor"),
            "M9: a cancellation does not end")
    for message in world.model.messages:
        if message.topic == topic and message.awaited and message.not_before:
            withdraw(message, True)
