"""How cost and memory grow with the work: a drawing of each, growth-*.svg."""
import subprocess
import time

import brokers
import loads

HEAD = ["what grows", "what it costs"]


def short(n):
    """1000000: 1M."""
    return "%d" % n if n < 1000 else \
        "%dk" % (n // 1000) if n < 1000000 else "%dM" % (n // 1000000)


def draw(name, title, unit, points):
    data = "".join("%d %g\n" % point for point in points)
    tics = ", ".join("'%s' %d" % (short(n), n) for n, _ in points)
    subprocess.run(["gnuplot"], text=True, check=True, input="""
set terminal svg size 400,260 font 'sans-serif,11' background '#ffffff'
set output '%s/../../docs/images/growth-%s.svg'
set logscale x
set xtics (%s)
set xlabel '%s'
set ylabel '%s'
set yrange [0:*]
set grid linecolor '#dddddd'
set autoscale xfix
set border 3
set tics nomirror
unset key
plot '-' with linespoints pointtype 7 pointsize 0.6 linecolor '#0a6c74'
%se
""" % (brokers.HERE, name, tics, title, unit, data))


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
        if a.save:
            draw(name, title, unit, points)
        yield [title, "%s: %s" % (unit, ", ".join(
            "%s at %s" % (brokers.text(y), format(n, ",")) for n, y in points))]
        if name == "delayed":
            yield ["restart with %s of them" % format(n, ","),
                   "%.0f s; resident bytes each: %s (taken in at %.0f/s)"
                   % (took, brokers.text(rss / n), r["published_per_s"])]
