"""Ends a round in the same way as a run of tests/mix, after the workloads' clients have left."""
import time

import system_modules  # noqa: F401
import mqtt
from testlib import ending
from testlib.admin_api import AdminApi


class Consumer:
    """Acknowledges every message of its filters, and reconnects where needed."""

    def __init__(self, cluster, filters):
        self.cluster, self.filters = cluster, filters
        self.client = None

    def serve(self, seconds):
        end = time.monotonic() + seconds
        try:
            if self.client is None:
                node = self.cluster.leader()
                self.client = mqtt.Client(node.mqtt, "ending", keepalive=0, host=node.host)
                self.client.subscribe(self.filters, 1)
            while self.client.message(end - time.monotonic()):
                pass
        except (mqtt.Closed, OSError):
            self.client = None
            time.sleep(seconds)


def purge_sessions(cluster):
    """An episode leaves thousands of them."""
    api = AdminApi(cluster.nodes)
    api.call("PUT /tenants/{name}", "episode", body={"anonymous": True})

    def remaining():
        api.call("DELETE /tenants/{name}/{resource}", "episode", "sessions")
        return api.get("/stats", aggregate="true")["cluster_sessions.count"]
    api.wait_until_none(remaining, "E3: sessions are not purged")


def end_round(cluster, kept_groups):
    """`kept_groups` keep their policies for the next round."""
    api = AdminApi(cluster.nodes)
    groups = {row["subscription"] for row in api.rows("/shared_groups")} | set(ending.letters(api))
    consumer = Consumer(cluster, ["#", *(groups - ending.LETTER_LISTS.keys())])
    consumer.serve(0)
    api.sleep = consumer.serve
    ending.replay(api)
    ending.delete_retained(api)
    api.sleep = time.sleep
    ending.delete_receivers(api, kept_groups)
    ending.check_counters(api)
    ending.check_quiet(api)
