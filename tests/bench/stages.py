"""Where the work goes: a node's instructions for each delivered message by
stage, its processor time and the kernel's part in it, and that of a relay,
which does no more than pass packets on."""
import concurrent.futures
import os
import re

import brokers
import instructions
import loads

# By source file, or by the library's name; the first that fits. What is called
# in the C library is its caller's.
STAGES = [
    ("read", r"broker/net/(?!connection_output)|broker/transport/|libevent"),
    ("decode", r"broker/session/dispatch/session\.c|"
               r"broker/mqtt/(packet|property)"),
    ("route", r"broker/session/publish/|"
              r"broker/session/\w+/(publisher|run|rights|shared|subscribe)\.c|"
              r"broker/(route|mesh|mqtt|filter|auth)|plugins/"),
    ("encode", r"broker/session/\w+/(delivery|publication|reply|alias_out)\.c"),
    ("write", r"broker/session/containers/outbox\.c|"
              r"broker/net/connection_output"),
    ("queue", r"broker/session/|broker/state/|broker/replica|base/|"
              r"cluster/|storage/|liblmdb|libraft"),
    ("TLS", r"libssl|libcrypto"),
]
SHOWN = ["read", "decode", "route", "queue", "encode", "write", "all"]
HEAD = ["instructions for each message", *SHOWN, "the kernel's part",
        "times the relay"]

RELAY = os.environ.get("RELAY", os.path.dirname(brokers.MQTTLOAD) + "/relay")


def is_libc(program):
    return re.search(r"/(libc|libm|ld-linux.*)\.so", program) is not None


def stage_of(place):
    name = place.program if place.file == "???" else place.file
    return next((stage for stage, pattern in STAGES
                 if re.search(pattern, name)), "other")


def stages(path):
    found = {"all": 0}
    for place, _, count, callee in instructions.costs(path):
        if is_libc(place.program) or (callee and not is_libc(callee)):
            continue
        stage = stage_of(place)
        found[stage] = found.get(stage, 0) + count
        found["all"] += count
    return found


def kind_of(profile):
    """What loads that can share a node have in common."""
    load = loads.BY_TITLE[profile.title]
    return ("--tls" in load.arguments, load.options,
            profile.title if profile.alone else "")


def count(profiles):
    """{title: {stage: instructions}} of loads that share a node."""
    tls, options, _ = kind_of(profiles[0])
    found = {}
    with instructions.Counted(tls=tls, options=options) as node:
        for p in profiles:
            load = loads.BY_TITLE[p.title].arguments
            how_many = "-N" if load[0] == "conn" else "-n"
            found[p.title] = node.each(load + p.lighter + [how_many], p.few,
                                       p.receivers, stages)
    return found


def count_all(profiles):
    nodes = {}
    for p in profiles:
        nodes.setdefault(kind_of(p), []).append(p)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return {title: found for node in pool.map(count, nodes.values())
                for title, found in node.items()}


class Relay(brokers.Broker):
    def __init__(self, mode):
        super().__init__("relay")
        self.mode = mode

    def command(self):
        return ["taskset", "-c", self.core, RELAY, str(self.port), self.mode]


def cost(broker, arguments, a):
    """Microseconds of the processor for each message, and the kernel's part."""
    with broker as b:
        r = brokers.load(arguments + ["--warmup", "0.2"], [b],
                         seconds=a.seconds / 2)
    per = next(key for key in r if key.startswith("kernel_us_per_"))
    return r[per.replace("kernel", "cpu")], r[per]


def beside_relay(profile, a):
    """Cells on the processor's time."""
    load = loads.BY_TITLE[profile.title]
    node = brokers.Broker("avocet", tls="--tls" in load.arguments,
                          options=load.options)
    us, kernel = cost(node, load.arguments, a)
    mode, *own = profile.relay
    plain = [x for x in load.arguments if x not in loads.TLS]
    least, _ = cost(Relay(mode), own or plain, a)
    return ["%.0f %%" % (100 * kernel / us), "%.2g" % (us / least)]


def rows(a):
    profiles = [p for p in loads.PROFILES if a.only in p.title]
    counts = count_all(profiles)
    for p in profiles:
        yield [loads.label(loads.BY_TITLE[p.title]),
               *("%.0f" % abs(counts[p.title].get(s, 0)) for s in SHOWN),
               *(beside_relay(p, a) if p.relay else [""] * 2)]
