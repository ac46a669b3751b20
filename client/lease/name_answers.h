/* The latest answers of shards about names in leased directories that are known
 * only in part (leased_dirs.h). An answer stays true for as long as the lease,
 * except for the changes that the mount makes itself. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/validate.h"

/* A name is needed from its lookup until the change that follows, so a few
 * suffice. */
#define NAME_ANSWERS 32u

/* The inode that a name refers to. */
struct leased_name {
    uint64_t ino;
    uint32_t type; /* S_IFMT bits */
};

struct name_answer {
    uint64_t lease;          /* identifies the directory's lease; 0: unused */
    struct leased_name what; /* inode 0: the name does not exist */
    char name[NAME_LENGTH_MAX + 1];
    /* No name exists between `name` and this one, in byte order. It equals
     * `name` if that is not known, and is empty if no name follows. */
    char next[NAME_LENGTH_MAX + 1];
};

/* A zeroed struct is empty. */
struct name_answers {
    struct name_answer items[NAME_ANSWERS];
    size_t n_added;
};

/* Add an answer in place of the oldest. */
void name_answers_add(struct name_answers *answers,
                      const struct name_answer *answer);

/* Errors: -ENOENT no such name; -EREMOTE no answer covers the name */
MUST_CHECK int name_answers_find(const struct name_answers *answers,
                                 uint64_t lease,
                                 const char *name,
                                 struct leased_name *ret_what);

/* Record that the mount has removed the name. */
void name_answers_remove(struct name_answers *answers,
                         uint64_t lease,
                         const char *name);
