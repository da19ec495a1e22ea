"""I22: every answer about a time-out, other than 503, agrees with the history. Each time-out of W17
was scheduled once and has one caller, so its requests are in order. A cancellation with an unknown
outcome may take effect at any later time."""


class HttpTimeouts:
    def __init__(self, run):
        self.run = run
        self.gone, self.perhaps_gone = set(), set()

    def on_H(self, when, words):  # noqa: N802
        name, node, method, found = words
        if found == "unknown" and method == "DELETE":
            self.perhaps_gone.add(name)
        if found in ("unknown", "refused"):
            return
        self.run.seen["w17 " + method] += 1
        expected = "absent" if name in self.gone else "pending"
        if found != expected and not (found == "absent" and name in self.perhaps_gone):
            self.run.wrong("I22", f"node {node} answered {found} to {method} {name}, "
                                  f"which was {expected}")
        elif found == "absent" or method == "DELETE":
            self.gone.add(name)

    def end(self):
        self.run.counts["http_answers"] = self.run.seen["w17 GET"] + self.run.seen["w17 DELETE"]
