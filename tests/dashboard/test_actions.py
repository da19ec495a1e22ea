"""One gesture causes one action, on the object that was announced. Forms explain their errors.

    tests/dashboard/test_actions.py [--screenshots DIR] [unittest's options]
"""
from urllib.parse import unquote

import system_modules  # noqa: F401
import test_queues
from browser import Keys
from busy_case import PHONE, USERS, BusyCase, group
from factory import PASSWORD, mqtt, wait_until
from test_queues import SECONDS

RULES = "/authorization/sources/built_in_database/rules"
NAMES_OF_ROW = """
const place = arguments[0].closest("tr, [data-node]");
return place && [...place.querySelectorAll("code, samp, a, td, h2")]
  .flatMap((e) => [e.textContent, e.firstChild?.textContent, e.lastChild?.textContent])
  .filter((text) => text?.length > 2);
"""
EMPTY_FIELDS = """
return [...document.querySelectorAll("dialog input[required]")]
  .filter((e) => !e.disabled && e.value === "");
"""
IS_IN_FRONT = """
const box = arguments[0].getBoundingClientRect();
return [box.top + 2, box.bottom - 2].every((y) =>
  document.elementFromPoint(box.left + box.width / 2, y) === arguments[0]);
"""
LOSE_ANSWERS = """
window.answer = async (url, {method}, send) => {
  if (method === "GET") return undefined;
  await send();
  throw new TypeError("lost");
};
"""
# Holds the requests whose URL has this text until openGate(). A search gets one letter an answer.
HOLD_REQUESTS = """
const gate = new Promise((open) => window.openGate = open);
window.held = 0;
window.answer = async (url, options) => {
  if (!`${options.method} ${url}`.includes(arguments[0])) return undefined;
  held++;
  await gate;
  return url.includes("limit=10000") ? fetch(url.replace("limit=10000", "limit=1"), options) : null;
};
"""


class ActionsTest(BusyCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.fill_all_pages()

    def pending(self, name):
        return self.api("/mqtt/delayed/names/" + name)

    # ---- actions

    def test_every_button_acts_once_and_its_dialog_names_the_object_and_closes(self):
        dialogs = requests = 0
        for page, button in self.all_buttons():
            with self.subTest(page=page, button=button.text):
                names = self.browser.run(NAMES_OF_ROW, button) or unquote(page).split("/", 1)[1:]
                self.double_click(button)
                self.settle()
                writes, opened = self.writes(), self.browser.run(
                    "return [...document.querySelectorAll('dialog')].map((d) => d.textContent +"
                    " [...d.querySelectorAll('input')].map((e) => e.value))")
                self.assertLessEqual(len(writes) + len(opened), 1)
                dialogs, requests = dialogs + len(opened), requests + len(writes)
                if opened:
                    self.go(page)
                    self.expect("dialog", [])
                    self.assertTrue(not names or any(n in opened[0] for n in names), opened)
        self.assertGreater(dialogs, 40)
        self.assertGreater(requests, 5)

    def test_a_double_click_replays_pauses_and_publishes_once(self):
        self.make_letters("twice", 3)
        self.go("letters/%24queue%2Ftwice")
        self.double_click(self.wait("td button", "Replay"))
        self.wait(".pager", "of 2")
        self.go("groups/%24queue%2Ftwice")
        self.double_click(self.wait(".top button", "Pause"))
        self.wait(".badge", "Paused")
        self.go("publish")
        self.enter("Topic", "twice")
        self.double_click(self.wait("[type=submit]"))
        self.wait(".toast", "Message published")
        self.settle()
        queue = self.api(group("$queue/twice"))
        self.assertEqual([queue[key] for key in ("depth", "paused", "dead_letters_stored")],
                         [2, True, 2])

    def test_a_late_dialog_does_not_open_on_another_page(self):
        self.go("groups/%24queue%2Fidle")
        self.browser.run("const gate = new Promise((open) => window.openGate = open);"
                         "window.answer = (url) => url.endsWith('idle') ? gate : undefined")
        self.click(".top button", "Purge queue")
        self.go("banned")
        self.browser.run("openGate()")
        self.refresh()
        self.assertIsNone(self.browser.find("dialog"))

    def test_a_purge_deletes_only_what_it_announced_also_when_it_is_repeated(self):
        self.api(group("$queue/purged"), "PUT", {"declared": True})
        self.publish("purged", 10)
        self.go("groups/%24queue%2Fpurged")
        self.click(".top button", "Purge queue")
        self.wait("dialog", "10 waiting jobs of $queue/purged")
        self.publish("purged", 500, payload="later")
        self.browser.run(LOSE_ANSWERS)
        self.click("dialog [type=submit]")
        self.wait("dialog .problem", "The outcome is unknown")
        self.inspect("purge", whole=False)
        self.browser.run("window.answer = () => undefined")
        self.submit()
        jobs = self.api(group("$queue/purged") + "/messages?payload=plain&limit=1")
        self.assertEqual((jobs["meta"]["count"], jobs["data"][0]["payload"]), (500, "later"))

    def ask_purge(self, name, question, **policy):
        self.api(group("$queue/" + name), "PUT", {"declared": True, **policy})
        self.publish(name, 10)
        self.go("groups/%24queue%2F" + name)
        self.click(".top button", "Purge queue")
        self.wait("dialog", question)

    def test_a_purge_empties_a_full_queue_that_keeps_refusing_jobs(self):
        self.ask_purge("full", "10 waiting jobs", max_messages=10)
        self.node.api("/api/v5/publish/bulk", "POST",
                      [{"topic": "full", "payload": "refused", "qos": 1}] * 20)
        self.submit()
        self.assertEqual(self.api(group("$queue/full"))["depth"], 0)

    def test_a_purge_keeps_later_jobs_if_the_announced_ones_have_become_dead_letters(self):
        self.ask_purge("aged", "10 waiting jobs")
        self.api(group("$queue/aged"), "PUT", {"max_age_s": 1, "on_max_age": "dead_letter"})
        wait_until(lambda: self.letters("aged") == 10, SECONDS, "the dead letters")
        self.api(group("$queue/aged"), "PUT", {"declared": True})
        self.publish("aged", 7)
        self.submit()
        self.assertEqual(self.api(group("$queue/aged"))["depth"], 7)

    def test_a_purge_reports_the_announced_jobs_that_have_moved_to_disk(self):
        path = group("$queue/moved")
        self.api("/configs", "PUT", {"max_queue_head_messages": 16})
        self.addCleanup(self.api, "/configs_reset/max_queue_head_messages", "POST", {})
        self.ask_purge("moved", "10 waiting jobs", on_reject="retry", retry_min_s=600)
        self.publish("moved", 50)
        worker = self.connect("rejecter", version=5)
        worker.subscribe("$queue/moved", 1)
        for _ in range(60):
            job = worker.message(ack=False)
            worker.send(mqtt.packet(mqtt.PUBACK, 0, job.id.to_bytes(2, "big") + b"\x80"))
        wait_until(lambda: self.api(path)["retrying"] == 60 and "purge_mark" not in self.api(path),
                   SECONDS, "the retries on disk")
        self.submit()
        left = self.api(path)["depth"]
        self.assertGreater(left, 50)
        toast, = [text for text in self.browser.texts(".toast") if "$queue/moved" in text]
        self.assertIn(f"has left {left} jobs", toast)
        self.click(".top button", "Purge queue")
        self.submit()
        self.wait(".toast.good", "$queue/moved was purged")
        self.assertEqual(self.api(path)["depth"], 0)

    def test_a_purge_that_cannot_keep_later_jobs_says_so(self):
        self.ask_purge("latest", "any that arrive until you confirm", latest_only=True)
        self.submit()
        self.assertEqual(self.api(group("$queue/latest"))["depth"], 0)

    def test_delete_all_spares_a_letter_that_came_after_the_question(self):
        self.make_letters("spared", 2)
        self.go("letters/%24queue%2Fspared")
        self.click(".top button", "Delete all")
        self.wait("dialog", "2 messages will be deleted")
        self.make_letters("spared", 1)
        self.submit()
        self.assertEqual(self.letters("spared"), 1)

    def leave_while_held(self):
        wait_until(lambda: self.browser.run("return held"), SECONDS, "the request")
        self.go("banned")
        self.click("h1")
        self.browser.run("openGate()")
        self.refresh()

    def test_a_slow_dialog_does_not_open_after_a_click_on_another_page(self):
        self.api(group("$queue/slow"), "PUT", {"declared": True})
        self.publish("slow", 1)
        for label in "Purge queue", "Edit policy":
            with self.subTest(label):
                self.go("groups/%24queue%2Fslow")
                self.wait(".top button", label)
                self.browser.run(HOLD_REQUESTS, "%2Fslow")
                self.click(".top button", label)
                self.leave_while_held()
                self.assertEqual(self.browser.texts("dialog"), [])

    def test_the_search_for_all_matches_ends_with_its_page(self):
        self.make_letters("searched", 3)
        self.go("letters/%24queue%2Fsearched?topic=searched")
        self.browser.run(HOLD_REQUESTS, "limit=10000")
        self.click(".top button", "Delete all matches")
        self.leave_while_held()
        self.assertEqual((self.browser.run("return held"), self.browser.texts("dialog")), (1, []))

    def test_a_deletion_in_batches_ends_with_its_page_and_says_how_far_it_got(self):
        self.make_letters("batches", 250)
        self.go("letters/%24queue%2Fbatches?topic=batches")
        self.browser.run(HOLD_REQUESTS, "DELETE")
        self.click(".top button", "Delete all matches")
        self.click("dialog [type=submit]")
        self.leave_while_held()
        self.assertEqual(self.letters("batches"), 10)
        self.wait(".toast", "deleted: 240 of 250")

    def test_the_last_letters_of_an_ended_queue_are_deleted_without_an_error(self):
        self.make_letters("ended", 2)
        self.api(group("$queue/ended") + "/delete?undeclare=true", "POST")
        self.go("letters/%24queue%2Fended")
        self.browser.run("document.querySelectorAll('.toast').forEach((e) => e.remove())")
        self.click(".top button", "Delete all")
        self.submit()
        self.wait(".empty", "There are no dead letters")
        self.assertEqual(self.browser.texts(".toast"), ["2 messages deleted"])

    def reschedule(self, name):
        due = self.schedule(name)["delayed_interval"]
        self.go("delayed?search=" + name)
        self.click("td button", "Reschedule")
        return due

    def test_a_repeated_postponement_counts_once(self):
        before = self.reschedule("lost")
        self.browser.run(LOSE_ANSWERS)
        self.click("dialog button", "Postpone by 1 h")
        self.wait("dialog .problem", "The outcome is unknown")
        self.refresh()
        self.browser.run("window.answer = () => undefined")
        self.click("dialog button", "Postpone by 1 h")
        self.wait(".toast.good", "lost was moved")
        self.assertEqual(self.pending("lost")["delayed_interval"] - before, 3600)

    def test_postponing_a_paid_order_says_so(self):
        self.reschedule("paid")
        self.publish("mail", dedup_id="pay-1", delayed_cancel="paid")
        self.click("dialog button", "Postpone by 1 h")
        self.wait("dialog .problem", "paid has been paid")

    def test_a_new_time_out_asks_before_it_replaces_one(self):
        self.schedule("taken")
        self.go("delayed")
        self.click("button", "New time-out")
        for label, text in ("Topic", "other"), ("Payload", "y"), ("Name", "taken"), ("Delay", "2h"):
            self.enter(label, text)
        self.click("dialog [type=submit]")
        self.wait("dialog p", "taken is pending for orders/close")
        self.assertEqual(self.pending("taken")["topic"], "orders/close")
        self.click("dialog:last-of-type [type=submit]", "Schedule anyway")
        self.expect("dialog", [])
        self.assertEqual([self.pending("taken")[key] for key in ("topic", "delayed_interval")],
                         ["other", 7200])

    def test_a_duplicate_is_not_reported_as_published(self):
        self.publish("$dedup/7/mail")
        self.go("publish")
        self.enter("Topic", "$dedup/7/mail")
        self.click("[type=submit]")
        self.wait(".toast.warning", "is a duplicate")

    def test_an_edit_keeps_what_another_administrator_has_changed_meanwhile(self):
        self.go("tenants")
        self.click("td button", "Edit")
        self.enter("Max sessions", "7")
        self.addCleanup(self.api, "/tenants/shop", "PUT",
                        {"max_sessions": 0, "max_memory": 0, "shared_names": False})
        self.api("/tenants/shop", "PUT", {"max_memory": 10**9, "shared_names": True})
        self.refresh()
        self.submit()
        tenant = self.api("/tenants/shop")
        self.assertEqual((tenant["max_sessions"], tenant["max_memory"], tenant["shared_names"]),
                         (7, 10**9, True))

    def test_an_edit_of_a_user_does_not_restore_a_revoked_role(self):
        self.go("users")
        self.click("td button", "Edit")
        self.enter("Description", "on leave")
        self.addCleanup(self.api, "/users/ann", "PUT", {"role": "administrator", "description": ""})
        self.api("/users/ann", "PUT", {"role": "viewer"})
        self.submit()
        user = self.api("/users/ann")
        self.assertEqual((user["role"], user["description"]), ("viewer", "on leave"))

    def test_a_new_password_does_not_restore_a_revoked_superuser(self):
        greta = USERS + "/greta"
        self.go("logins")
        self.click("td button", "Edit")
        self.click("dialog .check")
        self.submit()
        self.assertTrue(self.api(greta)["is_superuser"])
        self.wait("td .badge")
        self.click("td button", "Edit")
        self.enter("Password", PASSWORD + "2")
        self.api(greta, "PUT", {"is_superuser": False})
        self.submit()
        self.assertFalse(self.api(greta)["is_superuser"])

    def test_an_edit_of_rules_does_not_restore_a_revoked_rule(self):
        path = RULES + "/users/revoked"
        rules = [{"permission": "allow", "action": "all", "topic": topic} for topic in "ab"]
        self.api(path, "PUT", {"rules": rules})
        self.addCleanup(self.api, path, "DELETE")

        def add_rule():
            self.click("table[aria-label='ACL rules'] td button", "Edit")
            self.wait("dialog textarea").send_keys(Keys.CONTROL, Keys.END, Keys.NULL,
                                                   "\nallow all c")

        def topics():
            return [rule["topic"] for rule in self.api(path)["rules"]]

        self.go("logins?kind=users")
        add_rule()
        self.api(path, "PUT", {"rules": rules[:1]})
        self.click("dialog [type=submit]")
        self.settle()
        self.assertEqual(topics(), ["a"])
        self.assertIn("have changed", self.problem("ACL rules"))
        self.click("dialog button", "Cancel")
        add_rule()
        self.submit()
        self.assertEqual(topics(), ["a", "c"])

    # ---- forms

    def test_every_dialog_trims_its_text_and_shows_its_error_on_a_phone(self):
        self.browser.size(*PHONE)
        forms = 0
        for page, button in self.all_buttons():
            label = button.text
            self.browser.run("arguments[0].click()", button)
            self.settle()
            if self.browser.find("dialog [type=submit]"):
                forms += 1
                with self.subTest(page=page, button=label):
                    self.check_form(f"form-{forms}")
            self.browser.run("document.querySelectorAll('dialog').forEach((d) => d.close())")
        self.assertGreater(forms, 40)

    def check_form(self, name):
        self.assertIsNone(self.browser.find("input[type=number]"), "it would drop a unit")
        for field in self.browser.run(EMPTY_FIELDS):
            field.send_keys(PASSWORD if field.get_attribute("type") == "password" else
                            "$queue/7 " if "$" in field.get_attribute("placeholder") else "7 ")
        self.click("dialog [type=submit]")
        if not wait_until(lambda: self.browser.run(
                "const d = document.querySelector('dialog[open]');"
                "return d ? d.querySelector('.problem') && [1] : [0]"), SECONDS, "the end")[0]:
            self.assertEqual(self.writes(), [], "only a form without changes may close")
            return
        self.assertTrue(self.browser.run(IS_IN_FRONT, self.wait("dialog .problem")))
        self.assertNotRegex("".join(self.writes()), '7 ["/ ]')
        if test_queues.pictures is not None:
            self.browser.picture(f"{test_queues.pictures}/{name}.png", whole=False)

    def test_a_policy_takes_units_and_refuses_other_text_beside_its_field(self):
        self.browser.size(*PHONE)
        self.go("groups")
        self.click("button", "Declare queue")
        self.enter("Subscription", "$queue/units ")
        self.enter("Max messages", "10k")
        self.enter("Ack time-out", "1 fortnight")
        self.browser.run("arguments[0].scrollIntoView()", self.wait("dialog summary"))
        self.click("dialog summary")
        self.enter("Max size", "20GB")
        self.enter("Rate period", "2d")
        self.click("dialog [type=submit]")
        self.assertIn("not a whole number", self.problem("Max messages"))
        self.assertIn("not a duration", self.problem("Ack time-out"))
        self.assertIn("maximum is 1d", self.problem("Rate period"))
        self.inspect("field-errors", whole=False)
        for label, text in (("Max messages", "10"), ("Ack time-out", "1m"),
                            ("Rate period", "1h 30m")):
            self.enter(label, text)
        self.submit()
        self.assertEqual(self.api(group("$queue/units"))["setting"], {
            "declared": True, "max_messages": 10, "ack_timeout_s": 60, "rate_period_s": 5400,
            "max_bytes": 20 * 10**9})
        self.click(".top button", "Edit policy")
        self.assertEqual(self.control("Ack time-out").get_attribute("value"), "1m")
        self.go("tenants")
        self.click("td button", "Edit")
        self.assertEqual(self.control("Max disk").get_attribute("value"), "20GB")

    def test_the_units_are_those_of_the_api(self):
        for keyword, parser, texts in (
                ("max_age_s", "parseSeconds",
                 "90 1m 1M 1.5h 1h30m 2d 1w 1y 3min 2000ms 30m1h 1x m -1"),
                ("max_bytes", "parseSize", "4096 1kB 1K 1Ki 1KiB 1mb 1m 1.5GiB 20GB 2T 5B 1XB GB")):
            for text in texts.split():
                status, answer = self.node.api(
                    f"/api/v5/shared_policies/%24share?setting={keyword}%3D{text}")
                self.assertEqual(
                    self.browser.run("const n = (await import('./lib/units.js'))[arguments[0]]"
                                     "(arguments[1]); return Number.isInteger(n) ? n : null",
                                     parser, text),
                    answer["policy"][keyword] if status == 200 else None, text)

    def test_an_error_of_the_api_is_beside_the_field_that_it_names(self):
        self.go("publish")
        self.enter("Topic", "$delayed/soon/x")
        self.click("[type=submit]")
        self.assertIn("$delayed/soon/x", self.problem("Topic"))
        self.go("streams")
        self.click("td button", "Edit")
        self.enter("Retention", "30")
        self.click("dialog [type=submit]")
        self.assertIn("'30'", self.problem("Retention"))


if __name__ == "__main__":
    test_queues.main()
