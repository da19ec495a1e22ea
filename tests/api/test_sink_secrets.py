"""Sinks take secrets from files under sink_secrets_dir, and follow their changes."""
import base64
import fcntl
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest

import system_modules  # noqa: F401
import tier
from api_case import ApiCase
from consumers import publish_all
from ctl import ctl
from harness import AVOCETD, Cluster, wait_until
from webserver import WebServer

PATIENCE_S = 60


class SecretsTest(ApiCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.options = [f"sink_secrets_dir {cls.directory}"]
        super().setUpClass()

    def setUp(self):
        self.name = self._testMethodName[5:45]
        self.path = "/sinks/" + self.name
        self.file = self.directory / self.name
        self.token = "hidden-1"
        self.received = []
        self.service = WebServer(self.answer)
        self.addCleanup(self.service.stop)
        self.addCleanup(self.node.api, self.prefix + self.path, "DELETE")

    def answer(self, request):
        if request.headers["Authorization"] != "Bearer " + self.token:
            return 401, {"refused": request.headers["Authorization"]}
        self.received.append(json.loads(request.body)["payload"])
        return 200, b""

    def definition(self, **fields):
        return {"type": "http", "filter": self.name, "url": self.service.url("/in"),
                "retry_max_ms": 200, "secret_files": {"bearer_token": self.name}, **fields}

    def create(self, **fields):
        return self.call(200, "PUT", self.path, self.definition(**fields)).body

    def publish(self, payload):
        publish_all(self.node.mqtt, "", self.name, [payload], 1)

    def wait_for(self, payload):
        wait_until(lambda: payload in self.received, PATIENCE_S, payload)

    def wait_for_error(self, text):
        wait_until(lambda: text in (self.get(self.path)["status"]["last_error"] or ""),
                   PATIENCE_S, text)

    def wait_for_alarm(self, text):
        wait_until(lambda: any(a["name"] == "sink_failing/" + self.name and text in a["message"]
                               for a in self.get("/alarms")["data"]), PATIENCE_S, "the alarm")

    def error_of_test(self, **fields):
        return self.call(200, "POST", self.path + "/test", self.definition(**fields)).body["error"]

    def expect_no_secret(self):
        shown = [self.get(path) for path in ("/sinks", "/audit", "/alarms", "/configs")]
        self.assertNotIn("hidden-", json.dumps(shown))
        for path in pathlib.Path(self.node.dir).rglob("*"):
            if path.is_file():
                self.assertFalse(b"hidden-" in path.read_bytes(), path)

    def test_a_kubernetes_volume_changes(self):
        def mount(version):
            (self.file / f"..{version}").mkdir(parents=True)
            (self.file / f"..{version}/token").write_text(f"hidden-{version}\n")
            (self.file / "..data_tmp").symlink_to(f"..{version}")
            os.rename(self.file / "..data_tmp", self.file / "..data")

        mount(1)
        (self.file / "token").symlink_to("..data/token")
        files = {"bearer_token": self.name + "/token"}
        shown = self.create(secret_files=files)
        self.assertEqual((shown["secret_files"], "bearer_token" in shown), (files, False))
        self.publish("first")
        self.wait_for("first")
        self.token = "hidden-2"
        self.publish("second")
        self.wait_for_error("401")
        mount(2)
        self.wait_for("second")
        self.expect_no_secret()

    @tier.deep_only
    def test_a_missing_file_is_an_outage(self):
        self.file.write_text(self.token)
        self.create()
        self.publish("first")
        self.wait_for("first")
        self.file.unlink()
        self.wait_for_alarm(f"{self.file}: No such file")
        self.publish("second")
        self.token = "hidden-2"
        self.file.with_suffix(".new").write_text(self.token)
        self.file.with_suffix(".new").rename(self.file)
        self.wait_for("second")
        self.token = "hidden-3"
        self.file.write_text(self.token)
        self.publish("third")
        self.wait_for("third")
        wait_until(lambda: self.get(self.path)["status"]["state"] == "running", PATIENCE_S, "calm")

    def hang(self):
        """Returns a file object. Until it is closed, its lease blocks each open() of the file."""
        self.file.write_text(self.token)
        self.addCleanup(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
        holder = self.enterContext(open(self.file, "r+"))
        fcntl.fcntl(holder, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        return holder

    @tier.deep_only
    def test_a_hung_file_blocks_nothing_else(self):
        holder = self.hang()
        self.create()
        self.publish("waits")
        self.wait_for_alarm("does not respond")
        self.assertIn("does not respond", self.error_of_test())
        (self.directory / "healthy").write_text(self.token)
        self.assertIsNone(self.error_of_test(secret_files={"bearer_token": "healthy"}))
        self.assertEqual(self.node.terminate(10), 0)
        self.node.start()
        self.node.wait_serving()
        holder.close()
        self.wait_for("waits")

    def test_unusable_content_is_named_but_not_quoted(self):
        for content, cause in ((b"\n", "is empty"), (b"hidden-" * 600, "more than 4096 bytes"),
                               (b"hidden-\0", "not UTF-8"), (b"hidden-\xff", "not UTF-8"),
                               (b"hidden-1\nX: y", "not a valid value for bearer_token")):
            self.file.write_bytes(content)
            error = self.error_of_test()
            self.assertIn(cause, error)
            self.assertNotIn("hidden-", error)
        self.file.unlink()
        os.mkfifo(self.file)
        self.assertIn("not a regular file", self.error_of_test())

    def test_a_name_cannot_leave_the_directory(self):
        for name in (self.node.config, "../x", "a/../../x", ".hidden", "a//b", "a/", "", 5,
                     "x" * 129):
            body = self.definition(secret_files={"bearer_token": name})
            self.refused("relative to sink_secrets_dir", "PUT", self.path, body)
            self.refused("relative to sink_secrets_dir", "POST", self.path + "/test", body)
        for cause, fields in (("is not a setting with a secret", {"secret_files": {"body": "x"}}),
                              ("must be an object", {"secret_files": "x"}),
                              ("both a value and", {"bearer_token": "x"})):
            self.refused(cause, "PUT", self.path, self.definition(**fields))

    def test_a_stored_secret_does_not_follow_another_url_file(self):
        self.file.write_text(self.service.url("/in?key=hidden-9"))
        self.token = "stored"
        body = self.definition(bearer_token=self.token, secret_files={"url": self.name})
        del body["url"]
        shown = self.call(200, "PUT", self.path, body).body
        self.call(200, "PUT", self.path, shown)
        self.refused("url has changed", "PUT", self.path, {**shown, "secret_files": {"url": "b"}})
        self.publish("first")
        self.wait_for("first")
        self.assertEqual(self.service.seen[0].path, "/in?key=hidden-9")

    def test_a_sink_with_a_secret_file_can_change_its_url(self):
        self.file.write_text(self.token)
        self.create(url=self.service.url("/old"))
        self.create()
        ctl(self.node, "sinks", "set", self.name, "url=" + self.service.url("/new"))
        self.assertEqual(self.get(self.path + "?url_paths=true")["url"], self.service.url("/new"))

    def test_the_path_of_a_url_is_shown_only_on_request(self):
        self.file.write_text(self.token)
        url = self.service.url("/hooks/hidden-T0/x?key=hidden-2")
        self.assertEqual(self.create(url=url)["url"], self.service.url("/******?******"))
        exported = ctl(self.node, "definitions", "export").stdout
        show = ("sinks", "show", self.name)
        for shown in (exported, self.get("/sinks"), self.get("/audit"),
                      ctl(self.node, *show).stdout,
                      self.call(200, "PUT", self.path + "?dry_run=true",
                                self.definition(url=url)).body):
            self.assertNotIn("hidden-", str(shown))
        for words in show, ("definitions", "export"):
            self.assertIn("/hooks/hidden-T0/x?******", ctl(self.node, *words, "--url-paths").stdout)

        for query in "", "?url_paths=true":
            self.call(200, "PUT", self.path, self.get(self.path + query))
        ctl(self.node, "sinks", "set", self.name, "timeout_s=9")
        self.publish("first")
        self.wait_for("first")
        self.assertEqual(self.service.seen[0].path, "/hooks/hidden-T0/x?key=hidden-2")

        self.refused("path of url is hidden", "PUT", self.path,
                     self.definition(url="http://127.0.0.1:1/******"))
        self.call(204, "DELETE", self.path)
        self.assertRegex(ctl(self.node, "definitions", "apply", "-", stdin=exported, code=1).stderr,
                         "whole URL.*secret_files.url.*--url-paths")

    def test_an_error_does_not_quote_a_token_in_the_path_of_a_url_file(self):
        self.service.answer = lambda request: (404, f"Cannot POST {request.path}".encode())
        self.file.write_text(self.service.url("/hooks/hidden-0123456789/${topic}"))
        body = self.definition(secret_files={"url": self.name})
        del body["url"]
        self.call(200, "PUT", self.path, body)
        self.publish("first")
        self.wait_for_error("Cannot POST /hooks/")
        self.expect_no_secret()

    def test_avocetctl_replaces_a_value_with_a_file(self):
        self.file.write_text("Bearer " + self.token)
        self.create(secret_files={}, headers={"Authorization": "old"})
        ctl(self.node, "sinks", "set", self.name,
            "secret_files.headers.Authorization=" + self.name)
        self.publish("first")
        self.wait_for("first")

    def test_oauth2_takes_its_secret_from_a_file(self):
        def issue(request):
            given = base64.b64decode(request.headers["Authorization"].split()[1])
            return (200, {"access_token": self.token}) if given == b"id:hidden-7" else (401, b"")

        tokens = WebServer(issue)
        self.addCleanup(tokens.stop)
        self.file.write_text("hidden-7")
        self.create(oauth2={"token_url": tokens.url("/token"), "client_id": "id"},
                    secret_files={"oauth2.client_secret": self.name})
        self.publish("first")
        self.wait_for("first")
        self.token = "hidden-2"
        self.publish("second")
        self.wait_for("second")
        self.assertEqual(len(tokens.seen), 2)
        self.expect_no_secret()

    def test_a_stored_client_secret_stays_with_its_token_url(self):
        oauth2 = {"token_url": self.service.url("/a"), "client_id": "id", "client_secret": "s"}
        shown = self.create(oauth2=oauth2, secret_files={})
        self.assertEqual(shown["oauth2"]["client_secret"], "******")
        self.call(200, "PUT", self.path, shown)
        shown["oauth2"]["token_url"] = self.service.url("/b")
        self.refused("oauth2.token_url has changed", "PUT", self.path, shown)


class ConfigurationTest(unittest.TestCase):
    def test_without_the_option_no_file_is_read(self):
        with Cluster() as cluster:
            _, result = cluster.nodes[0].api("/api/v5/sinks/s/test", "POST", {
                "type": "http", "filter": "t", "secret_files": {"url": "url"}})
            self.assertIn("has no sink_secrets_dir", result["error"])

    def test_the_directory_must_not_hold_the_nodes_own_secrets(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("own", "sinks"):
            (root / name).mkdir()
        (root / "own/password").write_text("a long password")
        (root / "own/password").chmod(0o600)
        (root / "link").symlink_to("own")
        for directory, cause in ((root / "own", "own/password"), (root / "link", "own/password"),
                                 ("/", "contains"), ("sinks", "absolute"), (root / "sinks", "")):
            (root / "conf").write_text(f"admin_password_file {root}/own/password\n"
                                       f"sink_secrets_dir {directory}\n")
            result = subprocess.run([AVOCETD, "--test-config", "--config", root / "conf"],
                                    capture_output=True, text=True, timeout=PATIENCE_S)
            self.assertEqual(result.returncode != 0, cause != "", result)
            self.assertIn(cause, result.stderr)


if __name__ == "__main__":
    unittest.main()
