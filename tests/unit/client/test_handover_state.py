#!/usr/bin/python3
"""Fail if a mount has state that a handover neither carries nor is declared to drop.

    tests/unit/client/test_handover_state.py BUILD_DIRECTORY

The compiler supplies the members and their uses, so no list of them is kept anywhere.

The *state* is every static variable of client/ and fusefs/, and every member of a struct that can
be reached from one, from ROOTS or from ANCHORS. A *saver* is a function that sets a field of
proto/handover.proto, and a *loader* is one that only reads such fields. A *recorder* is a saver
that stores a record in the ledger, or that such a function calls. A member is *carried* if a
recorder reads it and a loader sets it. Any other needs a mark of client/ledger/handover_marks.h.
"""
import collections
import functools
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from clang.cindex import CursorKind, Diagnostic, Index, TranslationUnit, TypeKind

FOLDERS = ('client/', 'fusefs/')

# The daemon, and the structs to which its handles point with a void pointer.
ROOTS = ('mount', 'fs_file', 'fs_dir', 'fs_snapshot_dir')

# No typed pointer need lead to a struct that contains one of these either.
ANCHORS = ('struct hash_link', 'struct worker')

# Locks, threads, links and callbacks mean nothing in another process.
PLUMBING = re.compile(r'pthread_\w+|struct (worker|hash_link|log_limit)')
LIST_LINK = re.compile(r'(le|sle|stqe|tqe)_next')
LIST_HEAD = re.compile(r'(lh|slh|stqh|tqh)_first')

# Each process fills in its configurations. The API's structs are arguments and results.
STATELESS = re.compile(r'\w+_config|options')
API = 'client/api/'

MESSAGE = re.compile(r'Gabion__(Saved\w+)')
STORES_RECORD = re.compile(r'ledger_put|struct ledger_record\b')

# For speed, files and functions that do not match are skipped.
RELEVANT_FILE = re.compile(r'^(?!constexpr|enum :)\w[^(\n]*[=;{]|^static [A-Z]', re.M)
RELEVANT_CODE = re.compile(r'Gabion__Saved|SAVED_(NEW|ADD)|\bsaved(->|\.\w)|^ +static |' +
                           STORES_RECORD.pattern, re.M)

NOT_RECORDED = 'passes through an upgrade, but is not in the ledger'
ADVICE = '''
A mount passes to a new process at an upgrade and after a crash. If the kernel, a shard or a program
relies on this state, add a field to proto/handover.proto, and save, record and load it.
Otherwise put the
reason after its name, as in `unsigned n_misses HINT;`. client/ledger/handover_marks.h lists them.
See "Adding state to the client" in CONTRIBUTING.md.'''


relative = functools.cache(os.path.relpath)


def path_of(cursor):
    file = cursor.location.file
    return relative(file.name) if file else ''


def key_of(declaration):
    """Identify a declaration in all translation units. Private structs may share a name."""
    return path_of(declaration), declaration.location.line, declaration.spelling


def marks_of(declaration):
    return {child.spelling for child in declaration.get_children()
            if child.kind == CursorKind.ANNOTATE_ATTR}


def innermost(type_):
    """Strip the typedefs, pointers and arrays."""
    type_ = type_.get_canonical()
    for inner in type_.get_pointee(), type_.get_array_element_type():
        if inner.kind != TypeKind.INVALID:
            return innermost(inner)
    return type_


def is_plumbing(member):
    inner = innermost(member.type)
    return (PLUMBING.fullmatch(member.type.spelling) or inner.kind == TypeKind.FUNCTIONPROTO or
            any(LIST_LINK.fullmatch(field.spelling) for field in inner.get_fields()))


def is_compound(member):
    """Whether a loader can fill it without assigning to it."""
    type_ = member.type.get_canonical()
    return type_.kind == TypeKind.RECORD or innermost(type_) != type_


def is_container(member):
    """Whether it only leads to structs, which have records of their own."""
    return innermost(member.type).kind == TypeKind.RECORD


def uses(cursor, is_read=False):
    """Yield each member or variable that the code names, and whether it only takes the value."""
    for child in cursor.get_children():
        kind = child.kind
        if kind in (CursorKind.MEMBER_REF_EXPR, CursorKind.MEMBER_REF, CursorKind.DECL_REF_EXPR):
            if child.referenced is not None:
                yield child.referenced, is_read and kind != CursorKind.MEMBER_REF
        # The conversion of an object to its value is an "unexposed" expression.
        passes_on = kind in (CursorKind.PAREN_EXPR, CursorKind.MEMBER_REF_EXPR)
        yield from uses(child, is_read if passes_on else kind == CursorKind.UNEXPOSED_EXPR)


def field_name(declaration):
    """Return "Message.field" for a field of proto/handover.proto, or else None."""
    if declaration.kind != CursorKind.FIELD_DECL or declaration.spelling == 'base':
        return None
    message = MESSAGE.search(declaration.semantic_parent.spelling)
    return message and f'{message[1]}.{declaration.spelling}'


class Program:
    def __init__(self, units):
        self.structs = {}  # by key
        self.variables = []
        self.saved = set()  # the keys of members
        self.loaded = set()
        self.fields_set = {}  # a function that sets each
        self.fields_read = set()
        self.savings = collections.defaultdict(set)  # by function: members, fields and callees
        storers = [name for unit in units for name in self.add_unit(unit)]
        self.recorded = self.reached_from(storers)  # the keys of members, and fields

    def add_unit(self, unit):
        """Yield the functions that store records."""
        lines = Path(unit.spelling).read_text().splitlines(keepends=True)
        for cursor in unit.cursor.get_children():
            if cursor.kind == CursorKind.VAR_DECL:
                self.add_variable(cursor)
            elif not cursor.is_definition():
                continue
            elif cursor.kind == CursorKind.STRUCT_DECL and path_of(cursor).startswith(FOLDERS):
                self.structs[key_of(cursor)] = cursor
            elif cursor.kind == CursorKind.FUNCTION_DECL and path_of(cursor) == unit.spelling:
                extent = cursor.extent
                code = ''.join(lines[extent.start.line - 1:extent.end.line])
                if RELEVANT_CODE.search(code):
                    self.add_function(cursor)
                if STORES_RECORD.search(code):
                    yield cursor.get_usr()

    def add_variable(self, variable):
        if (path_of(variable).startswith(FOLDERS) and variable.tls_kind.name == 'NONE' and
                not variable.type.get_canonical().is_const_qualified()):
            self.variables.append(variable)

    def add_function(self, function):
        used = list(uses(function))
        fields = [(field_name(target), is_read) for target, is_read in used]
        written = {name for name, is_read in fields if name and not is_read}
        read = {name for name, _ in fields if name} - written
        self.fields_set.update(dict.fromkeys(written, function))
        self.fields_read |= read
        savings = self.savings[function.get_usr()]
        savings |= written
        for target, is_read in used:
            if target.kind == CursorKind.FUNCTION_DECL:
                savings.add(target.get_usr())
            if target.kind == CursorKind.VAR_DECL and target.storage_class.name == 'STATIC':
                self.add_variable(target)
            if written and (is_read or is_compound(target)):
                self.saved.add(key_of(target))
                savings.add(key_of(target))
            elif read and not written and (not is_read or is_compound(target)):
                self.loaded.add(key_of(target))

    def reached_from(self, todo):
        found = set(todo)
        while todo:
            new = self.savings.get(todo.pop(), set()) - found
            found |= new
            todo += new
        return found

    def named(self, name):
        return [struct for key, struct in self.structs.items() if key[2] == name]

    def structs_in(self, member):
        """The project's structs that a member contains or points to."""
        inner = innermost(member.type)
        if inner.kind == TypeKind.ATOMIC:
            return [struct for name in re.findall(r'struct (\w+)', inner.spelling)
                    for struct in self.named(name)]
        if inner.kind != TypeKind.RECORD:
            return []
        struct = inner.get_declaration().get_definition()
        if struct is None:
            return self.named(inner.get_declaration().spelling)
        fields = list(struct.type.get_fields())
        if LIST_HEAD.fullmatch(fields[0].spelling):
            return self.structs_in(fields[0])
        return [struct] if path_of(struct).startswith(FOLDERS) else []

    def state(self):
        assert all(self.named(name) for name in ROOTS), 'a struct of ROOTS has been renamed'
        found = {}
        todo = self.variables + [
            struct for struct in self.structs.values() if struct.spelling in ROOTS or
            any(field.type.spelling in ANCHORS for field in struct.type.get_fields())]
        while todo:
            cursor = todo.pop()
            if cursor.kind in (CursorKind.STRUCT_DECL, CursorKind.UNION_DECL):
                todo += [] if STATELESS.fullmatch(cursor.spelling) else cursor.type.get_fields()
            elif key_of(cursor) not in found and not is_plumbing(cursor):
                found[key_of(cursor)] = cursor
                todo += [struct for struct in self.structs_in(cursor)
                         if not (marks_of(cursor) and path_of(struct).startswith(API))]
        return [found[key] for key in sorted(found)]

    def fault_of_field(self, field):
        if not any(name.endswith(field) for name in self.fields_read):
            return f'names the field {field[1:]}, which is not loaded'
        is_recorded = any(name.endswith(field) for name in self.recorded & self.fields_set.keys())
        return None if is_recorded else NOT_RECORDED

    def fault_of_member(self, member):
        key = key_of(member)
        if key not in self.saved:
            return 'is loaded, but not saved' if key in self.loaded else 'is lost in a handover'
        if key not in self.loaded:
            return 'is saved, but not loaded'
        return None if key in self.recorded else NOT_RECORDED

    def fault_of(self, member):
        marks = marks_of(member)
        is_excused = 'recovered' in marks
        mark = min(marks - {'recovered'}, default='')
        if mark and not mark.startswith('.'):
            return None
        fault = self.fault_of_field(mark) if mark else self.fault_of_member(member)
        if fault == NOT_RECORDED and is_container(member):
            return None
        if is_excused and not fault:
            return 'is in the ledger, and needs no RECOVERED'
        return None if is_excused and fault == NOT_RECORDED else fault

    def faults(self):
        """Yield the place and the description of each."""
        for member in self.state():
            fault = self.fault_of(member)
            if fault:
                is_member = member.kind == CursorKind.FIELD_DECL
                owner = f'{member.semantic_parent.spelling}.' if is_member else ''
                yield member, f'{owner}{member.spelling} {fault}'
        for struct in filter(marks_of, self.structs.values()):
            yield struct, f'{struct.spelling} has a mark, but only members can have one'
        for name in sorted(self.fields_set.keys() - self.fields_read):
            yield self.fields_set[name], f'{name} is saved, but not loaded'


def sources(pattern):
    return [path for folder in FOLDERS for path in sorted(Path(folder).rglob(pattern))]


def parse(index, path, *choices_of_flags):
    has_code = RELEVANT_CODE.search(path.read_text())
    for flags in choices_of_flags:
        unit = index.parse(str(path), flags,
                           options=0 if has_code else TranslationUnit.PARSE_SKIP_FUNCTION_BODIES)
        errors = [str(each) for each in unit.diagnostics if each.severity >= Diagnostic.Error]
        if not errors:
            return unit
    sys.exit('\n'.join(errors))


def parse_all(build, scratch):
    """Yield one translation unit with all headers, and one for each relevant source file."""
    index = Index.create(excludeDecls=True)
    flags = ['-std=c23', '-D_GNU_SOURCE', '-D_FILE_OFFSET_BITS=64', '-DGABION_VERSION=""',
             '-DFUSE_USE_VERSION=312', '-DHANDOVER_MARK(text)=__attribute__((annotate(text)))',
             '-I.', f'-I{build}',
             *subprocess.check_output(['pkg-config', '--cflags', 'fuse3'], text=True).split()]
    headers = Path(scratch, 'all.h')
    headers.write_text(''.join(f'#include "{path}"\n' for path in sources('*.h')))
    unit = parse(index, headers, flags)
    unit.save(f'{headers}.pch')
    yield unit
    for path in sources('*.c'):
        if RELEVANT_FILE.search(path.read_text()) or RELEVANT_CODE.search(path.read_text()):
            # A private name may clash with a header that the file does not include.
            yield parse(index, path, flags + ['-include-pch', f'{headers}.pch'], flags)


def main():
    build = os.path.abspath(sys.argv[1])
    os.chdir(Path(__file__).resolve().parents[3])
    with tempfile.TemporaryDirectory() as scratch:
        program = Program(parse_all(build, scratch))
        faults = [f'{path_of(at)}:{at.location.line}: {text}' for at, text in program.faults()]
        if faults:
            sys.exit('\n'.join(faults + [ADVICE]))


if __name__ == '__main__':
    main()
