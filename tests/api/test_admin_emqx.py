"""Requests of programs that were written for EMQX 4 and 5, and imports of their data."""
import hashlib
import json
import pathlib
import signal
import subprocess
import tempfile
import time
import unittest

import system_modules  # noqa: F401
import mqtt
import tier
from api_case import ApiCase, RULES, USERS, send
from ctl import ctl
from harness import AVOCETD, Cluster, wait_until

AUTHENTICATOR = "/authentication/password_based:built_in_database"
IMPORT = AUTHENTICATOR + "/import_users"
IMPORT_RULES = "/authorization/sources/built_in_database/import_rules"


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


class DatabaseTest(ApiCase):
    options = ("user_database true",)

    def accepts(self, name, password):
        client = mqtt.Client(self.node.mqtt, name, version=5, username=name, password=password)
        client.close()
        return client.connack.reason == 0

    def test_setup_calls(self):
        self.assertEqual(self.get(AUTHENTICATOR + "/status")["status"], "connected")
        setup = {"mechanism": "password_based", "backend": "built_in_database"}
        self.assertTrue(self.call(200, "POST", "/authentication", setup).body["enable"])
        self.call(204, "POST", "/authorization/sources", {"type": "built_in_database"})
        self.refused("mysql", "POST", "/authentication", dict(setup, backend="mysql"))
        self.refused("clientid", "POST", "/authentication", dict(setup, user_id_type="clientid"))
        self.refused("redis", "POST", "/authorization/sources", {"type": "redis"})
        self.assertIn("emqx is running", self.get("/status"))
        self.call(401, "GET", "/prometheus/stats", user=None)

    def test_csv_as_spreadsheets_save_it(self):
        for number, (separator, encoding) in enumerate(
                ((",", "utf-8"), (";", "utf-8-sig"), ("\t", "utf-16"))):
            name = f"meter{number}"
            rows = (("User_ID", "password_hash", "salt", "is_superuser"), ("", "", "", ""),
                    (f'"{name}"', sha256("abcwonder").upper(), " abc ", "FALSE"))
            text = "".join(separator.join(row) + "\r\n" for row in rows)
            result = self.call(200, "POST", IMPORT, text.encode(encoding),
                               content_type="text/csv").body
            self.assertEqual((result["total"], result["override"]), (1, 0))
            self.assertTrue(self.accepts(name, "wonder"))
        self.assertFalse(self.accepts("meter0", "wrong"))

    def test_a_title_above_the_header_row_is_skipped_with_a_note(self):
        with tempfile.NamedTemporaryFile("w", suffix=".csv") as file:
            file.write("Meters, March 2027\r\n;\r\nuser_id;password\r\ntitled;wonder\r\n")
            file.flush()
            result = ctl(self.node, "import", "emqx-users", file.name)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("skipped 2 lines above the header row", result.stderr)
        self.assertTrue(self.accepts("titled", "wonder"))

    def test_a_form_upload_uses_the_configured_algorithm(self):
        self.call(204, "PUT", AUTHENTICATOR,
                  {"password_hash_algorithm": {"name": "sha256", "salt_position": "suffix"}})
        self.addCleanup(self.call, 204, "PUT", AUTHENTICATOR,
                        {"password_hash_algorithm": {"name": "sha256"}})
        users = json.dumps([
            {"user_id": "form", "password_hash": sha256("secretxyz"), "salt": "xyz"},
            {"user_id": "plain", "password": "secret", "is_superuser": True}])
        form = ('--X\r\nContent-Disposition: form-data; name="filename"; filename="u.json"\r\n'
                f"\r\n{users}\r\n--X--\r\n")
        self.call(200, "POST", IMPORT, form.encode(),
                  content_type="multipart/form-data; boundary=X")
        self.assertTrue(self.accepts("form", "secret") and self.accepts("plain", "secret"))
        self.assertTrue(self.get(USERS + "/plain")["is_superuser"])

    def test_a_refused_import_changes_nothing(self):
        good = f"user_id,password_hash,salt\nfirst,{sha256('sx')},s\n"
        for row, text in (("second,nothex,s", 'line 3, user "second"'),
                          (f"first,{sha256('sy')},s", "more than once"),
                          (f"second,{sha256('sy')}", "fewer cells"), ('"open', "not closed")):
            self.refused(text, "POST", IMPORT, (good + row).encode())
        self.refused("header", "POST", IMPORT, b"first,secret\n")
        self.refused("dry_run", "POST", IMPORT + "?dryrun=true", good.encode())
        self.assertEqual(self.call(200, "POST", IMPORT + "?dry_run=true", good.encode())
                         .body["total"], 1)
        self.call(404, "GET", USERS + "/first")

    def test_a_large_import_can_be_repeated(self):
        users = [{"user_id": f"bulk{i}", "password_hash": sha256(f"{i}pw"), "salt": str(i)}
                 for i in range(5500)]
        for existing in (0, 5500):
            result = self.call(200, "POST", IMPORT + "?existing=refuse", users).body
            self.assertEqual((result["success"], result["override"]), (5500, existing))
        self.assertTrue(self.accepts("bulk5499", "pw"))
        users[-1]["salt"] = "other"
        self.refused("bulk5499", "POST", IMPORT + "?existing=refuse", users, status=409)

    def test_rules_are_imported_whole_or_not_at_all(self):
        rule = {"permission": "deny", "action": "publish", "topic": "x/#"}
        body = {"users": [{"username": f"u{i}", "rules": [rule]} for i in range(150)],
                "clients": [{"clientid": "c", "rules": [dict(rule, topic="x/#/y")]}]}
        self.refused('client "c"', "POST", IMPORT_RULES, body)
        self.call(404, "GET", RULES + "/users/u0")
        body["clients"][0]["rules"] = body["all"] = [rule]
        self.assertEqual(self.call(200, "POST", IMPORT_RULES, body).body["total"], 152)
        self.assertEqual(self.get(RULES + "/users")["meta"]["count"], 150)
        self.assertEqual(self.get(RULES + "/all")["rules"][0]["topic"], "x/#")


class FilterTest(ApiCase):
    node_count = 3

    def setUp(self):
        for n in range(9):
            client = mqtt.Client(self.nodes[n % 3].mqtt, f"c{n}", username=f"u{n % 2}",
                                 clean=n < 6, keepalive=0)
            self.addCleanup(client.close)
            for topic in "orders/+", "$share/g/orders/+", "$share/g/other", "$share/h/orders/+":
                client.subscribe(topic, 1)
        client.close()
        wait_until(lambda: len(self.get("/clients?conn_state=connected")["data"]) == 8, 60,
                   "eight clients are connected")

    def test_clients_are_counted_beyond_the_page(self):
        node = self.get("/clients/c0")["node"]
        for query, count in (("conn_state=connected", 8), ("conn_state=disconnected", 1),
                             ("username=u1", 4), ("username=u0&conn_state=connected", 4),
                             ("node=" + node, 3), ("username=none", 0),
                             ("clientid=c1&clientid=c2&clientid=c3&clientid=none", 3)):
            for page in 1, 2, 9:
                with self.subTest(query, page=page):
                    body = self.get(f"/clients?{query}&limit=2&page={page}")
                    self.assertEqual((body["meta"]["count"], body["meta"]["hasnext"]),
                                     (count, count > 2 * page))
                    self.assertEqual(len(body["data"]), len(range(count)[2 * page - 2:2 * page]))
        self.assertNotIn("count", self.get("/clients?like_clientid=c&limit=2")["meta"])

    @tier.deep_only
    def test_the_newest_point_of_the_history_has_every_nodes_clients(self):
        since_ms = 1000 * time.time()
        counts = {}

        def has_two_points():
            for node in self.nodes:
                for point in send(node, "GET", "/api/v5/monitor?latest=60").body[-1:]:
                    if point["time_stamp"] > since_ms - 5000:
                        counts.setdefault(point["time_stamp"], set()).add(point["connections"])
            return len(counts) > 2

        wait_until(has_two_points, 90, "two points are complete")
        self.assertEqual(set.union(*counts.values()), {8})

    def test_a_groups_topic_is_found_with_and_without_its_prefix(self):
        for query, topics in (
                ("share_group=g&topic=orders/%2B", ["$share/g/orders/+"] * 9),
                ("share_group=g&topic=orders/+", ["$share/g/orders/+"] * 9),
                ("share_group=g&topic=$share/g/orders/%2B", ["$share/g/orders/+"] * 9),
                ("share_group=g&topic=orders/%2B&clientid=c1", ["$share/g/orders/+"]),
                ("share_group=h&topic=other", []),
                ("share_group=h&topic=$share/g/other", []),
                ("topic=orders/%2B", ["orders/+"] * 9),
                ("topic=orders/%2B&match_topic=other", [])):
            with self.subTest(query):
                rows = self.get("/subscriptions?" + query)["data"]
                self.assertEqual([row["topic"] for row in rows], topics)
        self.assertEqual(len(send(self.node, "GET", "/api/v4/subscriptions?share=g&topic=other")
                             .body["data"]), 9)

    def test_subscriptions_are_counted_beyond_the_page(self):
        for query, count in ("share_group=g", 18), ("topic=orders/%2B", 9), ("qos=1", 36):
            for page in 1, 4:
                meta = self.get(f"/subscriptions?{query}&limit=2&page={page}")["meta"]
                self.assertEqual((meta["count"], meta["hasnext"]), (count, True), query)


class FrozenNodeTest(ApiCase):
    node_count = 3
    options = ("cluster_lease 6000",)

    def test_a_full_page_of_subscriptions_does_not_fail_for_its_count(self):
        client = mqtt.Client(self.node.mqtt, "device", clean=False, keepalive=0)
        self.addCleanup(client.close)
        for topic in "abc":
            client.subscribe(topic, 1)
        query = "/subscriptions?qos=1&limit=2"
        whole = self.get(query)
        self.assertEqual(whole["meta"].pop("count"), 3)
        frozen, = (node for node in self.cluster.followers() if node is not self.node)
        frozen.pause()
        self.addCleanup(frozen.resume)
        # Not through a proxy, which could choose the frozen node.
        self.assertEqual(send(self.node, "GET", self.prefix + query)[:2], (200, whole))


class Version4Test(ApiCase):
    node_count = 3
    prefix = "/api/v4"

    def data(self, path):
        body = self.get(path)
        self.assertEqual(body["code"], 0)
        return body["data"]

    def test_publish(self):
        reader = mqtt.Client(self.nodes[0].mqtt, "reader", version=5)
        self.addCleanup(reader.close)
        reader.subscribe("t/#", qos=1)
        message = {"topic": "t/1", "payload": {"on": True}, "qos": 1, "clientid": "app"}
        self.assertEqual(self.call(200, "POST", "/mqtt/publish", message,
                                   content_type="application/x-www-form-urlencoded").body,
                         {"code": 0})
        batch = [{"topics": "t/2,t/3", "payload": "aGk=", "encoding": "base64", "qos": 1},
                 {"topic": "unheard", "payload": ""}]
        self.assertEqual(self.call(200, "POST", "/mqtt/publish_batch", batch).body["data"],
                         [{"topic": topic, "code": 0} for topic in ("t/2", "t/3", "unheard")])
        self.assertEqual([(m.topic, m.payload) for m in (reader.message() for _ in range(3))],
                         [("t/1", b'{"on":true}'), ("t/2", b"hi"), ("t/3", b"hi")])
        self.assertEqual(self.call(400, "POST", "/mqtt/publish",
                                   dict(message, topic="t/#")).body["code"], 108)
        self.call(401, "POST", "/mqtt/publish", message, user=None)

    def test_other_spellings_of_clientid_are_ignored_and_set_no_owner(self):
        for number, field in enumerate(("clientId", "client_id")):
            topic = f"spelled/{number}"
            message = {"topic": f"$delayed/900;id=spelled{number}/{topic}", "payload": "x",
                       field: "victim"}
            self.assertEqual(self.call(200, "POST", "/mqtt/publish", message).body, {"code": 0})
            row, = send(self.node, "GET", "/api/v5/mqtt/delayed/messages?topic=" + topic).body[
                "data"]
            self.assertEqual(row["owner"], "user:admin")
            self.assertNotIn("victim", str(row))
            self.call(200, "POST", "/mqtt/publish_batch",
                      [{"topics": "a,b", "payload": "x", "clientid": "app", field: 7}])
        self.call(400, "POST", "/mqtt/publish", {"topic": "a", "payload": "x", "qoss": 1})

    def test_the_size_limit_counts_all_copies_and_their_properties(self):
        def batch(count):
            return [{"topics": ",".join(["$delayed/900/large"] * 100), "payload": "x",
                     "user_properties": {"trace": "x" * 60000}}] * count

        def pending():
            return send(self.node, "GET", "/api/v5/mqtt/delayed").body["count"]

        before = pending()
        answer = self.call(400, "POST", "/mqtt/publish_batch", batch(6)).body
        self.assertIn("32 MiB", answer["message"])
        self.assertEqual(pending(), before)
        self.call(200, "POST", "/mqtt/publish_batch", batch(1))
        self.assertEqual(pending(), before + 100)

    def test_a_message_is_validated_before_it_is_copied(self):
        message = {"topics": ",".join(f"many/{i}" for i in range(1000)), "payload": "x",
                   **{f"shop_field_{i}": 1 for i in range(2000)}}
        answer = self.call(200, "POST", "/mqtt/publish_batch", [message])
        self.assertEqual(len(answer.body["data"]), 1000)
        self.assertIn("shop_field_0", answer.warnings[0])
        answer = self.call(400, "POST", "/mqtt/publish_batch", [
            {"topics": "a,b,c", "payload": ""}, {"topics": "d,e", "payload": "", "qos": 3}])
        self.assertIn("[1].qos", answer.body["message"])

    def test_a_refused_payment_has_the_state_of_its_time_out(self):
        answer = self.call(409, "POST", "/mqtt/publish", {
            "topic": "paid", "payload": "x", "dedup_id": "payment", "delayed_cancel": "absent"})
        self.assertEqual(answer.body.get("timeout_state"), "unknown")

    def test_a_repeated_payment_reports_the_time_out_that_it_leaves(self):
        timeout = {"topic": "$delayed/900;id=monthly/closed", "payload": "x", "qos": 1}
        payment = {"topic": "paid", "payload": "x", "dedup_id": "may", "delayed_cancel": "monthly"}
        self.call(200, "POST", "/mqtt/publish", timeout)
        self.assertEqual(self.call(200, "POST", "/mqtt/publish", payment).body, {"code": 0})
        self.call(200, "POST", "/mqtt/publish",
                  {**timeout, "topic": "$delayed/900;id=monthly;once=false/closed"})
        expected = {"code": 0, "duplicate": True, "timeout_pending": True}
        self.assertEqual(self.call(200, "POST", "/mqtt/publish", payment).body, expected)
        answer = self.call(200, "POST", "/mqtt/publish_batch", [payment, payment]).body
        self.assertEqual(answer, {"code": 0, "data": [dict(expected, topic="paid")] * 2})

    def test_clients_have_counters_on_every_node(self):
        for i, node in enumerate(self.nodes):
            client = mqtt.Client(node.mqtt, f"dev/{i}", version=5, username="dev")
            self.addCleanup(client.close)
            client.subscribe(f"cmd/{i}", qos=1)
            for _ in range(i):
                client.publish("data", b"x", qos=1)
        rows = sorted(self.data("/clients?_like_clientid=dev&_limit=10"),
                      key=lambda row: row["clientid"])
        self.assertEqual([(row["recv_msg"], row["recv_pkt"]) for row in rows],
                         [(0, 2), (1, 3), (2, 4)])
        self.assertRegex(rows[0]["connected_at"], r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d$")
        self.assertEqual(len(self.data("/clients/username/dev")), 3)
        self.assertEqual(self.data("/subscriptions/dev%2F1")[0]["topic"], "cmd/1")
        self.assertEqual(len(self.data("/subscriptions?_match_topic=cmd/2")), 1)
        self.refused("gte_mqueue_len", "GET", "/clients?_gte_mqueue_len=5")
        self.assertEqual(self.call(200, "DELETE", "/clients/dev%2F2").body, {"code": 0})
        wait_until(lambda: self.data("/clients/dev%2F2") == [], 5, "the client is gone")
        self.assertEqual(self.call(404, "DELETE", "/clients/dev%2F2").body["code"], 112)

    def test_nodes_and_statistics(self):
        self.assertEqual([row["node_status"] for row in self.data("/brokers")], 3 * ["Running"])
        for row in self.data("/nodes"):
            self.assertRegex(self.data("/nodes/" + row["node"])["uptime"], r"\d+ seconds$")
        self.assertIn("connections.count", self.data("/stats")[2]["stats"])
        self.refused("/api/v5", "GET", "/rules", status=404)

    def test_bans(self):
        ban = self.call(200, "POST", "/banned", {"as": "clientid", "who": "x"}).body["data"]
        self.assertAlmostEqual(ban["until"], time.time() + 300, delta=60)
        self.assertEqual(self.data("/banned"), [ban])
        self.call(200, "DELETE", "/banned/clientid/x")
        self.assertEqual(self.data("/banned"), [])

    def test_users(self):
        path = "/auth_username"
        self.call(200, "POST", path, {"username": "one", "password": "x"})
        self.assertEqual(self.call(409, "POST", path, {"username": "one", "password": "x"})
                         .body["code"], 113)
        self.assertEqual(self.call(200, "POST", path, [{"username": "two", "password": "x"}])
                         .body["data"], {"two": "ok"})
        self.call(200, "PUT", path + "/one", {"password": "y"})
        self.assertEqual(self.data(path + "?_like_username=tw"), [{"username": "two"}])
        self.call(200, "DELETE", path + "/one")
        self.assertEqual(self.call(404, "GET", path + "/one").body["code"], 105)


class CredentialTest(unittest.TestCase):
    def status(self, node, user, method="GET", path="/nodes"):
        return send(node, method, "/api/v5" + path, user=user).status

    def test_keys_from_a_file_and_anonymous_metrics(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        keys = pathlib.Path(directory, "keys")
        keys.touch(0o600)
        keys.write_bytes(b"\xef\xbb\xbf# CI\r\nci:s3cret\r\n\r\nwatch : eyes : Viewer\r\n")
        cluster = self.enterContext(Cluster(options=[f"admin_api_key_file {keys}",
                                                     "admin_prometheus_anonymous true"]))
        node, = cluster.nodes
        self.assertEqual(self.status(node, None, path="/prometheus/stats"), 200)
        self.assertEqual(self.status(node, None, path="/metrics"), 401)
        self.assertEqual(self.status(node, ("ci", "s3cret"), "DELETE", "/banned"), 204)
        self.assertEqual(self.status(node, ("watch", "eyes"), "DELETE", "/banned"), 403)
        self.assertEqual(self.status(node, ("watch", "s3cret")), 401)
        self.assertEqual([key["name"] for key in node.api("/api/v5/api_key")[1]], ["ci", "watch"])

        keys.write_text("watch:eyes:viewer\n")
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda: len(node.api("/api/v5/api_key")[1]) == 1, 5, "the file is reloaded")
        self.assertEqual(self.status(node, ("ci", "s3cret")), 401)

        keys.write_text("watch:eyes\nci:top:secret\n")
        check = subprocess.run([AVOCETD, "--config", node.config, "--test-config"],
                               capture_output=True, text=True, timeout=30)
        self.assertIn("line 2", check.stderr)
        self.assertNotIn("top", check.stderr.replace(directory, ""))

    def test_a_password_reset_holds_on_all_nodes(self):
        cluster = Cluster(3)
        for node in cluster.nodes:
            node.env = {"AVOCET_ADMIN_PASSWORD": ""}
        self.enterContext(cluster)
        first, second, third = cluster.nodes
        initial = pathlib.Path(first.dir, "data", "admin-password").read_text().strip()
        self.assertEqual(send(first, "POST", "/api/v5/users/admin/change_pwd",
                              {"old_pwd": initial, "new_pwd": "forgotten"},
                              user=("admin", initial)).status, 204)
        self.assertEqual(self.status(second, ("admin", "forgotten")), 200)
        first.terminate()
        first.env = {"AVOCET_ADMIN_PASSWORD": "remembered"}
        first.start()
        wait_until(lambda: "replaced the password" in first.tail(), 20, "the reset")
        for node in (second, third):
            self.assertEqual(self.status(node, ("admin", "remembered")), 200)
            self.assertEqual(self.status(node, ("admin", "forgotten")), 401)

        reset = pathlib.Path(second.dir, "reset")
        reset.touch(0o600)
        reset.write_text("without a restart\n")
        with open(second.config, "a") as config:
            config.write(f"admin_password_file {reset}\n")
        second.process.send_signal(signal.SIGHUP)
        wait_until(lambda: "replaced the password" in second.tail(), 60, "the reset by a reload")
        for node in (second, third):
            self.assertEqual(self.status(node, ("admin", "without a restart")), 200)
            self.assertEqual(self.status(node, ("admin", "remembered")), 401)


if __name__ == "__main__":
    unittest.main()
