"""Check what the programs of coherence_load.py were told, on whatever mounts.
Usage: coherence_check.py JOURNAL...

There must be one order of all calls, with each between its begin and its end, in
which every answer is right:
  names    of files, with inodes, links and modes, in each place: linear.py looks
           for the order. A listing may see each name at another moment. A file
           with a name has all bytes that were written, or none before that was
           over.
  cells    overwritten bytes, an xattr, the size of a file: likewise.
  log      appended records: what was read last is their order. All must be in it
           once, and who reads must have got a part that begins it.
  count    a number under a lock: it is the order.

A mount that dies may take along what it did last, but nothing of what came
before that: there must be a moment such that all is well without what it did in
a place from then on."""
import json
import sys
from collections import defaultdict, namedtuple

from coherence_load import NAMES, RECORD
from linear import Call, first_impossible

Entry = namedtuple("Entry", "begin end place mount kind args result")

# What names may be answered; after any other error it is not known whether the
# call has done anything.
NO = ("EEXIST", "ENOENT")

# What a mount does is with the nodes a second later, or a few when all are busy.
LAG = 5 * 10**9


def has_failed(entry):
    """Bytes begin with the name of who wrote them, a number."""
    return isinstance(entry.result, str) and entry.result.startswith("E") and entry.result not in NO


def has_died(entry):
    return entry.result in ("ENOTCONN", "ECONNABORTED")


def is_unexpected(entry):
    return has_failed(entry) and not has_died(entry)


# ------------------------------------------------------------------- names
# The state: for each of NAMES None, or the inode and the mode of its file.

def put(state, name, value):
    index = NAMES.index(name)
    return state[:index] + (value,) + state[index + 1:]


def at(state, name):
    return state[NAMES.index(name)]


def create(args, result):
    """`result`: the inode, or those that it may have become."""
    inos = result if isinstance(result, list) else [result]

    def steps(_, state):
        there = at(state, args[0])
        if result == "EEXIST":
            return [(None, state)] if there else []
        return [] if there else [(None, put(state, args[0], (ino, 0o600))) for ino in inos]
    return steps


def unlink(args, result):
    def steps(_, state):
        if (at(state, args[0]) is None) != (result == "ENOENT"):
            return []
        return [(None, put(state, args[0], None))]
    return steps


def link(args, result):
    """The kernel finds the file first, which may have another name, or none,
    when it gets the new one."""
    old, new = args

    def steps(stage, state):
        if stage == 0:
            there = at(state, old)
            if there is None:
                return [(None, state)] if result == "ENOENT" else []
            return [(there[0], state)]
        file = next((file for file in state if file and file[0] == stage), None)
        if at(state, new) is not None:
            return [(None, state)] if result == "EEXIST" else []
        if file is None:
            return [(None, state)] if result == "ENOENT" else []
        return [(None, put(state, new, file))] if result is None else []
    return steps


def rename(args, result):
    """When the kernel finds the same file under both names, if only since others
    rename it meanwhile, it does nothing."""
    old, new = args

    def steps(stage, state):
        there = at(state, old)
        if stage != 0:
            other = at(state, new)
            return [(None, state)] if other and other[0] == stage else []
        if there is None:
            return [(None, state)] if result == "ENOENT" else []
        if result is not None:
            return []
        moved = state
        if at(state, new) is None or at(state, new)[0] != there[0]:
            moved = put(put(state, old, None), new, there)
        return [(None, moved), (there[0], state)]
    return steps


def chmod(args, _):
    def steps(_, state):
        return [(None, tuple((file[0], args[1]) if file and file[0] == args[0] else file for file in state))]
    return steps


def find(name, ino):
    """Reads what the name stands for; `ino` None: nothing."""
    def steps(_, state):
        there = at(state, name)
        return [(None, state)] if (there and there[0]) == ino else []
    return steps


def stat(args, result):
    """The kernel finds the inode, and then asks what it is like."""
    ino, links, mode, _ = result

    def steps(stage, state):
        if stage == 0:
            there = at(state, args[0])
            return [("found", state)] if there and there[0] == ino else []
        files = [file for file in state if file and file[0] == ino]
        return [(None, state)] if len(files) == links and all(file[1] == mode for file in files) else []
    return steps


CHANGES = {"create": create, "unlink": unlink, "link": link, "rename": rename, "chmod": chmod}


def looks(entry):
    """What a call has seen of names, as (steps, what) pairs."""
    if entry.kind == "stat" and isinstance(entry.result, list):
        yield stat(entry.args, entry.result), ""
    elif entry.kind in ("stat", "find"):
        yield find(entry.args[0], None if entry.result == "ENOENT" else entry.result), ""
    elif entry.kind == "list":
        result = [] if entry.result == "ENOENT" else entry.result # a mount has taken the directory along
        listed = dict(result)
        if len(listed) != len(result) or not set(listed) <= set(NAMES):
            raise ValueError(f"strange names in {entry}")
        for name in NAMES:
            if name.startswith(entry.args[0]):
                yield find(name, listed.get(name)), f": {name}"


def strange_inos(entries):
    """Of files that were seen, and made by nobody who could tell."""
    seen, made = set(), set()
    for entry in entries:
        if entry.kind == "create":
            made.add(entry.result)
        elif entry.kind == "find":
            seen.add(entry.result)
        elif entry.kind == "stat" and isinstance(entry.result, list):
            seen.add(entry.result[0])
        elif entry.kind == "list" and isinstance(entry.result, list):
            seen.update(ino for _, ino in entry.result)
    return [ino for ino in seen - made if isinstance(ino, int)] or [-1]


def calls_of_names(entries):
    for entry in entries:
        text = f"{entry.kind} {entry.args} -> {entry.result}"
        if entry.kind in CHANGES and has_failed(entry):
            result = strange_inos(entries) if entry.kind == "create" else None
            yield Call(entry.begin, None, CHANGES[entry.kind](entry.args, result), text=text)
        elif entry.kind in CHANGES:
            yield Call(entry.begin, entry.end, CHANGES[entry.kind](entry.args, entry.result), text=text)
        elif not has_failed(entry):
            for steps, what in looks(entry):
                yield Call(entry.begin, entry.end, steps, reads=True, text=text + what)


def check_bytes(entries):
    fills = {entry.args[0]: entry for entry in entries if entry.kind == "fill"}
    for entry in entries:
        if entry.kind == "read" and not has_failed(entry):
            ino, found = entry.args[0], entry.result
        elif entry.kind == "stat" and isinstance(entry.result, list):
            ino, found = entry.result[0], entry.result[3]
        else:
            continue
        fill = fills.get(ino)
        data = fill.args[1] if fill else ""
        is_over = fill and not has_failed(fill) and entry.begin > fill.end
        if found != (data if entry.kind == "read" else len(data)) and (found or is_over):
            yield f"{entry} has not found what {fill} wrote"


def check_names(entries):
    yield from check_bytes(entries)
    yield from check_order("names", entries, calls_of_names(entries), (None,) * len(NAMES))


def check_order(what, entries, calls, state):
    impossible = first_impossible(list(calls), state)
    if impossible is not None:
        call, states = impossible
        near = [entry for entry in entries if entry.begin < call.end + 10**8 and entry.end > call.begin - 10**8]
        lines = [f"at {call.end} there is no order of {what} for {call.text}, since there are only {states}"]
        yield "\n    ".join(lines + [str(tuple(entry)) for entry in near[-40:]])


# ------------------------------------------------------------------- cells

def calls_of_cell(entries):
    for entry in entries:
        text = f"{entry.kind} {entry.args} -> {entry.result}"
        if entry.kind == "write":
            yield Call(entry.begin, None if has_failed(entry) else entry.end,
                       lambda _, state, value=entry.args[1]: [(None, value)], text=text)
        elif not has_failed(entry):
            yield Call(entry.begin, entry.end,
                       lambda _, state, value=entry.result: [(None, state)] if state == value else [],
                       reads=True, text=text)


def check_cells(entries):
    for cell in {entry.args[0] for entry in entries}:
        of_cell = [entry for entry in entries if entry.args[0] == cell]
        yield from check_order(f"cell {cell}", of_cell, calls_of_cell(of_cell), "")


# ------------------------------------------------ what tells its order itself

def check_told_order(ordered):
    """`ordered`: (begin, end, what) in the order that the results tell."""
    latest = (0, 0, "")
    for call in ordered:
        if call[1] < latest[0]:
            yield f"{call[2]} had ended before {latest[2]} began, and saw it"
        latest = max(latest, call)


def check_log(entries):
    reads = [entry for entry in entries if entry.kind == "log" and not has_failed(entry)]
    appends = {entry.args[0]: entry for entry in entries if entry.kind == "append"}
    last = max((entry.result for entry in reads), key=len, default="")
    records = [last[i:i + RECORD] for i in range(0, len(last), RECORD)]
    if len(set(records)) != len(records) or not set(records) <= set(appends):
        yield f"strange records in the log: {last!r}"
        return
    order = [(len(entry.result), 1, entry.begin, entry.end, f"reading {len(entry.result) // RECORD} records")
             for entry in reads]
    for i, record in enumerate(records):
        entry = appends[record]
        end = float("inf") if has_failed(entry) else entry.end
        order.append(((i + 1) * RECORD, 0, entry.begin, end, f"appending {record!r}"))
    yield from check_told_order([call[2:] for call in sorted(order)])
    if not all(last.startswith(entry.result) for entry in reads):
        yield "bytes of the log have changed that had been read"
    seen = max((entry.begin for entry in reads if entry.result == last), default=0)
    for record in set(appends) - set(records):
        if not has_failed(appends[record]) and appends[record].end < seen:
            yield f"{record!r} of the log is lost"


def check_count(entries):
    """Who has not lived to tell may have counted."""
    counts = sorted((entry.result, entry.begin) for entry in entries if not has_failed(entry))
    numbers = [number for (number, _, _), _ in counts]
    missing = set(range(max(numbers, default=0))) - set(numbers)
    if len(set(numbers)) != len(numbers) or len(missing) > sum(map(has_died, entries)):
        yield f"counted {numbers}"
    held = sorted((begin, end) for (_, begin, end), _ in counts)
    for (_, end), (begin, _) in zip(held, held[1:]):
        if begin < end:
            yield f"two had the lock at {begin}"
    yield from check_told_order([(begin, end, f"counting {number}") for (number, _, end), begin in counts])


# ------------------------------------------------------------------- places

LOOKS = ("find", "read", "stat", "list", "value", "log")
ASPECTS = {check_names: (*CHANGES, "fill", "find", "read", "stat", "list"), check_cells: ("write", "value"),
           check_log: ("append", "log"), check_count: ("count",)}


def without(entries, mount, moment, death):
    """What is left when all is lost that the mount did from `moment` on until it
    died. What was under way then may be there or not."""
    for entry in entries:
        if entry.mount != mount or entry.begin > death or entry.end < moment:
            yield entry
        elif entry.begin < moment and entry.kind not in LOOKS:
            yield entry._replace(result="ENOTCONN")


def moments(entries, mount, death):
    """Those from which on things may be lost, the latest first."""
    begins = {entry.begin for entry in entries if entry.mount == mount and death - LAG < entry.begin <= death}
    yield from (begin + 1 for begin in sorted(begins, reverse=True))


def check_place(entries, deaths):
    for check, kinds in ASPECTS.items():
        concerned = [entry for entry in entries if entry.kind in kinds]
        problems = list(check(concerned))
        for mount, death in deaths:
            for moment in moments(concerned, mount, death) if problems else ():
                if not any(check(list(without(concerned, mount, moment, death)))):
                    problems = []
                    break
        yield from problems


def deaths_of(entries):
    """When each mount died, the first that a load heard of it."""
    deaths = []
    for entry in sorted(filter(has_died, entries), key=lambda entry: entry.end):
        if all(mount != entry.mount or entry.begin > death for mount, death in deaths):
            deaths.append((entry.mount, entry.end))
    return deaths


def main():
    entries = [Entry(*json.loads(line)) for path in sys.argv[1:] for line in open(path)]
    places = defaultdict(list)
    for entry in sorted(entries, key=lambda entry: entry.begin):
        places[entry.place].append(entry)
    deaths = deaths_of(entries)
    problems = [f"{place}: {problem}" for place, in_place in sorted(places.items())
                for problem in check_place(in_place, deaths)]
    problems += [f"unexpected error: {entry}" for entry in filter(is_unexpected, entries)]
    print(*problems[:20], sep="\n", end="\n" if problems else "")
    print(f"{len(entries)} calls in {len(places)} places, {len(deaths)} deaths of mounts: {len(problems)} problems")
    sys.exit(1 if problems else 0)


main()
