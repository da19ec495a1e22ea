"""How cost and memory grow with the work."""
import time

import brokers
import loads

HEAD = ["what grows", "what it costs"]


def restart(broker):
    """Seconds until it serves again, and its memory then."""
    broker.end()
    began = time.monotonic()
    broker.start()
    brokers.wait_until(broker.serves, 120, "it serves again")
    took = time.monotonic() - began
    with open("/proc/%d/status" % broker.process.pid) as f:
        rss = next(int(x.split()[1]) for x in f if x.startswith("RssAnon"))
    return took, rss * 1024


def rows(a):
    for name, title, unit, key, steps in loads.GROWTH:
        if a.only not in title:
            continue
        points = []
        for n, arguments in steps:
            with brokers.Broker("avocet") as b:
                r = brokers.load(arguments, [b], seconds=a.seconds)
                points.append((n, r[key]))
                if name == "delayed" and n == steps[-1][0]:
                    took, rss = restart(b)
        yield [title, "%s: %s" % (unit, ", ".join(
            "%s at %s" % (brokers.text(y), format(n, ",")) for n, y in points))]
        if name == "delayed":
            yield ["restart with %s of them" % format(n, ","),
                   "%.0f s; resident bytes each: %s (taken in at %.0f/s)"
                   % (took, brokers.text(rss / n), r["published_per_s"])]
