/* The model's files and directories, which last until the run ends. Each is
 * created with its own group id, its *tag*. A program therefore recognizes it
 * even if the call that creates it has failed or not yet returned. */
#pragma once

#include <sys/stat.h>

#include "tests/sim/cluster/workload/cell.h"

/* A regular file consists of records of one size. */
constexpr unsigned RECORDS_MAX = 12;

enum attribute {
    ATTRIBUTE_MODE, /* the bits that differ from INITIAL_MODE */
    ATTRIBUTE_OWNER,
    ATTRIBUTE_MTIME, /* seconds; 0: from a clock */
    ATTRIBUTE_XATTR, /* the stamp of the value; 0: none */
    ATTRIBUTE_OTHER_XATTR,
    ATTRIBUTE_FLAGS, /* of chattr(1) */
    N_ATTRIBUTES,
};

constexpr unsigned INITIAL_MODE = 0755;

struct entry {
    char *name;         /* owned */
    struct cell cell;   /* the tag; 0: the name does not exist */
    struct entry *next; /* owned */
};

struct inode {
    uint32_t tag;
    mode_t type;
    ino_t ino;             /* 0: not known yet */
    struct call *creation; /* borrowed */
    int64_t birth_ns;      /* as statx(2) has shown it; 0: not known yet */
    bool is_draft;         /* it was created by O_TMPFILE */
    struct call
        *naming;      /* borrowed: a draft's first successful link, or NULL */
    bool is_in_tree;  /* it is a top directory, or below one */
    bool is_private;  /* it was created under a private name */
    bool is_new;      /* its creator has not closed it */
    bool was_locked;  /* a program has asked for a lock on it */
    unsigned n_links; /* calls of link(2) that have begun */
    int64_t named_ns; /* a call that began then has found it under a name */
    /* After it had a name at this time, this mount has written and synced it.
     */
    int64_t needed_ns;
    const struct mount *needed_by; /* borrowed */
    int64_t synced_ns;             /* when its last successful fsync began */
    const struct mount *synced_by; /* borrowed */
    /* It must survive a conflict, if only under another name. */
    bool is_promised;
    struct cell attributes[N_ATTRIBUTES];

    struct entry *entries; /* owned: all names that were ever used */

    size_t record_size;
    struct cell records[RECORDS_MAX]; /* the stamp */
    struct cell reaches[RECORDS_MAX]; /* 1: the record begins before the end */
};

struct inode *inode_new(mode_t type, struct rng *rng);

/* Tags are 1 to inodes_count(). Returns NULL for any other. */
struct inode *inode_get(uint32_t tag);
uint32_t inodes_count(void);

/* NULL if the number is not known yet. */
struct inode *inode_by_number(ino_t ino);

/* The inode that `call` has found. Checks its type and number. */
struct inode *inode_identify(const struct call *call, const struct stat *stat);

struct cell *inode_entry(struct inode *directory, const char *name);

/* The version takes a name from the inode that it replaces. */
void inodes_note_removal(struct version *version);

/* Whether a call may remove a name of it. One that had returned by `since_ns`
 * counts only if `needed_by` has made it. */
bool inode_may_be_removed(const struct inode *inode, int64_t since_ns);

/* Whether another mount than `writer` may have removed it with a change that
 * it sent after its session had expired. */
bool inode_may_be_removed_late(const struct inode *inode,
                               const struct mount *writer);

/* The call that has given it its first name, or NULL. */
struct call *inode_naming(const struct inode *inode);

void inode_note_name(struct inode *inode, const struct call *call);

/* Whether `rc` may mean that the inode was removed, or its creation lost. */
bool inode_may_be_gone(const struct inode *inode, int rc);
