/* Divides the entries of a tree into *removals*, such as one `rm -r`, and
 * chooses those that existed just before one. docs/design/trash.md has the
 * rules. Pure. */
#pragma once

#include "common/memory/arena.h"
#include "proto/metadata.pb-c.h"

enum trash_role {
    TRASH_PLAIN,   /* only these begin or prolong a removal */
    TRASH_PARENT,  /* a directory that returns only for its contents */
    TRASH_LOCK,    /* NAME.lock, removed soon after it was written */
    TRASH_JOURNAL, /* belongs to a database, and returns only with it */
};

enum trash_verdict {
    TRASH_STAYS,
    TRASH_RETURNS,
    /* The file returns as a noncurrent S3 version, and never by this name. */
    TRASH_OBSOLETE,
};

/* The caller zeroes it, and sets the members up to `role`. */
struct trash_candidate {
    Gabion__TrashEntry *entry; /* borrowed */
    const char *path;          /* borrowed */
    bool is_taken;             /* the path exists */
    bool has_live_database;    /* see trash_database_path() */
    enum trash_role role;      /* TRASH_PLAIN or TRASH_PARENT at first */
    enum trash_verdict verdict;
    uint64_t database; /* the inode with which a journal returns */
};

struct trash_tree {
    struct arena *arena;                /* borrowed */
    const char *top;                    /* borrowed: the path that was named */
    struct trash_candidate *candidates; /* borrowed */
    size_t n;
};

/* From the first to the last entry of a removal. */
struct trash_period {
    int64_t first_ns, last_ns;
};

/* Sort the candidates by path and then the newest first, and assign roles. The
 * two functions below need this. */
void trash_moment_prepare(struct trash_tree *tree);

/* Find the latest removal that has left a name vacant. If there is none, return
 * false and the latest of all, or an empty period. */
bool trash_moment_find(const struct trash_tree *tree,
                       struct trash_period *ret_period);

/* Set the verdicts. Several directories of one path may return. */
void trash_moment_choose(struct trash_tree *tree, struct trash_period period);

/* If SQLite could have named `path` after a database, the path of that. */
const char *trash_database_path(struct arena *arena, const char *path);

/* When the series of the entry began, or else when it was removed. */
int64_t trash_began_ns(const Gabion__TrashEntry *entry);

/* A time at which the file existed. Inodes do not record their birth. */
int64_t trash_earliest_ns(const Gabion__Attr *attr);
