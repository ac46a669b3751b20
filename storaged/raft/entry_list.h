/* A Raft group's in-memory log: entries first..last without gaps. For one
 * thread. */
#pragma once

#include "storaged/raft/log/raft_types.h"

struct entry_list {
    struct log_entry *entries; /* owned, capacity */
    size_t capacity;
    size_t n;
    uint64_t first;    /* index of the first entry; if empty, of the next one */
    uint64_t bytes;    /* total size of the entries' data */
    uint64_t memory;   /* that the data occupies which has not been released */
    uint64_t released; /* no entry above this has been released */
};

/* An empty list whose first entry will be `first`. */
void entry_list_init(struct entry_list *list, uint64_t first);
void entry_list_close(struct entry_list *list);

/* Index of the last entry; first - 1 when there is none. */
uint64_t entry_list_last(const struct entry_list *list);

/* Return the entry at `index`, or NULL if it is not in the list. The later
 * entries follow it contiguously. Borrowed until the list changes. */
const struct log_entry *entry_list_get(const struct entry_list *list,
                                       uint64_t index);

/* Return the term of the entry at `index`, or 0 if it is not in the list. */
uint64_t entry_list_term(const struct entry_list *list, uint64_t index);

/* Append a copy of `entry`, whose index must follow the last one. On success
 * the list takes over the reference to its data. An entry without data has its
 * size set, and counts as released. Errors: -ENOMEM */
MUST_CHECK int entry_list_append(struct entry_list *list,
                                 const struct log_entry *entry);

/* Free the data of the entry after `released`, which must be in the list.
 * Membership changes keep theirs. */
void entry_list_release(struct entry_list *list);

/* Drop entries >= index. */
void entry_list_truncate(struct entry_list *list, uint64_t index);

/* Drop entries <= index, which may be beyond the last entry. */
void entry_list_drop_to(struct entry_list *list, uint64_t index);

/* Drop all entries. The next entry will have index `first`. */
void entry_list_restart(struct entry_list *list, uint64_t first);

/* The newest entry of kind ENTRY_CHANGE at or below `index`, or NULL. */
const struct log_entry *entry_list_change(const struct entry_list *list,
                                          uint64_t index);
