"""One run: a new cluster, a shuffled deck of actions, and the ending."""
import base64

import system_modules  # noqa: F401
from actions import (ACTIONS, bridges, consumers, destinations, groups, messages, nodes, settings,
                     timeouts)
from clients import Consumer
from model import DEAD, Bridge, Group, Latecomer, Sink, Stream, Subscription
from world import AREAS, UNSERVED
from testlib import ending

PAUSE_S = 0.01  # after each action


def begin(world):
    settings.import_logins(world)
    settings.declare_shop(world)
    # Several limits let the cluster drop messages, so a run that had all would check little.
    world.tight_options = ["max_queue_head_messages",
                           *world.random.sample(list(settings.OPTIONS), world.pick((1, 3, 6)))]
    if world.chance(0.15):
        world.tight_options.append("max_queue_disk")
    for name in world.tight_options:
        if world.chance(0.75):
            settings.set_option(world, name)
    Latecomer(world.model, "latecomer", UNSERVED, True)
    destinations.add_stream(world)
    destinations.set_sink(world)
    if world.chance(0.5) and "/bridges" in world.paths:
        bridges.add_bridge(world)
    for _ in range(3):
        groups.add_group(world)
    for area in AREAS:
        groups.add_declared_group(world, area)
    consumers.add_subscriber(world)


def play(world):
    """Actions whose routes the node lacks are left out, so older releases can be tested."""
    routes = {f"{method.upper()} {path}" for path in world.paths for method in world.paths[path]}
    deck = [action for action in ACTIONS if routes.issuperset(action.routes)
            for _ in range(int(action.weight + world.random.random()))]
    world.random.shuffle(deck)
    # Each action has its own seed, so that the timing of one does not change the later ones.
    for action, seed in [(action, world.random.random()) for action in deck]:
        world.random.seed(seed)
        world.log("-- " + action.perform.__name__)
        action.perform(world)
        world.sleep(PAUSE_S)
        world.model.review()


def add_reliable_consumer(world, receiver, topic_filter):
    Consumer(world, 5, "alice", True).join(receiver, topic_filter, 1)


def connect_all(world):
    world.api.wait_until_none(lambda: [c.name for c in world.consumers if not c.resume()],
                              "M9: consumers cannot connect and subscribe")


def end_trouble(world):
    """The limits and policies stay, because changing them could release a stuck backlog."""
    nodes.heal(world)
    settings.allow_guest(world)
    world.api.call("DELETE " + settings.TENANT, "guests", allow=(404,))
    # The shop's queues admit only its logins.
    world.api.call("PUT " + settings.TENANT, "shop",
                   body={"users": ["alice", "bob", settings.GUEST], "anonymous": True})
    world.service.statuses.clear()
    for bridge in world.receivers(Bridge):
        bridges.accept_all(bridge)
    for stream in world.receivers(Stream):
        if not stream.exists:
            destinations.create_stream(world, stream)
    for consumer in world.consumers:
        consumer.habits = ()
        consumer.release()
    for sink in world.receivers(Sink):
        sink.paused_after = None
        if not sink.exists:
            destinations.define_sink(world, sink, {})
        world.api.call(f"POST {destinations.SINK}/resume", sink.sink_name)
    for group in world.receivers(Group):
        add_reliable_consumer(world, group, group.name)
    connect_all(world)
    for group in world.receivers(Group, Sink):
        groups.resume(world, group)


def fire_delayed(world):
    def remaining():
        # Dead letters stay even if they fill the limit, and time-outs then wait.
        if world.disk_limit_is_too_low or any(
                alarm["name"] == "delayed_held" and "dead-letters list" in alarm["message"]
                for alarm in world.api.rows("/alarms")):
            world.api.call("POST /configs_reset/{option}", "max_queue_disk", allow=(404,))
        rows = world.api.rows(timeouts.MESSAGES)
        for row in rows:
            if row["delayed_remaining"] > 2:
                timeouts.fire_now(world, row)
        return [row["msgid"] for row in rows]
    world.api.wait_until_none(remaining, "E1: delayed messages do not fire")


def make_room(world):
    """Afterwards, every dead letter has a receiver that accepts it."""
    for name in world.tight_options[1:]:
        world.api.call("POST /configs_reset/{option}", name, allow=(404,))
    for group in world.receivers(Group, Sink):
        groups.set_policy(world, group, {"paused": False})
    for stream in world.receivers(Stream):
        world.api.call("PUT " + destinations.STREAM, stream.name,
                       body={"limits": {"max_shard_message_bytes": "16MiB"}})
    for bridge in world.receivers(Bridge):
        bridges.connect(world, bridge, 100000)
    add_reliable_consumer(world, *world.receivers(Latecomer), UNSERVED + "/#")
    for area in (*AREAS, DEAD):
        add_reliable_consumer(world, Subscription(world.model, area, area, True), area + "/#")
    connect_all(world)


def read_stream(api, name, receiver):
    for row in api.rows(destinations.STREAM + "/messages", name, limit=10000):
        if payload := base64.b64decode(row["payload"]):
            receiver.completed.add(receiver.receive(row["topic"], payload))


def delete_unreplayable(api):
    """Such as a denied time-out, or a message that was delivered but not retained. If one of them
    was promised, its receivers miss it."""
    route = ending.letters_route("$misaddressed")
    for letter in api.rows(route):
        if not letter["replayable"]:
            api.call("DELETE " + route, id=letter["id"])


def missing_after_replay(world):
    delete_unreplayable(world.api)
    ending.replay(world.api)
    for stream in world.receivers(Stream):
        read_stream(world.api, stream.name, stream)
    for bridge in world.receivers(Bridge):
        read_stream(bridge.remote, bridges.NAME, bridge)
    world.model.review()
    return world.model.missing()


def finish(world):
    def sleep_connected(seconds):
        for consumer in world.consumers:
            consumer.resume()
        world.sleep(seconds)
    api = world.api
    world.log("-- drain")
    end_trouble(world)
    api.sleep = sleep_connected
    ending.drain(api)
    fire_delayed(world)
    ending.drain(api)
    world.log("-- replay")
    make_room(world)
    api.wait_until_none(lambda: missing_after_replay(world), "M1: messages are lost", 1)
    for topic in world.model.retained:
        messages.check_retained(world, topic)
    ending.check_quiet(api)
    world.log("-- delete")
    ending.delete_retained(api)
    api.sleep = world.sleep
    for client in list(world.connections.values()):
        client.close()
    for bridge in world.receivers(Bridge):
        bridges.remove(world, bridge, discard=True)
    ending.delete_receivers(api)
    ending.check_counters(api)
    ending.check_quiet(api)
