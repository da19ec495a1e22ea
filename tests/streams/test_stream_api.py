"""Managing streams over the API and with avocetctl."""
import json
import unittest

import jsonschema

from stream_case import StreamCase, group_path
from ctl import ctl


class StreamApiTest(StreamCase):
    def check_schema(self, name, value):
        components = self.get("/openapi.json")["components"]
        for schema in components["schemas"].values():
            schema["additionalProperties"] = False
        jsonschema.validate(value, dict(components["schemas"][name], components=components))

    def test_requests_in_the_form_of_emqx(self):
        body = {"name": "s1", "topic_filter": "t/1", "is_lastvalue": False,
                "key_expression": "message.from", "data_retention_period": 86400000,
                "limits": {"max_shard_message_bytes": "2MiB"}}
        self.assertEqual(self.call(200, "POST", "/streams", body).body["data_retention_period"],
                         86400000)
        self.assertEqual(self.call(400, "POST", "/streams", body).body["code"], "ALREADY_EXISTS")
        changed = self.call(200, "PUT", "/stream/s1", {
            "data_retention_period": "1h",
            "limits": {"max_shard_message_bytes": "infinity",
                       "max_shard_message_count": "infinity"}})
        self.assertIn("every stream has a limit", changed.warnings[0])
        stream = changed.body
        self.assertEqual((stream["topic_filter"], stream["data_retention_period"],
                          stream["limits"]["max_shard_message_bytes"]), ("t/1", 3600000, 2 << 20))
        self.assertEqual(self.call(200, "PUT", "/stream/s1", stream).body, stream)
        self.assertLessEqual({"avocet.history", "s1"},
                             {row["name"] for row in self.get("/streams")["data"]})
        self.assertNotIn("$stream.", json.dumps(self.get("/shared_groups")))
        self.call(204, "DELETE", "/stream/s1")
        for method, path, body in [("GET", "", None), ("PUT", "", {}), ("DELETE", "", None),
                                   ("GET", "/messages", None)]:
            self.refused('stream "s1" not found', method, "/stream/s1" + path, body, status=404)

    def test_bad_input_is_refused_with_its_cause(self):
        self.create()
        for cause, fields in [
                *(("invalid stream name", {"name": text}) for text in ("a/b", "", "..", "n" * 65)),
                ("built-in", {"name": "avocet.x"}),
                ("are required", {"name": None}), ("are required", {"topic_filter": None}),
                *(("valid topic filter", {"topic_filter": text})
                  for text in ("", "a/#/b", "$SYS/#", "$share/g/a", "$stream/a", "\0", "a" * 1025)),
                *(("data_retention_period", {"data_retention_period": value})
                  for value in (0, -1, 999, "3600", "soon", "11y")),
                *(("max_shard_message_bytes", {"limits": {"max_shard_message_bytes": value}})
                  for value in (0, 1023, "large", "2TiB")),
                ("only \"infinity\"", {"limits": {"max_shard_message_count": 10}}),
                ("last-value", {"is_lastvalue": True}), ("retention", {"retention": "1d"})]:
            with self.subTest(fields):
                self.refused(cause, "POST", "/streams",
                             {"name": "a", "topic_filter": "a", **fields})
        self.refused("cannot change", "PUT", self.path, {"topic_filter": "other"})
        self.refused("cannot be renamed", "PUT", self.path, {"name": "other"})
        self.refused("max_queue_disk", "PUT", self.path,
                     {"limits": {"max_shard_message_bytes": "1TiB"}}, status=409)
        self.refused("built-in", "DELETE", "/stream/avocet.history")
        self.refused("offset must be", "GET", self.path + "/messages?offset=42")
        self.refused("cursor", "GET", self.path + "/messages?cursor=x")
        seek = group_path("$share/g/" + self.filter) + "/seek"
        self.refused("offset is required", "POST", seek, {})
        self.refused("offset must be", "POST", seek, {"offset": ""})
        self.refused("in the future", "POST", seek, {"offset": "+1h"})
        self.refused("not a reader", "POST", seek, {"offset": "earliest"}, status=404)
        self.refused("then seek", "PUT", group_path(f"$share/g/{self.filter};offset=earliest"),
                     {"declared": True})

    def test_messages_are_listed_from_any_offset(self):
        self.create()
        path = self.path + "/messages?payload=plain&limit=100"
        self.assertEqual(self.get(path)["data"], [])
        self.publish(range(250))
        pages = [self.get(path)]
        while pages[-1]["meta"]["hasnext"]:
            pages.append(self.get(f"{path}&cursor={pages[-1]['meta']['cursor']}"))
        rows = [row for page in pages for row in page["data"]]
        self.assertEqual([int(row["payload"]) for row in rows], list(range(250)))
        self.check_schema("StreamMessage", rows[0])
        for offset, first in [(rows[137]["ts"], 137), (rows[7]["ts"] + 1, 8), ("-1h", 0)]:
            self.assertEqual(self.get(f"{path}&offset={offset}")["data"][0], rows[first])
        end = self.get(path + "&offset=latest")
        self.assertEqual(end["data"], [])
        self.publish([250])
        row, = self.get(f"{path}&cursor={end['meta']['cursor']}")["data"]
        self.assertEqual(row["payload"], "250")

        self.call(200, "PUT", self.path, {"data_retention_period": "1s"})
        self.wait_status(messages=0, bytes=0, appended=251)
        late = self.get(f"{path}&cursor={pages[0]['meta']['cursor']}")
        self.assertEqual((late["data"], late["meta"]["skipped"]), ([], 151))

    def test_size_and_lag_are_reported(self):
        self.create()
        self.reader(self.filter, 'a"b', clean=False, expiry=600).disconnect()
        self.publish(range(30))
        self.wait_status(messages=30, readers=1, max_lag=30)
        stream = self.get(self.path)
        self.check_schema("Stream", stream)
        reader, = stream["readers"]
        lines = self.get("/prometheus/stats").splitlines()
        label = f'stream="{self.name}"'
        self.assertIn(f"avocet_stream_messages{{{label}}} 30", lines)
        self.assertIn(f"avocet_stream_bytes{{{label}}} {stream['status']['bytes']}", lines)
        self.assertIn(f'avocet_stream_reader_lag{{{label},subscription="{reader["subscription"]}",'
                      'clientid="a\\"b"} 30', lines)

    def test_subscription_is_listed_once(self):
        self.create()
        self.reader(self.filter + ";offset=earliest", "listed")
        self.assertEqual([row["topic"] for row in self.get("/clients/listed/subscriptions")],
                         [self.filter])

    def test_avocetctl(self):
        def streams(*words, **options):
            return ctl(self.node, "streams", *words, **options).stdout

        self.name, self.path = "ctl", "/stream/ctl"
        streams("create", "ctl", "ctl/#", "retention=2d", "max_bytes=1MiB")
        streams("set", "ctl", "max_bytes=2MiB")
        streams("set", "ctl", "size=1", code=2)
        self.publish([10, 11, 12])
        self.assertRegex(streams("list"), r"ctl +ctl/# +3 +\d+ B +2 MiB +2d +0 +0")
        cursor = streams("messages", "ctl", "--limit", "2").split()[-1].rstrip(")")
        self.assertRegex(streams("messages", "ctl", cursor), r"PAYLOAD\n.* ctl/t +1 +12\n$")
        group = "$share/g/$stream/ctl"
        self.call(200, "PUT", group_path(group), {"declared": True})
        streams("seek", group, "-1h")
        self.wait_status(max_lag=3)
        self.assertRegex(streams("show", "ctl"), r"- +0 +3 +0 +\w+ +\$share/g/\$stream/ctl")
        streams("delete", "ctl")
        streams("show", "ctl", code=1)


if __name__ == "__main__":
    unittest.main()
