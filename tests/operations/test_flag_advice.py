"""A message that advises a destructive flag must say what the flag does."""
import re
import unittest

import system_modules  # noqa: F401
from manual import ROOT

EFFECTS = {"--rejoin": "aside", "--recover": "one-node cluster", "--skip": "lose",
           "--force": "overwrite|replace|older version|a second time-out|which deletes",
           "--discard": "delete", "--prune": "remove"}
STRING = r'"((?:[^"\\\n]|\\.)*)"'


def messages():
    """Adjacent string literals, joined. The help explains each option in its own entry."""
    for folder in ("admin", "base", "broker", "cluster", "plugins", "storage"):
        for path in (ROOT / folder).rglob("*.[ch]"):
            if path.parent.name != "cli":
                for run in re.finditer(rf"(?:{STRING}[\s\\]*)+", path.read_text()):
                    yield path.name, "".join(re.findall(STRING, run[0]))


class AdviceTest(unittest.TestCase):
    def test_each_advice_names_the_effect(self):
        advised = set()
        for source, text in messages():
            for flag, effect in EFFECTS.items():
                if re.search(rf"\b(add|use|run|with|after)\b[^;\\]* {flag}\b", text, re.I):
                    advised.add(flag)
                    with self.subTest(source=source, flag=flag):
                        self.assertRegex(text, effect)
        self.assertEqual(advised, set(EFFECTS))


if __name__ == "__main__":
    unittest.main()
