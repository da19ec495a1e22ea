"""Daily work with queues in the dashboard, by a team and by an operator. Names and errors are long.

    tests/dashboard/test_queues.py [--screenshots DIR] [unittest's options]
"""
import contextlib
import os
import re
import sys
import unittest
from urllib.parse import quote

from selenium.common.exceptions import StaleElementReferenceException

import system_modules  # noqa: F401
import axe
import tier
from browser import Browser, Keys
from ctl import ctl
from factory import PASSWORD, PATIENCE, Cluster, mqtt, wait_until

SECONDS = 60
TOPIC = "shop/eu-central/orders/1724442618569203714/payment/capture"
QUEUE = "$queue/shop/eu-central/orders/+/payment/capture"
GROUP = quote(QUEUE, safe="")
ORDER = '{"id":1724442618569203714,"total":10.50,"note":"a \\"b\\", {c}","items":[]}'
TRACE = """Traceback (most recent call last):
  File "/srv/shop/workers/payments/capture.py", line 88, in handle
    receipt = gateway.capture(order.payment_id, amount=order.total)
gateway.errors.CardDeclinedError: <b>declined</b> by https://payments.example/v2/charges/ch_3Pq"""
TEAM_PAGES = {"overview", "alarms", "tenants", "retained", "groups", "delayed", "letters",
              "history", "streams", "clients"}
DETAILS = ["groups/" + GROUP, "letters/" + GROUP, "letters/%24delayed", "streams/shop",
           "history/order-shop"]

WATCH_REQUESTS = """
window.requests = {open: 0, refused: []};
const original = window.originalFetch ??= fetch;
window.fetch = async (url, options) => {
  const counts = requests;
  counts.open++;
  const answer = await original(url, options).finally(() => setTimeout(() => counts.open--, 50));
  if (answer.status === 403) counts.refused.push(url);
  return answer;
};
"""
pictures = None


class BrowserCase(unittest.TestCase):
    maxDiff = None
    user = None

    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Cluster(1, options=PATIENCE)).nodes[0]
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)
        cls.browser.driver.get(f"http://127.0.0.1:{cls.node.http}")

    @classmethod
    def api(cls, path, method="GET", body=None):
        status, answer = cls.node.api("/api/v5" + path, method, body, SECONDS)
        assert status < 300, answer
        return answer

    def tearDown(self):
        self.browser.run("document.querySelectorAll('dialog').forEach((d) => d.close())")
        self.assertEqual(self.browser.complaints(), [])
        self.assertEqual(self.browser.run("return requests.refused"), [])

    def wait(self, selector, text=None):
        return wait_until(lambda: self.browser.find(selector, text), SECONDS,
                          f"{selector} with {text!r}")

    def expect(self, selector, texts):
        with contextlib.suppress(AssertionError):
            wait_until(lambda: self.browser.texts(selector) == texts, SECONDS, selector)
        self.assertEqual(self.browser.texts(selector), texts)

    def click(self, selector, text=None):
        def clicked():
            with contextlib.suppress(StaleElementReferenceException):
                self.wait(selector, text).click()
                return True
        wait_until(clicked, SECONDS, f"a click on {selector} with {text!r}")

    def control(self, label):
        return self.browser.run("return arguments[0].control", self.wait("label", label))

    def enter(self, label, text):
        self.control(label).send_keys(Keys.CONTROL, "a", Keys.NULL, text)

    def submit(self):
        self.click("dialog [type=submit]")
        self.expect("dialog [type=submit]", [])

    def log_in(self, user):
        if type(self).user == user:
            return
        if type(self).user is not None:
            self.assertEqual(self.browser.run("return requests.refused"), [])
            self.click("button", "Log out")
        self.wait("input[name=username]").send_keys(Keys.CONTROL, "a", Keys.NULL, user)
        self.browser.run(WATCH_REQUESTS)
        self.wait("input[name=password]").send_keys(PASSWORD, Keys.ENTER)
        self.wait(".side nav")
        type(self).user = user

    def go(self, page):
        self.browser.run("history.replaceState(null, '', '#/' + arguments[0]);"
                         "dispatchEvent(new Event('hashchange'))", page)
        self.wait(f"main[data-page={re.split('[/?]', page)[0]}]")
        wait_until(lambda: self.browser.run("return requests.open") == 0, SECONDS, "the answers")

    def menu(self):
        return self.browser.run(
            "return [...document.querySelectorAll('nav [data-page]')].map((a) => a.dataset.page)")

    def inspect(self, name, whole=True):
        if pictures is not None:
            self.browser.picture(os.path.join(pictures, f"queues-{name}.png"), whole)
        with self.subTest(name):
            self.assertEqual(axe.violations(self.browser), [])
            self.assertEqual(self.browser.run(
                "return [...document.querySelectorAll('html, .table')]"
                ".filter((e) => e.scrollWidth > e.clientWidth).length"), 0, "it scrolls sideways")


class SlowQueuesTest(BrowserCase):
    def fill(self, name, workers, **policy):
        """Returns the page of a declared queue with 40 jobs, whose workers acknowledge none."""
        group = quote("$queue/" + name, safe="")
        self.api("/shared_groups/" + group, "PUT", policy)
        for n in range(workers):
            worker = mqtt.Client(self.node.mqtt, f"{name}-{n}", keepalive=0, timeout=SECONDS)
            self.addCleanup(worker.close)
            worker.subscribe("$queue/" + name, 1)
        self.api("/publish/bulk", "POST", [{"topic": name, "payload": "x", "qos": 1}] * 40)
        return "groups/" + group

    def test_each_slow_queue_names_its_cause(self):
        self.log_in("admin")
        for name, workers, policy, reason, label, remedy in (
                ("sms", 1, {"rate_messages": 2, "rate_period_s": 600}, "rate_limit", "Rate limit",
                 "2 per 600 s"),
                ("exports", 2, {"max_inflight": 1}, "max_inflight", "In-flight limit", "of 1."),
                ("ledger", 2, {"ordered": True, "prefetch": 1}, "blocked_keys",
                 "Blocked job keys", "more job keys"),
                ("videos", 1, {"prefetch": 1}, "consumers_busy", "Consumers busy", "add consumers"),
                ("nightly", 0, {"max_deliveries": 5}, "no_consumer", "No consumer", "Start one")):
            self.go(self.fill(name, workers, **policy))
            self.wait(".facts .badge", label)
            self.wait(".remedy", remedy)
            for keyword, value in policy.items():
                self.wait(f".keywords code[title='{keyword}={str(value).lower()}']", keyword)
            if pictures is not None or tier.DEEP:
                self.inspect("slow-" + name)
            self.assertRegex(ctl(self.node, "groups", "list").stdout, f"/{name} .* {reason}")
        self.assertEqual(self.api("/shared_groups/%24queue%2Fledger/keys")["blocked"], 1)
        self.assertIn("raise rate_messages", ctl(self.node, "groups", "show", "$queue/sms").stdout)
        self.go("groups")
        self.wait("td .badge", "Blocked job keys")
        self.inspect("slow-list")
        self.go("overview")
        self.wait(".attention.healthy td", "No consumer")
        self.inspect("slow-overview")

    @tier.deep_only
    def test_only_an_operator_ends_a_declared_queue_outside_a_teams_topics(self):
        self.api("/tenants/shop", "PUT", {"topics": ["shop/#"]})
        self.api("/users", "POST", {"username": "ann", "password": PASSWORD, "tenant": "shop",
                                    "role": "administrator"})
        page = self.fill("legacy", 0, tenant="shop")
        self.log_in("ann")
        for shown in page.replace("groups", "letters"), page:
            self.go(shown)
            self.wait("main", "only its counts")
            self.assertNotRegex(self.browser.body(), "Pause|Replay|Delete")
            self.inspect("counts-" + shown.split("/")[0])
        self.log_in("admin")
        self.go(page)
        self.click("button", "Delete queue")
        self.click("dialog [type=submit]", "Preview")
        self.wait("dialog p", "Its declaration is removed")
        self.click("dialog [type=submit]", "Delete queue")
        wait_until(lambda: "legacy" not in str(self.api("/shared_groups")), SECONDS, "its end")
        self.assertEqual(self.api(f"/shared_{page}/dead_letters", "DELETE")["deleted"], 40)


class PlainWordsTest(BrowserCase):
    def setUp(self):
        self.log_in("admin")

    def publish(self, topic, count):
        self.api("/publish/bulk", "POST", [{"topic": topic, "payload": "x", "qos": 1}] * count)

    def test_an_undeclared_queue_is_told_from_a_declared_one(self):
        self.api("/shared_groups/%24queue%2Fkinds%2Fdeclared", "PUT",
                 {"ack_timeout_s": 90, "max_age_s": 7200, "max_bytes": "500MB"})
        self.api("/shared_groups/%24share%2Fwide", "PUT",
                 {"dead_letter_max_age_s": 1209600, "max_bytes": 1 << 20})
        worker = mqtt.Client(self.node.mqtt, "kinds", keepalive=0, timeout=SECONDS)
        worker.subscribe("$queue/kinds/undeclared", 1)
        worker.close()
        wait_until(lambda: self.api("/shared_groups/%24queue%2Fkinds%2Fundeclared")["online"] == 0,
                   SECONDS, "the consumer has left")
        for name in "declared", "undeclared":
            self.publish("kinds/" + name, 3)
        self.go("groups")
        self.wait("input", "Search queues").send_keys("kinds/")
        self.expect("td code", ["$queue/kinds/declared", "$queue/kinds/undeclared"])
        self.assertRegex("|".join(self.browser.texts("td .badge")),
                         r"^Durable\|Declared\|No consumer\|"
                         r"Durable\|Undeclared\|No consumer$")
        self.assertNotEqual(*(self.wait("td .badge", text).value_of_css_property("color")
                              for text in ("Durable", "No consumer")))
        for text in "dead_letter_max_age_s=14 d", "max_bytes=1 MiB":
            self.wait(".keywords samp", text)
        self.inspect("kinds")
        self.go("groups/%24queue%2Fkinds%2Fdeclared")
        for text in ("ack_timeout_s=90 s", "max_age_s=2 h", "max_bytes=500 MB"):
            self.wait(".keywords code", text)
        self.assertNotIn("not declared", self.browser.body())
        self.go("groups/%24queue%2Fkinds%2Fundeclared")
        self.wait(".remedy", "This queue is not declared")
        self.inspect("undeclared")

    def test_the_nodes_page_says_that_short_backlogs_are_on_disk(self):
        self.api("/shared_groups/%24queue%2Fshort", "PUT", {"declared": True})
        self.publish("short", 100)
        self.go("nodes")
        self.wait("main", "Every stored message is on disk")
        self.wait("dt", "Disk-only messages")
        self.assertNotIn("Messages on disk", self.browser.body())
        self.inspect("nodes")

    def test_an_alarm_leads_to_its_dead_letters(self):
        self.api("/shared_groups/%24queue%2Fstale", "PUT",
                 {"max_age_s": 1, "on_max_age": "dead_letter"})
        self.publish("stale", 2)
        self.api("/mqtt/delayed/names/late", "PUT",
                 {"topic": "unheard", "payload": "x", "delay_s": "50ms"})
        for page in "overview", "alarms":
            for sentence, topics in (
                    ('Queue "$queue/stale" has dead letters: 2 messages were not processed, and '
                     "can be replayed.", ["stale"] * 2),
                    ("1 time-out or other stored message reached no subscriber, and can be "
                     "replayed.", ["unheard"])):
                self.go(page)
                self.wait("td", sentence + " Show the dead letters")
                self.inspect("letters-on-" + page)
                self.browser.run("arguments[0].querySelector('a').click()",
                                 self.wait("td", sentence))
                self.wait("main[data-page=letters]")
                self.expect("td code", topics)


class QueuesTest(BrowserCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for team in "shop", "rival":
            cls.add_team(team)
        for name, role, tenant in (("ann", "administrator", "shop"), ("vic", "viewer", "shop"),
                                   ("max", "monitor", "shop"), ("mona", "monitor", None),
                                   ("pat", "publisher", None)):
            cls.api("/users", "POST", {"username": name, "password": PASSWORD, "role": role,
                                       **({"tenant": tenant} if tenant else {})})

    @classmethod
    def add_team(cls, team):
        topic, queue = TOPIC.replace("shop", team), QUEUE.replace("shop", team)
        cls.api("/tenants/" + team, "PUT", {"topics": [team + "/#"], "users": [team]})
        cls.api("/streams", "POST", {"name": team, "topic_filter": team + "/mail", "tenant": team,
                                     "limits": {"max_shard_message_bytes": 4096}})
        cls.api(f"/shared_groups/%24queue%2F{team}%2Fmail", "PUT",
                {"tenant": team, "ordered": True, "max_bytes": 1 << 20})
        worker = mqtt.Client(cls.node.mqtt, team + "-payment-worker-7d9f8b6c5d-x2k4q", version=5,
                             username=team, keepalive=0, timeout=SECONDS)
        cls.addClassCleanup(worker.close)
        worker.subscribe(queue, 1)
        for n, error in enumerate((TRACE, "TimeoutError: " + "no answer in 30 s; " * 20)):
            worker.publish(f"$delayed/1;id=capture-172444261856920371{n}/{topic}", ORDER, 1)
            worker.message(ack=False)
            job, = cls.api(f"/shared_groups/{quote(queue, safe='')}/inflight")["data"]
            worker.publish("$job/fail/" + job["job_id"], error, 1)
        for _ in range(3):
            worker.publish(team + "/mail", "hello", 1, retain=True)
        worker.publish(f"$delayed/{300 * 86400};id=order-{team}/{topic}", ORDER, 1)
        worker.publish(f"$delayed/7200;id=reminder/{team}/mail", "x", 1)

    def test_a_team_sees_only_its_own_work(self):
        self.log_in("ann")
        self.assertEqual(set(self.menu()), TEAM_PAGES | {"publish"})
        self.go("overview")
        self.expect(".work b", ["3", "0", "2", "2"])
        self.wait(".attention td", "has dead letters")
        self.inspect("team-overview")
        for page in self.menu() + DETAILS:
            self.go(page)
            self.assertNotRegex(self.browser.body(),
                                "rival|Edit|Declare queue|Purge|New stream|New tenant", page)
            self.assertIsNone(self.browser.find(".notice"), page)

    def test_a_team_finds_and_deletes_its_time_outs_without_a_subscriber(self):
        def topics():
            return [row["topic"] for row in self.api("/mqtt/delayed/unmatched")["data"]]
        for team in "rival", "shop":
            self.api("/mqtt/delayed/names/" + team, "PUT",
                     {"topic": team + "/unheard", "payload": "x", "delay_s": "50ms"})
        wait_until(lambda: len(topics()) == 2, SECONDS, "both have fired")
        self.log_in("ann")
        self.go("overview")
        self.click(".attention a", "shop/unheard")
        self.expect("td code", ["shop/unheard"])
        self.click(".top button", "Delete all")
        self.submit()
        wait_until(lambda: topics() == ["rival/unheard"], SECONDS, "only its own is deleted")

    def test_each_role_is_offered_what_it_may_use(self):
        monitoring = {"overview", "alarms", "tenants"}
        for user, pages in (("vic", TEAM_PAGES), ("max", monitoring),
                            ("mona", monitoring | {"metrics"}), ("pat", {"publish"})):
            self.log_in(user)
            self.assertEqual(set(self.menu()), pages)
            for page in pages:
                self.go(page)

    def test_a_dead_letter_is_found_by_its_error_and_shown_unchanged(self):
        self.log_in("ann")
        self.go("letters/" + GROUP)
        self.assertGreater(self.wait("td[data-label=Topic]").rect["width"], 200)
        self.inspect("letters")
        self.enter("Error contains", "carddeclined")
        self.expect("td .error", TRACE.splitlines()[-1:])
        self.click("td .error")
        self.expect("dialog pre", [TRACE, '{\n  "id": 1724442618569203714,\n  "total": 10.50,\n'
                                          '  "note": "a \\"b\\", {c}",\n  "items": []\n}'])
        self.inspect("trace")

    def test_a_test_job_is_published_without_websocket(self):
        self.log_in("ann")
        self.go("groups/%24queue%2Fshop%2Fmail")
        self.click("button", "Publish test job")
        self.enter("Payload", ORDER)
        self.submit()
        self.wait(".pager", "of 4")
        jobs = self.api("/shared_groups/%24queue%2Fshop%2Fmail/messages?payload=plain")["data"]
        self.assertEqual(jobs[-1]["payload"], ORDER)
        self.click("tr:last-child button", "Delete")
        self.submit()
        self.wait(".pager", "of 3")

    def test_a_time_out_is_found_by_name(self):
        for user in "ann", "admin":
            self.log_in(user)
            self.go("delayed")
            name = self.wait("input", "Search by name")
            name.send_keys("R-SHOP")
            self.expect("td code", [TOPIC])
            name.send_keys(Keys.CONTROL, "a", Keys.NULL, "capture-1724442618569203710")
            self.click(".empty a[href$='3710']")
            self.wait(".events", "CardDeclinedError")

    def test_an_operator_searches_and_sorts_groups(self):
        self.log_in("admin")
        self.go("groups")
        self.wait("input", "Search queues").send_keys("SHOP")
        self.expect("td code", [QUEUE, "$queue/shop/mail"])
        self.click("th button", "Waiting")
        self.expect("td code", ["$queue/shop/mail", QUEUE])
        self.wait("td .spark")
        self.wait("td[data-label=Received]", "/s")
        self.inspect("groups")

    def test_declaring_an_existing_group_edits_its_policy(self):
        path = "/shared_groups/%24queue%2Fshop%2Fmail"
        before = self.api(path)["setting"]
        self.log_in("admin")
        self.go("groups")
        for key, prefetch in (Keys.ENTER, 4), (Keys.TAB, 5):
            self.click("button", "Declare queue")
            self.click("dialog summary")
            self.enter("Prefetch", str(prefetch))
            self.enter("Subscription", "$queue/shop/mail" + key)
            if key == Keys.TAB:
                self.wait("dialog .notice", "It already exists")
                self.assertTrue(self.control("Ordered").is_selected())
                self.inspect("policy")
                self.submit()
            self.wait("h1", "$queue/shop/mail")
            self.assertEqual(self.api(path)["setting"], dict(before, prefetch=prefetch))
            self.go("groups")

    def test_an_operator_sets_up_a_tenant_and_its_logins(self):
        self.log_in("admin")
        self.go("tenants")
        self.click("button", "New tenant")
        for label, text in ("Name", "billing"), ("Topics", "bills/#\ntax/#"), ("Max disk", "1GiB"):
            self.enter(label, text)
        self.inspect("tenant")
        self.submit()
        self.wait("tr:first-child td", "bills/#")
        self.click("td button", "New API key")
        self.enter("Name", "bills")
        self.control("Role").send_keys("Viewer")
        self.submit()
        key = tuple(self.browser.texts("dialog dd code"))
        self.click("dialog button", "Close")
        self.assertEqual(self.node.api("/api/v5/whoami", user=key)[1]["topics"],
                         ["bills/#", "tax/#"])
        self.click("td button", "New user")
        self.enter("Name", "bill")
        self.enter("Password", PASSWORD)
        self.submit()

        self.click("td button", "Edit")
        self.api("/api_key", "POST", {"name": "meanwhile", "tenant": "billing"})
        self.enter("Topics", "bills/#")
        self.submit()
        tenant = self.api("/tenants/billing")
        self.assertEqual([tenant[field] for field in ("topics", "keys", "api_users", "max_disk")],
                         [["bills/#"], ["bills", "meanwhile"], ["bill"], 1 << 30])

        self.log_in("bill")
        self.api("/tenants/billing", "PUT", {"api_users": []})
        self.browser.driver.refresh()
        self.wait("[role=alert]", "no longer belongs to a tenant")
        self.api("/tenants/billing", "PUT", {"api_users": ["bill"]})
        self.wait(".side", "Tenant billing")
        self.browser.run(WATCH_REQUESTS)

    @tier.deep_only
    def test_every_page_is_accessible(self):
        self.addCleanup(self.browser.size, 1360, 900)
        for user, theme, width in (("admin", "dark", 360), ("admin", "light", 1360),
                                   ("ann", "light", 1360)):
            self.log_in(user)
            self.browser.size(width, 900)
            self.browser.run("document.documentElement.dataset.theme = arguments[0]", theme)
            client = ["clients/shop-payment-worker-7d9f8b6c5d-x2k4q"] if user == "admin" else []
            for page in self.menu() + DETAILS + client:
                self.go(page)
                self.inspect(f"{user}-{theme}-{page[:14].replace('/', '-').replace('%', '')}")
        self.click("button", "Log out")
        type(self).user = None
        self.wait("input[name=password]")
        self.inspect("login")


def main():
    global pictures
    if "--screenshots" in sys.argv:
        at = sys.argv.index("--screenshots")
        pictures = os.path.abspath(sys.argv[at + 1])
        os.makedirs(pictures, exist_ok=True)
        del sys.argv[at:at + 2]
    unittest.main(verbosity=2)


if __name__ == "__main__":
    main()
