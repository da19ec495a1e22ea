"""The dashboard in Chromium, through nginx with TLS, a path prefix and round robin."""
import unittest

import system_modules  # noqa: F401
from browser import Browser, Keys
from harness import Cluster, PASSWORD, wait_until
from selenium.webdriver.support.ui import Select
from testlib.bridge_case import reload
from testlib.nginx import Nginx

GROUP = "%24queue%2F%2Fjobs"


class BehindProxyTest(unittest.TestCase):
    def setUp(self):
        self.proxy = self.enterContext(Nginx())
        self.browser = Browser(any_certificate=True)
        self.addCleanup(self.browser.close)
        self.driver = self.browser.driver

    def wait(self, selector, text=None):
        return wait_until(lambda: self.browser.find(selector, text), 60, f"{selector} {text}")

    def log_in(self):
        self.wait("input[name=password]").send_keys(PASSWORD, Keys.ENTER)
        self.wait(".side nav")

    def declare_group(self, node):
        self.assertEqual(node.api(f"/api/v5/shared_groups/{GROUP}", "PUT", {})[0], 200)

    def open_group(self):
        self.driver.get("about:blank")
        self.driver.get(f"{self.proxy.url}/#/groups/{GROUP}")
        self.wait("button", "Pause")

    def failed_requests(self):
        return [entry["message"] for entry in self.driver.get_log("browser")
                if "/logout" not in entry["message"] and "status of 409" not in entry["message"]]

    def test_a_login_holds_in_a_new_tab_and_while_nodes_restart(self):
        nodes = self.enterContext(Cluster(3, options=self.proxy.options)).nodes
        self.proxy.start(nodes)
        self.declare_group(nodes[0])
        for page in ("/api-docs", "/api-docs/"):
            self.driver.get(self.proxy.url + page)
            self.wait("summary", "/publish")
        self.driver.get_log("browser")
        self.driver.get(self.proxy.url)
        self.log_in()
        for page in self.browser.run(
                "return [...document.querySelectorAll('nav a')].map((a) => a.dataset.page)"):
            self.browser.run("location.hash = '#/' + arguments[0]", page)
            self.wait(f"main[data-page={page}]")
        self.assertEqual(self.failed_requests(), [])

        first = self.driver.current_window_handle
        self.driver.switch_to.new_window("tab")
        self.browser.size(1360, 900)
        for node in nodes:
            node.kill()
            self.open_group()
            node.start()
            node.wait_serving(60)
        self.assertEqual(self.driver.get_cookies(), [])
        token = self.browser.run("return JSON.parse(localStorage['avocet.token/avocet']).token")
        self.wait("button", "Log out").click()
        self.driver.switch_to.window(first)
        self.wait("input[name=password]")
        for _ in nodes:
            self.assertEqual(self.proxy.call("GET", "/nodes", token=token).status, 401)

    def test_stop_closes_the_listener_of_the_chosen_node(self):
        nodes = self.enterContext(Cluster(3, options=self.proxy.options)).nodes
        self.proxy.start(nodes)
        self.driver.get(f"{self.proxy.url}/#/nodes")
        self.log_in()
        for count, node in enumerate(nodes, 1):
            listener, = node.api("/api/v5/listeners")[1]
            Select(self.wait("main select", listener["node"])).select_by_value(listener["node"])
            self.wait("td", listener["bind"])
            self.wait("td button", "Stop").click()
            self.wait("dialog", listener["node"])
            self.wait("dialog button", "Stop").click()
            self.wait("td button", "Start")
            self.assertEqual([n.api("/api/v5/listeners")[1][0]["status"]["running"] for n in nodes],
                             [False] * count + [True] * (3 - count))
        nodes[2].kill()
        self.wait("main p", "The other nodes serve its sessions")
        wait_until(lambda: not self.browser.find("td", listener["bind"]), 60, "no outdated row")

    def test_a_team_learns_of_an_outage(self):
        nodes = self.enterContext(Cluster(3, options=self.proxy.options)).nodes
        self.proxy.start(nodes)
        user = {"username": "ann", "password": PASSWORD, "role": "administrator", "tenant": "shop"}
        for call in (("PUT", "/tenants/shop", {"topics": ["shop/#"]}), ("POST", "/users", user)):
            wait_until(lambda: self.proxy.call(*call).status < 300, 30, call[1])
        self.driver.get(f"{self.proxy.url}/#/publish")
        self.wait("input[name=username]").clear()
        self.wait("input[name=username]").send_keys("ann")
        self.log_in()
        for node in nodes[1:]:
            node.kill()
        self.wait("[role=alert]", "(no_quorum)")
        self.driver.get(f"{self.proxy.url}/#/delayed")
        self.wait(".stale", "may be out of date")
        self.driver.get(f"{self.proxy.url}/#/publish")
        self.wait("[role=alert]", "(no_quorum)")
        nodes[0].kill()
        self.wait("main input").send_keys("1", Keys.ENTER)
        self.wait(".problem", "(HTTP 502 from the proxy). The outcome is unknown")

    def test_behind_a_plain_proxy_the_page_names_each_missing_option(self):
        node, = self.enterContext(Cluster()).nodes
        self.proxy.start([node], f"proxy_pass http://127.0.0.1:{node.http}/;")
        self.driver.get(self.proxy.url)
        self.wait("[role=alert]", "admin_public_url")
        reload(node, self.proxy.options[:1])
        self.declare_group(node)
        self.log_in()
        self.wait(".toast", "admin_trusted_proxies")
        self.open_group()


if __name__ == "__main__":
    unittest.main()
