"""Avocet beside Debian's mosquitto (or an older Avocet), the brokers taking
turns."""
import statistics

import brokers
import loads

HEAD = ["work", "mosquitto", "Avocet", "times better"]


def figure(result, key):
    if key in ("p50", "p99"):
        return result["latency_us"][key]
    if key == "delivered_share":
        return 100 * result["delivered"] / max(1, result["published"])
    return result[key]


def measure(load, names, a):
    """{unit: [values of each broker]}"""
    found = {unit: [[] for _ in names] for _, unit in load.figures}
    for _ in range(a.rounds):
        for i, name in enumerate(names):
            with brokers.Broker(name, tls="--tls" in load.arguments,
                                options=load.options) as b:
                result = brokers.load(load.arguments, [b], seconds=a.seconds)
            for key, unit in load.figures:
                found[unit][i].append(figure(result, key))
    return found


def times_better(unit, theirs, ours):
    if theirs <= 0 or ours <= 0:
        return "-"
    less = unit.startswith(("µs", "B"))
    better = theirs / ours if less else ours / theirs
    return "%.3g" % better if better > 0.995 else "1/%.3g" % (1 / better)


def rows(a, chosen=loads.LOADS):
    names = ["mosquitto", "avocet"]
    if a.base:
        names[0] = "base"
        brokers.PROGRAMS["base"] = [a.base, "--config"]
    for load in chosen:
        if a.only not in load.title:
            continue
        for unit, values in measure(load, names, a).items():
            yield ["%s, %s" % (loads.label(load), unit)] + [
                brokers.spread(v) for v in values] + [
                times_better(unit, *map(statistics.median, values))]
