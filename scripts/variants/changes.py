"""Small changes of C source text, and probes that show whether a change would have an effect.

This is no parser. It relies on the layout that clang-format and the house style guarantee: a
function's braces are in column 0, each statement begins a line, and each branch has braces.
"""

import random
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

Edit = tuple[int, int, str]  # the start and end of some text, and what replaces it

# A probe counts in the simulation's report, ever more rarely, and so does not change the run.
# The product has a report_count() of its own, which hides that of the simulation.
PROBE_MACROS = r"""
#include <dlfcn.h>
#include <errno.h>
#define PROBE_REPORT \
    ((void (*)(const char *, ...))dlsym(dlmopen(LM_ID_BASE, 0, RTLD_LAZY), "report_count"))
#define PROBE_COUNT(name) ({ static unsigned long probe_n; probe_n++; \
    if ((probe_n & (probe_n - 1)) == 0) { \
        int probe_errno = errno; PROBE_REPORT("%s", name); errno = probe_errno; } })
#define PROBE(id, differs) ({ PROBE_COUNT("executed." #id); \
    if (differs) PROBE_COUNT("differs." #id); })
#define PROBE_BOUND(id, a, op, b) ({ __auto_type a_##id = (a) + 0; __auto_type b_##id = (b) + 0; \
    PROBE(id, a_##id == b_##id); a_##id op b_##id; })
#line 1
"""
NOT_CODE = re.compile(r"""/\*.*?\*/|"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|^\#(\\\n|[^\n])*""",
                      re.S | re.M)
# These only observe, so that a change in them is no fault of the filesystem.
OBSERVERS = re.compile(r"\b(assert|_Static_assert|log_(debug|info|warn|error)\w*)\(")
BEFORE_OPERAND = re.compile(r"(&&|\|\||[,;?:=]|\breturn)\Z")
AFTER_OPERAND = re.compile(r"&&|\|\||[,;?:]|[=!]=")
SYNC_CALL = re.compile(r"""\b(f(data)?sync | fd_sync_parent | group_sync_wait | make_durable |
    (block_index|block_store|file_copy|meta_db|object_writer|segment_set|snapshot_nodes)_sync |
    sync_(blocks|directory|file|index|writer) | (\w+(\(\w+\))?(->|\.))+(sync|xSync))\(""", re.X)
SYNC_SETTING = re.compile(r"(?<=synchronous=)(FULL|NORMAL)|\bO_DSYNC\b")
OTHER = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "==": "!=", "!=": "=="}


@dataclass
class Change:
    file: str
    line: int
    kind: str
    edits: list[Edit]
    probe: list[Edit]  # with @ in place of its number


Site = tuple[str, list[Edit], list[Edit]]  # the last three members of a Change


def edited(text: str, edits: Iterable[Edit]) -> str:
    """Apply the edits, and keep the numbers of the lines."""
    for start, end, new in sorted(edits, reverse=True):
        text = text[:start] + new + "\n" * text.count("\n", start, end) + text[end:]
    return text


def probed(text: str, changes: Mapping[int, Change]) -> str:
    return PROBE_MACROS + edited(text, ((start, end, new.replace("@", str(number)))
                                        for number, change in changes.items()
                                        for start, end, new in change.probe))


def scan_right(code: str, at: int, stop: re.Pattern[str] | None = None) -> int:
    """Find the end of the enclosing brackets, or an earlier `stop` at this depth."""
    depth = 0
    while depth > 0 or not (code[at] in ")]}" or (stop and stop.match(code, at))):
        depth += (code[at] in "([{") - (code[at] in ")]}")
        at += 1
    return at


def operand_start(code: str, at: int) -> int:
    depth = 0
    while depth > 0 or not (code[at - 1] in "([{" or BEFORE_OPERAND.search(code, at - 7, at)):
        at -= 1
        depth += (code[at] in ")]}") - (code[at] in "([{")
    return at


def code_of(text: str) -> str:
    """The text with spaces in place of all that must not be changed."""
    code = NOT_CODE.sub(lambda match: " " * len(match[0]), text)
    for match in OBSERVERS.finditer(code):
        end = scan_right(code, match.end()) + 1
        code = code[:match.start()].ljust(end) + code[end:]
    bodies = ""
    for match in re.finditer(r"^\{$.*?^\}$", code, re.S | re.M):
        bodies = bodies.ljust(match.start()) + match[0]
    return bodies


def statements(code: str) -> Iterator[Site]:
    for match in re.finditer(r"(?:[;{}]|^ *(?:case )?\w+:) *\n\s*(?=[\w(*])", code, re.M):
        start = match.end()
        end = scan_right(code, start, re.compile(r";|(?<=\s)\{"))
        statement = code[start:end]
        probe = [(start, start, "PROBE(@, 1); ")]
        if code[end] != ";" or code.count("(", 0, start) != code.count(")", 0, start):
            continue
        call = re.match(r"(\(void\)|rc =\s+)?[\w.>-]+\(", statement)
        if call and scan_right(code, start + call.end()) == end - 1:
            rest = "rc = 0" if statement.startswith("rc =") else ""
            yield "dropped call", [(start, end, rest)], probe
        elif re.match(r"\S*(->|\.|\])\w* =\s|\S+( [-+|&]=\s|(\+\+|--)$)", statement):
            yield "dropped assignment", [(start, end, "")], probe


def conditions(code: str) -> Iterator[Site]:
    for match in re.finditer(r"\bif \(", code):
        at, end = match.end(), scan_right(code, match.end())
        yield "inverted condition", [(at, at, "!("), (end, end, ")")], [(at, at, " PROBE(@, 1), ")]
    for match in re.finditer(r"(?<=\s)([<>]=?|[=!]=)(?=\s)", code):
        start = operand_start(code, match.start())
        end = scan_right(code, match.end(), AFTER_OPERAND)
        edit = [(*match.span(), OTHER[match[0]])]
        if match[0] in ("==", "!="):
            yield "inverted condition", edit, [(start, start, "(PROBE(@, 1), "), (end, end, ")")]
        else:
            yield "off by one", edit, [(start, start, " PROBE_BOUND(@, "), (end, end, ")"),
                                       (*match.span(), f", {match[0]},")]


def offsets(code: str) -> Iterator[Site]:
    for match in re.finditer(r"(?<= [-+] )1(?=[\s,;)\]])", code):
        line = code[code.rfind("\n", 0, match.start()) + 1:match.start()]
        if not re.fullmatch(r" +(?!return)\w[\w ]* \**\w+\[[^=]*", line):  # the size of an array
            yield "off by one", [(*match.span(), "0")], [(*match.span(), "(PROBE(@, 1), 1)")]


def draw(texts: Mapping[str, str], seed: int) -> list[Change]:
    """One change for each line that allows any, in random order.

    A line's place depends on its text and not on its number, so a sample outlasts edits elsewhere.
    """
    drawn = []
    for file, text in texts.items():
        code, lines = code_of(text), text.split("\n")
        sites = defaultdict(list)
        seen: Counter[str] = Counter()
        for site in (*statements(code), *conditions(code), *offsets(code)):
            sites[text.count("\n", 0, site[1][0][0])].append(site)
        for index in sorted(sites):
            seen[lines[index]] += 1
            rng = random.Random(f"{seed} {file} {lines[index]} {seen[lines[index]]}")
            drawn.append((rng.random(), Change(file, index + 1, *rng.choice(sites[index]))))
    return [change for _, change in sorted(drawn, key=lambda pair: pair[0])]


def blank_comment(match: re.Match[str]) -> str:
    return " " * len(match[0]) if match[0].startswith("/*") else match[0]


def list_syncs(texts: Mapping[str, str]) -> list[Change]:
    """The removal of each call that syncs, and of each setting that makes writes synchronous."""
    changes = []
    for file, text in texts.items():
        code = code_of(text)
        sites: list[tuple[list[Edit], list[Edit]]] = []
        for match in SYNC_CALL.finditer(code):
            start, end = match.start(), scan_right(code, match.end()) + 1
            sites.append(([(start, end, "0")], [(start, start, "(PROBE(@, 1), "), (end, end, ")")]))
        for match in SYNC_SETTING.finditer(NOT_CODE.sub(blank_comment, text)):
            body = text.rfind("\n{\n", 0, match.start()) + 2
            if text.find("\n}", body) > match.start() > body > 1:
                sites.append(([(*match.span(), "0")], [(body, body, " PROBE(@, 1);")]))
        changes += [Change(file, text.count("\n", 0, edits[0][0]) + 1, "dropped sync", edits, probe)
                    for edits, probe in sorted(sites)]
    return changes
