"""A quiet and a busy device fleet, beside Mosquitto and the previous release.

The quiet one should match Mosquitto's latency, and the busy one the previous release's figures."""
import statistics

import brokers
import loads
import mosquitto

HEAD = ["devices", "Mosquitto", "previous release", "this build", "÷ Mosquitto", "÷ previous"]


def rows(options):
    brokers.released_program(options.base)
    for load in loads.BUSY_FLEET, loads.QUIET_FLEET:
        if options.only not in load.title:
            continue
        found = mosquitto.measure(load, ["mosquitto", "released", "avocet"], options)
        for unit, values in found.items():
            *others, ours = map(statistics.median, values)
            yield [f"{load.title}, {unit}", *map(brokers.spread, values),
                   *(f"{ours / other:.2f}" for other in others)]
