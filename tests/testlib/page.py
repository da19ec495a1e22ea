"""Reads and writes the tables of docs/reference/performance.md, and the README's figures.

A table is found by the heading above it, and is a list of rows. The first row is its head."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/reference/performance.md"
README = ROOT / "README.md"
MISSING = "not measured"


def locate(path, text, heading):
    """Group 1 of the match is the first table between this heading and the next."""
    found = re.search(r"^#+ %s\n(?:(?![#|]).*\n)*((?:\|.*\n)+)" % re.escape(heading), text, re.M)
    if found is None:
        raise LookupError('%s has no table below a heading "%s"' % (path, heading))
    return found


def cells_of(row):
    return [cell.strip() for cell in row.split("|")[1:-1]]


def read(path, heading):
    head, _, *rows = locate(path, path.read_text(), heading)[1].splitlines()
    return [cells_of(row) for row in (head, *rows)]


def line(cells):
    return "| %s |" % " | ".join(cells)


def write(path, heading, table):
    text = path.read_text()
    found = locate(path, text, heading)
    lines = [line(table[0]), "|" + "---|" * len(table[0]), *map(line, table[1:])]
    path.write_text(text[:found.start(1)] + "\n".join(lines) + "\n" + text[found.end(1):])


def cell(heading, title, column):
    """Of the page: from the first row that starts with `title`, and the first such column."""
    head, *rows = read(PAGE, heading)
    return next((row[head.index(column)] for row in rows if row[0].startswith(title)), MISSING)


def race_headline(title, calls, column):
    row = ("The libraries beside BullMQ", f"Node.js, {calls} in flight")
    return [title, cell(*row, column),
            "BullMQ on one Redis: " + cell(*row, "BullMQ: " + column.lower())]


def device_headlines():
    """One row for each of these loads that the page has."""
    for rate, title in (("5,000", "5,000 to one at 5,000/s"), ("20,000", "5,000 to one, QoS 1")):
        latency, cpu, their_latency, their_cpu = (
            cell("Device traffic", title, column) for column in
            ("Median latency", "CPU", "Mosquitto: median latency", "Mosquitto: CPU"))
        if latency != MISSING:
            yield [f"Devices send {rate} QoS 1 messages per second: median latency; CPU time for "
                   "each", f"{latency}; {cpu}", f"Mosquitto: {their_latency}; {their_cpu}"]


def headlines():
    """The README's table. Each row has one comparison."""
    top = ("Durable messages", "Three nodes, full speed")
    wait, rabbitmq_wait = (cell("Failover", "PUBACK", name).split(";")[0] + " ms"
                           for name in ("Avocet", "RabbitMQ"))
    return [
        ["Measurement", "Avocet", "Compared with"],
        race_headline("Orders per second, 64 at a time", 64, "Orders/s"),
        race_headline("Orders per second, one at a time", 1, "Orders/s"),
        race_headline("Time-outs scheduled per second, one at a time", 1, "Scheduled/s"),
        ["Messages of 128 bytes per second, each on two disks before it is acknowledged",
         cell(*top, "Messages/s"), "RabbitMQ over MQTT: " + cell(*top, "RabbitMQ: messages/s")],
        ["Median pause for a publisher on another node when the leader is killed",
         wait, "RabbitMQ over MQTT: " + rabbitmq_wait],
        *device_headlines()]


def save(heading, table):
    write(PAGE, heading, table)
    write(README, "Figures", headlines())
