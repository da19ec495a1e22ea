"""Tests that run in parallel never get the same port."""
import contextlib
import os
import subprocess
import sys
import unittest

CHILD = """
import sys, ports
offset = ports.free_offset([1883, 8083])
print(1883 + offset, 8083 + offset, *(port for _ in range(100) for port in ports.free_ports(3)),
      flush=True)
sys.stdin.read()
"""


class PortsTest(unittest.TestCase):
    def test_ports_are_unique_before_anything_listens_on_them(self):
        with contextlib.ExitStack() as stack:
            children = [stack.enter_context(subprocess.Popen(
                [sys.executable, "-c", CHILD], cwd=os.path.dirname(os.path.abspath(__file__)),
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)) for _ in range(4)]
            taken = [port for child in children for port in child.stdout.readline().split()]
        self.assertEqual(len(set(taken)), 4 * 302)


if __name__ == "__main__":
    unittest.main()
