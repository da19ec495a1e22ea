"""clients/java: its linter, and the scenarios that the other libraries pass in tests/clients."""
import unittest

import system_modules  # noqa: F401
import jvm
import tier
from library_case import JAVA, JAVA_FUTURES, LibraryCase
from test_library_calls import Calls
from test_library_features import Features
from test_library_workers import Workers


class LinterTest(unittest.TestCase):
    def test_checkstyle(self):
        self.assertIn("You have 0 Checkstyle violations",
                      jvm.maven(jvm.LIBRARY / "pom.xml", "checkstyle:check"))


class CallsTest(Calls, LibraryCase):
    library = JAVA


@tier.deep_only
class FuturesTest(Calls, LibraryCase):
    library = JAVA_FUTURES


class WorkersTest(Workers, LibraryCase):
    library = JAVA


class FeaturesTest(Features, LibraryCase):
    library = JAVA_FUTURES


if __name__ == "__main__":
    unittest.main()
