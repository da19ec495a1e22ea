"""An operator's tasks on a laptop's screen, with their clicks, and the guards against mistakes.

    tests/dashboard/test_tasks.py [--screenshots DIR] [unittest's options]
"""
import contextlib
import json
import time
from urllib.parse import quote

import system_modules  # noqa: F401
import test_queues
import tier
from browser import Keys
from factory import PASSWORD, mqtt, wait_until
from test_queues import SECONDS, BrowserCase

CLICKS_MAX = 4
SCREEN = 1366, 768
WINDOW = 1366, 650  # what the browser's own bars leave of it
NAMES = "/mqtt/delayed/names/"
RULES = "/authorization/sources/built_in_database/rules"
DAY_S = 86400

IN_VIEW = """
const box = arguments[0].getBoundingClientRect();
return scrollY === 0 && box.top >= 0 && box.bottom <= innerHeight;
"""


def group(name):
    return "/shared_groups/" + quote(name, safe="")


class TaskCase(BrowserCase):
    def setUp(self):
        self.browser.size(*SCREEN)
        self.log_in("admin")

    def connect(self, name, **options):
        client = mqtt.Client(self.node.mqtt, name, version=5, timeout=SECONDS,
                             **{"keepalive": 0, **options})
        self.addCleanup(client.close)
        return client

    def schedule(self, name, topic="orders/close", delay_s=900):
        return self.api(NAMES + name, "PUT", {"topic": topic, "payload": "x", "delay_s": delay_s})

    def pending(self, query):
        return self.api("/mqtt/delayed/messages?limit=1000&" + query)["data"]

    def fail_jobs(self, topic, payloads):
        """Makes them dead letters of the topic's queue. Returns its consumer."""
        self.api(group("$queue/" + topic), "PUT", {"job_properties": True})
        consumer = self.connect(topic + "-7d9f8b6c5d-x2k4q")
        consumer.subscribe("$queue/" + topic, 1)
        for payload in payloads:
            self.api("/publish", "POST", {"topic": topic, "payload": payload, "qos": 1})
            consumer.message(ack=False)
            job, = self.api(group("$queue/" + topic) + "/inflight")["data"]
            consumer.publish("$job/fail/" + job["job_id"], "OSError: image file is truncated", 1)
        return consumer

    def see(self, selector, text=None):
        """It is visible without scrolling."""
        self.assertTrue(self.browser.run(IN_VIEW, self.wait(selector, text)), (selector, text))

    def look(self, name):
        if test_queues.pictures is not None or tier.DEEP:
            self.inspect(name, whole=False)


class TasksTest(TaskCase):
    @contextlib.contextmanager
    def task(self):
        """Starts at the overview."""
        self.go("overview")
        self.browser.run("window.clicks = 0; window.onpointerdown = () => clicks++")
        yield
        self.assertIn(self.browser.run("return clicks"), range(1, CLICKS_MAX + 1))

    def press(self, selector, text=None):
        self.see(selector, text)
        self.click(selector, text)

    def search(self, label, text):
        self.press("input", label)
        self.browser.press(text)

    def test_find_why_a_device_disconnects(self):
        self.connect("pump-70")
        with self.assertRaises(mqtt.Closed):
            device = self.connect("pump-7", keepalive=1)
            while True:
                self.assertIsNotNone(device.receive(SECONDS))
        with self.task():
            self.press("nav a", "Clients")
            self.search("Search clients", "pump-")
            self.wait(".former", "enter the whole client ID")
            self.browser.press("7")
            self.wait(".former .badge")
            self.look("device-search")
            self.press(".former a", "pump-7")
            self.see("td .badge", "Keep alive missed")
            self.see(".lead", "no session")
            self.look("device")
        self.click(".top button", "Start trace")
        self.submit()
        self.wait("td code", "pump-7")

        def is_recorded():
            """A node looks for new traces once a second."""
            self.connect("pump-7").disconnect()
            time.sleep(0.2)
            return sum(self.api("/trace")[0]["log_size"].values())

        wait_until(is_recorded, SECONDS, "the trace")
        self.connect("pump-7")
        self.go("clients/pump-7")
        self.see("td .badge", "Closed by the client")
        self.wait(".facts .badge", "Connected")
        self.look("device-back")

    def test_find_why_a_paid_order_was_not_shipped(self):
        consumer = self.connect("shipper")
        self.api(group("$queue/shipping/+"), "PUT", {"job_properties": True})
        consumer.subscribe("$queue/shipping/+", 1)
        for order in "order-98", "order-99":
            self.schedule(order)
            self.api(NAMES + order + "/move", "POST", {"delayed_remaining": 600})
            self.api("/publish", "POST", {"topic": "shipping/" + order, "payload": order, "qos": 1,
                                          "dedup_id": "pay-" + order, "delayed_cancel": order})
            consumer.message(ack=False)
            job, = self.api(group("$queue/shipping/+") + "/inflight")["data"]
            consumer.publish("$job/fail/" + job["job_id"], "no such address", 1)
        with self.task():
            self.press("nav a", "History")
            self.search("Whole name, ID or dedup-id", "order-99\n")
            self.expect(".events .badge",
                        ["Scheduled", "Moved", "Settled", "Rejected", "Dead letter"])
            self.wait(".events p", "By user:admin")
            self.wait(".events p", "pay-order-99 · no such address")
            self.look("paid-order")
            self.press(".events a", "Show the dead letter")
            self.expect("td .preview", ["order-99"])

    def test_find_order_4711_and_postpone_it(self):
        self.api("/publish/bulk", "POST", [
            {"name": f"order-{n}", "topic": "orders/close", "payload": {"order": n, "total": 19.99},
             "delay_s": 600 + n % 1000, "qos": 1} for n in range(4300, 5300)])
        before, = self.pending("delayed_id=order-4711")
        with self.task():
            self.press("nav a", "Time-outs")
            self.see("td .preview")
            self.look("time-outs")
            self.search("Search by name", "4711")
            self.expect("td .preview", ['{"order":4711,"total":19.99}'])
            self.see("td", before["msgid"])
            self.look("order")
            self.press("td button", "Reschedule")
            self.look("order-dialog")
            self.press("dialog button", "Postpone by 1 h")
            self.wait(".toast.good", "order-4711 was moved from")
        after, = self.pending("delayed_id=order-4711")
        self.assertEqual(after["delayed_interval"] - before["delayed_interval"], 3600)

    def test_read_and_replay_a_dead_job(self):
        jobs = [json.dumps({"image": f"cat-{n}.png", "sizes": [64, 256]}) for n in range(3)]
        consumer = self.fail_jobs("thumbnails", [*jobs, "large " * 5000])
        with self.task():
            self.press("nav a", "Dead letters")
            self.press("td a", "$queue/thumbnails")
            self.expect("td .preview", [*jobs, ("large " * 40)[:200] + "…"])
            self.look("dead-jobs")
            self.press("tr:nth-child(2) td button", "thumbnails")
            self.see("dialog pre", "image file is truncated")
            self.see("dialog pre", "cat-1.png")
            self.look("dead-job")
            self.press("dialog button", "Replay")
        self.assertEqual(consumer.message(ack=False).payload.decode(), jobs[1])
        self.wait(".pager", "of 3")
        self.click("td button", "thumbnails")
        self.click("dialog button", "Delete")
        self.wait("dialog", "will be deleted")
        self.submit()
        self.expect("td .preview", [jobs[2], ("large " * 40)[:200] + "…"])
        self.click(".top button", "Delete all")
        self.wait("dialog", "2 messages will be deleted")
        self.click("dialog button", "Cancel")
        held, = self.api(group("$queue/thumbnails") + "/inflight")["data"]
        self.go("groups/%24queue%2Fthumbnails")
        self.wait("td small", "Job ID " + held["job_id"])
        self.wait("td .preview", "cat-1.png")
        self.look("queue")

    def test_keep_share_groups_in_memory(self):
        self.connect("mailer").subscribe("$share/mailers/mail", 1)
        self.addCleanup(self.api, group("$share"), "DELETE")
        with self.task():
            self.press("nav a", "Queues")
            self.wait("td .badge", "Durable")
            self.look("queues")
            self.press("td button", "Edit policy")
            self.control("Durable").send_keys("No")
            self.look("policy")
            self.press("dialog button", "Save")
            self.expect("td .keywords samp", ["durable=false"])
        self.assertEqual(self.api(group("$share"))["setting"], {"durable": False})
        self.wait("td .badge", "In memory")
        self.look("queues-in-memory")

    def test_the_menu_fits_whichever_part_is_open(self):
        self.browser.size(*WINDOW)
        for page in "metrics", "topics", "sinks", "keys", "settings":
            self.go(page)
            self.see("nav a[aria-current]")
            self.assertTrue(self.browser.run(
                "const nav = document.querySelector('#menu');"
                "return nav.scrollHeight <= nav.clientHeight"), page)
            self.look("menu-" + page)


class GuardsTest(TaskCase):
    def test_a_move_into_the_past_asks_first(self):
        due = self.schedule("typo")["due_at"]
        self.go("delayed")
        self.wait("input", "Search by name").send_keys("typo")
        self.wait("h2", "1 with this in the name")
        self.click("td button", "Reschedule")
        self.browser.run("arguments[0].value = arguments[1]", self.control("Due at"),
                         time.strftime("%FT%T", time.localtime(time.time() - 360 * DAY_S)))
        for answer in "Cancel", "Fire now":
            self.assertEqual([m["expected_at"] for m in self.pending("delayed_id=typo")], [due])
            self.click("dialog [type=submit]", "Reschedule")
            self.wait("dialog p", "so typo fires now instead of at")
            self.look("past")
            self.click("dialog:last-of-type button", answer)
        self.wait(".toast", "typo fires now")
        self.wait(".empty a", "Search the history")
        self.assertIsNone(self.browser.find("dialog"))

    def test_delete_all_gives_the_count(self):
        for n in range(150):
            self.schedule(f"sweep-{n}", "sweep/" + ("a" if n < 120 else "b"))
        self.go("delayed")
        self.wait("td .preview")
        self.click("button", "Delete all")
        self.wait("dialog", f"{len(self.pending(''))} time-outs to #")
        self.click("dialog button", "Cancel")
        self.wait("input", "Topic filter, such as orders/#").send_keys("sweep/a")
        self.click("button", "Delete all")
        self.wait("dialog", "120 time-outs to sweep/a")
        self.submit()
        self.wait(".toast", "120 time-outs deleted")
        self.assertEqual(len(self.pending("topic=sweep/%23")), 30)

    def test_a_new_time_out_for_a_paid_order_asks_first(self):
        shop = self.connect("shop", username="shop")
        self.go("delayed")
        self.click("button", "New time-out")
        for label, text in ("Topic", "paid/close"), ("Payload", "42"), ("Name", "paid-42"):
            self.enter(label, text)
        for payload, question in ("42", "Another login has"), ("", "was cancelled at"):
            shop.publish("$delayed/900;id=paid-42/paid/close", payload, 1)
            self.click("dialog [type=submit]")
            self.wait("dialog p", question)
            self.click("dialog:last-of-type button", "Cancel")
        self.assertEqual(self.pending("topic=paid/close"), [])

    def test_a_new_time_out_for_a_paid_order_asks_also_without_the_history(self):
        self.api("/configs", "PUT", {"delayed_history": False})
        self.addCleanup(self.api, "/configs", "PUT", {"delayed_history": True})
        shop = self.connect("till", username="till")
        shop.publish("$delayed/900;id=paid-43/paid/close", "43", 1)
        shop.publish("paid", "43", 1, properties=b"".join(
            b"\x26" + mqtt.text(name) + mqtt.text("paid-43")
            for name in ("dedup-id", "delayed-cancel")))
        self.assertEqual(self.api("/history?delayed_id=paid-43")["data"], [])
        self.go("delayed")
        self.click("button", "New time-out")
        for label, text in ("Topic", "paid/close"), ("Payload", "43"), ("Name", "paid-43"):
            self.enter(label, text)
        self.click("dialog [type=submit]")
        self.wait("dialog p", "pending or paid time-out paid-43")
        self.assertEqual(self.pending("topic=paid/close"), [])
        self.click("dialog:last-of-type [type=submit]", "Schedule anyway")
        self.expect("dialog", [])
        self.api(NAMES + "paid-43", "DELETE")

    def edit_policy(self, name):
        self.go("groups/" + quote(name, safe=""))
        self.click(".top button", "Edit policy")

    def test_the_policy_form_stores_only_what_was_changed(self):
        self.api(group("$share/team"), "PUT", {"ack_timeout_s": 30})
        self.connect("member").subscribe("$share/team/a", 1)
        self.edit_policy("$share/team/a")
        self.assertEqual(self.control("Ack time-out").get_attribute("placeholder"), "Default: 30 s")
        self.assertEqual(self.browser.run(
            "return [...document.querySelectorAll('dialog :is(input, select)')]"
            ".filter((e) => e.checkVisibility()).length"), 5)
        for _ in range(2):
            self.click("dialog label", "Ordered")
        self.submit()
        self.assertIsNone(self.api(group("$share/team/a"))["setting"])

        self.api(group("$queue/b"), "PUT", {"max_deliveries": 3, "prefetch": 2})
        self.edit_policy("$queue/b")
        self.enter("Max deliveries", Keys.DELETE)
        self.enter("Max messages", "5")
        self.click("dialog summary", "More fields (1 set)")
        self.assertEqual(self.control("First retry").get_attribute("placeholder"), "Default: 1 s")
        self.look("policy-more")
        self.submit()
        self.assertEqual(self.api(group("$queue/b"))["setting"],
                         {"declared": True, "max_messages": 5, "prefetch": 2})

    def test_a_group_in_memory_shows_its_time_outs_and_warns_of_a_declaration(self):
        self.api(group("$share/plain"), "PUT", {"durable": False})
        member = self.connect("plain")
        member.subscribe("$share/plain/due", 1)
        member.publish("$delayed/1/due", "fired order", 1)
        member.message(ack=False)
        self.go("groups/" + quote("$share/plain/due", safe=""))
        self.wait("dd", "stored, such as fired time-outs")
        self.wait("td", "fired order")
        self.click(".top button", "Edit policy")
        self.click("dialog summary", "More fields")
        self.click("dialog label", "Declared")
        self.wait("dialog .notice", "Saving declares this group")
        self.click("dialog label", "Declared")
        self.submit()

    def test_a_declaration_of_all_queues_is_pointed_out_and_removed(self):
        self.api(group("$share"), "PUT", {"durable": True, "declared": True})
        self.addCleanup(self.api, group("$share"), "DELETE")
        self.go("groups/%24share")
        self.wait("td .warning", "for ever")
        self.click("td button", "Edit policy")
        self.click("dialog summary")
        self.click("dialog label", "Declared")
        self.submit()
        self.assertEqual(self.api(group("$share"))["setting"], {"durable": True})

    def test_a_prefixed_allow_rule_warns(self):
        self.addCleanup(self.api, RULES + "/all", "DELETE")
        self.go("logins")
        self.click("td button", "Edit")
        self.enter("ACL rules", "allow subscribe $queue/jobs\ndeny subscribe $queue/mail")
        self.submit()
        self.wait("td div:first-child .warning", "grants nothing alone")
        self.assertEqual(len(self.browser.texts("td .warning")), 1)
        self.wait(".toast.warning", "$queue/jobs")
        self.look("rules")

    def test_new_rules_do_not_replace_existing_ones(self):
        rules = [{"permission": "deny", "action": "subscribe", "topic": "$queue/#"}]
        self.api(RULES + "/users/watcher", "PUT", {"rules": rules})
        self.addCleanup(self.api, RULES + "/users/watcher", "DELETE")
        self.go("logins")
        self.click(".choice button", "User")
        self.click("button", "New rules")
        self.wait("dialog input").send_keys("watcher")
        self.enter("ACL rules", "allow subscribe mail")
        self.click("dialog button", "Save")
        self.wait(".field .problem", "already has rules")
        self.assertEqual([rule["topic"] for rule in self.api(RULES + "/users/watcher")["rules"]],
                         ["$queue/#"])

    def test_a_team_sees_only_its_own_devices(self):
        self.api("/tenants/plant", "PUT", {"topics": ["plant/#"], "users": ["plant"]})
        self.api("/users", "POST", {"username": "pia", "password": PASSWORD, "tenant": "plant",
                                    "role": "viewer"})
        for user in "plant", "rival":
            self.connect(user + "-1", username=user).disconnect()
            wait_until(lambda: self.api(f"/clients/{user}-1/disconnects")["data"], SECONDS, user)
        self.log_in("pia")
        self.click("nav a", "Clients")
        self.wait("input", "Whole client ID").send_keys("plant-1")
        self.click(".former a")
        self.wait("td .badge", "Closed by the client")
        self.go("clients/rival-1")
        self.wait(".empty", "No node remembers")


if __name__ == "__main__":
    test_queues.main()
