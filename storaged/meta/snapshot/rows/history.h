/* Keeps the old versions of a shard's rows for its snapshots.
 *
 * A shard is in an *epoch*, and snapshot S is its state at the end of epoch S.
 * A live row records the epoch in which it was `born`. Before a row that a
 * snapshot sees is changed or deleted, it is copied to a table old_*, with the
 * epoch in which it `died`.
 *
 *   H1 In the realms that it covers, S sees the live rows with born <= S and
 *      the old rows with born <= S < died, but no inode without a name.
 *   H2 The versions of one key, or of one byte of a file, share no epoch.
 *   H3 Old extents count in the live bytes of their objects.
 *   H4 Moving bytes to another place changes neither `born` nor `died`.
 *   H5 Unless pruning is pending, a listed snapshot sees each old row.
 *   H6 The first inline bytes of a freed file stay *in place*: in inline_data,
 *      which then has no other row of that inode number. They belong to the one
 *      old inline extent of that number without `data`.
 *
 * The functions are for the shard's writer. In epoch 0 they run no statement,
 * so they work at any feature level. All can fail with the errors of SQLite. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "common/object_id.h"
#include "storaged/meta/snapshot/rows/history_tables.h"
#include "storaged/sql/meta_sql.h"

constexpr unsigned HISTORY_REALMS_CACHED = 16;
constexpr unsigned HISTORY_INODES_CACHED = 128;

/* Initialize with only `sql`. Any thread may read the atomic members. */
struct history {
    struct meta_sql *sql; /* borrowed: the writer */
    _Atomic uint64_t epoch;
    atomic_bool has_snapshots;
    bool has_births; /* inodes have the column `birth` */
    /* Recent results of history_is_seen(). */
    struct history_bound {
        uint32_t realm;
        uint64_t died;   /* 0: this entry is unused */
        uint64_t newest; /* snapshot of the realm before `died`; 0: none */
    } bounds[HISTORY_REALMS_CACHED];
    /* Inodes whose row needs no further copy in this epoch. */
    uint64_t copied[HISTORY_INODES_CACHED];
    /* For each table, a row that old_run is known to have. */
    struct history_run {
        int64_t died; /* 0: none */
        int64_t first;
    } runs[HISTORY_TABLES];
    int64_t size_change; /* of all old extents, since history_flush() */
};

/* The key of a live row. A table uses the members that it has. */
struct history_key {
    uint64_t ino;
    uint64_t number;
    const ProtobufCBinaryData *name; /* borrowed */
};

/* A range of a file's bytes, and the place where they are stored. */
struct history_range {
    uint64_t ino;
    uint64_t offset;
    uint64_t length;
    struct object_id object; /* session 0: inline */
    uint64_t object_offset;
};

/* Read the state from the database. `has_tables`: it has migrated to
 * FEATURE_LEVEL_HISTORY. */
MUST_CHECK int history_load(struct history *history, bool has_tables);

/* Write what is only in memory. Call this before each commit. */
MUST_CHECK int history_flush(struct history *history);

/* Record the runs of the rows that the last statement has added to old_T. */
MUST_CHECK int history_note_added(struct history *history,
                                  enum history_table table,
                                  uint64_t died);

/* Whether a snapshot sees a row of the inode with these epochs. */
MUST_CHECK int history_is_seen(struct history *history,
                               uint64_t ino,
                               uint64_t born,
                               uint64_t died,
                               bool *ret_is_seen);

/* Copy a live row if it exists and a snapshot sees it. The caller then deletes
 * the row, or writes it with the current epoch. For HISTORY_XATTR, a key
 * without a name means all rows of the inode. Not for extents and entries. */
MUST_CHECK int history_keep(struct history *history,
                            enum history_table table,
                            const struct history_key *key);

/* Save history_keep() the search for an inode that has just been inserted. */
void history_note_new_inode(struct history *history, uint64_t ino);

/* The epoch in which an extent dies that the file loses now. For a file without
 * a name, that is the epoch in which it lost the last one, so later snapshots
 * do not keep its data. */
MUST_CHECK int history_extent_death(struct history *history,
                                    uint64_t ino,
                                    uint64_t *ret_died);

/* Copy `part` of the live extent that begins at `start`. */
MUST_CHECK int history_keep_extent(struct history *history,
                                   uint64_t start,
                                   const struct history_range *part,
                                   uint64_t born,
                                   uint64_t died);

/* Keep an extent without copying bytes: one on an object, or one whose row the
 * caller leaves in inline_data (H6). */
MUST_CHECK int history_keep_reference(struct history *history,
                                      const struct history_range *range,
                                      uint64_t born,
                                      uint64_t died);

/* Move bytes that are in place (H6) into their old extent. Call this before a
 * file gets an inline extent or one at offset 0, because clients choose inode
 * numbers and may use one again. */
MUST_CHECK int history_vacate(struct history *history, uint64_t ino);

/* Delete the bytes that were in place (H6). */
MUST_CHECK int history_delete_in_place(struct history *history, uint64_t ino);

/* Point a range within one old extent, or a whole inline one, at a copy of its
 * bytes. The caller adjusts the live bytes of both objects. Errors: -ENOENT no
 * such extent has the bytes in the place given by `from` */
MUST_CHECK int history_move_extent(struct history *history,
                                   const struct history_range *from,
                                   uint64_t died,
                                   const struct object_id *object,
                                   uint64_t object_offset);

/* Store the bytes of a whole old extent in its row. The caller adjusts the live
 * bytes of its former object. Errors: -EBADMSG there is no such extent */
MUST_CHECK int history_inline_extent(struct history *history,
                                     const struct history_range *place,
                                     uint64_t died,
                                     const uint8_t *data);
