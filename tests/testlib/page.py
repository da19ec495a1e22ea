"""Reads and writes the tables of docs/reference/performance.md, and the README's figures.

A table is found by the heading above it, and is a list of rows. The first row is its head."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/reference/performance.md"
README = ROOT / "README.md"
MISSING = "-"
GROUP = "A shared group"
MEMORY_FACTOR = re.compile(r"(?<=carries about )\w+(?= times as many messages)")


def locate(path, text, heading):
    """Group 1 of the match is the first table between this heading and the next. If the section
    has none yet, the group is empty, and at its end."""
    found = re.search(r"^#+ %s\n(?:(?![#|]).*\n)*((?:\|.*\n)*)" % re.escape(heading), text, re.M)
    if found is None:
        raise LookupError('%s has no heading "%s"' % (path, heading))
    return found


def cells_of(row):
    return [cell.strip() for cell in row.split("|")[1:-1]]


def read(path, heading):
    rows = locate(path, path.read_text(), heading)[1].splitlines()
    return [cells_of(row) for row in rows[:1] + rows[2:]]


def line(cells):
    return "| %s |" % " | ".join(cells)


def write(path, heading, table):
    text = path.read_text()
    found = locate(path, text, heading)
    lines = [line(table[0]), "|" + "---|" * len(table[0]), *map(line, table[1:])]
    lines += [] if found[1] else [""]
    path.write_text(text[:found.start(1)] + "\n".join(lines) + "\n" + text[found.end(1):])


def cell(heading, title, column):
    """Of the page: from the first row whose start matches `title`, and the first such column."""
    table = read(PAGE, heading)
    return next((row[table[0].index(column)] for row in table[1:] if re.match(title, row[0])),
                MISSING)


def race_figures(calls, column):
    """BullMQ waits for no replica, so three nodes have no equal."""
    heading, row = "The libraries beside BullMQ", f"Node.js, {calls} in flight"
    return [cell(heading, row + ", one node", column),
            cell(heading, row, "BullMQ: " + column.lower()), cell(heading, row, column), MISSING]


def rocketmq_figures():
    return [cell("Time-outs beside RocketMQ", row, "Scheduled/s") for row in
            ("Avocet, one", "RocketMQ.*, one", "Avocet, three", "RocketMQ.*, three")]


def group_rate(servers, system):
    return cell(GROUP, f"{servers}: {system}", "Messages/s")


def device_figures(row):
    return ["; ".join(cell("Device traffic", row, column) for column in columns) for columns in
            (("Median latency", "CPU"), ("Mosquitto: median latency", "Mosquitto: CPU"))]


def headlines():
    """The README's table, without the rows for which the page has no figure."""
    sizes, nothing = ("One node", "Three nodes"), [MISSING] * 2
    rows = [
        ["Orders per second, 64 at a time", "BullMQ", *race_figures(64, "Orders/s")],
        ["Orders per second, one at a time", "BullMQ", *race_figures(1, "Orders/s")],
        ["Time-outs scheduled per second, one at a time", "BullMQ",
         *race_figures(1, "Scheduled/s")],
        ["Time-outs scheduled per second, 1,024 at a time", "RocketMQ", *rocketmq_figures()],
        ["Jobs of 128 bytes per second through one queue", "RabbitMQ over AMQP",
         *(group_rate(size, system) for size in sizes for system in ("Avocet$", "RabbitMQ"))],
        ["Messages of 128 bytes per second to 16 persistent sessions", "RabbitMQ over MQTT",
         *(cell("Durable messages", size + ", full speed", column)
           for size in sizes for column in ("Messages/s", "RabbitMQ: messages/s"))],
        ["Median pause for a publisher on another node when the leader is killed",
         "RabbitMQ over MQTT", *nothing,
         *(cell("Failover", "PUBACK", name).split(";")[0] + " ms"
           for name in ("Avocet", "RabbitMQ"))],
        *([f"5,000 devices send {rate} QoS 1 messages per second: median latency; CPU time for "
           "each", "Mosquitto", *device_figures(row), *nothing]
          for rate, row in (("5,000", "5,000 to one at 5,000/s"),
                            ("20,000", "5,000 to one, QoS 1")))]
    return [["Measurement", "Peer", "Avocet, one node", "Peer, one server", "Avocet, three nodes",
             "Peer, three servers"], *(row for row in rows if set(row[2:]) != {MISSING})]


def with_memory_factor(readme):
    """Sets how many times as many messages a group in memory carries, on three nodes."""
    rates = [group_rate("Three nodes", system) for system in ("Avocet$", "Avocet, `durable=false`")]
    if MISSING in rates:
        return readme
    on_disk, in_memory = (int(rate.replace(",", "")) for rate in rates)
    readme, count = MEMORY_FACTOR.subn(f"{in_memory / on_disk:.0f}", readme)
    assert count == 1, "the README does not compare a group in memory with one on disk"
    return readme


def save(heading, table):
    write(PAGE, heading, table)
    write(README, "Figures", headlines())
    README.write_text(with_memory_factor(README.read_text()))
