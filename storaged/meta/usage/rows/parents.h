/* Keeps the record that each inode has of its names, from FEATURE_LEVEL_USAGE.
 *
 * P1. If an inode has a name and META_INODE_COUNTED, one of its names is in
 *     `parent`. The inode counts towards that directory only, except for P5.
 * P2. Each row of `link` is a name of its inode, which is not a directory.
 * P3. With META_INODE_IMPLIED, exactly one name has no row, and it is in
 *     `parent`. A file that has never had a hard link thus needs no row.
 * P4. Any other name of a file without a row is older than the feature level,
 *     and the conversion (name_pass.h) has not reached it.
 * P5. A file whose `counts_in` is above 1 counts towards that directory
 * instead, and has a row for a name in it.
 *
 * All functions may fail with the errors of SQLite. */
#pragma once

#include "storaged/meta/db/meta_inode.h"

struct meta_sql;

/* A directory entry. With a `parent` of 0, the functions ignore it. */
struct entry_name {
    uint64_t parent;
    const ProtobufCBinaryData *name; /* borrowed; unused for a directory */
};

/* Record that the inode has gained, lost or changed a name. The caller has
 * updated `nlink`, and writes the inode afterwards. */
MUST_CHECK int parents_add(struct meta_db *db,
                           struct meta_inode *inode,
                           uint64_t parent,
                           const ProtobufCBinaryData *name);
MUST_CHECK int parents_drop(struct meta_db *db,
                            struct meta_inode *inode,
                            uint64_t parent,
                            const ProtobufCBinaryData *name);
MUST_CHECK int parents_move(struct meta_db *db,
                            struct meta_inode *inode,
                            struct entry_name from,
                            struct entry_name to);

/* Apply SetAttr.counts_in. The caller writes the inode afterwards. */
MUST_CHECK int parents_count_in(struct meta_db *db,
                                struct meta_inode *inode,
                                uint64_t directory);

/* The steps of the conversion, for an inode that the shard serves. An offer
 * lasts until it is withdrawn or adopted, or the name is removed.
 * parents_adopt() records the name if its offer has lasted. */
MUST_CHECK int parents_offer(struct meta_db *db, const Gabion__FoundName *name);
MUST_CHECK int parents_withdraw(struct meta_db *db,
                                const Gabion__FoundName *name);
MUST_CHECK int parents_adopt(struct meta_db *db, const Gabion__FoundName *name);

/* Begin the conversion again, for entries that arrive from another shard. */
MUST_CHECK int parents_restart_pass(struct meta_db *db);

/* Whether the conversion has passed all entries of a database of any level. */
MUST_CHECK int parents_are_exact(struct meta_sql *connection, bool *ret_are);
