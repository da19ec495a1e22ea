"""The dashboard in a real browser, on three nodes at work.

    tests/dashboard/test_dashboard.py [--screenshots DIR] [unittest's options]
"""
import contextlib
import glob
import os
import re
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request

from selenium.common.exceptions import StaleElementReferenceException

import system_modules  # noqa: F401
from browser import Browser, Keys
from factory import Factory, PASSWORD, mqtt, wait_until
from webserver import WebServer
from testlib.pauses import unread_output

SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                       "..", "..", "admin", "dashboard")
GROUP = "groups/%24share%2Fworkers%2Fjobs%2F%23"
PAGES = ["overview", "nodes", "metrics", "alarms", "slow", "tenants", "clients",
         "clients/worker-1", "subscriptions", "topics", "retained", "banned",
         "logins", "groups", GROUP, "delayed", "letters", "letters/%24delayed",
         "history", "history/order-42",
         "sinks", "bridges", "streams", "streams/avocet.history",
         "try", "keys", "users", "audit", "trace", "settings"]
pictures = None

# Everything that can be used, as a set of descriptions.
CONTROLS = """
return [...document.querySelectorAll("a[href], button, input, select, summary, [tabindex='0']")]
  .filter((e) => e.checkVisibility({visibilityProperty: true}) && !e.disabled &&
    !e.closest(".skip")).length;
"""


def source(name):
    with open(os.path.join(SOURCES, name)) as f:
        return f.read()


class DashboardTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.factory = Factory()
        cls.addClassCleanup(cls.factory.close)
        cls.factory.open()
        cls.node = cls.factory.nodes[0]
        cls.url = "http://127.0.0.1:%d" % cls.node.http
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def setUp(self):
        self.browser.size(1360, 900)
        self.enter("en")

    def tearDown(self):
        self.assertEqual(self.browser.complaints(), [])

    def enter(self, language, theme="light"):
        """Opens the dashboard, logged in."""
        b = self.browser
        if not b.driver.current_url.startswith(self.url):
            b.driver.get(self.url)
        b.run("localStorage.setItem('avocet.language', arguments[0]);"
              "localStorage.setItem('avocet.theme', arguments[1])",
              language, theme)
        b.driver.get(self.url)
        if b.find("input[name=password]"):
            self.log_in(PASSWORD)
        self.wait(".side nav")

    def log_in(self, password):
        field = self.wait("input[name=password]")
        field.clear()
        field.send_keys(password, Keys.ENTER)

    def wait(self, selector, text=None, seconds=10):
        try:
            return wait_until(lambda: self.browser.find(selector, text),
                              seconds, "%s with %r" % (selector, text))
        except AssertionError as e:
            self.fail("%s in\n%s" % (e, self.browser.body()))

    def click(self, selector, text=None):
        """A refresh can replace the element between finding and clicking."""
        def clicked():
            with contextlib.suppress(StaleElementReferenceException):
                self.wait(selector, text).click()
                return True
        wait_until(clicked, 20, "a click on %s with %r" % (selector, text))

    def go(self, page):
        """Opens a page and waits until it has asked the API."""
        self.browser.run("location.hash = '#/' + arguments[0]", page)
        name = page.split("/")[0]
        self.wait("main[data-page=%s]" % name)
        self.browser.driver.execute_async_script(
            "const done = arguments[0];"
            "const quiet = () => setTimeout(() => {"
            "  const now = performance.getEntriesByType('resource').length;"
            "  if (now === seen) done(); else { seen = now; quiet(); } }, 80);"
            "let seen = -1; quiet();")

    # ---- pages

    def test_every_page_opens_at_every_width_in_both_languages(self):
        for language, theme, width in (("en", "light", 1360),
                                       ("zh", "dark", 360)):
            self.enter(language, theme)
            self.browser.size(width, 900)
            for page in PAGES:
                with self.subTest(page=page, language=language):
                    self.go(page)
                    self.check_page(language)
                    self.keep(page, language, theme, width)

    def check_page(self, language):
        b = self.browser
        wide, room = b.run("return [document.documentElement.scrollWidth,"
                           "innerWidth]")
        self.assertLessEqual(wide, room, "it scrolls sideways")
        self.assertEqual(b.run("return document.querySelectorAll('h1').length"),
                         1)
        nameless = b.run("""
          return [...document.querySelectorAll("button, a, input, select, textarea")]
            .filter((e) => !e.textContent.trim() && !e.ariaLabel &&
              !e.labels?.length).map((e) => e.outerHTML);""")
        self.assertEqual(nameless, [])
        chinese = re.search("[\u4e00-\u9fff]", b.find("h1").text)
        self.assertEqual(bool(chinese), language == "zh")

    def keep(self, page, language, theme, width):
        if pictures is not None:
            name = page.split("/")[0] + ("-one" if "/" in page else "")
            self.browser.picture(os.path.join(
                pictures, "%s-%s-%s-%d.png" % (name, language, theme, width)))

    def test_both_languages_say_everything(self):
        texts = {}
        for language in ("en", "zh"):
            texts[language] = dict(re.findall(
                r'^  "([^"]+)":\s+"(.*)",$', source("texts/%s.js" % language),
                re.M))
        self.assertEqual(texts["en"].keys(), texts["zh"].keys())
        for key, text in texts["en"].items():
            names = [set(re.findall(r"\{(\w+)\}", t))
                     for t in (text, texts["zh"][key])]
            self.assertEqual(*names, key)
        used = set()
        for folder, _, files in os.walk(SOURCES):
            for name in files:
                if name.endswith(".js") and "texts" not in folder:
                    used |= set(re.findall(r'\bt\("([^"]+)"',
                                           source(os.path.join(folder, name))))
        self.assertEqual(used - texts["en"].keys(), set())

    def test_the_keyboard_reaches_everything(self):
        b = self.browser
        self.go("clients")
        wanted = b.run(CONTROLS)
        b.run("document.activeElement.blur(); window.reached = new Set();"
              "document.addEventListener('focusin', (e) =>"
              "  e.target.matches('.skip') || reached.add(e.target))")
        for _ in range(wanted // 20 + 2):
            b.press(*[Keys.TAB] * 20)
        self.assertGreaterEqual(b.run("return reached.size"), wanted)

    # ---- what it does

    def test_a_wrong_password_and_an_old_login_are_told(self):
        b = self.browser
        b.run("localStorage.setItem('avocet.token',"
              "JSON.stringify({token: 'old', role: 'administrator'}))")
        b.driver.refresh()
        self.wait("[role=alert]", "has expired")
        self.log_in("guess")
        self.wait("[role=alert]", "Incorrect user name or password")
        self.log_in(PASSWORD)
        self.click("button", "Log out")
        self.wait("input[name=password]")

    def test_viewers_look_and_change_nothing(self):
        b = self.browser
        user = {"username": "vera", "password": PASSWORD, "role": "viewer"}
        self.assertEqual(self.node.api("/api/v5/users", "POST", user)[0], 200)
        self.click("button", "Log out")
        self.wait("input[name=username]").clear()
        b.find("input[name=username]").send_keys("vera")
        self.log_in(PASSWORD)
        self.wait(".side nav")
        self.go("clients/worker-1")
        self.wait(".badge", "Connected")
        self.assertIsNone(b.find("button", "Kick"))
        self.assertNotIn("API users", b.texts(".side a"))
        self.click("button", "Log out")

    def test_a_client_is_found_and_kicked(self):
        name = "<img src=x onerror=alert(1)>"
        client = mqtt.Client(self.node.mqtt, name)
        self.go("clients")
        self.browser.find("input[type=search]").send_keys("<img")
        wait_until(lambda: self.browser.texts("tbody td:first-child") == [name],
                   10, "only this client")
        self.click("td a", name)
        self.click(".top button", "Kick")
        self.click("dialog button", "Kick")
        with self.assertRaises(mqtt.Closed):
            client.receive(10)
        self.assertIsNone(self.browser.find("img[src=x]"))

    def test_a_paused_client_shows_the_reason(self):
        client = mqtt.Client(self.node.mqtt, "sleeper", keepalive=0)
        self.addCleanup(client.close)
        self.go("clients/sleeper")
        self.wait(".facts .badge", "Connected")
        self.assertIsNone(self.browser.find("[data-paused]"))
        with unread_output(client):
            for language, text in (("zh", "它没有读取"), ("en", "It does not read what the node sends")):
                self.enter(language)
                self.go("clients/sleeper")
                self.wait("[data-paused=unread_output]", text, 60)
            self.keep("client-paused", "en", "light", 1360)

    def test_control_and_bidirectional_characters_are_shown_escaped(self):
        name = "odd\u202e\x1b[2J\n\u2066id"
        shown = r"odd\u202e\u001b[2J\u000a\u2066id"
        client = mqtt.Client(self.node.mqtt, name)
        self.addCleanup(client.close)
        client.subscribe(name + "/command")
        client.publish(name, name, 1, True)
        self.addCleanup(client.publish, name, "", 1, True)
        client.publish("$delayed/300/" + name, "x", 1)
        for page in ("topics", "subscriptions", "retained", "delayed",
                     "clients"):
            with self.subTest(page):
                self.go(page)
                self.wait("main", shown)
                self.assertNotRegex(
                    self.browser.run("return document.body.innerHTML"),
                    "[\u202e\x1b\u2066]")
        self.click("td a", shown)
        self.wait("h1", shown)
        self.wait(".badge", "Connected")

    def test_the_session_of_a_client_that_is_away_is_ended(self):
        mqtt.Client(self.node.mqtt, "gone", clean=False).disconnect()
        self.go("clients/gone")
        self.wait(".badge", "Disconnected")
        self.click(".top button", "Delete session")
        self.click("dialog button", "Delete session")
        wait_until(lambda: self.node.api("/api/v5/clients/gone")[0] == 404, 10,
                   "its session ends")

    def test_an_api_key_is_rotated(self):
        self.node.api("/api/v5/tenants/bakery", "PUT", {})
        self.node.api("/api/v5/api_key", "POST",
                      {"name": "0till", "tenant": "bakery", "scoped": False})
        self.addCleanup(self.node.api, "/api/v5/api_key/0till", "DELETE")
        self.go("keys")
        self.wait("td", "bakery")
        self.click("td button", "Rotate")
        self.click("dialog button", "Rotate")
        self.wait("dialog", "Save the secret now")
        self.assertTrue(self.node.api("/api/v5/api_key/0till")[1]["rotating"])
        self.browser.press(Keys.ESCAPE)
        self.click("td button", "Retire old secret")
        self.click("dialog button", "Retire old secret")
        wait_until(lambda: not self.node.api("/api/v5/api_key/0till")[1]["rotating"], 10,
                   "the old secret is retired")

    def test_an_mqtt_user_and_a_rule_are_added(self):
        self.go("logins")
        self.wait(".notice", "are not enforced")
        self.click(".top button", "New user")
        self.wait("dialog input[type=text]").send_keys("greta")
        self.browser.find("dialog input[type=password]").send_keys("secret")
        self.click("dialog button", "Save")
        self.wait(".toast.warning", "stored but not enforced")
        self.wait("td", "greta")
        self.click(".choice button", "User")
        self.click("button", "New rules")
        self.wait("dialog input").send_keys("greta")
        lines = self.browser.find("dialog textarea")
        lines.send_keys("allow all home/# adress=10.0.0.0/8")
        self.click("dialog button", "Save")
        self.wait(".field .problem", "Unknown or repeated condition")
        lines.clear()
        lines.send_keys("allow all home/# ipaddr=10.0.0.0/8 qos=0,1")
        self.click("dialog button", "Save")
        self.wait("td code", "allow all home/# qos=0,1 ipaddr=10.0.0.0/8")
        status, row = self.node.api("/api/v5/authorization/sources/"
                                    "built_in_database/rules/users/greta")
        self.assertEqual((status, row["rules"]), (200, [{
            "permission": "allow", "action": "all", "topic": "home/#",
            "qos": [0, 1], "retain": "all", "ipaddr": "10.0.0.0/8"}]))
        self.click("td button", "Delete")
        self.wait("dialog label", "Also delete the messages")
        self.click("dialog button", "Delete")
        self.wait(".toast.warning", 'the rules of "greta" are kept')

    def test_an_option_is_set_and_taken_back(self):
        self.go("settings")
        self.browser.find("input[type=search]").send_keys("max_keepalive")
        wait_until(lambda: self.browser.texts("tbody td code") ==
                   ["max_keepalive"], 10, "only this option")
        self.click("td button", "Edit")
        field = self.wait("dialog input")
        field.clear()
        field.send_keys("long")
        self.click("dialog button", "Save")
        self.wait(".field .problem", "long")
        field.clear()
        field.send_keys("300")
        self.click("dialog button", "Save")
        self.wait("td .badge", "Cluster")
        self.assertEqual(self.factory.nodes[1].api(
            "/api/v5/configs/max_keepalive")[1]["value"], 300)
        self.click("td button", "Reset")
        self.wait("td .badge", "Default")

    def test_a_node_is_emptied_and_filled_again(self):
        self.go("nodes")
        card = ".panel[data-node^=avocet2] "
        self.click(card + "button", "Evacuate clients")
        self.click("dialog button", "Start")
        self.wait(card + ".badge", "Evacuating")
        self.wait(card + "p", "No clients remain", 20)
        self.click(card + "button", "Stop evacuation")
        self.wait(card + "button", "Evacuate clients")

    def test_memory_disk_and_backlog_are_shown_with_their_limits(self):
        self.go("nodes")
        for name in ("Memory", "Disk", "Disk and memory"):
            self.wait(".facts div", name)
            text = next(fact for fact in self.browser.texts(".facts div")
                        if fact.startswith(name))
            self.assertRegex(text, r"\d \w*B of [\d,.]+ [MGT]iB")
        self.wait(".facts div", "including a reserve of")
        self.assertIsNone(self.browser.find(".notice"))

    def test_a_node_is_added_demoted_and_removed(self):
        node = self.factory.cluster.add_blank()
        self.addCleanup(self.factory.nodes.remove, node)
        node.start()
        self.addCleanup(node.kill)
        self.go("nodes")
        self.click(".top button", "Add node")
        self.wait("dialog input[name=id]").send_keys("4")
        self.browser.find("dialog input[name=address]").send_keys(
            "127.0.0.1:%d" % node.peer, Keys.ENTER)
        self.wait(".lead", "4 voting nodes", 30)
        card = ".panel[data-node^=avocet4] "
        self.click(card + "button", "Demote")
        self.click("dialog button", "Demote")
        self.wait(card + ".badge", "Replica", 30)
        self.click(card + "button", "Remove node")
        self.click("dialog button", "Remove node")
        wait_until(lambda: len(self.browser.texts("[data-node]")) == 3, 30,
                   "three nodes")

    def test_a_backup_is_downloaded(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.browser.driver.execute_cdp_cmd("Page.setDownloadBehavior", {
            "behavior": "allow", "downloadPath": directory})
        self.node.api("/api/v5/data/export/verified", "POST")
        self.go("nodes")
        self.wait("main p", "Last verified backup", 30)
        self.click(".top button", "Back up")
        self.click("dialog button", "Download")
        backup, = wait_until(lambda: glob.glob(directory + "/*.backup"), 20,
                             "the download")
        config = directory + "/avocet.conf"
        with open(config, "w") as f:
            f.write("persistence_location %s/data\n" % directory)
        restored = subprocess.run(
            [self.node.command()[0], "--config", config, "--restore", backup],
            capture_output=True, text=True, timeout=60)
        self.assertEqual(restored.returncode, 0, restored.stderr)

    def test_queued_messages_and_dead_letters_are_shown_and_replayed(self):
        group = "%24queue%2Fmail"
        self.node.api("/api/v5/shared_groups/" + group, "PUT",
                      {"max_deliveries": 1})
        consumer = mqtt.Client(self.node.mqtt, "mailer")
        for text in ("first", "second"):
            consumer.publish("mail", text, 1)
        self.go("groups/" + group)
        self.click("td button", "mail")
        self.wait("dialog pre", "first")
        self.click("dialog button", "Close")

        consumer.subscribe("$queue/mail", 1)
        for _ in range(2):
            self.assertIsNotNone(consumer.message(ack=False))
        consumer.close()
        self.go("letters")
        self.click("td a", "$queue/mail")
        self.wait(".pager", "of 2")
        self.wait("td", "Max deliveries reached")
        self.wait("td", "mailer")
        self.click("td button", "Delete")
        self.click("dialog button", "Delete")
        self.wait(".pager", "of 1")
        self.click("td button", "Replay")
        self.wait(".empty", "There are no dead letters")
        consumer = mqtt.Client(self.node.mqtt, "mailer")
        self.addCleanup(consumer.close)
        consumer.subscribe("$queue/mail", 1)
        replayed = consumer.message()
        self.assertEqual(replayed.payload, b"second")

    def test_a_fair_group_shows_its_keys(self):
        group = "/api/v5/shared_groups/%24queue%2Fturns%2F%23"
        self.node.api(group, "PUT", {"declared": True})
        self.addCleanup(self.node.api, group, "DELETE")
        self.addCleanup(self.node.api, group + "/drain", "POST", {})
        for topic in ("turns/a", "turns/a", "turns/b"):
            self.node.api("/api/v5/publish", "POST", {"topic": topic, "payload": "x", "qos": 1})
        self.go("groups/%24queue%2Fturns%2F%23")
        self.wait(".pager", "of 3")
        self.click("button", "Edit policy")
        self.click("dialog summary")
        self.click("dialog label", "Fair: job keys take turns")
        self.click("dialog button", "Save")
        self.wait("p", "Job keys with waiting jobs: 2. Blocked: 0.")

    def test_a_queue_is_moved_and_deleted(self):
        for group in ("$queue/deploy/+", "$queue/deploy/#"):
            worker = mqtt.Client(self.node.mqtt, "deployed")
            worker.subscribe(group, 1)
            worker.disconnect()
            self.node.api("/api/v5/publish", "POST", {"topic": "deploy/a", "payload": "x", "qos": 1})
        self.go("groups/%24queue%2Fdeploy%2F%2B")
        self.wait("button", "Move jobs")
        self.assertNotIn("Ends without a consumer", self.browser.body())
        self.click("button", "Move jobs")
        self.wait("dialog input[required]").send_keys("$queue/deploy/#")
        self.click("dialog button", "Preview")
        self.wait("dialog dt", "Copies to drop")
        self.click("dialog button", "Move jobs")
        self.click("td a", "$queue/deploy/#")
        self.wait(".pager", "of 2")
        self.click("button", "Delete queue")
        self.click("dialog label", "Discard jobs")
        self.click("dialog button", "Preview")
        self.wait("dialog dt", "Jobs to discard")
        self.click("dialog button", "Delete queue")
        self.wait("p.lead")
        self.assertEqual(self.node.api("/api/v5/shared_groups/%24queue%2Fdeploy%2F%23")[0], 404)

    def test_held_jobs_and_their_errors_are_shown_as_text(self):
        group, error = "/api/v5/shared_groups/%24queue%2Fheld", "<b>card declined</b>"
        self.node.api(group, "PUT", {"retry_min_s": 600, "linger_s": 0})
        self.addCleanup(self.node.api, group, "DELETE")
        member = mqtt.Client(self.node.mqtt, "holder", version=5)
        self.addCleanup(member.disconnect)
        member.subscribe("$queue/held", 1)
        self.node.api("/api/v5/publish", "POST", {"topic": "held", "payload": "x", "qos": 1})
        member.message(ack=False)
        job_id = self.node.api(group + "/inflight")[1]["data"][0]["job_id"]
        member.publish("$job/retry/" + job_id, error, 1)
        self.go("groups/%24queue%2Fheld")
        self.wait("[aria-label='Waiting jobs'] td", error)
        self.click("td button", "Retry now")
        self.addCleanup(member.ack, mqtt.PUBACK, member.message(ack=False).id)
        self.wait("[aria-label='Jobs in flight'] td", error)

    def test_a_set_shows_its_progress_and_its_job_is_found(self):
        group, name = "/api/v5/shared_groups/%24queue%2Fprices", "/api/v5/mqtt/delayed/names/change"
        self.node.api(group, "PUT", {"declared": True})
        self.addCleanup(self.node.api, group, "DELETE")
        self.addCleanup(self.node.api, group + "/drain", "POST", {})
        self.node.api(name, "PUT", {"topic": "prices", "payload": "x", "delay_s": 600,
                                    "job_set_size": 2})
        self.addCleanup(self.node.api, name, "DELETE")
        self.node.api("/api/v5/publish", "POST", {"topic": "prices", "payload": "x",
                                                  "dedup_id": "milk"})
        self.go("delayed")
        self.wait("td", "0 of 2 jobs")
        self.go("groups/%24queue%2Fprices")
        self.click("button", "Find a job")
        self.wait("dialog input").send_keys("milk", Keys.ENTER)
        self.wait("dialog [role=status]", "Waiting")

    def test_a_group_says_that_members_are_omitted(self):
        """The field is added to the answer, to spare the browser 16 MiB of members."""
        member = mqtt.Client(self.node.mqtt, "listed", version=5)
        self.addCleanup(member.disconnect)
        member.subscribe("$share/many/t")
        self.browser.run("""
            window.realFetch = fetch;
            window.fetch = async (url, options) => {
              const answer = await realFetch(url, options);
              return url.endsWith("many%2Ft") ?
                Response.json({...await answer.json(), members_omitted: 7}) : answer;
            };""")
        self.addCleanup(self.browser.run, "window.fetch = window.realFetch ?? fetch")
        self.go("groups/%24share%2Fmany%2Ft")
        self.wait("p", "Consumers not shown: 7.")

    def test_jobs_are_paused_retried_and_deleted(self):
        group = "/api/v5/shared_groups/%24queue%2Fcontrol"
        self.node.api(group, "PUT", {"on_reject": "retry", "retry_min_s": 600})
        consumer = mqtt.Client(self.node.mqtt, "controlled", version=5)
        self.addCleanup(consumer.close)
        consumer.subscribe("$queue/control", 1)
        for text in ("first", "second", "third"):
            self.node.api("/api/v5/publish", "POST",
                          {"topic": "control", "payload": text, "qos": 1})
            job = consumer.message(ack=False)
            consumer.send(mqtt.packet(mqtt.PUBACK, 0,
                                      job.id.to_bytes(2, "big") + b"\x80"))
        self.go("groups/%24queue%2Fcontrol")
        self.wait(".pager", "of 3")
        self.click("td button", "Retry now")
        self.assertEqual(consumer.message().payload, b"first")
        self.wait(".pager", "of 2")
        self.click("td button", "Delete")
        self.click("dialog button", "Delete")
        self.wait(".pager", "of 1")
        self.click("button", "Pause")
        self.wait(".badge", "Paused")
        self.click("button", "Edit policy")
        self.click("dialog summary")
        label = self.wait("dialog label", "Rate (messages per period)")
        rate = self.browser.find("#" + label.get_attribute("for"))
        rate.clear()
        rate.send_keys("50")
        self.click("dialog button", "Save")
        wait_until(lambda: self.node.api(group)[1]["policy"]["rate_messages"]
                   == 50, 10, "the policy is saved")
        self.click("button", "Retry all now")
        self.assertIsNone(consumer.message(timeout=0.5))
        self.click("button", "Resume")
        self.assertEqual(consumer.message().payload, b"third")

    def test_a_dead_letter_links_to_the_timeline_of_its_time_out(self):
        self.node.api("/api/v5/mqtt/delayed/names/%3Cb%3Eorder", "PUT",
                      {"topic": "nobody/<i>", "payload": "x", "delay_s": "50ms"})
        self.addCleanup(self.node.api, "/api/v5/mqtt/delayed/unmatched", "DELETE")
        self.go("letters/%24delayed")
        self.click("td button", "Replay")
        self.wait(".toast.bad", "Replayed: 0. Without a subscriber: 1.")
        self.click("td a", "<b>order")
        self.wait(".events li.bad", "No subscriber")
        self.assertEqual(self.browser.texts(".events .badge"),
                         ["Scheduled", "Fired", "Dead letter"])
        self.keep("history/order", "en", "light", 1360)
        self.browser.size(360, 900)
        self.check_page("en")
        self.wait("input[type=search]").send_keys("s", Keys.ENTER)
        self.wait(".empty", "Nothing is known about <b>orders.")

    def test_a_sink_is_created_tested_paused_and_deleted(self):
        service = WebServer(lambda request: (503, b""))
        self.addCleanup(service.stop)
        publisher = mqtt.Client(self.node.mqtt, "sink-publisher")
        self.addCleanup(publisher.close)
        self.go("sinks")
        self.click(".top button", "New sink")
        for name, text in (("name", "shop"), ("filter", "shop/<b>"),
                           ("url", service.url("/in?key=hidden"))):
            self.wait("dialog input[name=%s]" % name).send_keys(text)
        more = self.browser.find("dialog textarea[name=more]")
        more.send_keys('{"retry_max": 200}')
        self.click("dialog button", "Create")
        self.wait("dialog .problem", "unknown field 'retry_max'")
        more.clear()
        more.send_keys('{"retry_max_ms": 200}')
        self.browser.find("dialog select[name=batch_format]").send_keys("array")
        self.browser.find("dialog textarea[name=body]").send_keys('{"by": "${clientid}"}')
        where = self.browser.find("dialog textarea[name=where]")
        where.send_keys("qos == 1\npayload !=")
        self.click("dialog button", "Create")
        self.wait(".field .problem", "where[1] is invalid at byte 11")
        where.send_keys(" skip")
        token_file = self.browser.find("dialog input[name=bearer_token_file]")
        token_file.send_keys("shop-token")
        self.click("dialog button", "Test")
        self.wait("dialog .problem", "secret file shop-token")
        token_file.clear()
        self.click("dialog button", "Test")
        self.wait("dialog .problem", "status 503")
        self.click("dialog button", "Create")
        self.wait("td", "shop/<b>")

        publisher.publish("shop/<b>", "skip", 1)
        self.wait("td small", "1 filtered")
        publisher.publish("shop/<b>", "x", 1)
        self.wait("td .badge", "Retrying")
        self.wait("td[data-label='Last error']", "status 503")
        self.assertEqual(self.browser.run(
            "return document.querySelector('td[data-label=Backlog]')"
            ".firstChild.textContent"), "1")
        self.keep("sinks/shop", "en", "light", 1360)
        self.click("td button", "Pause")
        self.wait("td .badge", "Paused")
        service.answer = lambda request: (200, b"")
        self.click("td button", "Test")
        self.wait(".toast.good", "The test of shop succeeded")
        self.click("td button", "Resume")
        self.wait("td .badge", "Running")
        wait_until(lambda: self.browser.texts("td[data-label=Backlog]") == ["0"],
                   30, "an empty backlog")
        self.assertEqual(service.seen[-1].body, b'[{"by":"sink-publisher"}]')
        self.assertNotIn("hidden", self.browser.body())

        service.answer = lambda request: (422, b"")
        publisher.publish("shop/<b>", "bad", 1)
        self.click("td a[href^='#/letters']", "1")
        self.wait("td[data-label=Reason]", "status 422")
        self.click(".top button", "Delete all")
        self.click("dialog button", "Delete")
        self.wait(".empty", "There are no dead letters")
        self.go("sinks")
        self.click("td button", "Delete")
        self.click("dialog button", "Delete")
        self.wait(".empty", "There are no sinks")

    def test_a_stream_is_created_listed_rewound_and_deleted(self):
        self.go("streams")
        self.click(".top button", "New stream")
        for name, text in (("name", "tape"), ("topic_filter", "tape/#"),
                           ("max_shard_message_bytes", "1MiB")):
            self.wait("dialog input[name=%s]" % name).send_keys(text)
        self.click("dialog button", "Create")
        self.click("td button", "Edit")
        self.wait("dialog input[name=data_retention_period]").send_keys("3d")
        self.click("dialog button", "Save")
        self.wait("td[data-label=Retention]", "3 d")
        self.node.api("/api/v5/publish/bulk", "POST",
                      [{"topic": "tape/<b>%d" % n, "payload": "x", "qos": 1} for n in range(25)])
        reader = mqtt.Client(self.node.mqtt, "tape-reader")
        self.addCleanup(reader.close)
        reader.subscribe("$stream/tape", qos=1)

        self.click("td a", "tape")
        self.wait("td", "tape/<b>19")
        self.click(".pager button:last-child:enabled")
        self.wait("td", "tape/<b>24")
        self.click("td button", "Seek")
        self.wait("dialog input[name=offset]").send_keys("earliest")
        self.click("dialog button", "Seek")
        self.wait("td[data-label=Lag]", "25")
        self.assertEqual(reader.message().topic, "tape/<b>0")
        self.keep("streams/tape", "en", "light", 1360)
        self.click("td a", "tape-reader")
        self.wait("td", "tape-reader")

        self.go("streams")
        self.click("td button", "Delete")
        self.click("dialog button", "Delete")
        self.wait(".toast.good", "The stream was deleted")

    def test_a_delayed_message_is_moved_and_taken_back(self):
        topic = "dashboard/reminder"
        office = mqtt.Client(self.node.mqtt, "assistant")
        office.publish("$delayed/1800/" + topic, "x", 1)
        self.go("delayed")
        self.wait(".help", "remembered for 7")
        self.browser.find(".panel input[type=search]").send_keys(topic)
        pin = self.wait(".pin", topic)
        wait_until(lambda: len(self.browser.texts(".pin")) == 1, 10, "one pin")
        before = self.delayed(topic)[0]["delayed_remaining"]
        self.browser.drag(pin, 200)
        self.click("dialog button", "Reschedule")
        wait_until(lambda: self.delayed(topic)[0]["delayed_remaining"] >
                   before + 60, 10, "a later time")
        self.click("td button", "Delete")
        self.click("dialog button", "Delete")
        wait_until(lambda: self.delayed(topic) == [], 10, "no message")

    def delayed(self, topic):
        status, page = self.node.api(
            "/api/v5/mqtt/delayed/messages?topic=" + topic)
        self.assertEqual(status, 200)
        return page["data"]

    def test_the_publish_page_shows_a_reply(self):
        device = mqtt.Client(self.node.mqtt, timeout=60)
        self.addCleanup(device.close)
        device.subscribe("door/command")
        self.go("publish")
        self.wait("main input").send_keys("door/command")
        self.wait("input[name=response_topic]").send_keys("door/reply", Keys.ENTER)
        device.message()
        device.publish("door/reply", "opened")
        self.wait(".payload pre", "opened")

    def test_messages_go_and_come_over_websocket(self):
        self.go("try")
        wait_until(lambda: self.browser.run(
            "return document.querySelector('main input').value"), 10, "address")
        self.click("button", "Connect")
        self.wait(".log", "Success")
        self.browser.run("document.querySelectorAll('fieldset select')[1].value"
                         " = '2'")
        self.click("fieldset button", "Subscribe")
        self.wait("fieldset button", "try/#")
        self.click("fieldset button", "Publish")
        self.wait(".log li.in", "world")

    def test_a_dead_node_is_seen(self):
        victim = self.factory.nodes[2]
        self.go("nodes")
        card = ".panel[data-node^=avocet3]"
        self.wait(card, "Running")
        victim.kill()
        try:
            self.wait(card, "Down", 15)
            self.wait(".lead", "tolerates 0 more failures", 15)
            self.go("alarms")
            self.wait("td .alarm-name", "Node down", 15)
            self.go("overview")
            self.wait(".lead", "1 of 3 nodes is down")
        finally:
            victim.start()
            victim.wait_serving()
        self.wait(".lead", "All 3 nodes are running", 15)

    # ---- the files

    def test_files_are_cached_compressed_and_closed_to_foreign_scripts(self):
        def ask(path, **headers):
            request = urllib.request.Request(self.url + path, headers=headers)
            try:
                with urllib.request.urlopen(request) as answer:
                    return answer.status, answer.headers, answer.read()
            except urllib.error.HTTPError as e:
                return e.code, e.headers, b""

        _, headers, plain = ask("/app.js")
        self.assertEqual(plain.decode(), source("app.js"))
        self.assertIn("script-src 'self';", headers["Content-Security-Policy"])
        etag = headers["ETag"]
        self.assertEqual(ask("/app.js", **{"If-None-Match": etag})[0], 304)
        _, headers, packed = ask("/app.js", **{"Accept-Encoding": "gzip"})
        self.assertEqual(headers["Content-Encoding"], "gzip")
        self.assertLess(len(packed), len(plain))
        self.assertEqual(ask("/texts/../app.js")[0], 404)


if __name__ == "__main__":
    if "--screenshots" in sys.argv:
        at = sys.argv.index("--screenshots")
        pictures = os.path.abspath(sys.argv[at + 1])
        os.makedirs(pictures, exist_ok=True)
        del sys.argv[at:at + 2]
    unittest.main(verbosity=2)
