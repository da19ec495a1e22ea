"""The scenarios of tests/clients/test_library_batches.py with the Java library."""
import unittest

import system_modules  # noqa: F401
from clients.test_library_batches import Batches
from testlib.library_case import LibraryCase


class JavaTest(Batches, LibraryCase):
    program = "Batches.java"


if __name__ == "__main__":
    unittest.main()
