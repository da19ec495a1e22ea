"""What a page states is true or left out: numbers, an order's story, and the state of a login.

    tests/dashboard/test_facts.py [--screenshots DIR] [unittest's options]
"""
from selenium.webdriver.support.select import Select

import system_modules  # noqa: F401
import test_queues
from busy_case import LAPTOP, PHONE, BusyCase, group
from factory import PASSWORD, wait_until
from test_queues import SECONDS

# A queue with 20 jobs a second. Its last long interval ended five minutes ago.
STEADY_QUEUE = """
window.answer = (url) => {
  if (!url.includes("/monitor?")) return undefined;
  const [interval, ends] = url.endsWith("=3600") ? [10, [30, 20, 10]] : [600, [900, 300]];
  return Response.json(ends.map((ago) => ({
    time_stamp: Date.now() - (ago + interval) * 1000, interval, received: 20 * interval,
    finished: 20 * interval, dead_letters: 0, unfinished: ago,
  })));
};
"""
# A node of version 0.9.0 reports this for some seconds after it has freed much memory.
NO_COUNTED_MEMORY = """
window.answer = async (url, options, send) => url.endsWith("/nodes") ? Response.json(
  (await (await send()).json()).map((n) => ({...n, memory_budget_used: 0, memory_used: 7 << 20}))
) : undefined;
"""


class FactsTest(BusyCase):
    def look(self, name):
        self.inspect(name)
        self.browser.size(*PHONE)
        self.inspect(name + "-phone")
        self.browser.size(*LAPTOP)

    # ---- names

    def test_names_that_differ_in_invisible_characters_look_different(self):
        shown = {"twin": "twin", "twin ": r"twin\u0020", "twin\u200b": r"twin\u200b",
                 "twin 1": "twin 1", "twin  1": r"twin\u0020\u00201",
                 "twin\xa01": r"twin\u00a01"}
        for name in shown:
            self.connect(name).publish("twins/" + name, "x", 1, retain=True)
            self.api(group("$queue/twins/" + name), "PUT", {"declared": True})
        for page, prefix in (("retained?search=twins/%23", "twins/"),
                             ("groups?search=twins", "$queue/twins/"),
                             ("clients?search=twin", "")):
            self.go(page)
            self.assertCountEqual(self.browser.texts("td.long:first-child :is(a, button)"),
                                  [prefix + text for text in shown.values()])
        self.go("clients/twin%20")
        self.expect("h1", [r"Clients / twin\u0020"])
        self.click(".top button", "Kick")
        self.wait("dialog", r"twin\u0020")

    def test_a_typed_address_may_have_a_percent_sign(self):
        self.connect("50%")
        self.go("clients/50%")
        self.wait(".facts .badge", "Connected")

    def test_a_name_that_no_url_can_hold_is_not_blamed_on_the_node(self):
        self.connect("..")
        self.go("clients/..")
        self.wait(".notice", "use avocetctl")

    # ---- numbers

    def test_a_disconnected_client_has_no_traffic_figures(self):
        client = self.connect("away", clean=False)
        client.publish("t", "x", 1)
        self.go("clients/away")
        self.wait("dt", "Received")
        client.disconnect()
        self.wait(".facts .badge", "Disconnected")
        self.assertIsNone(self.browser.find("dt", "Received"))

    def test_a_running_node_never_uses_no_memory(self):
        self.browser.run(NO_COUNTED_MEMORY)
        self.go("overview")
        self.wait("td[data-label=Memory]", "7 MiB")
        self.go("nodes")
        self.wait("[data-key=Memory]", "7 MiB of")

    def test_a_group_in_memory_lists_only_the_keywords_that_apply(self):
        self.connect("plain").subscribe("$share/plain/t", 0)
        self.go("groups/%24share%2Fplain%2Ft")
        self.expect(".keywords code", ["strategy=round_robin"])

    def test_a_queue_says_since_when_it_counts(self):
        worker = self.worker("counted")
        self.publish("counted")
        worker.message()
        self.go("groups/%24queue%2Fcounted")
        for name, count in ("Delivered", 1), ("Redelivered", 0), ("Dropped", 0):
            self.expect(f"[data-key={name}] dd", [f"{count} since this node started"])
        self.wait("p", "Deliveries are counted since this node started")
        self.look("counted")

    def test_a_long_chart_ends_with_the_latest_samples(self):
        self.api(group("$queue/steady"), "PUT", {"declared": True})
        self.browser.run(STEADY_QUEUE)
        self.go("groups/%24queue%2Fsteady")
        self.click(".choice button", "6 h")
        self.settle()
        self.wait(".chart svg", "Backlog: Unfinished jobs 10")
        self.wait(".chart svg",
                  "Messages per second: Received 20/s, Left the queue 20/s, Dead letters 0/s")

    def test_an_exemption_from_a_wide_pause_is_announced_shown_and_ended(self):
        queue = group("$share/wide/t")
        self.api(queue, "PUT", {"declared": True})
        self.api(group("$share/wide") + "/pause", "POST")
        self.go("groups/%24share%2Fwide%2Ft")
        self.click(".top button", "Resume")
        self.wait("dialog", "exempts it from this pause and from later ones")
        self.submit()
        self.wait(".toast.warning", "stores paused=false")
        self.wait(".remedy", "This queue has paused=false")
        self.look("exempt")
        self.api(group("$share/wide") + "/resume", "POST")
        self.click(".top button", "End exemption")
        wait_until(lambda: self.api(queue)["setting"] == {"declared": True}, SECONDS, "its end")

    def test_a_job_that_is_not_found_says_where_to_look(self):
        self.make_letters("sought", 1)
        self.publish("sought")
        self.go("groups/%24queue%2Fsought")
        job_id, message_id = (text.split()[-1] for text in self.browser.texts("td.main small"))
        self.click(".top button", "Find a job")
        for text, answer in ((message_id, "looks like a message's ID"), (job_id, "Waiting"),
                             ("ended", "has no history")):
            self.enter("Deduplication key or job ID", text)
            self.click("dialog [type=submit]")
            self.wait("dialog [role=status]", answer)
            self.settle()
        self.look("lookup")
        self.click("dialog a", "dead letters")
        self.wait("td button", "Replay")

    def test_a_phone_s_first_screen_has_a_dead_letter_and_the_filters_in_use(self):
        def labels():
            return self.browser.run("return [...document.querySelectorAll('.search label')]"
                                    ".filter((e) => e.checkVisibility()).map((e) => e.textContent)")

        self.make_letters("pocket", 1)
        self.go("letters/%24queue%2Fpocket?reason=max_age")
        every = labels()
        self.assertEqual(len(every), 7)
        self.look("filters")
        self.browser.size(*PHONE)
        self.assertEqual(labels(), [every[0], "Reason"])
        self.assertTrue(self.browser.run(
            "return arguments[0].getBoundingClientRect().bottom + scrollY < innerHeight",
            self.wait("td code", "pocket")))
        self.click(".search button", "More filters")
        self.assertEqual(labels(), every)
        self.inspect("filters-unfolded")

    # ---- an order's story

    def worker(self, topic):
        self.api(group("$queue/" + topic), "PUT", {"declared": True})
        worker = self.connect(topic + "-worker", version=5)
        worker.subscribe("$queue/" + topic, 1)
        return worker

    def pay(self, order, topic):
        return self.node.api("/api/v5/publish", "POST", {
            "topic": topic, "payload": order, "dedup_id": "pay-" + order,
            "delayed_cancel": order})[0]

    def story(self, text, verdict):
        self.go("history/" + text)
        self.wait(".verdict", verdict)

    def test_a_paid_order_is_told_from_a_closed_one_and_its_ids_are_found(self):
        shipper, closer = self.worker("paid"), self.worker("close")
        self.schedule("order-1", topic="close")
        self.story("order-1", "Not paid yet. The time-out fires at")
        self.assertEqual(self.pay("order-1", "paid"), 200)
        shipper.message()
        self.wait(".verdict.good", "Paid at")
        self.wait(".events li.good", "Acknowledged paid")
        self.look("paid")

        self.schedule("order-2", "50ms", "close")
        closer.message()
        self.story("order-2", "Closed at")
        self.wait(".events li", "Acknowledged")
        self.assertEqual(self.pay("order-2", "paid"), 409)
        self.wait(".verdict", "A late payment was refused")
        self.assertIsNone(self.browser.find(".events .good"))
        self.look("closed")

        for order, verdict in ("order-1", "Paid at"), ("order-2", "Closed at"):
            self.story(order, verdict)
            for shown in {*self.browser.texts(".events small code"), "pay-" + order}:
                with self.subTest(order=order, id=shown):
                    self.story(shown, verdict)
                    self.wait(".verdict small", order)

    def test_a_waiting_payment_shows_its_topic_and_queue(self):
        for topic in "unrelated", "unshipped/+":
            self.api(group("$queue/" + topic), "PUT", {"declared": True})
        self.publish("unrelated")
        for order in "waits-1", "waits-2":
            self.schedule(order)
            self.pay(order, "unshipped/" + order)
        self.story("waits-2", "Paid at")
        self.expect(".payment", ["The payment went to unshipped/waits-2 → $queue/unshipped/+"])
        self.look("waiting-payment")

    def test_the_link_opens_only_that_order_s_letter(self):
        worker = self.worker("failing")
        for order in "failed-1", "failed-2", "failed-3":
            self.schedule(order)
            self.pay(order, "failing")
            worker.message(ack=False)
            job, = self.api(group("$queue/failing") + "/inflight")["data"]
            worker.publish("$job/fail/" + job["job_id"], "no such address", 1)
        self.story("failed-2", "The payment's job became a dead letter")
        self.click(".events a", "Show the dead letter")
        self.expect("td .preview", ["failed-2"])
        self.wait("td a", "failed-2")
        self.look("letter")
        self.story(self.wait("td small", "ID").text.split()[-1], "Paid at")
        self.go("letters/%24queue%2Ffailing?name=failed-3")
        self.click(".top button", "Delete all matches")
        self.wait("dialog", "1 message will be deleted")

    def test_the_state_of_a_name_is_shown_without_records(self):
        self.api("/configs", "PUT", {"delayed_history": False})
        self.addCleanup(self.api, "/configs", "PUT", {"delayed_history": True})
        self.schedule("quiet")
        self.story("quiet", "Not paid yet")
        self.pay("quiet", "nowhere")
        self.story("quiet", "Paid.")
        self.wait(".empty", "The history has no records of it")
        self.go("history/never")
        self.wait(".empty", "Nothing is known about never")

    def open_set(self, name):
        """Of two jobs in a queue with that name."""
        for topic in name, "follow-up":
            self.api(group("$queue/" + topic), "PUT", {"declared": True})
        self.api("/mqtt/delayed/names/" + name, "PUT",
                 {"topic": "follow-up", "payload": "x", "delay_s": 900, "job_set_size": 2})
        for index in range(2):
            self.publish(name, job_set=name, job_set_index=index)

    def test_a_job_set_is_not_told_as_an_order(self):
        self.open_set("album")
        self.story("album", "0 of the set's 2 jobs have ended. Its deadline is")
        worker = self.worker("album")
        worker.message()
        worker.message(ack=False)
        job = self.api(group("$queue/album") + "/inflight")["data"][-1]
        worker.publish("$job/fail/" + job["job_id"], "not an image", 1)
        self.story("album", "The job set has finished. 1 job failed.")
        self.look("set")

        self.open_set("late")
        self.go("delayed?search=late")
        self.click("td button", "Reschedule")
        self.browser.run("arguments[0].value = '2020-01-01T00:00'", self.wait("dialog input"))
        self.click("dialog [type=submit]")
        self.click("dialog:nth-of-type(2) [type=submit]")
        self.story("late", "The job set reached its deadline with unfinished jobs.")

    def test_a_queue_shows_the_sets_of_its_jobs(self):
        self.open_set("photos")
        self.publish("photos")
        self.api(group("$queue/photos"), "PUT",
                 {"declared": True, "prefetch": 1, "max_inflight": 1})
        worker = self.connect("developer", version=5)
        worker.subscribe("$queue/photos", 1)
        worker.message(ack=False)
        self.go("groups/%24queue%2Fphotos")
        self.expect("td .set", 2 * ["Job set photos 0 of 2 jobs"])
        self.look("queue-with-set")
        self.click("td .set a")
        self.wait(".verdict", "0 of the set's 2 jobs have ended")

    def test_deleting_a_job_set_announces_that_its_jobs_are_deleted(self):
        self.open_set("unwanted")
        self.go("delayed?search=unwanted")
        self.click("td button", "Delete")
        self.wait("dialog p", "The waiting jobs of unwanted will be deleted")
        self.submit()
        self.story("unwanted", "The job set was cancelled.")
        self.assertEqual([self.api(group("$queue/" + topic))["depth"] > 0
                          for topic in ("unwanted", "follow-up")], [False, True])

    def test_a_repeating_time_out_awaits_no_payment(self):
        self.publish("$delayed/600;every=900;id=backup/backups")
        self.story("backup", "This time-out repeats. It fires next at")

    # ---- API users

    def whoami(self, user, password=PASSWORD):
        status, answer = self.node.api("/api/v5/whoami", user=(user, password))
        return answer["tenant"] if status == 200 else status

    def act_on(self, user, label):
        self.browser.run("[...arguments[0].querySelectorAll('button')]"
                         ".find((b) => b.textContent === arguments[1]).click()",
                         self.wait("tr", user), label)

    def test_an_administrator_resets_a_password(self):
        self.api("/users", "POST", {"username": "forgetful", "password": PASSWORD})
        self.go("users")
        self.act_on("forgetful", "Reset password")
        self.enter("New password", "Another-secret-1")
        self.submit()
        self.assertEqual(self.whoami("forgetful"), 401)
        self.assertIsNone(self.whoami("forgetful", "Another-secret-1"))

    def test_a_new_key_needs_a_role_and_the_consent_to_no_limit(self):
        self.api("/tenants/open", "PUT", {})
        self.go("keys")
        self.click("button", "New API key")
        self.enter("Name", "wide")
        Select(self.control("Tenant")).select_by_visible_text("open")
        for answer in (lambda: self.click("dialog label", "no topics"),
                       lambda: Select(self.control("Role")).select_by_value("publisher")):
            self.click("dialog [type=submit]")
            self.wait("dialog [aria-invalid=true]")
            self.look("new-key")
            answer()
        self.assertEqual(self.node.api("/api/v5/api_key/wide")[0], 404)
        self.submit()
        self.click("dialog button", "Close")
        self.assertEqual([self.api("/api_key/wide")[field] for field in ("role", "tenant")],
                         ["publisher", "open"])

    def test_a_user_changes_its_tenant_and_is_marked_when_that_is_deleted(self):
        for name in "north", "south":
            self.api("/tenants/" + name, "PUT", {"topics": [name + "/#"]})
        self.api("/users", "POST", {"username": "mover", "password": PASSWORD})
        self.go("users")

        def move(choice):
            self.act_on("mover", "Edit")
            if choice:
                Select(self.control("Tenant")).select_by_visible_text(choice)
            self.submit()
            return self.whoami("mover")

        self.assertEqual([move("north"), move("south")], ["north", "south"])
        self.api("/tenants/south", "DELETE")
        self.refresh()
        self.wait("td .badge", "Locked out")
        self.look("locked-out")
        self.assertEqual([move(None), move("north"), move("None: the whole cluster")],
                         [403, "north", None])
        self.assertIsNone(self.browser.find("td .badge"))


if __name__ == "__main__":
    test_queues.main()
