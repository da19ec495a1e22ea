"""Everything in the product's tables is either drawn by the random test, or excused here."""
import pathlib
import re
import unittest

import system_modules  # noqa: F401
import scenario  # noqa: F401 (it imports all actions)
from actions import ACTIONS, destinations, groups, settings, timeouts
from harness import Cluster
from testlib.admin_api import AdminApi

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# Each table maps a reason to the names that it excuses.
EXCUSED_ROUTES = {
    "it only revokes the token of its own request": ["POST /logout"],
    "it stores no more than POST /publish does, and tests/api/test_request.py has its faults": [
        "POST /request", "POST /plugin_api/emqx_sync_request/request"],
    "it needs wrong clocks, which tests/chaos and tests/sim have": ["POST /cluster/confirm_time"],
    "listeners are not replicated, and their connections stay open": [
        "POST /listeners", "DELETE /listeners/{listener}", "POST /listeners/{listener}/{action}"],
    "the plugin defines its effect": [
        f"{method} /plugins/{{plugin}}/{{route}}" for method in ("POST", "PUT", "DELETE")],
    "it accepts a setup call of EMQX, and affects no session or message": [
        "POST /authentication", "PUT /authentication/{id}", "POST /authorization/sources",
        "PUT " + settings.SOURCE],
    "it would deny every client, so that nothing is promised": ["DELETE " + settings.RULES],
}
EXCUSED_OPTIONS = {
    "it limits connections before they reach the stored state; see tests/abuse": [
        "client_byte_rate", "client_message_rate", "connect_rate", "connect_timeout",
        "enforce_receive_maximum", "global_max_connections", "max_connections_per_address",
        "max_keepalive", "max_login_failures_per_address", "max_login_failures_per_user",
        "max_output_bytes", "max_unauthenticated", "receive_maximum", "takeover_rate"],
    "it refuses packets before they reach the stored state; see tests/abuse": [
        "max_filters_per_subscribe", "max_packet_size", "max_subscriptions", "max_topic_length",
        "max_topic_levels", "message_size_limit"],
    "it only affects the log or $SYS": [
        "allow_system_publish", "connection_messages", "log_type", "sys_interval"],
    "it would end or refuse the sessions that are checked; guests meet such limits instead": [
        "global_max_clients", "persistent_client_expiration"],
}
EXCUSED_PROPERTIES = {
    "only the OpenTelemetry sink reads it": ["traceparent"],
    "it changes no stored state; see tests/system/test_retained_lookup.py": ["retained-lookup"],
    "it is the check of job-ack; see tests/jobs/test_steps.py": ["if-job-unfinished"],
    "it writes retained messages; see J9 of tests/sim, and tests/jobs/test_result_topics.py": [
        "job-result-topic", "retained-expiry"],
    "the simulator's machine `sets` draws them": ["job-set", "job-set-index", "job-set-size"],
}


class CoverageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with Cluster() as cluster:
            api = AdminApi(cluster.nodes)
            cls.openapi, cls.options = api.get("/openapi.json"), api.get("/configs")

    def fields(self, schema):
        return self.openapi["components"]["schemas"][schema]["properties"]

    def check(self, existing, drawn, excuses=None):
        existing, drawn = set(existing), set(drawn)
        excused = {name for names in (excuses or {}).values() for name in names}
        self.assertFalse(existing - drawn - excused, "draw or excuse it; see tests/mix/README.md")
        self.assertFalse((drawn | excused) - existing, "the product does not have it")
        self.assertFalse(drawn & excused, "it needs no excuse")

    def test_routes(self):
        paths = self.openapi["paths"]
        self.check((f"{method.upper()} {path}" for path in paths for method in paths[path]
                    if method != "get"),
                   (route for action in ACTIONS for route in action.routes), EXCUSED_ROUTES)

    def test_policy_keywords(self):
        self.check(re.findall(r"{WORD\((\w+)", (ROOT / "broker/mqtt/share.c").read_text()),
                   groups.KEYWORDS)
        for keyword, schema in self.fields("Policy").items():
            if "enum" in schema:
                self.check(schema["enum"], groups.KEYWORDS[keyword])

    def test_cluster_options(self):
        self.check((option["name"] for option in self.options if option["change"] == "cluster"),
                   settings.OPTIONS, EXCUSED_OPTIONS)

    def test_sink_fields(self):
        self.check(self.fields("SinkDefinition"),
                   [*destinations.SINK_FIELDS, "type", "filter", "retry_max_ms"])

    def test_user_properties(self):
        manual = (ROOT / "docs/reference/topics.md").read_text()
        table = manual.split("## Properties that clients send")[1].split("\n## ")[0]
        names = re.findall(r"`(.+?)`", " ".join(re.findall(r"^\|.*?\|(.*?)\|", table, re.M)))
        source = "".join(p.read_text() for p in [HERE / "clients.py", *HERE.glob("actions/*.py")])
        parameters = {"id", "once"}.union(*timeouts.SCHEDULES)
        self.check(names, [*(name for name in names if f'"{name}"' in source),
                           *("delayed-" + name for name in parameters)], EXCUSED_PROPERTIES)


if __name__ == "__main__":
    unittest.main()
