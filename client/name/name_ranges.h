/* Disjoint ranges of a directory's names, each with a Bloom filter of the names
 * in it. Not thread-safe. */
#pragma once

#include "cluster/validate/validate.h"

#include "client/ledger/handover_marks.h"

/* The names in [first, end), in byte order. An empty bound is no limit. */
struct name_bounds {
    char first[NAME_LENGTH_MAX + 1];
    char end[NAME_LENGTH_MAX + 1];
};

/* All zeros is the empty set. */
struct name_ranges {
    struct name_range **items CACHED; /* owned, ascending */
    size_t n CACHED;
    size_t latest_index CACHED; /* where the last range was added */
    size_t size CACHED;         /* of all memory */
};

void name_ranges_clear(struct name_ranges *ranges);

/* Whether the name is in a range, and not in its filter. */
bool name_ranges_lack(const struct name_ranges *ranges, const char *name);

/* Get the widest bounds around the name that overlap no range. Returns false if
 * the name is in a range. */
bool name_ranges_find_hole(const struct name_ranges *ranges,
                           const char *name,
                           struct name_bounds *ret_hole);

/* Add the range of a Lookup that has not found the name, as far as it is in the
 * name's hole. Does nothing when out of memory. */
void name_ranges_learn(struct name_ranges *ranges,
                       const char *name,
                       const Gabion__AttrReply *reply);

/* Make room for another range, usually by dropping the one that was added last.
 */
void name_ranges_drop_one(struct name_ranges *ranges);

/* Make name_ranges_lack() false for the name. A range whose filter is full is
 * dropped, so the rate of errors stays low while the directory grows. */
void name_ranges_add_name(struct name_ranges *ranges, const char *name);
