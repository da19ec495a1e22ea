"""The network between the nodes of a test cluster: a relay in a process of its
own that every connection between nodes passes, and that cuts, delays and resets
pairs of nodes, either direction, by what a connection is for.

A relay rather than namespaces and packet filters: it needs no rights and no
kernel options, and bytes that a cut holds back arrive when it heals, which is
what a switch, a paused virtual machine or a full buffer does at its worst.

    Network() - front(node, port) -> port; cut, delay, throttle, reset, heal.
"""
import collections
import json
import selectors
import socket
import struct
import subprocess
import sys
import time

CONTROL, SNAPSHOT, MESH = 1, 2, 3
HELLO = 5 + 84
LIMIT = 1 << 20  # bytes held per direction before the relay stops reading


# ---- the relay's process
class Flow:
    """One direction of one connection."""

    def __init__(self, source, target):
        self.source, self.target = source, target
        self.queue = collections.deque()  # (due, bytes)
        self.size = 0
        self.ended = self.shut = False


class Connection:
    def __init__(self, dialer, acceptor, to):
        self.dialer, self.acceptor, self.to = dialer, acceptor, to
        self.hello = b""
        self.origin = self.purpose = None  # known from the hello
        self.forth = Flow(dialer, acceptor)
        self.back = Flow(acceptor, dialer)
        self.mask = {}


class Relay:
    def __init__(self):
        self.selector = selectors.DefaultSelector()
        self.connections = set()
        self.rules = {}  # (from, to, purpose) -> [cut, delay in s]
        self.rates = {}  # (from, to) -> bytes a second, for all its connections
        self.busy = {}  # (from, to) -> when its last byte will have left
        self.carried = collections.Counter()  # (from, to) -> bytes
        self.selector.register(sys.stdin.buffer.raw, selectors.EVENT_READ,
                               self.command)
        self.typed = b""

    def run(self):
        while True:
            for key, events in self.selector.select(self.pause()):
                if callable(key.data):
                    key.data()
                else:
                    self.ready(key.data, key.fileobj, events)
            now = time.monotonic()
            for c in list(self.connections):
                self.pump(c, now)

    def pause(self):
        """Until the next held byte is due."""
        due = [f.queue[0][0] for c in self.connections
               for f, cut in ((c.forth, self.rule(c, True)[0]),
                              (c.back, self.rule(c, False)[0]))
               if f.queue and not cut and
               self.mask(c, f.target) & selectors.EVENT_WRITE == 0]
        return max(0, min(due) - time.monotonic()) if due else None

    def rule(self, c, forth):
        if c.origin is None:
            return [False, 0]
        pair = (c.origin, c.to) if forth else (c.to, c.origin)
        return self.rules.get(pair + (c.purpose,), [False, 0])

    # -- commands: one JSON object a line
    def command(self):
        data = sys.stdin.buffer.raw.read(65536)
        if not data:
            sys.exit(0)
        self.typed += data
        while b"\n" in self.typed:
            line, self.typed = self.typed.split(b"\n", 1)
            answer = self.obey(json.loads(line))
            sys.stdout.write(json.dumps(answer) + "\n")
            sys.stdout.flush()

    def obey(self, x):
        if x["do"] == "front":
            return self.front(x["node"], x["port"])
        if x["do"] == "heal":
            self.rules = {}
            self.rates = {}
        elif x["do"] == "rate":
            self.rates[(x["from"], x["to"])] = x["rate"]
        elif x["do"] == "carried":
            return self.carried[(x["from"], x["to"])]
        elif x["do"] == "rule":
            for p in x["purposes"]:
                self.rules[(x["from"], x["to"], p)] = [x["cut"], x["delay"]]
        elif x["do"] == "reset":
            hit = [c for c in self.connections
                   if {c.origin, c.to} == {x["a"], x["b"]}
                   and c.purpose in x["purposes"]]
            for c in hit:
                self.close(c, True)
            return len(hit)
        return 0

    def front(self, node, port):
        listener = socket.create_server(("127.0.0.1", 0), backlog=64)
        listener.setblocking(False)
        self.selector.register(listener, selectors.EVENT_READ,
                               lambda: self.accept(listener, node, port))
        return listener.getsockname()[1]

    # -- connections
    def accept(self, listener, node, port):
        try:
            dialer, _ = listener.accept()
        except BlockingIOError:
            return
        try:
            acceptor = socket.create_connection(("127.0.0.1", port), 1)
        except OSError:
            dialer.close()  # nobody listens behind the relay
            return
        c = Connection(dialer, acceptor, node)
        for s in (dialer, acceptor):
            s.setblocking(False)
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.selector.register(s, selectors.EVENT_READ, c)
            c.mask[s] = selectors.EVENT_READ
        self.connections.add(c)

    def mask(self, c, s):
        return c.mask.get(s, 0)

    def want(self, c, s, mask):
        if c.mask[s] == mask:
            return
        if mask == 0:
            self.selector.unregister(s)
        elif c.mask[s] == 0:
            self.selector.register(s, mask, c)
        else:
            self.selector.modify(s, mask, c)
        c.mask[s] = mask

    def ready(self, c, s, events):
        if c not in self.connections or not events & selectors.EVENT_READ:
            return
        flow = c.forth if s is c.dialer else c.back
        try:
            data = s.recv(65536)
        except BlockingIOError:
            return
        except OSError:
            self.close(c, True)
            return
        if not data:
            flow.ended = True
        elif flow is c.forth and c.origin is None:
            self.greet(c, data)
        else:
            self.hold(c, flow, data)

    def greet(self, c, data):
        c.hello += data
        if len(c.hello) < HELLO:
            return
        c.origin = struct.unpack_from(">Q", c.hello, 23)[0]
        c.purpose = c.hello[51]
        self.hold(c, c.forth, c.hello)

    def hold(self, c, flow, data):
        pair = (c.origin, c.to) if flow is c.forth else (c.to, c.origin)
        self.carried[pair] += len(data)
        leaves = time.monotonic()
        if pair in self.rates:
            leaves = max(leaves, self.busy.get(pair, 0))
            leaves += len(data) / self.rates[pair]
            self.busy[pair] = leaves
        due = leaves + self.rule(c, flow is c.forth)[1]
        if flow.queue:  # a delay that shrank keeps the order
            due = max(due, flow.queue[-1][0])
        flow.queue.append((due, data))
        flow.size += len(data)

    def pump(self, c, now):
        masks = dict.fromkeys(c.mask, 0)
        for flow in (c.forth, c.back):
            if not self.send(c, flow, now):
                return
            if not flow.ended and flow.size < LIMIT:
                masks[flow.source] |= selectors.EVENT_READ
            cut = self.rule(c, flow is c.forth)[0]
            if flow.queue and flow.queue[0][0] <= now and not cut:
                masks[flow.target] |= selectors.EVENT_WRITE
        if c.forth.shut and c.back.shut:
            self.close(c, False)
            return
        for s, mask in masks.items():
            self.want(c, s, mask)

    def send(self, c, flow, now):
        if self.rule(c, flow is c.forth)[0]:
            return True
        try:
            while flow.queue and flow.queue[0][0] <= now:
                due, data = flow.queue[0]
                n = flow.target.send(data)
                flow.size -= n
                if n < len(data):
                    flow.queue[0] = (due, data[n:])
                    return True
                flow.queue.popleft()
            if flow.ended and not flow.queue and not flow.shut:
                flow.shut = True
                flow.target.shutdown(socket.SHUT_WR)
        except BlockingIOError:
            pass
        except OSError:
            self.close(c, True)
            return False
        return True

    def close(self, c, hard):
        self.connections.discard(c)
        for s in (c.dialer, c.acceptor):
            self.want(c, s, 0)
            if hard:
                s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                             struct.pack("ii", 1, 0))
            s.close()


# ---- the test's side
class Network:
    def __init__(self):
        self.nodes = []
        self.process = subprocess.Popen(
            [sys.executable, __file__], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE)

    def ask(self, **command):
        self.process.stdin.write(json.dumps(command).encode() + b"\n")
        self.process.stdin.flush()
        line = self.process.stdout.readline()
        assert line, "the relay between the nodes ended"
        return json.loads(line)

    def front(self, node, port):
        """Where others reach a node that listens on `port`."""
        self.nodes.append(node)
        return self.ask(do="front", node=node, port=port)

    def rule(self, a, b, cut, delay, purposes):
        self.ask(**{"do": "rule", "from": a, "to": b, "cut": cut,
                    "delay": delay, "purposes": purposes})

    def cut(self, a, b, both=True, purposes=(CONTROL, SNAPSHOT, MESH)):
        """Nothing from a reaches b (nor back); it arrives after heal()."""
        self.rule(a, b, True, 0, purposes)
        if both:
            self.rule(b, a, True, 0, purposes)

    def isolate(self, node):
        for other in self.nodes:
            if other != node:
                self.cut(node, other)

    def delay(self, node, seconds):
        """Everything from and to a node takes this long."""
        for other in self.nodes:
            if other != node:
                for a, b in ((node, other), (other, node)):
                    self.rule(a, b, False, seconds, (CONTROL, SNAPSHOT, MESH))

    def throttle(self, a, b, rate):
        """Limits what a sends to b to `rate` bytes a second."""
        self.ask(**{"do": "rate", "from": a, "to": b, "rate": rate})

    def carried(self, a, b):
        """The bytes that a has sent to b so far."""
        return self.ask(**{"do": "carried", "from": a, "to": b})

    def reset(self, a, b, purposes=(CONTROL, SNAPSHOT, MESH)):
        """Breaks the connections of a pair; how many there were."""
        return self.ask(do="reset", a=a, b=b, purposes=purposes)

    def heal(self):
        self.ask(do="heal")

    def stop(self):
        self.process.stdin.close()
        self.process.wait(5)
        self.process.stdout.close()


if __name__ == "__main__":
    Relay().run()
