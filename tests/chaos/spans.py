"""A set of time intervals."""
import bisect
import itertools


class Spans:
    """The union of (begin, end) pairs, which may overlap and come in any order."""

    def __init__(self, pairs):
        self.begins, self.ends = [], []
        for begin, end in sorted(pairs):
            if self.ends and begin <= self.ends[-1]:
                self.ends[-1] = max(self.ends[-1], end)
            else:
                self.begins.append(begin)
                self.ends.append(end)
        self.sums = [0, *itertools.accumulate(e - b for b, e in zip(self.begins, self.ends))]

    def before(self, time):
        i = bisect.bisect(self.begins, time)
        return self.sums[i] - max(0, self.ends[i - 1] - time) if i else 0

    def inside(self, begin, end):
        """How much of the time from `begin` to `end` is in the set."""
        return self.before(end) - self.before(begin)

    def outside(self, begin, end):
        return end - begin - self.inside(begin, end)

    def touches(self, begin, end):
        i = bisect.bisect_left(self.ends, begin)
        return i < len(self.ends) and self.begins[i] <= end

    def gaps(self, begin, end):
        """Yields the parts of the time from `begin` to `end` that are not in the set."""
        for i in range(bisect.bisect(self.ends, begin), len(self.ends)):
            if self.begins[i] >= end:
                break
            if self.begins[i] > begin:
                yield begin, self.begins[i]
            begin = self.ends[i]
        if begin < end:
            yield begin, end

    def after(self, time, duration):
        """When so much time outside the set has passed since `time`."""
        for begin, end in self.gaps(time, float("inf")):
            if end - begin >= duration:
                return begin + duration
            duration -= end - begin
