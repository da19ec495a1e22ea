"""The shop on clients/java, also with another language on the other side."""
import unittest

import system_modules  # noqa: F401
import tier
from shop.test_shop_libraries import NODE, PYTHON, LibraryScenarios
from testlib.shop_case import ROOT, ShopCase

JAVA = ROOT / "tests/shop/LibraryShop.java"


@tier.deep_only
class JavaTest(LibraryScenarios, ShopCase):
    programs = JAVA, JAVA


class JavaToNodeTest(JavaTest):
    programs = JAVA, NODE


class PythonToJavaTest(JavaTest):
    programs = PYTHON, JAVA


if __name__ == "__main__":
    unittest.main()
