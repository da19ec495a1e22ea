"""A node with something on every page, and the means to visit all pages, buttons and dialogs."""
from urllib.parse import quote

from selenium.webdriver.common.action_chains import ActionChains

import system_modules  # noqa: F401
import test_queues
import tier
from factory import PASSWORD, mqtt, wait_until
from test_queues import SECONDS, BrowserCase
from webserver import WebServer

LAPTOP, PHONE = (1360, 900), (375, 667)
USERS = "/authentication/password_based%3Abuilt_in_database/users"
DETAILS = ["groups/%24queue%2Fmail", "groups/%24queue%2Fidle", "letters/%24queue%2Fidle",
           "clients/mailer", "streams/tape", "history/order-1"]

# While `window.answer` returns something for a request, the page gets that instead.
INTERCEPT = """
const next = fetch;
window.writes = [];
window.answer = () => undefined;
window.fetch = async (url, options) => {
  if (options.method !== "GET") writes.push(decodeURIComponent(url) + " " + (options.body ?? ""));
  return await answer(url, options, () => next(url, options)) ?? next(url, options);
};
"""
# The search for a job is the one form that only reads.
REFUSE_WRITES = """
window.answer = (url, {method}) => method === "GET" && !url.includes("/job?") ? undefined :
  Response.json({code: "TEST", message: "refused by the test"}, {status: 503});
"""
BUTTONS = """
return [...document.querySelectorAll("main button[type=button]")].filter((b) =>
  b.checkVisibility() && !b.disabled && !b.matches(".pager *, .choice *, .sort, .pin, .text"));
"""


def group(name):
    return "/shared_groups/" + quote(name, safe="")


class BusyCase(BrowserCase):
    @classmethod
    def connect(cls, name, **options):
        client = mqtt.Client(cls.node.mqtt, name, keepalive=0, timeout=SECONDS, **options)
        cls.addClassCleanup(client.close)
        return client

    @classmethod
    def publish(cls, topic, count=1, **fields):
        cls.api("/publish/bulk", "POST",
                [{"topic": topic, "payload": str(n), "qos": 1, **fields} for n in range(count)])

    @classmethod
    def schedule(cls, name, delay_s=900, topic="orders/close"):
        return cls.api("/mqtt/delayed/names/" + name, "PUT",
                       {"topic": topic, "payload": "x", "delay_s": delay_s})

    @classmethod
    def letters(cls, topic):
        return cls.api(group("$queue/" + topic) + "/dead_letters")["meta"]["count"]

    @classmethod
    def make_letters(cls, topic, count):
        """In a declared queue without consumers, where a replayed one stays."""
        path = group("$queue/" + topic)
        cls.api(path, "PUT", {"max_age_s": 1, "on_max_age": "dead_letter"})
        total = cls.letters(topic) + count
        cls.publish(topic, count)
        wait_until(lambda: cls.letters(topic) == total, SECONDS, "the dead letters")
        cls.api(path, "PUT", {"declared": True})

    @classmethod
    def fill_all_pages(cls):
        service = WebServer(lambda request: (200, b""))
        cls.addClassCleanup(service.stop)
        for path, method, body in (
                ("/tenants/shop", "PUT", {"topics": ["shop/#"], "max_disk": "20GB"}),
                ("/users", "POST", {"username": "ann", "password": PASSWORD, "tenant": "shop",
                                    "role": "administrator"}),
                ("/api_key", "POST", {"name": "till"}),
                ("/banned", "POST", {"as": "clientid", "who": "intruder"}),
                (USERS, "POST", {"user_id": "greta", "password": PASSWORD}),
                ("/streams", "POST", {"name": "tape", "topic_filter": "mail",
                                      "limits": {"max_shard_message_bytes": "1MiB"}}),
                ("/sinks/store", "PUT", {"type": "http", "filter": "x", "url": service.url("/")}),
                ("/trace", "POST", {"name": "watch", "type": "clientid", "clientid": "absent"}),
                (group("$queue/mail"), "PUT", {"prefetch": 1})):
            cls.api(path, method, body)
        cls.make_letters("idle", 2)
        mailer = cls.connect("mailer", clean=False)
        for subscription in "$queue/mail", "$share/readers/$stream/tape":
            mailer.subscribe(subscription, 1)
        cls.publish("mail", 3, retain=True)
        cls.publish("idle", 2)
        cls.schedule("order-1")

    def setUp(self):
        self.browser.size(*LAPTOP)
        self.log_in("admin")
        self.browser.run("window.answer = () => undefined")

    def log_in(self, user):
        is_new = type(self).user != user
        super().log_in(user)
        if is_new:
            self.browser.run(INTERCEPT)

    def inspect(self, name, whole=True):
        if test_queues.pictures is not None or tier.DEEP:
            super().inspect(name, whole)

    def settle(self):
        wait_until(lambda: self.browser.run("return requests.open") == 0, SECONDS, "the answers")

    def refresh(self):
        """Without waiting for the page's timers."""
        self.browser.run("document.dispatchEvent(new Event('visibilitychange'))")
        self.settle()

    def writes(self):
        """Since the last call."""
        return self.browser.run("return writes.splice(0)")

    def forget_refusals(self):
        self.assertTrue(self.browser.run("return requests.refused.splice(0)"))

    def double_click(self, element):
        self.browser.run("arguments[0].scrollIntoView({block: 'center'})", element)
        ActionChains(self.browser.driver, duration=0).double_click(element).perform()

    def problem(self, label):
        """The text of the error beside this field."""
        return wait_until(lambda: self.browser.run(
            "return arguments[0].parentElement.querySelector('.problem')?.textContent",
            self.control(label)), SECONDS, "an error beside " + label)

    def all_pages(self):
        for page in self.menu() + DETAILS:
            self.go(page)
            yield page

    def all_buttons(self):
        """Yields the page and one button of each label on it. No change reaches the node."""
        self.browser.run(REFUSE_WRITES)
        for page in self.all_pages():
            labels = self.browser.run("return arguments[0].map((b) => b.textContent)",
                                      self.browser.run(BUTTONS))
            for label in dict.fromkeys(filter(None, labels)):
                self.writes()
                yield page, self.browser.run(
                    "return arguments[0].find((b) => b.textContent === arguments[1])",
                    self.browser.run(BUTTONS), label)
