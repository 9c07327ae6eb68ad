"""Decides whether the history of one register is linearizable.

It goes through the history in time, and keeps every state that the register can be in together with the running
operations that have already taken effect. The cost is exponential only in the number of concurrent writes.
"""
import collections
import dataclasses
import math

ANY = "any"
UNANSWERED = math.inf


@dataclasses.dataclass(eq=False)
class Operation:
    """Finds `before` and leaves `after`, which are equal for a read. If it is UNANSWERED, it takes effect at any time
    after its beginning, or never."""
    began: float
    ended: float
    before: str
    after: str
    text: str = ""

    def fits(self, value):
        return self.before in (ANY, value)


def reachable(states, running, unanswered):
    """All states that follow from `states`. Each is (value, running operations done, unanswered ones used)."""
    found, queue = collections.defaultdict(list), collections.deque(states)
    while queue:
        value, done, used = queue.popleft()
        # Doing a read as soon as it fits rules nothing out, and neither does saving an unanswered write for later.
        done |= {one for one in running if one.before == one.after == value}
        known = found[value, done]
        if any(other <= used for other in known):
            continue
        known[:] = [other for other in known if not used <= other] + [used]
        queue.extendleft((one.after, done | {one}, used) for one in running - done if one.fits(value))
        # Unanswered writes with the same effect can stand in for each other.
        unused = {(one.before, one.after): one for one in reversed(unanswered) if one not in used and one.fits(value)}
        queue.extend((one.after, done, used | {one}) for one in unused.values())
    return [(value, done, used) for (value, done), known in found.items() for used in known]


def first_violation(operations, initial):
    """The first operation whose answer no order explains, or None."""
    events = [(one.began, False, one) for one in operations]
    events += [(one.ended, True, one) for one in operations if one.ended != UNANSWERED]
    states, running, unanswered = [(initial, frozenset(), frozenset())], set(), []
    for _, is_end, one in sorted(events, key=lambda event: event[:2]):
        if not is_end:
            (unanswered.append if one.ended == UNANSWERED else running.add)(one)
            continue
        states = [(value, done - {one}, used) for value, done, used in reachable(states, running, unanswered)
                  if one in done]
        if not states:
            return one
        running.remove(one)
    return None
