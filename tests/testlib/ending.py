"""The common ending of a random run: replay everything, drain everything, and check that the
counters are zero, the replicas equal and the log quiet. Each function takes an AdminApi."""
import re

GROUP = "/shared_groups/{subscription}"
LETTER_LISTS = {"$delayed": "/mqtt/delayed/unmatched", "$misaddressed": "/mqtt/misaddressed"}
GAUGES = ("cluster_sessions_count", "durable_sessions_count", "durable_subscriptions_count",
          "subscriptions_shared_count", "retained_count", "delayed_count", "backlog_memory_bytes",
          "backlog_disk_messages", "backlog_fanouts", "backlog_keys", "cluster_proposals_pending")
QUIET_S = 1.5
BUG_ALARMS = ("work_stalled", "record_unusable")


def letters_route(name):
    """The path of a list of dead letters. Its argument is `name`."""
    return LETTER_LISTS.get(name, GROUP + "/dead_letters")


def letters(api):
    return {row["subscription"]: row["count"] for row in api.rows("/dead_letters") if row["count"]}


def backlogs(api):
    groups = {row["subscription"]: (row["depth"], row["inflight"], row["retrying"], row["bytes"])
              for row in api.rows("/shared_groups")}
    sessions = {row["clientid"]: (row["mqueue_len"], row["inflight_cnt"])
                for row in api.rows("/clients")}
    return {name: counts for name, counts in (groups | sessions).items() if any(counts)}


def drain(api):
    """Every backlog needs a consumer."""
    api.wait_until_none(lambda: backlogs(api), "E1: backlogs do not drain")


def replay(api):
    """Every list of dead letters needs a receiver that accepts them."""
    def remaining():
        lists = letters(api)
        for name in lists:
            api.try_once(f"POST {letters_route(name)}/replay", name, body={})
        return lists
    api.wait_until_none(remaining, "E2: dead letters are not replayed")
    drain(api)


def delete_retained(api):
    """That publishes empty messages, so the consumers must still be there."""
    api.call("DELETE /mqtt/retainer/messages")
    drain(api)


def delete_receivers(api, kept_groups=()):
    for row in api.rows("/clients"):
        api.call("DELETE /clients/{clientid}/session", row["clientid"], allow=(404,))
    for sink in api.rows("/sinks"):
        api.call("DELETE /sinks/{name}", sink["name"])
    for stream in api.rows("/streams"):
        if not stream["built_in"]:
            api.call("DELETE /stream/{name}", stream["name"])
    for group in {row["subscription"] for row in api.rows("/shared_groups")} - set(kept_groups):
        api.call("PUT " + GROUP, group, body={"declared": False, "linger_s": 0})
        api.call("DELETE " + GROUP, group)


def nonzero_counters(api):
    found = {}
    for node in api.running():
        text = api.get("/prometheus/stats", node=node)
        for gauge in GAUGES:
            found[node.number, gauge] = float(re.search(rf"^avocet_{gauge} (\S+)", text, re.M)[1])
        for tenant in api.get("/tenant_usage", node=node)["data"]:
            # Deduplication keys and ended names stay for their time, and take memory and disk.
            for resource in tenant["use"].keys() - {"dedup_keys", "memory_bytes", "disk_bytes"}:
                found[node.number, tenant["name"], resource] = tenant["use"][resource]
    return {name: value for name, value in found.items() if value}


def check_counters(api):
    api.wait_until_none(lambda: nonzero_counters(api), "E3: counters are not zero")


def check_quiet(api):
    """The log stands still for QUIET_S, and all replicas then have the same state.

    After a run that is longer than duplicate_window, the leader expires its deduplication keys at
    the pace at which they were stored. So a falling number of keys counts as progress."""
    def states():
        return [api.get("/cluster/state", node=node) for node in api.running()]

    def is_moving():
        before = states()
        api.sleep(QUIET_S)
        both = before + states()
        if len({state["applied_index"] for state in both}) > 1:
            keys = re.search(r"^avocet_dedup_keys (\d+)", api.get("/prometheus/stats"), re.M)[1]
            return f"the applied index keeps rising, or differs between nodes ({keys} keys)"
        assert len({state["hash"] for state in both}) == 1, f"E4: replicas differ: {both}"
        return None
    api.wait_until_none(is_moving, "E5: the log is not quiet", 0)
    # Work that has backed off leaves the log quiet too.
    alarms = api.rows("/alarms") + api.rows("/alarms", activated="false")
    bugs = [alarm["message"] for alarm in alarms if alarm["name"].startswith(BUG_ALARMS)]
    assert not bugs, f"E5: {bugs}"
