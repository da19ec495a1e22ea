"""Judges the record of a load by counts: of messages, bytes and commits.

The unit of waiting is the commit. During a load, a client on the publisher's node stores one
message after another, and a wait is the number of those commits that it spans. A busy machine
stretches both alike."""
import bisect
import collections
import statistics

from testlib.loads import generator as g
from testlib.loads.driver import RECEIVE_MAXIMUM, WILL

Finding = collections.namedtuple("Finding", "rule text")
# A busy machine can break these rules in one run, but not in each of several.
STATISTICAL_RULES = {"cost", "backpressure"}
# The broker ends a pause for a slow subscriber after a stall, and a wait for order at a limit.
STALL_S, ORDER_LIMIT_S = 0.25, 1
TIME_LIMITED_RULES = {"stored-order", "transient-order", "done-order", "will-order", "reply"}

# A steady load: the median wait that each packet needs on its own, and what order may add to it.
# If no message is stored, order may add only the commit of a subscription.
TRANSIENT_COMMITS, STORED_COMMITS, ORDER_COMMITS = 2, 3, 2
# A burst: its fixed cost, and how much of each kind must share one further commit.
BURST_COMMITS, REPETITIONS_PER_COMMIT, BYTES_PER_COMMIT = 10, 4, 512 << 10
# The broker's watermark, its batches for the log, and the socket buffers.
LEAD_BYTES = 12 << 20


def commits_between(record, start, end):
    def count(time):
        after = min(max(bisect.bisect(record.commits, time), 1), len(record.commits) - 1)
        before, following = record.commits[after - 1], record.commits[after]
        return after + min(1, (time - before) / (following - before))
    return count(end) - count(start)


def commit_times(record):
    return [b - a for a, b in zip(record.commits, record.commits[1:])] or [0]


def is_durable(record, subscriber):
    return subscriber.kind == g.PERSISTENT or (
        subscriber.kind == g.GROUP and record.groups_are_durable and not subscriber.in_memory)


def is_stored(load, record, sent):
    if sent.item.kind != g.TRANSIENT:
        return True
    return sent.item.qos > 0 and (load.bridge == "out" or any(
        is_durable(record, s) and s.qos > 0 for s in load.subscribers))


def needs_commit(load, record, sent):
    """The packet ids of a persistent session's QoS 2 messages are stored too."""
    return is_stored(load, record, sent) or load.persistent and sent.item.qos == 2


def describe(record, number):
    if number == WILL:
        return "the will"
    sent = record.sent[number]
    return f"message {number} ({sent.item.kind}, QoS {sent.item.qos}, repetition {sent.repetition})"


def delivered(record):
    """The expected messages and replies that arrived."""
    return (sum(len(inbox.expected & {n for n, _ in inbox.received}) for inbox in record.inboxes)
            + sum(sent.replied_at is not None for sent in record.sent))


def check_delivery(record, inbox):
    counts = collections.Counter(number for number, _ in inbox.received)
    if lost := inbox.expected - counts.keys():
        yield Finding("lost", f"{inbox.name} got {len(inbox.expected) - len(lost)} of "
                      f"{len(inbox.expected)} messages, and not {describe(record, min(lost))}")
    if extra := counts.keys() - inbox.expected:
        yield Finding("unexpected", f"{inbox.name} got {describe(record, min(extra))}")
    if repeated := [number for number, count in counts.items() if count > 1]:
        yield Finding("duplicate", f"{inbox.name} got {len(repeated)} messages again, first "
                      + describe(record, repeated[0]))


def check_order(load, record, inbox):
    """Each message belongs to some sets, and must follow the earlier members of some sets."""
    positions = {number: at for at, (number, _) in reversed(list(enumerate(inbox.received)))}
    is_local = (inbox.subscriber.place - load.place) % load.setting.nodes == 0
    latest, violations = {}, collections.defaultdict(list)
    for number in sorted(positions.keys() & inbox.expected):
        if number == WILL:
            joins, follows = [], [("will-order", record.will_topic, record.will_qos)]
        else:
            sent = record.sent[number]
            qos, stored = sent.item.qos, is_stored(load, record, sent)
            joins = [("topic-order", sent.topic, qos), ("will-order", sent.topic, qos)]
            follows = joins[:1]
            if sent.item.kind != g.DELAYED and not load.bridge:
                joins += ([("stored-order", qos)] if stored else
                          [("transient-order", qos), ("done-order", qos)])
                follows.append(("stored-order", qos))
                if not stored or is_local:
                    follows.append(("done-order" if stored else "transient-order", qos))
        for key in follows:
            if key in latest and positions[latest[key]] > positions[number]:
                violations[key[0]].append((number, latest[key]))
        for key in joins:
            if key not in latest or positions[latest[key]] < positions[number]:
                latest[key] = number
    for rule, pairs in violations.items():
        yield Finding(rule, f"at {inbox.name}, {len(pairs)} messages came early: "
                      + " overtook ".join(describe(record, number) for number in pairs[0]))


def check_answers(load, record):
    if record.repetitions != load.repetitions:
        yield Finding("lost" if record.repetitions < load.repetitions else "duplicate",
                      f"{record.repetitions} repetitions ran instead of {load.repetitions}")
    if refused := [n for n, sent in enumerate(record.sent) if sent.reason >= 0x80]:
        yield Finding("refused", f"{len(refused)} packets were refused, first "
                      f"{describe(record, refused[0])} with {record.sent[refused[0]].reason:#x}")
    if load.ending != g.STAYS:
        return
    if silent := [n for n, s in enumerate(record.sent) if s.item.qos and s.answered_at is None]:
        yield Finding("unanswered", f"{len(silent)} packets got no acknowledgement, first "
                      + describe(record, silent[0]))
    if alone := [n for n, s in enumerate(record.sent) if s.is_request and s.replied_at is None]:
        yield Finding("reply", f"{len(alone)} requests got no reply, first "
                      + describe(record, alone[0]))


def is_queued(record, inbox, sent):
    """QoS 0 passes a durable group's queue."""
    subscriber = inbox.subscriber
    return inbox.name == "queue" or is_durable(record, subscriber) and (
        subscriber.kind != g.GROUP or min(subscriber.qos, sent.item.qos) > 0)


def waits(load, record):
    """(what is awaited, the commits that it needs on its own) -> [(start, end)]"""
    found = collections.defaultdict(list)

    def add(sent, what, further_commits, end):
        own = STORED_COMMITS if needs_commit(load, record, sent) else TRANSIENT_COMMITS
        own += further_commits + bool(load.bridge)
        found[f"{sent.item}: {what}", own].append((sent.at, end))

    for sent in record.sent:
        if sent.answered_at is not None:  # acknowledgements keep their order
            add(sent, "the acknowledgement", not needs_commit(load, record, sent), sent.answered_at)
    for inbox in record.inboxes:
        for number, time in inbox.received:
            if number != WILL and record.sent[number].item.kind != g.DELAYED:
                add(record.sent[number], f"the delivery to {inbox.name}",
                    is_queued(record, inbox, record.sent[number]), time)
    return found


def burst_allowance(load):
    allowance = (BURST_COMMITS + load.repetitions / REPETITIONS_PER_COMMIT
                 + load.bytes / BYTES_PER_COMMIT)
    if load.total(lambda item: item.qos == 2):  # each window of messages takes two exchanges
        allowance += 2 * STORED_COMMITS * load.total(lambda item: item.qos > 0) / RECEIVE_MAXIMUM
    if load.prefetch and load.has(g.SUBSCRIBE) and any(
            item.qos and item.kind != g.SUBSCRIBE for item in load.pattern):
        # A job's PUBACK follows its result, which follows the subscription.
        allowance += load.repetitions / load.prefetch
    return allowance


def check_cost(load, record):
    if load.rate:
        stores = any(sent.item.kind != g.SUBSCRIBE and needs_commit(load, record, sent)
                     for sent in record.sent)
        order_commits, excess = ORDER_COMMITS if stores else 1, []
        for (what, own), spans in waits(load, record).items():
            median = statistics.median(commits_between(record, *span) for span in spans)
            excess.append((median - own - order_commits, median, what))
        over, median, what = max(excess, default=(0, 0, ""))
        if over > 0:
            yield Finding("cost", f"{what} takes {median:.1f} commits in the median; "
                          f"the limit is {median - over:.0f}")
    elif (commits := commits_between(record, record.began, record.ended)) > burst_allowance(load):
        yield Finding("cost", f"{load.repetitions} repetitions take {commits:.0f} commits; "
                      f"the limit is {burst_allowance(load):.0f}")


def check(load, record):
    """All findings."""
    found = [Finding("error", text) for text in record.errors[:3]]
    found += check_answers(load, record)
    for inbox in record.inboxes:
        found += check_delivery(record, inbox)
        if inbox.subscriber.kind != g.GROUP:
            found += check_order(load, record, inbox)
    if load.is_paced_by_subscriber and record.lead_bytes > LEAD_BYTES:
        found.append(Finding("backpressure", f"the publisher was {record.lead_bytes >> 20} MiB "
                             f"ahead of its subscriber; the limit is {LEAD_BYTES >> 20}"))
    if (load.setting.counts_commits and len(record.commits) > 1
            and all(s.kind != g.SLOW for s in load.subscribers)):
        found += check_cost(load, record)
    if any(b - a >= ORDER_LIMIT_S for a, b in zip(record.commits, record.commits[ORDER_COMMITS:])):
        return [finding for finding in found if finding.rule not in TIME_LIMITED_RULES]
    return found


def uses_mesh(load):
    """Whether another node than the publisher's has a subscriber. A group spans two nodes."""
    nodes = load.setting.nodes
    return nodes > 1 and any(s.kind == g.GROUP or (s.place - load.place) % nodes != 0
                             for s in load.subscribers)


def is_certain(load, record, finding):
    """False if a busy machine can explain the finding."""
    if finding.rule in STATISTICAL_RULES:
        return False
    # A stored message passes transient ones after LINE_MESH_WAIT_MS, which no commit need show.
    if finding.rule == "done-order" and uses_mesh(load):
        return False
    has_time_limit = finding.rule in TIME_LIMITED_RULES or load.is_paced_by_subscriber
    return not has_time_limit or max(commit_times(record)) < STALL_S
