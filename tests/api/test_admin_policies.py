"""The job-control keywords, pause and resume, as the HTTP API and avocetctl store them.
tests/jobs has their effect on deliveries."""
import concurrent.futures
import json
import unittest
import urllib.parse

import system_modules  # noqa: F401
import mqtt
from api_case import ApiCase, send
from ctl import ctl

JOB_CONTROL = {"prefetch": 1024, "paused": True, "rate_messages": 600, "rate_period_s": 60,
               "max_inflight": 7, "priority": 2, "job_properties": True, "history": True,
               "on_max_age": "dead_letter"}


def path_of(subscription):
    return "/shared_groups/" + urllib.parse.quote(subscription, safe="")


class PolicyTest(ApiCase):
    node_count = 3

    def post(self, subscription, verb, status=200):
        return self.call(status, "POST", f"{path_of(subscription)}/{verb}").body

    def member(self, subscription, **options):
        client = mqtt.Client(self.node.mqtt, self.id(), **options)
        self.addCleanup(client.close)
        client.subscribe(subscription, 1)

    def test_every_node_shows_the_keywords_and_accepts_them_back(self):
        path = path_of("$queue/all")
        self.call(200, "PUT", path, dict(JOB_CONTROL, rate_period_s="1m"))
        for node in self.nodes:
            group = send(node, "GET", self.prefix + path).body
            self.assertEqual(group["setting"], dict(JOB_CONTROL, declared=True))
            self.assertLessEqual(JOB_CONTROL.items(), group["policy"].items())
        again = self.call(200, "PUT", path, group["policy"])
        self.assertEqual((again.body["policy"], again.warnings), (group["policy"], []))

    def test_a_value_out_of_range_is_refused_with_the_range(self):
        for field, value, hint in (("prefetch", 1025, "1024"), ("priority", 3, "2"),
                                   ("rate_period_s", 0, "1"), ("rate_period_s", "2d", "86400"),
                                   ("on_max_age", "keep", "dead_letter")):
            message = self.call(400, "PUT", path_of("$queue/bad"), {field: value}).body["message"]
            self.assertIn(field, message)
            self.assertIn(hint, message)
        self.call(404, "GET", path_of("$queue/bad"))

    def test_a_pause_outlasts_a_new_policy(self):
        group = "$queue/kept"
        self.call(200, "PUT", path_of(group), {"max_deliveries": 3})
        for _ in range(2):
            self.assertTrue(self.post(group, "pause")["paused"])
        changed = self.call(200, "PUT", path_of(group), {"prefetch": 1}).body
        self.assertEqual(changed["setting"], {"declared": True, "paused": True, "prefetch": 1})
        metrics = self.get("/prometheus/stats")
        self.assertIn('avocet_shared_group_paused{subscription="$queue/kept"} 1', metrics)
        for _ in range(2):
            self.assertEqual(self.post(group, "resume")["setting"],
                             {"declared": True, "prefetch": 1})

    def test_a_pause_and_a_change_on_two_nodes_both_take_effect(self):
        path = self.prefix + path_of("$queue/race")
        send(self.node, "PUT", path, {"declared": True})
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for n in range(1, 11):
                verb = "pause" if n % 2 else "resume"
                calls = (pool.submit(send, self.nodes[0], "POST", f"{path}/{verb}"),
                         pool.submit(send, self.nodes[1], "PUT", path, {"prefetch": n}))
                self.assertEqual([call.result().status for call in calls], [200, 200])
                policy = send(self.nodes[2], "GET", path).body["policy"]
                self.assertEqual((policy["paused"], policy["prefetch"]), (verb == "pause", n))

    def test_a_pause_does_not_declare_a_group(self):
        group = "$queue/undeclared"
        self.member(group, clean=False)
        self.assertEqual(self.post(group, "pause")["setting"], {"paused": True})
        self.assertIsNone(self.post(group, "resume")["setting"])

    def test_one_group_is_resumed_while_its_name_stays_paused(self):
        one, other = "$share/name/one", "$share/name/other"
        for group in (one, other):
            self.call(200, "PUT", path_of(group), {"declared": True})
        self.post("$share/name", "pause")
        self.assertFalse(self.post(one, "resume")["paused"])
        self.assertTrue(self.get(path_of(other))["paused"])
        self.post("$share/name", "resume")
        self.assertFalse(self.get(path_of(other))["paused"])

    def test_only_a_durable_group_can_be_paused(self):
        self.call(200, "PUT", path_of("$share/g/transient"), {"durable": False})
        self.member("$share/g/transient")
        self.assertIn("declare", self.post("$share/g/transient", "pause", 409)["message"])
        for verb in ("pause", "resume"):
            self.post("$queue/none", verb, 404)
            self.post("no/group", verb, 400)

    def test_a_viewer_cannot_control_jobs(self):
        key = self.call(200, "POST", "/api_key", {"name": "eyes", "role": "viewer"}).body
        for verb in ("pause", "resume"):
            self.call(403, "POST", f"{path_of('$share')}/{verb}", user=("eyes", key["api_secret"]))
        for method, route in (("POST", "retry"), ("POST", "messages/1/retry"),
                              ("DELETE", "messages/1")):
            self.call(403, method, f"{path_of('$queue/any')}/{route}",
                      user=("eyes", key["api_secret"]))

    def test_avocetctl(self):
        def groups(verb, *words):
            return ctl(self.node, "--json", "groups", verb, "$queue/ctl", *words).stdout

        groups("set", "rate_messages=600", "rate_period_s=1m")
        groups("pause")
        groups("set", "priority=1")
        self.assertEqual(json.loads(groups("show"))["setting"],
                         {"declared": True, "paused": True, "priority": 1, "rate_messages": 600,
                          "rate_period_s": 60})
        groups("resume")
        self.assertFalse(json.loads(groups("show"))["paused"])


if __name__ == "__main__":
    unittest.main()
