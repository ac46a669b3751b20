#include "storaged/meta/usage/rows/usage_shares.h"

#include <errno.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_lock.h"

/* Limits of one op, for which other ops wait: the shares that it cleans, and
 * its passes over the dirty ones. */
constexpr unsigned SHARES_MAX = 1024;
constexpr unsigned PASSES_MAX = 16;

/* More inode numbers than a lost replica has used since its last delivery.
 * A recovery skips at least as many. */
constexpr uint64_t SEQUENCE_GAP = UINT64_C(1) << 32;

/* A dirty share, and what it has added to the directory above. */
struct dirty {
    struct usage_share share;
    struct usage_share up;
};

static int64_t current_index(const struct meta_db *db)
{
    return (int64_t)db->counters.applied + 1;
}

static int64_t base_of(int64_t ino)
{
    return (int64_t)ino_make(ino_slot((uint64_t)ino), 0);
}

static struct usage_share decode(const Gabion__UsageShare *share)
{
    return (struct usage_share){ (int64_t)ino_make(share->slot, 0),
                                 (int64_t)share->directory,
                                 share->owner,
                                 share->bytes,
                                 share->files,
                                 (int64_t)share->changed };
}

static bool is_empty(const struct usage_share *share)
{
    return share->bytes == 0 && share->files == 0;
}

/* Mark the share as clean, unless it has changed since it was read. */
static int clean(struct meta_db *db,
                 const struct usage_share *share,
                 const struct usage_share *up)
{
    return usage_sql_run(&db->usage.sql,
                         is_empty(share) && is_empty(up) ? USAGE_SHARE_DELETE
                                                         : USAGE_SHARE_CLEAN,
                         USAGE_VALUES(share->base, share->directory,
                                      share->owner, share->changed,
                                      up->directory, up->bytes, up->files));
}

static int clean_foreign(struct meta_db *db, const struct usage_share *share)
{
    return clean(db, share, &(struct usage_share){ 0 });
}

/* Store a foreign share, unless it is outdated or its directory is gone. */
static int receive(struct meta_db *db,
                   const struct usage_share *share,
                   uint64_t era,
                   int64_t index)
{
    const struct usage_share own = { .base = base_of(share->directory),
                                     .directory = share->directory,
                                     .owner = share->owner,
                                     .changed = current_index(db) };
    int rc = usage_sql_change(&db->usage.sql, USAGE_IN_PUT,
                              USAGE_VALUES(share->directory, share->owner,
                                           ino_slot((uint64_t)share->base),
                                           share->bytes, share->files,
                                           (int64_t)era, index));

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return usage_tally_add(&db->usage, &own);
}

/* Compute what an own share must add to the directory above. */
static int compute_up(struct meta_db *db,
                      const struct usage_share *share,
                      struct usage_share *ret_up)
{
    struct meta_inode directory = { .nlink = 0 };
    int64_t delivered[2] = { 0, 0 };
    int rc = meta_inode_get(db, (uint64_t)share->directory, &directory);

    if (rc == 0) {
        rc = usage_sql_get(&db->usage.sql, USAGE_IN_SUM,
                           USAGE_VALUES(share->directory, share->owner), 2,
                           delivered);
    }
    *ret_up = *share;
    ret_up->directory = directory.nlink > 0 && directory.ino != META_ROOT_INO
                            ? (int64_t)directory.parent
                            : 0;
    ret_up->changed = current_index(db);
    ret_up->bytes += delivered[0];
    ret_up->files += delivered[1];
    return rc == -ENOENT ? 0 : rc;
}

static int roll_up_own(struct meta_db *db, const struct dirty *dirty)
{
    struct usage_share up;
    int rc = compute_up(db, &dirty->share, &up);

    if (rc == 0) {
        rc = clean(db, &dirty->share, &up);
    }
    return rc != 0 ? rc : usage_tally_replace(&db->usage, dirty->up, up);
}

static int roll_up_one(struct meta_db *db, const struct dirty *dirty)
{
    const struct usage_share *share = &dirty->share;
    int rc;

    if (share->base == base_of(share->directory)) {
        return roll_up_own(db, dirty);
    }
    rc = receive(db, share, usage_era(db->counters.next_sequence, db->moved),
                 current_index(db));
    return rc != 0 ? rc : clean_foreign(db, share);
}

/* Advance to the next dirty share whose slot and directory the shard serves.
 * Errors: -ENOENT there is none */
static int next_dirty(struct meta_db *db, struct dirty *dirty)
{
    int64_t c[9] = { dirty->share.base, dirty->share.directory,
                     dirty->share.owner };
    int rc = usage_tally_flush(&db->usage);

    while (rc == 0) {
        rc = usage_sql_get(&db->usage.sql, USAGE_SHARE_DIRTY,
                           USAGE_VALUES(c[0], c[1], c[2]), 9, c);
        if (meta_db_owns(db, (uint64_t)c[0]) &&
            meta_db_owns(db, (uint64_t)c[1])) {
            break;
        }
        /* Skip all directories of that slot. */
        c[1] = base_of(c[1]);
    }
    dirty->share = (struct usage_share){ c[0], c[1], c[2], c[3], c[4], c[5] };
    dirty->up =
        (struct usage_share){ c[0], c[6], c[2], c[7], c[8], current_index(db) };
    return rc;
}

static int roll_up_dirty(struct meta_db *db)
{
    size_t n_before = SIZE_MAX;
    size_t n = 0;
    int rc = 0;

    for (unsigned i = 0; rc == 0 && n != n_before && i < PASSES_MAX; i++) {
        struct dirty dirty = { .share.base = INT64_MAX };

        n_before = n;
        while (rc == 0 && n < SHARES_MAX &&
               (rc = next_dirty(db, &dirty)) == 0) {
            rc = roll_up_one(db, &dirty);
            n++;
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc != 0 ? rc : usage_tally_flush(&db->usage);
}

int usage_shares_roll_up(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    int rc = usage_tally_flush(&db->usage);

    for (size_t i = 0; rc == 0 && i < op->n_share; i++) {
        const struct usage_share share = decode(op->share[i]);

        if (meta_db_owns(db, (uint64_t)share.base)) {
            rc = clean_foreign(db, &share);
        }
    }
    return rc != 0 ? rc : roll_up_dirty(db);
}

/* Another shard may have moved files into a directory that this one has yet to
 * create, for the same batch. Errors: -EAGAIN */
static int check_created(struct meta_db *db, uint64_t directory)
{
    struct meta_inode inode;
    int rc = meta_db_feature_level(db) >= FEATURE_LEVEL_FULL_BATCHES &&
                     meta_lock_on_inode(db, directory, nullptr)
                 ? meta_inode_get(db, directory, &inode)
                 : 0;

    return rc == -ENOENT ? -EAGAIN : rc;
}

int usage_shares_deliver(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_share; i++) {
        uint64_t directory = op->share[i]->directory;

        rc = meta_db_owns(db, directory) ? check_created(db, directory)
                                         : -EAGAIN;
    }
    for (size_t i = 0; rc == 0 && i < op->n_share; i++) {
        const struct usage_share share = decode(op->share[i]);

        rc = receive(db, &share, op->era, (int64_t)op->index);
    }
    return rc != 0 ? rc : roll_up_dirty(db);
}

int usage_shares_resend(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    uint8_t is_recovered[METADATA_SLOTS] = { 0 };
    const ProtobufCBinaryData slots = { sizeof is_recovered, is_recovered };
    int rc = db->move_phase != GABION__SLOT_PHASE__SLOTS_IDLE
                 ? -EAGAIN
                 : usage_tally_flush(&db->usage);

    for (size_t i = 0; i < op->n_slot; i++) {
        is_recovered[op->slot[i]] = 1;
    }
    if (rc == 0) {
        rc = usage_sql_run(
            &db->usage.sql, USAGE_IN_FORGET,
            &(struct usage_values){ { (int64_t)op->era }, &slots });
    }
    return rc != 0 ? rc
                   : usage_sql_run(&db->usage.sql, USAGE_SHARE_TOUCH_ALL,
                                   USAGE_VALUES(current_index(db)));
}

int usage_shares_overtake(struct meta_db *db, uint64_t era)
{
    uint64_t own = usage_era(db->counters.next_sequence, db->moved);
    uint64_t by = era > own ? era - own + SEQUENCE_GAP : 0;

    if (meta_db_feature_level(db) < FEATURE_LEVEL_COHERENCE) {
        return -EINVAL;
    }
    if (by > META_SEQUENCE_MAX - db->counters.next_sequence) {
        return -EOVERFLOW;
    }
    db->counters.next_sequence += by;
    return 0;
}

int usage_shares_begin_recovery(struct meta_db *db)
{
    return meta_db_has_usage(db)
               ? usage_sql_run(&db->usage.sql, USAGE_RECOVERY_BEGIN,
                               USAGE_VALUES(0))
               : 0;
}

int usage_shares_prepare_level(struct meta_db *db, uint32_t level)
{
    bool can_now_overtake =
        meta_db_feature_level(db) < FEATURE_LEVEL_COHERENCE &&
        level >= FEATURE_LEVEL_COHERENCE && level <= FEATURE_LEVEL_MAX;

    return can_now_overtake && db->counters.next_sequence >= SEQUENCE_GAP
               ? usage_shares_begin_recovery(db)
               : 0;
}
