"""Lists have pages and true counts, and keep their search. Pages update in place, or look stale.

    tests/dashboard/test_lists.py [--screenshots DIR] [unittest's options]
"""
import re

import system_modules  # noqa: F401
import test_queues
import tier
from browser import Keys
from busy_case import LAPTOP, PHONE, USERS, BusyCase, group
from factory import PASSWORD, PATIENCE, Cluster, wait_until
from test_queues import SECONDS

ROWS = 52  # more than a page
NO_DATA = {"publish", "try", "history"}  # without a search
SEARCHES = "return [...document.querySelectorAll('main input[type=search]')]"
TABLES_WITHOUT_PAGES = """
return [...document.querySelectorAll("main .table")]
  .filter((e) => !e.parentElement.querySelector(":scope > .pager"))
  .map((e) => e.firstChild.ariaLabel);
"""
# The broker or the configuration keeps these short.
SHORT_TABLES = {"Needs attention", "Nodes", "Listeners", "Recent disconnects", "Job keys"}
# A chart is drawn anew, and has nothing to focus or select.
REMEMBER_ELEMENTS = """
window.elements = [...document.querySelectorAll("main *:not(svg, svg *)")];
"""
LOST_ELEMENTS = "return elements.filter((e) => !e.isConnected).map((e) => e.outerHTML)"


class ListsTest(BusyCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.fill_all_pages()
        cls.make_letters("many", ROWS)
        cls.api("/publish/bulk", "POST",
                [{"topic": f"many/{n}", "payload": "x", "retain": True} for n in range(ROWS)])
        cls.publish("many", ROWS)
        for n in reversed(range(ROWS)):
            cls.connect(f"many-{n}").subscribe("many/#")
            cls.api("/banned", "POST", {"as": "clientid", "who": f"banned-{n}"})
            cls.api(group(f"$queue/many-{n}"), "PUT", {"declared": True})
            cls.api("/api_key", "POST", {"name": f"many-{n}"})
        for first in range(0, 2000, 1000):
            cls.api("/publish/bulk", "POST", [
                {"name": f"inv-{n}", "topic": "invoices", "payload": "x", "delay_s": 2600 - n}
                for n in range(first, first + 1000)])

    def leave_and_return(self):
        self.click("nav a", "Alarms" if "alarms" not in self.address() else "Overview")
        self.browser.driver.back()
        self.wait(f"main[data-page={re.match('[a-z]+', self.address())[0]}]")

    def address(self):
        return self.browser.run("return location.hash.slice(2)")

    # ---- lists

    def test_every_list_has_pages_and_keeps_its_searches(self):
        for page in self.all_pages():
            if page.split("/")[0] in ("history", "metrics"):  # has a button; shows all counters
                continue
            with self.subTest(page):
                self.assertLessEqual(set(self.browser.run(TABLES_WITHOUT_PAGES)), SHORT_TABLES)
                texts = [f"{n:016}" for n in range(1, len(self.browser.run(SEARCHES)) + 1)]
                for field, text in zip(self.browser.run(SEARCHES), texts):
                    field.send_keys(text)
                if texts:
                    self.leave_and_return()
                    self.assertEqual(self.browser.run(SEARCHES + ".map((e) => e.value)"), texts)

    def test_back_does_not_carry_a_search_to_the_previous_page(self):
        self.go("groups?search=many")
        self.click("nav a", "Clients")
        self.wait("main[data-page=clients] input[type=search]").send_keys("mailer")
        self.browser.driver.back()
        self.wait("main[data-page=groups]")
        self.assertEqual(self.address(), "groups?search=many")

    def test_a_second_page_has_the_true_count_and_survives_back(self):
        for page, second in (
                ("clients?search=many", "51–52 of 52"),
                ("subscriptions?search=many/x", "51–52 of 52"),
                ("retained?search=many/%23", "51–52 of 52"), ("groups?search=many-", "51–52 of 52"),
                ("banned", "51–53 of 53"), ("keys", "51–53 of 53"),
                ("groups/%24queue%2Fmany", "11–20 of 52"),
                ("letters/%24queue%2Fmany?topic=many", "21–40 of 52"),
                ("delayed?span=3600000&topic=invoices", "101–200 of 2,000"),
                ("delayed?search=inv-19", "101–111 of 111")):
            with self.subTest(page):
                self.go(page)
                self.click(".pager button:last-child:enabled")
                self.wait(".pager", second)
                self.leave_and_return()
                self.wait(".pager", second)

    def test_an_exact_match_comes_first(self):
        for name in "ab", "b":
            self.api(USERS, "POST", {"user_id": name, "password": PASSWORD})
        for page, cell, first, count in (("delayed?search=inv-19", "td a", "inv-19", 111),
                                         ("clients?search=many-1", "td a", "many-1", 11),
                                         ("logins?search=b", "td", "b", 2)):
            self.go(page)
            self.wait(".pager", f"of {count}")
            names = [text.strip() for text in self.browser.texts(cell)]
            self.assertEqual((names[0], names.count(first)), (first, 1))
        self.go("delayed?search=inv-19")
        self.wait("h2", "111 with this in the name")
        self.inspect("list", whole=False)
        self.browser.size(*PHONE)
        self.inspect("list-phone", whole=False)

    def test_a_time_range_counts_only_its_own_time_outs(self):
        start = self.browser.run("return Date.parse(arguments[0]) + 500",
                                 self.api("/mqtt/delayed/names/inv-500")["due_at"])
        self.go(f"delayed?span=300000&start={start}")
        self.wait("h2", "300 due in this time range")
        self.wait(".pager", "1–100 of 300")

    def test_a_page_whose_last_row_is_deleted_gives_way_to_the_previous_one(self):
        self.api(group("$queue/eleven"), "PUT", {"declared": True})
        self.publish("eleven", 11)
        self.go("groups/%24queue%2Feleven?page=2")
        self.click("td button", "Delete")
        self.submit()
        self.wait(".pager", "1–10 of 10")
        self.assertNotIn("page=", self.address())

    def test_retained_lists_all_that_it_counts(self):
        self.publish("$app/state", retain=True)
        self.go("retained")
        self.wait("td", "$app/state")
        self.wait(".pager", f"of {ROWS + 2}")
        self.api("/mqtt/retainer/message/%24app%2Fstate", "DELETE")

    def test_a_team_s_filter_lists_its_rows_or_names_the_refusal(self):
        self.publish("shop/state", retain=True)
        self.addCleanup(self.api, "/mqtt/retainer/message/shop%2Fstate", "DELETE")
        self.schedule("cart", 90000, "shop/state")
        self.log_in("ann")
        for page in "retained?search=", "delayed?topic=":
            self.go(page + "%23")
            self.expect("td code", ["shop/state"])
            self.wait(".pager", "1–1 of 1")
            self.go(page + "many/%23")
            self.wait(".refused", "reaches beyond the tenant's topics")
            self.assertIsNone(self.browser.find(".empty"))
            self.inspect("refused")
        self.go("overview")
        self.forget_refusals()


class RefreshTest(BusyCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.fill_all_pages()

    def test_every_page_updates_in_place_and_looks_stale_without_answers(self):
        for page in self.all_pages():
            if page in NO_DATA:
                continue
            with self.subTest(page):
                self.wait_for_quiet_refresh()
                self.browser.run("window.answer = () => { throw new TypeError('down'); }")
                self.refresh()
                self.wait(".outdated")
                self.wait(".notice", "The data below is from")
                self.assertNotIn("Running as a single node", self.browser.body())
                if page == "overview":
                    self.inspect("outdated")
            self.browser.run("window.answer = () => undefined")
        self.refresh()
        self.expect(".outdated", [])

    def wait_for_quiet_refresh(self):
        """Rows may come and go, such as those of alarms, but not in every refresh."""
        for _ in range(3):
            self.browser.run(REMEMBER_ELEMENTS)
            self.refresh()
            if not (lost := self.browser.run(LOST_ELEMENTS)):
                return
        self.fail(lost)

    def test_the_focus_and_a_selection_survive_new_numbers(self):
        self.go("groups/%24queue%2Fidle")
        self.browser.run("arguments[0].focus(); getSelection().selectAllChildren(arguments[1])",
                         self.wait("dd a"), self.wait(".keywords code", "strategy"))
        self.publish("idle", 3)
        self.wait(".pager", "of 5")
        self.assertEqual(self.browser.run("return [document.activeElement.text, "
                                          "getSelection().toString()]"),
                         ["2", "strategy=round_robin"])

    def test_a_list_that_is_refreshed_less_often_says_so(self):
        self.browser.run("window.answer = (url) => url.includes('retainer') ?"
                         "  new Promise((done) => setTimeout(done, 600)) : undefined")
        self.go("retained")
        self.wait("td", "mail")
        self.refresh()
        self.wait(".help", "This list is from")

    def test_a_changed_role_changes_the_buttons(self):
        self.api("/users", "POST", {"username": "rolf", "password": PASSWORD, "role": "viewer"})
        self.log_in("rolf")
        for role, buttons in ("administrator", ["Delete"]), ("viewer", []):
            self.api("/users/rolf", "PUT", {"role": role})
            self.go("retained")
            self.wait("td", "mail")
            self.expect("td.actions button", buttons)

    @tier.deep_only
    def test_a_dead_node_is_seen_while_a_button_has_the_focus(self):
        nodes = self.enterContext(Cluster(3, options=PATIENCE)).nodes
        first = self.browser.driver.current_window_handle
        self.browser.driver.switch_to.new_window("tab")
        self.addCleanup(self.browser.driver.switch_to.window, first)
        self.addCleanup(self.browser.driver.close)
        self.browser.size(*LAPTOP)  # each tab has its own
        self.browser.driver.get(f"http://127.0.0.1:{nodes[0].http}/#/nodes")
        self.wait("input[name=password]").send_keys(PASSWORD, Keys.ENTER)
        self.browser.run(test_queues.WATCH_REQUESTS)
        self.click("[data-node^=avocet1] button", "Evacuate clients")
        self.click("dialog button", "Cancel")
        nodes[2].kill()
        self.wait("[data-node^=avocet3] .dot.bad")
        self.assertEqual(self.browser.run("return document.activeElement.textContent"),
                         "Evacuate clients")
        self.click("nav a", "Overview")
        self.wait(".said", "1 of 3 nodes is down")
        nodes[0].kill()
        self.wait(".said", "The state of the cluster is unknown")
        wait_until(lambda: self.browser.find(".outdated"), SECONDS, "a stale look")


if __name__ == "__main__":
    test_queues.main()
