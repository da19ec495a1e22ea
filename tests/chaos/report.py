"""What runs of the fault campaign came to: a line for a round, a table over any
number of runs, and a page with a picture of each round."""
import collections
import html
import math
import os
import re
import subprocess

COUNTS = (
    ("published", "messages published"),
    ("acknowledged", "acknowledged"),
    ("refused", "refused"),
    ("unknown", "outcome unknown"),
    ("delivered", "delivered"),
    ("lost", "acknowledged and lost"),
    ("doubled", "doubled at QoS 2"),
    ("repeated", "repeated at QoS 1"),
    ("pipeline_inputs", "inputs of the pipeline"),
    ("late_steps", "steps for a finished job"),
    ("orders_paid", "orders paid"),
    ("orders_closed", "orders closed"),
    ("doubled_steps", "inputs and orders with two results"),
    ("http_answers", "HTTP answers about time-outs"),
    ("dead_letters", "dead letters"),
    ("stream_readers", "readers of a stream"),
    ("stream_deliveries", "deliveries to them"),
    ("void", "cancelled or expired, and gone"),
    ("routed", "acknowledged after a SUBACK, and arrived"),
    ("reads", "retained messages read"),
    ("connects", "connects"),
    ("taken_over", "taken over, and told so"),
)
# When a leader died, ms: half of the clients, 99 %, and all waited no longer.
WAITS = (
    ("stay", "answer to a publish, other nodes' clients"),
    ("move", "answer to a publish, its own clients"),
    ("resume", "session resumed at another node"),
)


# Figures of judge_progress.py, and how those of several rounds combine.
PROGRESS = (
    ("probes", sum, "bystander probes"),
    ("probes_stable", sum, "of these, in a stable cluster"),
    ("wait_ms", max, "their longest wait, ms"),
    ("net_wait_ms", max, "their longest wait without lag, ms"),
    ("machine_stalls", sum, "elections and drops by machine stalls"),
    ("return_ms", max, "longest return of a healed node, ms"),
    ("memory_mib", max, "most anonymous memory of a node, MiB"),
)


def lag_percent(figures):
    return 100 * sum(f.get("lag_ms", 0) for f in figures) // max(
        1, sum(f.get("probed_ms", 0) for f in figures))


def line(summary):
    c = collections.Counter(summary["counts"])
    text = "%d faults, %d acknowledged, %d lost, %d doubled" % (
        len(summary["faults"]), c["acknowledged"], c["lost"], c["doubled"])
    p = collections.Counter(summary["progress"])
    text += "; bystanders waited %d ms (%d ms without lag), lag %d %%" % (
        p["wait_ms"], p["net_wait_ms"], lag_percent([p]))
    if summary["violations"]:
        text += ", violated: %s\n  %s" % (
            " ".join(sorted(summary["violations"])),
            "\n  ".join(summary["examples"]))
    return text


def surroundings(root):
    """What a report says of how it came to be."""
    version = subprocess.run(
        ["git", "-C", root, "describe", "--always", "--dirty"],
        capture_output=True, text=True).stdout.strip()
    with open("/proc/cpuinfo") as f:
        model = re.search("model name.*: (.*)", f.read())
    return {"version": version, "machine": "%d processors, %s" % (
        os.cpu_count(), model.group(1) if model else os.uname().machine)}


def totals(runs):
    rounds = [r for run in runs for r in run["rounds"]]
    counts, faults = collections.Counter(), collections.Counter()
    violations = collections.Counter()
    for r in rounds:
        counts.update({k: v for k, v in r["counts"].items()})
        violations.update(r["violations"])
        faults.update(f["kind"] for f in r["faults"])
    return rounds, counts, faults, violations


def rows(runs):
    """(name, value) of all that is worth telling."""
    rounds, counts, faults, violations = totals(runs)
    observed = [r["observed"] for r in rounds]
    for key in ("version", "machine", "arguments"):
        yield key, "; ".join(sorted({run[key] for run in runs}))
    yield "seeds", " ".join(str(run["seed"]) for run in runs)
    yield "runs, rounds", "%d, %d" % (len(runs), len(rounds))
    yield "seconds under load", sum(len(r["seconds"]) for r in rounds)
    yield "faults", sum(faults.values())
    yield "elections", sum(o.get("elections", 0) for o in observed)
    for key, name in COUNTS:
        yield name, counts[key]
    yield "rounds that ended with equal replicas", \
        sum("hash" in o for o in observed)
    yield "largest node, MB", max(
        (max(o["rss_kb"]) // 1024 for o in observed if "rss_kb" in o),
        default=0)
    yield "latest delayed message without a fault, ms", max(
        r["counts"].get("late_ms", 0) for r in rounds)
    if any(run["profile"] == "steady" for run in runs):
        yield "memory, MB a minute", "%.2f" % memory_slope(runs)
    for key, name in WAITS:
        ms = sorted(x for r in rounds for x in r["waits_ms"][key])
        if ms:
            yield name, "%d, %d, %d" % (ms[len(ms) // 2],
                                        ms[len(ms) * 99 // 100], ms[-1])
    figures = [r.get("progress", {}) for r in rounds]
    for key, combine, name in PROGRESS:
        yield name, combine(f.get(key, 0) for f in figures)
    yield "lag of the test machine, % of the time", lag_percent(figures)
    yield "violations", " ".join("%s:%d" % v for v in violations.items()) or 0


def memory_slope(runs):
    """Of the worst node under a steady load, without the first third of the
    time: least squares."""
    worst = 0
    for run in runs:
        samples = run["rounds"][0]["observed"]["memory"]
        samples = samples[len(samples) // 3:]
        if run["profile"] != "steady" or len(samples) < 3:
            continue
        minutes = [s[0] / 60e6 for s in samples]
        x0 = sum(minutes) / len(minutes)
        for node in range(1, len(samples[0])):
            worst = max(worst, sum((x - x0) * s[node] / 1024
                                   for x, s in zip(minutes, samples)) /
                        sum((x - x0) ** 2 for x in minutes))
    return worst


ANSWERS = ("fault", "times", "half", "99 %", "longest",
           "others: half", "99 %")


def answers(runs):
    """Within how many ms clients got the answers to what they published while
    there was a fault, or just after; others: at nodes that it was not done to.
    First without any fault, then while readers were slow."""
    rounds, _, faults, _ = totals(runs)
    for kind in ["none", "slow readers"] + sorted(faults):
        waits = [r["answers"][kind] for r in rounds if kind in r["answers"]]
        yield (kind, faults.get(kind, "-"), *percentiles(waits, "all"),
               max((w["longest_ms"] for w in waits), default="-"),
               *percentiles(waits, "others"))


def percentiles(waits, whose):
    """Upper ends of the buckets (judge_latency.py) that hold 50 and 99 %, but
    no more than the longest wait."""
    total = collections.Counter()
    for w in waits:
        total.update({int(b): n for b, n in w[whose].items()})
    for share in (0.5, 0.99):
        left = total.total() * share
        for b in sorted(total):
            left -= total[b]
            if left <= 0:
                ms = min(10 ** ((b + 1) / 20) / 1000,
                         max(w["longest_ms"] for w in waits))
                yield "%.*f" % (ms < 10, ms)
                break
        else:
            yield "-"


def table(runs):
    text = ["%-42s %s" % row for row in rows(runs)]
    text.append("\nanswers to publishes, ms")
    text += ["%-30s %6s %8s %8s %8s %14s %8s" % row
             for row in (ANSWERS, *answers(runs))]
    return "\n".join(text)


# ---- the page
WIDTH, HEIGHT, LEFT = 1100, 190, 50
STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; max-width: 1160px; margin: 2em auto;
  padding: 0 1em; color: #1d2433; background: #fff }
h1 { font-size: 1.5em } h2 { font-size: 1.1em; margin: 2em 0 .3em }
table { border-collapse: collapse; margin: 1em 2em 1em 0; display: inline-table;
  vertical-align: top }
td, th { padding: .15em .8em; border-bottom: 1px solid #e3e7ef; text-align: left }
td:last-child { text-align: right; font-variant-numeric: tabular-nums }
svg { width: 100%; height: auto; display: block }
text { font: 11px system-ui, sans-serif; fill: #5b6478 }
.fault { fill: #f3c5b8; opacity: .55 } .fault:hover { opacity: 1 }
.rate { fill: #9db7dc } .wait { fill: none; stroke: #b3261e; stroke-width: 1.5 }
.bad { color: #b3261e } .good { color: #1b7a3d }
"""


def picture(r):
    """Bars: acknowledged a second. Line: the longest wait for an answer of what
    was sent in that second, 1 ms to 100 s. Bands: faults."""
    seconds = r["seconds"]
    if not seconds:
        return ""
    step = (WIDTH - LEFT) / len(seconds)
    top = max(n for n, _ in seconds) or 1
    parts = ['<svg viewBox="0 0 %d %d">' % (WIDTH, HEIGHT + 30)]
    for f in r["faults"]:
        x = LEFT + (f["from"] - r["first"]) / 1e6 * step
        width = (f["to"] - f["from"]) / 1e6 * step
        parts.append(
            '<rect class="fault" x="%.1f" y="0" width="%.1f" height="%d">'
            '<title>%s, %.1f s</title></rect><text x="%.1f" y="4" '
            'transform="rotate(90 %.1f 4)">%s</text>' % (
                x, width, HEIGHT, f["kind"], (f["to"] - f["from"]) / 1e6,
                x + 2, x + 2, f["kind"]))
    points = []
    for i, (n, wait) in enumerate(seconds):
        x, height = LEFT + i * step, n / top * HEIGHT * 0.5
        parts.append('<rect class="rate" x="%.1f" y="%.1f" width="%.1f" '
                     'height="%.1f"/>' % (x, HEIGHT - height, step * 0.8,
                                          height))
        if n > 0:
            points.append("%.1f,%.1f" % (x + step / 2, HEIGHT - math.log10(
                max(1, wait)) / 5 * HEIGHT))
    parts.append('<polyline class="wait" points="%s"/>' % " ".join(points))
    for power, name in enumerate(("1 ms", "10 ms", "0.1 s", "1 s", "10 s")):
        parts.append('<text x="0" y="%.0f">%s</text>' % (
            HEIGHT - power / 5 * HEIGHT + 4, name))
    parts.append('<text x="%d" y="%d">%d s; bars: up to %d acknowledged a '
                 'second</text></svg>' % (LEFT, HEIGHT + 18, len(seconds), top))
    return "".join(parts)


def html_table(head, lines):
    cells = "".join("<tr>%s</tr>" % "".join(
        "<td>%s</td>" % html.escape(str(x)) for x in row) for row in lines)
    return "<table><tr>%s</tr>%s</table>" % (
        "".join("<th>%s</th>" % h for h in head), cells)


def write_page(directory, run):
    verdict = '<b class="bad">violated</b>' if totals([run])[3] else \
        '<b class="good">everything held</b>'
    parts = ['<!doctype html><html lang="en"><meta charset="utf-8">'
             "<title>Avocet under faults</title><style>%s</style>"
             "<h1>Avocet under faults: %s</h1>" % (STYLE, verdict),
             html_table(("", ""), rows([run])),
             "<h2>Answers to publishes, ms</h2>",
             html_table(ANSWERS, answers([run]))]
    for i, r in enumerate(run["rounds"]):
        parts.append("<h2>Round %d</h2>%s" % (i + 1, picture(r)))
        parts += ['<p class="bad">%s</p>' % html.escape(x)
                  for x in r["examples"]]
    with open(os.path.join(directory, "page.html"), "w") as f:
        f.write("\n".join(parts))
