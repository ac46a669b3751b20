/* Inodes of a shard, as database rows and as protocol attributes.
 *
 * The writer keeps recently used inodes in a write-through cache, so that the
 * parent of a thousand creates is read once. */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#include "common/err.h"
#include "common/file_flags.h"
#include "proto/metadata.pb-c.h"

struct meta_db;
struct sqlite3_stmt;

/* Columns of an inode row, in the order of struct meta_inode. From
 * FEATURE_LEVEL_GRANTS on, those of its change marks follow. */
#define META_INODE_COLUMNS                                                 \
    "ino, mode, nlink, uid, gid, rdev, size, allocated, atime, mtime, "    \
    "ctime, data_version, n_xattrs, parent, next_cookie, orphan, policy, " \
    "lease"
constexpr int META_INODE_N_COLUMNS = 18;
constexpr int META_INODE_N_MARK_COLUMNS = 6;

/* After the marks come `born` and, from FEATURE_LEVEL_COHERENCE on, `birth`. */
constexpr int META_INODE_BIRTH_COLUMN =
    META_INODE_N_COLUMNS + META_INODE_N_MARK_COLUMNS + 1;

/* From FEATURE_LEVEL_NARROW on, those of meta_prealloc.h are the last. */
constexpr int META_INODE_UNWRITTEN_COLUMN = META_INODE_BIRTH_COLUMN + 1;
constexpr int META_INODE_PREALLOCATED_COLUMN = META_INODE_BIRTH_COLUMN + 2;

/* Level 7. */
constexpr int META_INODE_RESERVED_COLUMN = META_INODE_BIRTH_COLUMN + 3;

/* From the first preallocated byte of a file to the end of the last. */
struct meta_prealloc_span {
    uint64_t from;
    uint64_t to;   /* 0: nothing is preallocated */
    bool has_gaps; /* some bytes in between are not */
};

/* The last change of one kind that a client has made to an inode; all 0 if none
 * is recorded. See storaged/meta/apply/apply_late.c. */
struct meta_change_mark {
    uint64_t version; /* that the change has left */
    uint64_t writer;  /* Op.writer */
    uint64_t before;  /* the version of the last change by any other writer */
};

/* The version of the last change by another writer than this one, or 0. */
static inline uint64_t meta_inode_foreign_version(
    const struct meta_change_mark *mark,
    uint64_t writer)
{
    return mark->writer == writer ? mark->before : mark->version;
}

/* Flags of an inode: see meta_retention.h. They are stored above the 32 bits of
 * the column `mode`, so other inodes pay nothing for them. */
enum : unsigned {
    META_INODE_RETAINED = 1,      /* a retained file or a pinned directory */
    META_INODE_HAS_RETENTION = 2, /* has a row in the table `retention` */
    META_INODE_LOOSE = 4,         /* the directory's pin is loose */
    META_INODE_COPIED = 8,        /* Retention.is_copy */
};
/* The number of a directory's latest loose pin or, from feature level 5, of a
 * file's latest SetRetention. */
constexpr int META_INODE_PIN_SHIFT = 16;
constexpr unsigned META_INODE_PIN_MAX = 0x7fff;

/* See PinChange. A retired inode has both flags. */
constexpr unsigned META_INODE_SEALED = 0x100;
constexpr unsigned META_INODE_RETIRED = 0x200;
constexpr unsigned META_INODE_SEALS = META_INODE_SEALED | META_INODE_RETIRED;

/* The writer of `last_set` has removed the last name with a late op. */
constexpr unsigned META_INODE_REMOVED_LATE = 0x400;

/* Attr.replaced */
constexpr int META_INODE_REPLACED_SHIFT = 11;
constexpr unsigned META_INODE_REPLACED = 3u << META_INODE_REPLACED_SHIFT;

/* Further flags: see storaged/meta/usage/rows/parents.h. */
/* `parent` is exact, and usage includes it. */
constexpr unsigned META_INODE_COUNTED = 0x10;

/* One name has no row in the table `link`. */
constexpr unsigned META_INODE_IMPLIED = 0x20;

struct meta_inode {
    uint64_t ino;
    uint32_t mode;  /* type and permissions */
    uint32_t nlink; /* directories: 2 + subdirectories */
    uint32_t uid;
    uint32_t gid;
    union {                 /* the column `rdev` */
        uint64_t rdev;      /* of device files */
        int64_t arrived_ns; /* of files and directories: see Attr */
    };
    uint64_t size;      /* bytes; directories: entries */
    uint64_t allocated; /* bytes covered by extents */
    uint64_t unwritten; /* see meta_prealloc.h, also for the next two */
    uint64_t reserved;
    struct meta_prealloc_span preallocated;
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t ctime_ns;
    int64_t birth_ns;      /* 0: unknown */
    uint64_t data_version; /* grows with each change of the data */
    uint32_t n_xattrs;     /* rows of xattr, ACLs included */
    uint32_t xattr_usage;  /* see Attr; above the 32 bits of that column */
    /* Directories: the parent directory; 0: removed. Other inodes: with
     * META_INODE_COUNTED, a directory that has one of their names; otherwise a
     * hint for the packer, or 0. */
    uint64_t parent;
    union {
        uint64_t next_cookie; /* directories: of the next new entry */
        uint64_t counts_in;   /* other inodes: see parents.h */
    };
    uint64_t orphan; /* number of the orphan row; 0: none */
    /* Policy (common/object/policy.h) for new data and for inodes created in
     * this directory; 0: the cluster's default. */
    uint32_t policy;
    uint32_t flags;      /* META_INODE_* */
    uint32_t file_flags; /* FILE_FLAG_*; bits 16 to 31 of the column `mode` */
    /* Not a column: meta_inode_get() derives it from inode_extra, from
     * FEATURE_LEVEL_SHARED_OBJECTS on. */
    bool has_annotation;
    uint64_t lease; /* directories: session holding the lease; 0: none */
    struct meta_change_mark last_write; /* of the data, in data versions */
    struct meta_change_mark last_set;   /* of attributes or xattrs */
};

/* All functions can fail with the errors of SQLite, in addition to those
 * listed. */

/* Errors: -ENOENT */
MUST_CHECK int meta_inode_get(struct meta_db *db,
                              uint64_t ino,
                              struct meta_inode *ret_inode);

/* Errors: -EEXIST the number is in use; nothing has changed then. */
MUST_CHECK int meta_inode_insert(struct meta_db *db,
                                 const struct meta_inode *inode);

/* Write all fields except the birth time, the preallocated ranges and the
 * lease, which have functions of their own. */
MUST_CHECK int meta_inode_put(struct meta_db *db,
                              const struct meta_inode *inode);
MUST_CHECK int meta_inode_lease(struct meta_db *db,
                                struct meta_inode *inode,
                                uint64_t session);
MUST_CHECK int meta_inode_delete(struct meta_db *db, uint64_t ino);

/* Change the birth time, if the level has one. The caller writes the inode. */
MUST_CHECK int meta_inode_set_birth(struct meta_db *db,
                                    struct meta_inode *inode,
                                    int64_t birth_ns);

/* What a new inode records of its birth time: 0 if the level has none. */
int64_t meta_inode_birth(const struct meta_db *db, int64_t birth_ns);

/* Write an inode of which only the atime has changed. Snapshots ignore that. */
MUST_CHECK int meta_inode_put_atime(struct meta_db *db,
                                    const struct meta_inode *inode);

/* Write only `parent` and new flags, as a change that clients cannot see. */
MUST_CHECK int meta_inode_put_parent(struct meta_db *db,
                                     const struct meta_inode *inode);

/* Write an existing inode with nlink 0 as a new orphan. */
MUST_CHECK int meta_inode_make_orphan(struct meta_db *db,
                                      struct meta_inode *inode);

/* Set the times of an existing inode that gets another name, and end its
 * Attr.replaced. The caller writes the inode. */
void meta_inode_note_arrival(const struct meta_db *db,
                             struct meta_inode *inode,
                             int64_t now_ns);

/* Set `has_annotation` in the inode and in its cached copy. */
void meta_inode_note_annotation(struct meta_db *db,
                                struct meta_inode *inode,
                                bool has_annotation);

/* Invalidate the cache after a rollback. */
void meta_inode_cache_clear(struct meta_db *db);

/* Between these calls, meta_inode_put() writes only the first and the last
 * state of a directory, so SQL must not read the rows of directories. Either
 * call may be repeated. */
void meta_inode_begin_merge(struct meta_db *db);
MUST_CHECK int meta_inode_end_merge(struct meta_db *db);

/* End a merge without writing, because the transaction has failed. */
void meta_inode_abort_merge(struct meta_db *db);

/* Read a row whose columns from `first` to its end are `inode.*`. */
void meta_inode_from_row(struct sqlite3_stmt *row,
                         int first,
                         struct meta_inode *ret_inode);

/* A new attribute message, to be freed with its parent message. NULL when out
 * of memory. */
MUST_CHECK Gabion__Attr *meta_inode_attr(const struct meta_inode *inode);

static inline bool meta_inode_is_directory(const struct meta_inode *inode)
{
    return S_ISDIR(inode->mode);
}

/* The directory towards whose usage a counted inode counts. */
static inline uint64_t meta_inode_place(const struct meta_inode *inode)
{
    return !meta_inode_is_directory(inode) && inode->counts_in > 1
               ? inode->counts_in
               : inode->parent;
}

static inline bool meta_inode_has_arrival(const struct meta_inode *inode)
{
    return S_ISREG(inode->mode) || S_ISDIR(inode->mode);
}

/* The number of the directory's pin if that is loose, and otherwise 0. */
static inline uint32_t meta_inode_loose_pin(const struct meta_inode *inode)
{
    return (inode->flags & META_INODE_LOOSE) != 0
               ? inode->flags >> META_INODE_PIN_SHIFT
               : 0;
}

static inline bool meta_inode_is_sealed(const struct meta_inode *inode)
{
    return (inode->flags & META_INODE_SEALED) != 0;
}

/* Whether the inode is sealed, and not yet retired. */
static inline bool meta_inode_must_stay(const struct meta_inode *inode)
{
    return (inode->flags & META_INODE_SEALS) == META_INODE_SEALED;
}

static inline bool meta_inode_is_retained(const struct meta_inode *inode)
{
    return (inode->flags & META_INODE_RETAINED) != 0;
}

static inline bool meta_inode_is_retained_file(const struct meta_inode *inode)
{
    return meta_inode_is_retained(inode) && !meta_inode_is_directory(inode);
}
