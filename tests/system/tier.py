"""The test tier that is running, as tests/run.sh passes it in the environment."""
import os
import unittest

DEEP = os.environ.get("AVOCET_TEST_TIER") == "deep"
# For random choices. tests/run.sh prints it, so that a run can be repeated.
SEED = int(os.environ.get("AVOCET_TEST_SEED", "1"))

# Decorates a test or a class that only the deep tier runs.
deep_only = unittest.skipUnless(DEEP, "only in the deep tier (AVOCET_TEST_TIER=deep)")
