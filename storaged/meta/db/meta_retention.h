/* Retention, with which a shard enforces S3 object lock against all clients.
 *
 * A file is *retained* while its period runs or its legal hold is on. A
 * directory is *pinned* from a SetRetention until R6 ends that. Both have
 * META_INODE_RETAINED, so ops on other inodes never read the table.
 *
 * R1. No client changes the bytes, attributes or xattrs of a retained file.
 *     The shard still moves, packs and repairs its data.
 * R2. Only ops with Op.manages_retention take a name from a retained file, or
 *     annotate a retained inode. A file that has an anchor loses neither a name
 *     in that directory nor its last name.
 * R3. A retained file or a pinned directory is neither renamed nor leased. A
 *     mount therefore defers no op that these rules refuse, provided that the
 *     file's directories are pinned.
 * R4. A running period keeps its mode and is not shortened, except that a
 *     governance period may be bypassed.
 * R5. A period ends only by the time that the leader has put into an op.
 *     Op.now_ns, the caller's clock, decides nothing.
 * R6. A pin ends if it has stayed loose from a PIN_LOOSEN to its PIN_END, or
 *     when the directory returns from the trash, which it does empty.
 *     The leader voids a PIN_END above a retained inode (pin_guard.h).
 * R7. A *copy* follows the retention in another cluster, so another copy may
 *     replace it despite R4. No copy replaces what else retains a file.
 *
 * All functions can fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_inode.h"

#define META_RETENTION_QUERY                                                \
    "SELECT mode, until_ms, hold, anchor, is_running FROM retention WHERE " \
    "ino = ?1"

/* The most periods that one op ends. */
constexpr unsigned META_RETENTION_END_MAX = 512;

/* Read a row of META_RETENTION_QUERY. */
void meta_retention_from_row(struct sqlite3_stmt *row,
                             Gabion__Retention *ret_retention);

/* Give a retention to a file that has none. The caller writes the inode. */
MUST_CHECK int meta_retention_begin(struct meta_db *db,
                                    struct meta_inode *inode,
                                    const Gabion__Retention *retention);

/* Apply the op to its file. The caller writes the inode. Errors: -EPERM R4 */
MUST_CHECK int meta_retention_change(struct meta_db *db,
                                     struct meta_inode *inode,
                                     const Gabion__SetRetention *op);

/* Apply the op to its directory. The caller writes the inode. */
void meta_retention_change_pin(const struct meta_db *db,
                               struct meta_inode *directory,
                               const Gabion__SetRetention *op);

/* End a pin, from FEATURE_LEVEL_UNPINNING on. The caller writes the inode. */
void meta_retention_unpin(const struct meta_db *db,
                          struct meta_inode *directory);

/* Whether a transaction must refuse to link the inode. */
bool meta_retention_bars_link(const struct meta_db *db,
                              const struct meta_inode *inode);

/* The flags for which meta_inode_attr() returns these attributes. */
uint32_t meta_retention_flags(const Gabion__Attr *attr);

/* Check that the inode may lose a name. `parent` is the directory of that name
 * if the op manages retention, and otherwise 0. Errors: -EPERM R2 */
MUST_CHECK int meta_retention_check_drop(struct meta_db *db,
                                         const struct meta_inode *inode,
                                         uint64_t parent);

/* End the earliest periods that last at most until `agreed_ms`. Files in slots
 * that the shard does not serve are left to the shard that will. */
MUST_CHECK int meta_retention_end_due(struct meta_db *db, int64_t agreed_ms);

/* Delete the row, if any, of an inode that is being freed. */
MUST_CHECK int meta_retention_delete(struct meta_db *db,
                                     const struct meta_inode *inode);
