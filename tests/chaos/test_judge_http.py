"""The checker of HTTP answers, with made-up histories of one time-out."""
import collections
import types
import unittest

from judge_http import HttpTimeouts


def is_valid(history):
    found = []
    checker = HttpTimeouts(types.SimpleNamespace(seen=collections.Counter(),
                                                 wrong=lambda name, _: found.append(name)))
    for event in history.split(", "):
        checker.on_H(0, ["order", "1", *event.split()])
    return not found


class HttpTest(unittest.TestCase):
    def test_possible_histories(self):
        for history in ["GET pending, GET refused, DELETE pending, GET absent, DELETE absent",
                        "DELETE unknown, GET pending, GET absent"]:
            self.assertTrue(is_valid(history), history)

    def test_stale_answers(self):
        for history in ["GET absent", "DELETE absent", "GET 500", "GET unknown, GET absent",
                        "DELETE pending, GET pending", "DELETE refused, GET absent",
                        "DELETE unknown, GET absent, GET pending"]:
            self.assertFalse(is_valid(history), history)


if __name__ == "__main__":
    unittest.main()
