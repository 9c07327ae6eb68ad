"""Checks the recorded pushes and reads of a cluster's clients against what the cluster promises.

The clients make the order of a ref's values known in advance: each ref has one writer, which sends one push at a
time, never repeats a value, and never uses the ref again after deleting it. A ref's n-th push is its version n, and
version 0 is the absent ref. A push with an unknown outcome may take effect late, but not after a later version,
because a push names the old value. The history is then linearizable if no read returns a version below one that was
acknowledged or read before it began.
"""
import collections
import dataclasses

LOST = "lost push"
REFUSED = "refused push is visible"
PARTIAL = "partial push"
INVENTED = "value that was not pushed"
STALE = "stale read"
FAILED = "failure without a fault"

Finding = collections.namedtuple("Finding", "kind text")


@dataclasses.dataclass(eq=False)
class Operation:
    """One Git command. Times are from one monotonic clock."""
    name: str
    repository: str
    began: float
    ended: float
    refs: dict              # of a push, what it sets (None deletes); of a read, all refs that it returned
    error: str = ""
    served_by: str = ""     # for messages

    def __str__(self):
        return f"{self.name} ({self.began:.2f} to {self.ended:.2f} s{self.served_by and ', ' + self.served_by})"


@dataclasses.dataclass(eq=False)
class Push(Operation):
    outcome: str = "acknowledged"      # or "refused" or "unknown"
    replaced: dict = dataclasses.field(default_factory=dict)     # old values, as Git reported them


@dataclasses.dataclass(eq=False)
class Read(Operation):
    is_local: bool = False     # the server marked a response as possibly stale
    is_final: bool = False     # made after all clients had stopped and all nodes had caught up


@dataclasses.dataclass
class Window:
    """A time in which some promises do not hold."""
    began: float
    ended: float
    allows_local_reads: bool = False       # some node cannot reach etcd by any path

    def overlaps(self, operation):
        return operation.began <= self.ended and operation.ended >= self.began


class Checker:
    """`findings` lists the violations. `excused` lists the stale reads that a window allows."""

    def __init__(self, pushes, reads, windows):
        self.windows, self.findings, self.excused = windows, [], []
        self.versions = {}       # (repository, ref, value) -> (version, push)
        self.numbers = {}        # push -> {ref: version}
        self.floors = collections.defaultdict(dict)    # repository -> {ref: (version, operation that proved it)}
        counts = collections.Counter()
        for push in sorted(pushes, key=lambda push: push.began):
            counts.update((push.repository, ref) for ref in push.refs)
            self.numbers[push] = {ref: counts[push.repository, ref] for ref in push.refs}
            for ref, value in push.refs.items():
                assert (push.repository, ref, value) not in self.versions, f"{push} repeats a value of {ref}"
                self.versions[push.repository, ref, value] = self.numbers[push][ref], push
        for operation in [*pushes, *reads]:
            if operation.error and not any(one.overlaps(operation) for one in windows):
                self.report(FAILED, f"{operation}: {operation.error}")
        self.replay([*(push for push in pushes if push.outcome == "acknowledged"),
                     *(read for read in reads if not read.error)])

    def report(self, kind, text):
        self.findings.append(Finding(kind, text))

    def replay(self, operations):
        events = [(one.began, False, one) for one in operations] + [(one.ended, True, one) for one in operations]
        floors_at_start = {}
        for _, is_end, operation in sorted(events, key=lambda event: event[:2]):
            floors = self.floors[operation.repository]
            if not is_end:
                floors_at_start[operation] = dict(floors)
                continue
            check = self.check_push if isinstance(operation, Push) else self.check_read
            for ref, version in check(operation, floors_at_start.pop(operation)).items():
                if version > floors.get(ref, (0,))[0]:
                    floors[ref] = version, operation

    def deletion(self, operation, ref):
        """(version, push) of a deletion that `operation` may have seen, or (0, None)."""
        version, push = self.versions.get((operation.repository, ref, None), (0, None))
        return (version, push) if push and push.outcome != "refused" and push.began < operation.ended else (0, None)

    def identify(self, operation, ref, value):
        """(version, push) of a value that `operation` saw, or (0, None) if nobody had sent it."""
        version, push = self.versions.get((operation.repository, ref, value), (0, None))
        if not push or push.began > operation.ended:
            self.report(INVENTED, f"{operation} saw {ref} at {value}")
            return 0, None
        if push.outcome == "refused":
            self.report(REFUSED, f"{operation} saw {ref} from {push}, which was told: {push.error}")
        return version, push

    def check_push(self, push, floors):
        """Returns the versions that the push proves. Its old values show a loss that it overwrites."""
        for ref, value in push.replaced.items():
            version = self.identify(push, ref, value)[0] if value else 0
            floor, witness = floors.get(ref, (0, None))
            if version < floor:
                self.report(LOST, f"{push} replaced version {version} of {ref}, but {witness} had version {floor}")
        return self.numbers[push]

    def may_be_stale(self, read):
        return read.is_local and not read.is_final and any(
            window.allows_local_reads and window.overlaps(read) for window in self.windows)

    def check_read(self, read, floors):
        """Returns the versions that the read proves."""
        seen = {ref: self.identify(read, ref, value) for ref, value in read.refs.items()}
        may_be_stale = self.may_be_stale(read)
        absent = {ref: self.deletion(read, ref) for ref in floors.keys() - seen.keys()}
        behind = [(ref, version) for ref, (version, _) in (seen | absent).items()
                  if version < floors.get(ref, (0,))[0]]
        if behind and may_be_stale:
            self.excused.append(read)
        elif behind:
            ref, version = min(behind)
            self.report(LOST if read.is_final else STALE,
                        f"{read} saw version {version} of {ref}, but {floors[ref][1]} had version {floors[ref][0]}")
        elif not may_be_stale:
            # Only a fresh read tells a deleted ref from one that was not created yet.
            seen |= absent
        for push in {push for _, push in seen.values() if push and len(push.refs) > 1}:
            missing = [ref for ref, version in self.numbers[push].items()
                       if (seen.get(ref) or self.deletion(read, ref))[0] < version]
            if missing:
                self.report(PARTIAL, f"{read} saw {push} without {missing}")
        return {ref: version for ref, (version, _) in seen.items()}


def resume_time(operations, since):
    """Seconds from `since` until the first success of an operation that began after it; None if there is none."""
    return min((one.ended - since for one in operations if one.began >= since and not one.error), default=None)


def longest_gap(operations, since, until):
    """The longest time between `since` and `until` in which no operation succeeded."""
    times = sorted([since, until, *(one.ended for one in operations if not one.error and since < one.ended < until)])
    return max(after - before for before, after in zip(times, times[1:]))
