"""Shared groups: their policies, and what an operator does with jobs and dead letters."""
import base64

from actions import action, consumers
from actions.messages import publish_burst
from model import DEAD, Group, Sink, Stream
from world import AREAS
from testlib.ending import GROUP, LETTER_LISTS, letters, letters_route

BOTH = (True, False)
KEYWORDS = {
    "allow_qos0": BOTH,
    "ack_timeout_s": (1, 2), "dead_letter": (DEAD + "/k1",), "dead_letter_max_age_s": (1,),
    "dead_letter_max_bytes": (2000,), "declared": BOTH, "durable": BOTH, "fair": BOTH,
    "grace_s": (1,), "history": BOTH, "job_properties": BOTH, "keep_dead_letters": BOTH,
    "key": ("customer",), "latest_only": BOTH, "linger_s": (0, 1, 600),
    "max_age_s": (1, 2), "max_bytes": (5000, 50000),
    "max_deliveries": (1, 2, 3), "max_inflight": (1, 4), "max_inflight_per_key": (1, 3),
    "max_messages": (5, 40), "on_max_age": ("drop", "dead_letter"),
    "on_reject": ("dead_letter", "retry"), "ordered": BOTH,
    "overflow": ("reject", "drop_oldest", "drop_newest"), "paused": BOTH, "prefetch": (1, 2, 16),
    "priority": (0, 1, 2), "rate_messages": (200,), "rate_period_s": (1, 2),
    "redeliver_qos2": BOTH, "retry_max_s": (1, 2), "retry_min_s": (0, 1),
    "strategy": ("round_robin", "random", "least_inflight", "local", "sticky", "hash_topic",
                 "hash_clientid"),
    "tenant": ("shop",),
}
DISCARDING = {"dead_letter_max_age_s", "dead_letter_max_bytes", "keep_dead_letters", "latest_only",
              "overflow"}
LETTER_ROUTES = (GROUP + "/dead_letters", *LETTER_LISTS.values())


def draw_policy(world, group):
    density = world.pick((0.1, 0.25, 0.5))
    policy = {keyword: world.pick(values) for keyword, values in KEYWORDS.items()
              if world.chance(density) and not (group.protected and keyword in DISCARDING)}
    if group.protected and "max_age_s" in policy:
        policy["on_max_age"] = "dead_letter"
    if isinstance(group, Sink):
        policy.pop("declared", None)
    return policy


def set_policy(world, group, policy):
    """None deletes the policy."""
    group.paused_after = None
    if policy is None:
        world.api.call("DELETE " + GROUP, group.name, allow=(404,))
    else:
        world.api.call("PUT " + GROUP, group.name, body=policy)
    group.review()
    group.policy = {"declared": False} if policy is None else policy
    if not isinstance(group, Sink):
        group.exists = group.declared  # without members, it may have ended
        if group.stream and not group.exists:
            group.excuse()
    group.review()


def draw_group(world, destructive=False):
    sinks = [sink for sink in world.receivers(Sink) if sink.exists]
    return world.pick(g for g in consumers.open_groups(world) + sinks
                      if not (destructive and g.protected))


@action(4)
def add_group(world):
    stream = world.pick(s for s in world.receivers(Stream) if s.exists and world.chance(0.3))
    area = stream.area if stream else world.pick((*AREAS, *AREAS, DEAD))
    name = f"$queue/{area}/{world.pick('+#')}"
    if stream or world.chance(0.3) or any(g.name == name for g in world.receivers(Group)):
        source = f"$stream/{stream.name}" if stream else f"{area}/#"
        name = f"$share/{world.new_name('g')}/{source}"
    group = Group(world.model, name, area, world.chance(0.6))
    group.stream = stream
    if world.chance(0.6):
        set_policy(world, group, draw_policy(world, group))
    consumers.join(world, group)


def add_declared_group(world, area):
    """It is owed the area's messages under any limit."""
    group = Group(world.model, f"$share/{world.new_name('g')}/{area}/#", area, True)
    set_policy(world, group, {**draw_policy(world, group), "declared": True})
    consumers.join(world, group)


@action(12, "PUT " + GROUP, "DELETE " + GROUP)
def change_policy(world):
    if group := draw_group(world):
        set_policy(world, group, None if world.chance(0.15) else draw_policy(world, group))


@action(1, "PATCH " + GROUP)
def change_general_policy(world):
    keywords = world.random.sample(("fair", "history", "job_properties", "prefetch", "grace_s"), 2)
    method = "PATCH" if keywords[0] < keywords[1] else "PUT"
    world.api.call(f"{method} {GROUP}", "$share", allow=(409,) if method == "PATCH" else (),
                   body={k: world.pick(KEYWORDS[k]) for k in keywords})


@action(5, f"POST {GROUP}/pause")
def pause(world):
    if (group := draw_group(world)) and \
            world.api.call(f"POST {GROUP}/pause", group.name, allow=(404, 409)).ok:
        group.paused_after = len(world.model.messages)
        world.hot_area = group.area


def resume(world, group):
    group.paused_after = None
    world.api.call(f"POST {GROUP}/resume", group.name, allow=(404, 409))


@action(5, f"POST {GROUP}/resume")
def resume_one(world):
    if group := world.pick(g for g in world.receivers(Group, Sink)
                           if g.paused_after is not None or g.policy.get("paused")):
        resume(world, group)


@action(2, f"POST {GROUP}/drain")
def purge(world):
    if group := draw_group(world, destructive=True):
        world.api.call(f"POST {GROUP}/drain", group.name, allow=(404,))
        group.excuse()


def abandon(world, group):
    """Leaves the group undeclared, without members, and with new jobs."""
    set_policy(world, group, {**group.policy, "declared": True, "tenant": "shop"})
    for consumer in [c for c in world.consumers if group in c.receivers.values()]:
        consumers.retire(world, consumer)
    world.hot_area = group.area
    publish_burst(world)
    set_policy(world, group, {**group.policy, "declared": False, "linger_s": 600})


@action(1, f"POST {GROUP}/delete")
def delete_group(world):
    if group := world.pick(consumers.open_groups(world)):
        abandon(world, group)
        discard = not group.protected and world.chance(0.5)
        world.api.call(f"POST {GROUP}/delete", group.name, discard=str(discard).lower(),
                       allow=(404, 409))
        if discard:
            group.excuse()


@action(1.5, f"POST {GROUP}/move")
def move_group(world):
    if old := world.pick(g for g in world.receivers(Group) if not (g.stream or g.successor)):
        abandon(world, old)
        new = Group(world.model, f"$share/{world.new_name('g')}/{old.area}/#", old.area,
                    old.protected)
        old.successor, new.predecessor = new, old
        set_policy(world, new, {**draw_policy(world, new), "tenant": "shop"})
        consumers.join(world, new)
        publish_burst(world)
        world.api.call(f"POST {GROUP}/move", old.name, body={"to": new.name}, allow=(404, 409))


@action(3, f"POST {GROUP}/retry")
def retry_all(world):
    if group := draw_group(world):
        world.api.call(f"POST {GROUP}/retry", group.name, body={}, allow=(404, 409))


def messages_of(world, rows):
    return {world.model.identify(base64.b64decode(row["payload"]))
            for row in rows if row["payload"]}


@action(10, f"POST {GROUP}/messages/{{job}}/retry", f"DELETE {GROUP}/messages/{{job}}")
def change_job(world):
    if not (group := draw_group(world)):
        return
    rows = world.api.rows(GROUP + "/messages", group.name, limit=50)
    if (row := world.pick(r for r in rows if r["retry_at"])) and world.chance(0.7):
        world.api.call(f"POST {GROUP}/messages/{{job}}/retry", group.name, row["msgid"],
                       allow=(404, 409))
    elif row := world.pick(rows):
        world.api.call(f"DELETE {GROUP}/messages/{{job}}", group.name, row["msgid"],
                       allow=(404, 409))
        group.excuse(messages_of(world, [row]).__contains__)


def draw_letters(world, name):
    rows = world.api.rows(letters_route(name), name, limit=30)
    return world.random.sample(rows, min(len(rows), 3))


@action(10, *(f"POST {route}/replay" for route in LETTER_ROUTES))
def replay_letters(world):
    if name := world.pick(letters(world.api)):
        ids = [row["id"] for row in draw_letters(world, name)] if world.chance(0.5) else []
        world.api.call(f"POST {letters_route(name)}/replay", name, allow=(404, 409),
                       body={"ids": ids, "ignore_missing": True} if ids else {})


@action(5, *("DELETE " + route for route in LETTER_ROUTES))
def delete_letters(world):
    if not (name := world.pick(letters(world.api))):
        return
    route = "DELETE " + letters_route(name)
    group = next((g for g in world.model.receivers if g.name == name), None)
    if group and not group.protected and world.chance(0.5):
        world.api.call(route, name, allow=(404, 409))
        world.sleep(0)
        group.excuse_letters()
    elif rows := draw_letters(world, name):
        world.api.call(route, name, body={"ids": [row["id"] for row in rows]}, allow=(404, 409))
        (group or world.model).excuse(messages_of(world, rows).__contains__)
