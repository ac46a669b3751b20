/* Groups the removals of each process, so that the trash can undo one `rm -r`
 * as a whole: see Unlink.series_ns. A *series* ends when its process creates or
 * renames a file, or removes nothing for a minute. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "client/ledger/ledger.h"

constexpr unsigned REMOVAL_SERIES_SLOTS = 256;

/* Zero it. The tables are indexed by the low bits of an id. A collision or a
 * race splits a series, or joins two that run at the same time. */
struct removal_series {
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    _Atomic uint64_t
        threads[REMOVAL_SERIES_SLOTS] REBUILT; /* thread << 32 | process */
    _Atomic uint32_t programs[REMOVAL_SERIES_SLOTS]; /* of those threads */
    struct removal_series_slot {
        _Atomic pid_t process; /* 0: none */
        _Atomic pid_t thread;  /* of the last removal */
        _Atomic int64_t series, last_ns;
        _Atomic int64_t recorded_ns REBUILT; /* last_ns in the ledger */
    } slots[REMOVAL_SERIES_SLOTS];
};

/* Note a removal by `thread`, and return its series (trash_series.h).
 * Returns 0 if `thread` is 0, which stands for an unknown one. */
int64_t removal_series_extend(struct removal_series *series,
                              pid_t thread,
                              int64_t now_ns);

/* End the series, if any, to which `thread` has added. */
void removal_series_end(struct removal_series *series, pid_t thread);

/* See client/api/fs_handover.h. */
void removal_series_save(struct removal_series *series,
                         struct arena *arena,
                         Gabion__SavedMount *saved);
void removal_series_load(struct removal_series *series,
                         const Gabion__SavedRemovals *saved);
