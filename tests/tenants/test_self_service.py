"""A team works with its own groups, time-outs, dead letters and alarms, and sees no others."""
import json
import re
import unittest
from urllib.parse import quote

import system_modules  # noqa: F401
from ctl import ctl
from harness import wait_until
from webserver import WebServer
from testlib.teams import PATIENCE_S, TeamsCase, connect, send

PUBLIC = {"/status", "/login", "/load_rebalance/availability_check"}
NAMED = "/mqtt/delayed/names/{name}"
DELAYED = "/mqtt/delayed/messages"
UNMATCHED = "/mqtt/delayed/unmatched"
LISTS = ("/shared_groups", "/dead_letters", "/backlogs", "/alarms", "/streams", "/history",
         "/tenant_usage", "/mqtt/retainer/messages", DELAYED, UNMATCHED)


def message(topic, **fields):
    return {"topic": topic, "payload": "x", "qos": 1, **fields}


def group(name):
    return "/shared_groups/" + quote(name, safe="")


class TwoTeams(TeamsCase):
    """Each team has an MQTT user and topics of its name. The caller is a key of "shop"."""
    NODES = 1

    def setUp(self):
        self.start("consumer_silence_alarm 2", nodes=self.NODES)
        for team in "rival", "shop":
            self.api("/tenants/" + team, "PUT", {"topics": [team + "/#"], "users": [team]})
        self.login = self.key("support", role="administrator", tenant="shop")

    def key(self, name, **fields):
        return name, self.api("/api_key", "POST", {"name": name, **fields})["api_secret"]

    def call(self, path, method="GET", body=None, version=5):
        return self.node.api(f"/api/v{version}{path}", method, body, PATIENCE_S, self.login)

    def column(self, path, field):
        status, page = self.call(path)
        self.assertEqual(status, 200, page)
        return [row[field] for row in page["data"]]

    def worker(self, team, queue="jobs"):
        worker = connect(self.node, team, f"{team}-{queue}", keepalive=0)
        self.addCleanup(worker.close)
        worker.subscribe(f"$queue/{team}/{queue}", 1)
        return worker

    def hold_job(self, worker, topic):
        self.api("/publish", "POST", message(topic))
        worker.message(ack=False)
        return self.api(group("$queue/" + topic) + "/inflight")["data"][0]["job_id"]

    def fail_job(self, worker, topic, error="failed"):
        worker.publish("$job/fail/" + self.hold_job(worker, topic), error, 1)

    def fill(self, team):
        """Gives the team a row in each list."""
        worker = self.worker(team)
        self.fail_job(worker, team + "/jobs")
        self.api(group(f"$queue/{team}/jobs") + "/pause", "POST")
        self.api("/streams", "POST", {"name": team, "topic_filter": team + "/jobs", "tenant": team,
                                      "limits": {"max_shard_message_bytes": 4096}})
        self.api("/publish", "POST", message(team + "/jobs", retain=True))
        send(worker, [f"$delayed/3600;id={team}/{team}/jobs", f"$delayed/1/{team}/unheard"])

    def expect_views(self, letters):
        """All views show exactly these groups, with so many dead letters."""
        for path, field in ("/shared_groups", "dead_letters_stored"), ("/dead_letters", "count"):
            self.assertEqual({row["subscription"]: row[field]
                              for row in self.call(path)[1]["data"]}, letters, path)
        totals = self.call("/backlogs")[1]["totals"]
        self.assertEqual((totals["groups"], totals["dead_letters"]),
                         (len(letters), sum(letters.values())))
        for name, count in letters.items():
            self.assertEqual(self.call(group(name))[1]["dead_letters_stored"], count)
        wait_until(lambda: set(self.column("/alarms", "subject")) == set(letters), PATIENCE_S,
                   "alarms about the same groups")

    def fill_both(self):
        self.fill("rival")
        self.fill("shop")
        for team in "rival", "shop":
            self.await_alarm(f"dead_letters/$queue/{team}/jobs", "")
        wait_until(lambda: len(self.api(UNMATCHED)["data"]) == 2, PATIENCE_S, "both have fired")


class RoutesTest(TwoTeams):
    def open_routes(self):
        """Calls each route with the rival's objects. Returns the answers that are no refusals."""
        values = {"subscription": "$queue/rival/jobs", "topic": "rival/jobs",
                  "job": self.api(group("$queue/rival/jobs") + "/messages")["data"][0]["msgid"],
                  **self.api(DELAYED + "?topic=rival/jobs")["data"][0]}
        letters = {"ids": [self.api(UNMATCHED + "?topic=rival/%23")["data"][0]["id"]]}
        bodies = {("POST", "/publish"): message("rival/jobs"),
                  ("POST", "/publish/bulk"): [message("shop/jobs"), message("rival/jobs")],
                  ("POST", "/request"): message("rival/jobs", response_topic="shop/reply"),
                  ("POST", "/plugin_api/emqx_sync_request/request"): {"request": message(
                      "shop/jobs", response_topic="rival/jobs", request_id="1")},
                  ("PUT", NAMED): message("rival/jobs", delay_s=600),
                  ("POST", NAMED + "/move"): {"delayed_remaining": 0},
                  ("POST", UNMATCHED + "/replay"): {**letters, "ignore_missing": True},
                  ("DELETE", UNMATCHED): letters}
        routes = {(method.upper(), pattern.removeprefix("/api/v5"))
                  for pattern, item in self.api("/openapi.json")["paths"].items()
                  for method in item}
        self.assertGreater(len(routes), 150)
        offered = self.call("/whoami")[1]["routes"]
        found = {}
        for method, pattern in sorted(r for r in routes if r[1] not in PUBLIC):
            path = re.sub(r"{(\w+)}", lambda m: quote(values.get(m[1], "rival"), safe=""), pattern)
            status, answer = self.call(path, method, bodies.get((method, pattern)))
            closed = status == 401 or status == 403 and "this endpoint" in answer["message"]
            self.assertEqual(f"{method} {pattern}" not in offered, closed, (path, answer))
            if status not in (401, 403):
                found[method, pattern] = status
        return found

    def test_no_route_shows_or_changes_the_objects_of_another_tenant(self):
        self.fill_both()
        spy = connect(self.node, "shop")
        self.addCleanup(spy.close)
        spy.subscribe("$queue/rival/jobs", 1)
        self.api("/mqtt/delayed/names/rival?owner=self", "PUT", message("rival/jobs", delay_s=600))
        for path in (*LISTS, "/alarms?merged=true", "/shared_groups?sort=depth&trend=true",
                     "/dead_letters?limit=1", DELAYED + "?sort=due&limit=1"):
            self.assertRegex(json.dumps(self.api(path)), r"rival|\$delayed", path)
            status, answer = self.call(path)
            self.assertEqual(status, 200, path)
            self.assertIn("shop", json.dumps(answer), path)
            self.assertNotIn("rival", json.dumps(answer), path)
            if "count" in answer.get("meta", {}):
                self.assertEqual(answer["meta"]["count"], len(answer["data"]), path)
        for path in (DELAYED + "?delayed_id=rival", DELAYED + "?username=rival",
                     "/history?delayed_id=rival", "/shared_groups?like_subscription=rival"):
            self.assertEqual(self.column(path, "topic"), [], path)
        self.assertEqual(self.call("/backlogs")[1]["totals"],
                         dict(groups=1, waiting=1, inflight=0, dead_letters=1, delayed=1))

        self.assertEqual(self.open_routes(), {
            **{("GET", path): 200 for path in (*LISTS, "/whoami")},
            ("GET", "/clients/{clientid}/disconnects"): 200,
            ("DELETE", DELAYED): 200, ("GET", NAMED): 404, ("DELETE", NAMED): 404,
            ("POST", NAMED + "/move"): 404,
            ("DELETE", UNMATCHED): 404, ("POST", UNMATCHED + "/replay"): 404})
        self.assertEqual(self.call(UNMATCHED, "DELETE")[0], 403)
        self.assertEqual(self.call("/mqtt/delayed/names/rival?username=rival")[0], 403)
        both = {"topics": "shop/1,rival/1", "payload": "x"}
        self.assertEqual(self.call("/mqtt/publish", "POST", both, version=4)[0], 403)
        own, other = group("$queue/shop/jobs"), group("$queue/rival/jobs")
        self.call(f"{own}/messages/{self.api(other + '/messages')['data'][0]['msgid']}", "DELETE")
        self.call(f"{own}/dead_letters?id={self.api(other + '/dead_letters')['data'][0]['id']}",
                  "DELETE")
        self.assertEqual(self.api("/backlogs")["totals"],
                         dict(groups=2, waiting=2, inflight=0, dead_letters=4, delayed=2))
        self.assertNotIn("shop", json.dumps(self.api(DELAYED)))

        self.login = self.key("prometheus", role="monitor")
        found = self.open_routes()
        self.assertEqual(found["GET", "/prometheus/stats"], 200)
        self.assertEqual({method for method, _ in found}, {"GET"})
        self.assertEqual({pattern.split("/")[1] for _, pattern in found},
                         {"prometheus", "alarms", "stats", "metrics", "nodes", "cluster", "monitor",
                          "monitor_current", "tenant_usage", "whoami"})

    def test_an_assigned_group_outside_the_topics_shows_only_counts(self):
        self.fill_both()
        before = self.open_routes()
        self.declare("$queue/rival/jobs", tenant="shop")
        self.assertEqual(self.open_routes(), {
            **before, ("GET", "/shared_groups/{subscription}"): 200,
            ("GET", "/shared_groups/{subscription}/monitor"): 200})
        self.assertTrue(self.call(group("$queue/rival/jobs"))[1]["counts_only"])
        self.expect_views({"$queue/rival/jobs": 1, "$queue/shop/jobs": 1})

    def test_a_team_changes_its_own_jobs_and_time_outs(self):
        self.fill("shop")
        ids = wait_until(lambda: self.column(UNMATCHED, "id"), PATIENCE_S, "it has fired")
        worker = self.worker("shop", "unheard")
        self.assertLess(self.call(UNMATCHED + "/replay", "POST", {"ids": ids})[0], 300)
        self.assertEqual(worker.message().payload, b"x")
        pending = "{0}/{node}/{msgid}".format(DELAYED, **self.call(DELAYED)[1]["data"][0])
        self.assertEqual(self.call(pending, "PUT", {"delayed_remaining": "2h"})[0], 204)
        self.assertGreater(self.call(pending)[1]["delayed_remaining"], 3600)
        self.assertEqual(self.call(pending, "DELETE")[0], 204)
        jobs = group("$queue/shop/jobs") + "/messages"
        self.assertLess(self.call(f"{jobs}/{self.column(jobs, 'msgid')[0]}", "DELETE")[0], 300)
        wait_until(lambda: self.column(jobs, "msgid") == [], PATIENCE_S, "the job is deleted")

    def test_a_team_reaches_the_dead_letters_of_its_ended_group(self):
        for team in "shop", "rival":
            path = group(f"$queue/{team}/jobs")
            worker = self.worker(team)
            self.fail_job(worker, team + "/jobs")
            worker.disconnect()
            wait_until(lambda: self.api(path)["member_count"] == 0, PATIENCE_S, "it has left")
            self.api(path + "/delete", "POST")
            self.assertEqual(self.call(path + "/dead_letters")[0], 200 if team == "shop" else 403)
        self.assertEqual(self.column("/dead_letters", "subscription"), ["$queue/shop/jobs"])

    def test_the_alarms_of_one_team_do_not_displace_those_of_another(self):
        for team, queue in [("rival", n) for n in range(70)] + [("shop", "jobs")]:
            worker = self.worker(team, queue)
            self.fail_job(worker, f"{team}/{queue}")
            self.api(group(f"$queue/{team}/{queue}"), "PUT", {})
            worker.subscribe(f"$queue/{team}/{queue}", 0)
        self.await_alarm("dead_letters", "further groups")
        wanted = {"dead_letters/$queue/shop/jobs", "group_qos0/$queue/shop/jobs"}
        wait_until(lambda: set(self.column("/alarms", "name")) == wanted, PATIENCE_S, "its alarms")


class ClusterTest(TwoTeams):
    NODES = 3

    def test_alarms_of_any_node_reach_their_tenant_and_its_history(self):
        service = WebServer(lambda request: (422, b"bad: card-4711"))
        self.addCleanup(service.stop)
        for team in "rival", "shop":
            self.api("/sinks/" + team, "PUT", {"type": "http", "filter": team + "/pay",
                                               "url": service.url("/"), "tenant": team})
            self.api("/publish/bulk", "POST", [message(team + "/pay", payload="card-4711")] * 5)
            self.hold_job(self.worker(team), team + "/jobs")
            self.api("/tenants/" + team, "PUT", {"max_sessions": 1})
            self.assertEqual(connect(self.node, team).connack.reason, 0x97)
        self.login = self.key("pager", role="monitor", tenant="shop")
        raiser, self.node = self.node, self.cluster.nodes[0]
        wanted = {"sink_rejecting/shop", "consumer_silent/shop-jobs", "tenant_full/shop"}
        wait_until(lambda: wanted <= set(self.column("/alarms?merged=true", "name")), PATIENCE_S,
                   "the team's alarms")
        self.await_alarm("consumer_silent/rival-jobs", "")
        self.assertRegex(ctl(self.node, "alarms").stdout, "/rival-jobs .*\n  tenant: rival\n")
        self.assertNotRegex(json.dumps(self.call("/alarms")), "rival|card-4711")
        raiser.terminate()
        raiser.start()
        history = "/alarms?activated=false"
        wait_until(lambda: "consumer_silent/shop-jobs" in self.column(history, "name"), PATIENCE_S,
                   "the stored history")
        self.assertEqual(set(self.column(history, "tenant")), {"shop"})


class OwnershipTest(TwoTeams):
    def test_a_policy_leaves_a_queue_in_its_tenant(self):
        names = ["$queue/shop/early", "$queue/shop/jobs"]
        worker = self.worker("shop")
        self.fail_job(worker, "shop/jobs")
        for name in names:
            ctl(self.node, "groups", "set", name, "ack_timeout_s=1m")
        self.worker("shop", "early")
        self.fail_job(worker, "shop/jobs")
        self.assertEqual(self.column("/shared_groups", "subscription"), names)
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        self.assertEqual(len(self.column(group(names[1]) + "/dead_letters", "id")), 2)

        self.api("/tenants/shop", "PUT", {"max_disk": "1MB"})
        publisher = connect(self.node, "rival")
        self.addCleanup(publisher.close)
        self.exhaust(lambda: send(publisher, ["shop/jobs"] * 20, 20_000), 'tenant "shop"')
        for users, owned in ([], []), (["shop"], names):
            self.api("/tenants/shop", "PUT", {"users": users})
            self.assertEqual(self.column("/shared_groups", "subscription"), owned)
        ctl(self.node, "groups", "set", names[0], "tenant=rival")
        self.assertEqual(self.column("/shared_groups", "subscription"), names[1:])

    def test_all_views_agree_for_a_team_that_is_declared_late(self):
        own, used = "$queue/late/own", "$queue/late/used"
        for name in own, used:
            self.declare(name)
        colleague = connect(self.node, "kim")
        colleague.subscribe(used, 1)
        colleague.disconnect()
        wait_until(lambda: self.api(group(used))["online"] == 0, PATIENCE_S, "the colleague left")
        worker = self.worker("late", "own")
        self.declare("$queue/late/theirs", tenant="rival")
        for topic in "late/own", "late/used", "late/theirs", "elsewhere":
            worker.subscribe("$queue/" + topic, 1)
            self.fail_job(worker, topic)
        self.api("/tenants/late", "PUT", {"topics": ["late/#"], "users": ["lat*"]})
        self.login = self.key("late", role="administrator", tenant="late")
        self.fail_job(worker, "late/own")
        self.await_alarm("dead_letters/$queue/elsewhere", "")
        self.expect_views({own: 2, used: 1})
        self.assertEqual(len(self.column(group(own) + "/dead_letters", "id")), 2)

        worker.disconnect()
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        self.assertEqual(set(self.column("/alarms?activated=false", "subject")), {own, used})
        self.assertLess(self.call(group(used) + "/dead_letters/replay", "POST")[0], 300)
        wait_until(lambda: "queue_abandoned/" + used in self.column("/alarms", "name"), PATIENCE_S,
                   "the team learns that its workers are gone")

    def test_a_team_gets_the_alarms_of_the_readers_of_its_own_streams(self):
        worker = connect(self.node, "shop", keepalive=0)
        self.addCleanup(worker.close)
        for team in "rival", "shop":
            reader = "$queue/$stream/" + team
            self.api("/streams", "POST", {"name": team, "topic_filter": team + "/#", "tenant": team,
                                          "limits": {"max_shard_message_bytes": 4096}})
            self.declare(reader)
            worker.subscribe(reader, 1)
            self.api("/publish", "POST", message(team + "/jobs"))
            worker.message(ack=False)
            job = self.api(group(reader) + "/inflight")["data"][0]["job_id"]
            worker.publish("$job/fail/" + job, "failed", 1)
        self.await_alarm("dead_letters/" + reader, "")
        self.assertIn(reader, self.column("/alarms", "subject"))
        self.expect_views({reader: 1})
        self.assertEqual(self.call(group(reader) + "/dead_letters")[0], 403)

    def test_a_first_subscriber_does_not_bring_its_limit_to_a_declared_queue(self):
        self.api("/tenants/rival", "PUT", {"max_disk": "8MB"})
        self.declare("$queue/shop/jobs")
        visitor = connect(self.node, "rival")
        visitor.subscribe("$queue/shop/jobs", 1)
        visitor.disconnect()
        publisher = connect(self.node, "shop")
        self.addCleanup(publisher.close)
        for _ in range(30):
            self.assertIsNone(send(publisher, ["shop/jobs"] * 20, 50_000))

    def test_a_role_is_not_raised_in_a_tenant_without_topics(self):
        self.api("/tenants/open", "PUT", {"api_users": ["a*"]})
        self.login = self.key("k", tenant="open", scoped=False)
        self.api("/users", "POST",
                 {"username": "ann", "password": "Password-123", "role": "publisher"})
        for path in "/api_key/k", "/users/ann":
            for role in "viewer", "monitor", "administrator":
                status, answer = self.node.api("/api/v5" + path, "PUT", {"role": role})
                self.assertEqual(status, 400)
                self.assertIn('tenant "open" has no topics', answer["message"])
            self.api(path, "PUT", {"role": "publisher"})
        self.node.api("/api/v5/api_key/k/rotate", "POST", {"role": "viewer"})
        self.assertEqual(self.call("/shared_groups")[0], 403)
        self.api("/users/ann", "PUT", {"role": "administrator", "scoped": False})
        self.api("/users/ann", "PUT", {"role": "viewer"})
        self.api("/tenants/open", "PUT", {"topics": ["open/#"]})
        self.api("/api_key/k", "PUT", {"role": "viewer"})
        self.worker("rival")
        self.assertEqual(self.column("/shared_groups", "subscription"), [])

    def losses(self, file, *words):
        done = ctl(self.node, "definitions", *words, "-", stdin=json.dumps(file),
                   code=5 if "diff" in words else 0)
        return re.findall(r'! (.* ".*") loses its access (.*)', done.stdout)

    def test_definitions_name_each_login_that_loses_its_access(self):
        file = json.loads(ctl(self.node, "definitions", "export").stdout)
        self.login = self.key("later", role="viewer", tenant="shop")
        leaves = 'to the API, because it leaves tenant "shop"'
        for verb, status in ("diff", 200), ("apply", 403):
            self.assertEqual(self.losses(file, verb), [('API key "later"', leaves)])
            self.assertEqual(self.call("/shared_groups")[0], status)

        self.api("/tenants/shop", "PUT", {"keys": ["supp*"], "api_users": ["*"]})
        for tenants, loss in (
                ({"shop": {"topics": []}}, 'to the API, because no topics remain in tenant "shop"'),
                ({"shop": {"topics": ["shop/eu/#"]}}, "to topics in shop/#"),
                ({"rival": {"keys": ["support"]}},
                 'to tenant "shop", because it moves to "rival"')):
            self.assertEqual(self.losses({"tenants": tenants}, "diff"),
                             [('API key "support"', loss)])
        self.assertEqual(self.losses({"tenants": {}}, "diff", "--prune"),
                         [('API key "support"', leaves)])
        wider = {"tenants": {"shop": {"topics": ["#"], "keys": ["support"]}}}
        self.assertEqual(self.losses(wider, "apply"), [])
        self.assertIn('API key "support" loses its access',
                      ctl(self.node, "tenants", "set", "shop", "keys=other").stderr)


class SearchTest(TwoTeams):
    def test_groups_are_searched_and_sorted_across_pages(self):
        for name, depth in ("Mail/a", 1), ("mail/b", 3), ("mail/c", 0), ("sms", 2):
            self.declare("$queue/shop/" + name, tenant="shop")
            for _ in range(depth):
                self.api("/publish", "POST", message("shop/" + name))
        for query, depths in (("sort=depth", [3, 2, 1, 0]), ("sort=oldest_age", [1, 3, 2, 0]),
                              ("sort=depth&limit=3&page=2", [0]), ("sort=depth&page=9", []),
                              ("like_subscription=MAIL/&sort=depth", [3, 1, 0]),
                              ("like_subscription=mail&limit=1&page=2", [3]),
                              ("like_subscription=none&sort=depth", [])):
            self.assertEqual(self.column("/shared_groups?" + query, "depth"), depths, query)
        self.assertEqual(self.call("/shared_groups?sort=size")[0], 400)

        def is_busiest():
            self.api("/publish", "POST", message("shop/sms"))
            first = self.call("/shared_groups?sort=received_rate&trend=true")[1]["data"][0]
            return first["topic"] == "shop/sms" and first["trend"]
        trend = wait_until(is_busiest, PATIENCE_S, "two samples")
        self.assertGreater(trend["received_rate"], 0)
        self.assertEqual(trend["finished_rate"], 0)
        self.assertGreater(trend["unfinished"][-1], trend["unfinished"][0])

    def test_dead_letters_are_searched_by_error(self):
        worker = self.worker("shop")
        errors = ["KeyError: 'id'", "Traceback:\n  pay()\nTimeoutError"]
        self.fail_job(worker, "shop/jobs", errors[0] + "\n--- stack trace ---\n  at listOnTimeout")
        self.fail_job(worker, "shop/jobs", errors[1])
        letters = group("$queue/shop/jobs") + "/dead_letters"
        self.assertEqual(self.column(letters + "?like_error=timeout", "error_trace"), errors[1:])
        ctl(self.node, "dead-letters", "delete", "$queue/shop/jobs", "--error", "timeout")
        wait_until(lambda: self.column(letters, "error") == errors[:1], PATIENCE_S, "one is left")

    def test_a_stack_trace_survives_a_restart_and_is_one_line_elsewhere(self):
        path = group("$queue/shop/jobs")
        trace = "Traceback:\n" + "  File pay.py, in charge\n" * 80 + "KeyError: 'id'"
        line = " ".join(trace.split())[:512].strip()
        self.declare("$queue/shop/jobs", retry_min_s=600, dead_letter="shop/dead", history=True)
        worker, reader = self.worker("shop"), self.worker("shop", "dead")
        self.fail_job(worker, "shop/jobs", trace)
        self.assertIn(len(line).to_bytes(2, "big") + line.encode(), reader.message().body)
        worker.publish("$job/retry/" + self.hold_job(worker, "shop/jobs"), trace, 1)
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        self.assertEqual(self.column(path + "/messages", "error_trace"), [trace])
        self.assertEqual(self.column(path + "/messages", "error"), [line])
        self.assertEqual(self.column("/history?outcome=dead_letter", "error"), [line])


if __name__ == "__main__":
    unittest.main()
