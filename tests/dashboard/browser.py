"""Debian's Chromium, headless, as the tests need it."""
import os

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

__all__ = ["Browser", "Keys"]

# What one element says, in JavaScript: visible, and with this text.
FIND = """
const [selector, text] = arguments;
return [...document.querySelectorAll(selector)].find((e) =>
  e.checkVisibility() && (text === null || e.textContent.includes(text) ||
    e.getAttribute("aria-label") === text)) ?? null;
"""


class Browser:
    def __init__(self, language="en", any_certificate=False):
        options = webdriver.ChromeOptions()
        for argument in ("--headless=new", "--no-sandbox", "--disable-gpu",
                         "--disable-dev-shm-usage", "--no-first-run",
                         "--disable-extensions", "--disable-component-update",
                         "--disable-background-networking",
                         "--lang=" + language):
            options.add_argument(argument)
        options.accept_insecure_certs = any_certificate
        options.binary_location = "/usr/bin/chromium"
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(
            service=Service("/usr/bin/chromedriver",
                            log_path=os.devnull), options=options)
        self.driver.set_page_load_timeout(40)
        # The first page replaces the one that Chromium begins with: what is
        # asked of that one may never be answered.
        self.driver.get("about:blank")
        self.size(1360, 900)

    def close(self):
        self.driver.quit()

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def size(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1,
            "mobile": width < 600})

    def find(self, selector, text=None):
        return self.run(FIND, selector, text)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])]"
                        ".map((e) => e.textContent)", selector)

    def press(self, *keys):
        self.driver.switch_to.active_element.send_keys(*keys)

    def drag(self, element, dx):
        """From near its left end."""
        box = element.rect
        ActionChains(self.driver).move_to_element_with_offset(
            element, 6 - box["width"] // 2, 0).click_and_hold().move_by_offset(
            dx // 2, 0).move_by_offset(dx - dx // 2, 0).release().perform()

    def body(self):
        return self.driver.find_element(By.TAG_NAME, "body").text

    def complaints(self):
        """What the console has said since the last call, without what a test
        brought about on purpose: answers other than 200."""
        return [e["message"] for e in self.driver.get_log("browser")
                if "Failed to load resource" not in e["message"]]

    def picture(self, path, whole=True):
        if whole:
            width, height = self.run(
                "return [innerWidth, document.documentElement.scrollHeight]")
            kept = self.run("return innerHeight")
            self.size(width, max(height, kept))
        self.driver.save_screenshot(path)
        if whole:
            self.size(width, kept)
