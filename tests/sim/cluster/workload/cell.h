/* The model divides the filesystem into *cells*: one directory entry, one
 * attribute, one record of a file. A cell holds a number, at first 0, and each
 * change adds a *version* to the cells that it sets.
 *
 * A call may find any version that had begun before the call ended, unless a
 * version that certainly follows it had taken effect before the call began. If
 * only one version explains a result, the model learns that it has taken effect
 * and was still current, which constrains later calls. Most values are unique,
 * so this comes close to a test for linearizability, without a search. */
#pragma once

#include "tests/sim/cluster/workload/call.h"
#include "tests/sim/cluster/workload/values.h"

struct cell {
    char *name;             /* owned: for messages */
    bool is_entry;          /* of a directory */
    struct version *newest; /* owned */
};

struct version {
    struct cell *cell;    /* borrowed */
    struct call *call;    /* borrowed; NULL: the initial 0 */
    struct values values; /* it has one of these */
    struct cell *source;  /* borrowed: it has what the call finds there */
    bool is_optional;     /* it may have no effect even if the call succeeds */
    bool is_side_effect;  /* of a write: the mtime */

    /* Only cell.c changes the rest. */
    struct values replaced;    /* after cell_replace() */
    struct version *successor; /* borrowed: it has replaced just this one */
    int64_t confirmed_ns;      /* another client had seen it by then */
    int64_t current_ns;        /* it was current then, or later */
    int64_t dead_ns;           /* no call that begins later can find it */
    uint64_t visit;
    struct version *older; /* owned */
};

/* Takes `name`. */
void cell_init(struct cell *cell, char *name);

/* Announce a change, before its system call. */
struct version *cell_set(struct cell *cell, struct call *call, uint32_t value);

/* The same for a value that comes from `source`, and is among `values`. Once
 * the call has succeeded, cell_resolve() determines what that can have been. */
struct version *cell_copy(struct cell *cell,
                          struct call *call,
                          struct cell *source,
                          struct values values);
void cell_resolve(struct version *version);

/* The call has left this cell alone. */
void cell_withdraw(struct version *version);

/* What the call can have found, not counting its own changes. */
struct values cell_possible(struct cell *cell, struct call *call);

/* Whether a change may have taken effect during the call. */
bool cell_may_change(const struct cell *cell, const struct call *call);

/* The call has found this value, or one of these. Fails the run if it cannot.
 */
void cell_expect(struct cell *cell, struct call *call, uint32_t value);
void cell_expect_any(struct cell *cell,
                     struct call *call,
                     struct values values);

/* The successful call has atomically replaced one of `values` by `version`. */
void cell_replace(struct version *version, struct values values);

/* Whether the version has replaced `value`, or may yet do so. */
bool cell_may_replace(struct version *version, uint32_t value);

/* End the run, and print the cell's history. */
[[noreturn]] void cell_fail(const char *check,
                            struct cell *cell,
                            struct call *call,
                            struct values found);
