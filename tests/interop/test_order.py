#!/usr/bin/env python3
"""Programs that do not await answers get their messages, in order. See order_model.py."""
import os
import subprocess
import unittest

import order
import tier
from interop import HERE
from order_programs import generate


class OrderTest(unittest.TestCase):
    def assert_obeys_model(self, settings, count, make_program=generate):
        programs = [(seed, make_program(seed)) for seed in range(tier.SEED, tier.SEED + count)]
        failures = [f for _, found in order.check(settings, programs) for f in found]
        if failures:
            shortest = min(failures, key=lambda failure: len(failure.lines))
            self.fail(f"{len(failures)} of {count} programs failed, such as:\n{shortest}")

    def test_the_model_accepts_mosquitto(self):
        self.assert_obeys_model(["mosquitto"], 2000 if tier.DEEP else 100)

    def test_generated_programs(self):
        if tier.DEEP:
            self.assert_obeys_model(order.AVOCET, 10_000)
        else:
            self.assert_obeys_model(["slow-disk", "slow-mesh", "slow-log", "lagging"], 200)

    @tier.deep_only
    def test_a_marker_follows_values_that_its_node_applies_after_the_subscribe(self):
        def program(seed):
            """The values exceed the in-flight window, which a marker at QoS 0 does not need."""
            return "; ".join([
                "connect loader node=0", "connect a node=2" + " keep" * (seed % 2),
                *(f"pub loader t/{i} 1 retain" + " nowait" * (i % 16 != 15) for i in range(32)),
                "sub a marker/a 1 nowait", "sub a t/+ 1 nowait", "pub a marker/a 0"])
        self.assert_obeys_model(["distant"], 10, program)

    @tier.deep_only
    def test_mqttjs_gets_the_reply_without_awaiting_its_suback(self):
        with order.start(3) as cluster:
            ports = order.apply_setting(cluster, order.SETTINGS["slow-log"])
            subprocess.check_call(
                ["node", os.path.join(HERE, "request_mqttjs.js"),
                 *(f"mqtt://127.0.0.1:{port}" for port in ports[1:]), "80"],
                env=dict(os.environ, NODE_PATH="/usr/share/nodejs"), timeout=120)


if __name__ == "__main__":
    unittest.main()
