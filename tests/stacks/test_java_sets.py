"""The scenario of tests/clients/test_library_sets.py with the Java library."""
import unittest

import system_modules  # noqa: F401
from clients.test_library_sets import Sets
from testlib.library_case import LibraryCase


class JavaTest(Sets, LibraryCase):
    program = "Sets.java"


if __name__ == "__main__":
    unittest.main()
