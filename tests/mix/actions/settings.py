"""Options, tenants, logins, permissions, bans and traces. Only guests are denied or purged."""
import hashlib
import re

from actions import action
from clients import GUEST, PASSWORD
from model import Group, Sink
from world import AREAS

DATABASE = "password_based:built_in_database"
LOGINS = "/authentication/{id}/users"
SOURCE = "/authorization/sources/built_in_database"
RULES = SOURCE + "/rules/{kind}"
TENANT = "/tenants/{name}"
ALLOW_ALL = [{"permission": "allow", "action": "all", "topic": topic}
             for topic in ("#", "$stream/#")]
OPTIONS = {
    "consumer_silence_alarm": (1,), "delayed_history": (False,), "duplicate_window": (2,),
    "durable_queues": ("false",), "max_backlog_bytes": (20000, 100000), "max_dedup_keys": (5,),
    "max_delayed_messages": (10,), "max_ended_names": (3,), "max_inflight_bytes": (3000,),
    "max_inflight_messages": (1, 4), "max_queue_disk": (100000, 200000, 500000),
    "max_queue_head_messages": (1, 2, 4, 16), "max_queue_memory": (10000, 100000),
    "max_queued_bytes": (20000,), "max_queued_messages": (10,), "max_retained_bytes": (5000,),
    "max_retained_messages": (3,), "max_shared_queue_messages": (30,),
    "refuse_without_quorum": (True,), "session_owner": ("user",), "tenant_share": (50, 100),
}


def set_option(world, name):
    world.model.limits.add(name)
    value = world.pick(OPTIONS[name])
    world.api.call("PUT /configs", body={name: value})
    if name == "max_queue_disk":
        world.disk_limit_is_too_low = any(node.get("backlog_disk_bytes", 0) >= value
                                          for node in world.api.get("/nodes"))


@action(6, "PUT /configs", "POST /configs_reset/{option}")
def change_option(world):
    name = world.pick(world.tight_options)
    if world.chance(0.8):
        set_option(world, name)
    else:
        world.api.call("POST /configs_reset/{option}", name, allow=(404,))


@action(1, "PUT /mqtt/delayed")
def limit_delayed(world):
    world.api.call("PUT /mqtt/delayed", body={"max_delayed_messages": world.pick((0, 0, 20))})


@action(1, "POST /authentication/{id}/import_users", f"POST {SOURCE}/import_rules")
def import_logins(world):
    """A single round of SHA-256 keeps the many connects cheap."""
    digest = hashlib.sha256(f"salt{PASSWORD}".encode()).hexdigest()
    world.api.call("POST /authentication/{id}/import_users", DATABASE, type="hash",
                   algorithm="sha256", salt_position="prefix",
                   body=[{"user_id": user, "password_hash": digest, "salt": "salt"}
                         for user in ("alice", "bob", GUEST)])
    world.api.call(f"POST {SOURCE}/import_rules", body={"all": ALLOW_ALL})


@action(1, "POST " + LOGINS, f"PUT {LOGINS}/{{user_id}}", f"DELETE {LOGINS}/{{user_id}}")
def replace_guest(world):
    world.api.call(f"DELETE {LOGINS}/{{user_id}}", DATABASE, GUEST)
    world.api.call("POST " + LOGINS, DATABASE, body={"user_id": GUEST, "password": PASSWORD})
    world.api.call(f"PUT {LOGINS}/{{user_id}}", DATABASE, GUEST, body={"is_superuser": False})
    import_logins(world)


@action(3, "POST " + RULES, f"PUT {RULES}/{{name}}")
def deny_guest(world):
    rule = {"permission": "deny", "action": world.pick(("publish", "subscribe", "all")),
            "topic": f"{world.pick(AREAS)}/{world.pick(('#', 'k1'))}"}
    body = {"username": GUEST, "rules": [rule]}
    if not world.api.call("POST " + RULES, "users", body=[body], allow=(409,)).ok:
        world.api.call(f"PUT {RULES}/{{name}}", "users", GUEST, body=body)


@action(2, f"DELETE {RULES}/{{name}}")
def allow_guest(world):
    world.api.call(f"DELETE {RULES}/{{name}}", "users", GUEST, allow=(404,))


def declare_shop(world):
    users = world.pick((["alice"], ["alice", "bob"], ["b*"]))
    world.api.call("PUT " + TENANT, "shop", body={
        "users": users, "anonymous": world.chance(0.3),
        "shared_names": "alice" in users and world.chance(0.5)})


@action(4, "PUT " + TENANT, "DELETE " + TENANT)
def change_tenant(world):
    if world.chance(0.4):
        declare_shop(world)
    elif world.chance(0.3):
        world.api.call("DELETE " + TENANT, "guests", allow=(404,))
    else:
        world.api.call("PUT " + TENANT, "guests", body={
            "users": [GUEST], "max_sessions": world.pick((0, 2)),
            "max_disk": world.pick((0, 20000)), "max_memory": world.pick((0, 20000))})


@action(3, f"DELETE {TENANT}/{{resource}}")
def purge_guests(world):
    world.api.call("PUT " + TENANT, "guests", body={"users": [GUEST]})
    world.api.call(f"DELETE {TENANT}/{{resource}}", "guests",
                   world.pick(("sessions", "retained", "delayed", "groups", "dead-letters")))


@action(2, "POST /banned", "DELETE /banned", "DELETE /banned/{as}/{who}")
def ban_briefly(world):
    if not (consumer := world.pick(world.consumers)):
        return
    world.api.call("POST /banned", body={"as": "clientid", "who": consumer.name})
    world.sleep(0.05)
    if world.chance(0.5):
        world.api.call("DELETE /banned/{as}/{who}", "clientid", consumer.name)
    else:
        world.api.call("DELETE /banned")


@action(1, "POST /api_key", "PUT /api_key/{name}", "POST /api_key/{name}/rotate",
        "POST /api_key/{name}/retire", "DELETE /api_key/{name}")
def cycle_api_key(world):
    name = world.new_name("key")
    world.api.call("POST /api_key",
                   body={"name": name, "role": "publisher", "tenant": "shop", "scoped": False})
    world.api.call("PUT /api_key/{name}", name, body={"desc": "changed"})
    world.api.call("POST /api_key/{name}/rotate", name, body={})
    world.api.call(world.pick(("POST /api_key/{name}/retire", "DELETE /api_key/{name}")), name)


@action(1, "POST /users", "PUT /users/{username}", "POST /users/{username}/change_pwd",
        "DELETE /users/{username}", "POST /login")
def cycle_api_user(world):
    name = world.new_name("user")
    login = {"username": name, "password": PASSWORD}
    world.api.call("POST /users", body={**login, "role": "viewer"})
    world.api.call("PUT /users/{username}", name, body={"description": "changed"})
    if world.chance(0.5):
        world.api.try_once("POST /login", body=login)
    else:
        world.api.try_once("POST /users/{username}/change_pwd", name, user=(name, PASSWORD),
                           body={"old_pwd": PASSWORD, "new_pwd": PASSWORD + "2"})
    world.api.call("DELETE /users/{username}", name)


@action(2, "POST /trace", "PUT /trace/{name}/stop", "DELETE /trace/{name}", "DELETE /trace",
        "DELETE /alarms")
def observe(world):
    name = world.new_name("trace")
    world.api.call("POST /trace", body={"name": name, "type": "topic", "topic": world.draw_topic()},
                   allow=(409,))
    world.api.call(world.pick(("PUT /trace/{name}/stop", "DELETE /trace/{name}", "DELETE /trace",
                               "DELETE /alarms")), name, allow=(404,))


@action(15)
def browse(world):
    """Reads what a dashboard would, while it changes."""
    names = {"subscription": world.pick(world.receivers(Group, Sink)).name,
             "clientid": world.pick(c.name for c in world.consumers)}
    path = world.pick(path for path, methods in world.paths.items()
                      if "get" in methods and set(re.findall(r"{(\w+)}", path)) <= names.keys())
    answer = world.api.try_once("GET " + path, *map(names.get, re.findall(r"{(\w+)}", path)))
    assert answer.status != 500, f"M9: GET {path}: {answer}"
