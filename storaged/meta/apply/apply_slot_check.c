/* Keeps the ops of clients away from slots that are frozen or have moved. The
 * check covers the inodes that determine an op's shard. Any other inode that
 * the shard does not serve makes the op a cross-shard one, as always. */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply_slots.h"

static int slot_check_files(const struct meta_db *db,
                            const Gabion__CommitWrites *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        rc = meta_slots_check(&db->slots, op->file[i]->ino);
    }
    return rc;
}

/* Errors: -ERR_SLOT_MOVED the client does not know of the shard's last move */
static int check_version(const struct apply *apply)
{
    uint64_t version = apply->op->slots_version;

    return version != 0 && version <= apply->db->moved ? -ERR_SLOT_MOVED : 0;
}

/* Check that the op may get an exclusive lease. A client with an outdated map
 * would defer ops that belong to another shard. Errors: -ERR_SLOT_MOVED,
 * -EINPROGRESS */
static int check_new_lease(const struct apply *apply)
{
    const struct meta_db *db = apply->db;

    return db->move_phase == GABION__SLOT_PHASE__SLOTS_DRAINING ||
                   db->move_phase == GABION__SLOT_PHASE__SLOTS_FROZEN
               ? -EINPROGRESS
               : check_version(apply);
}

/* A directory that is created in a leased one gets its lease in any case: the
 * op may be deferred, so the client relies on that lease already. */
static int slot_check_create(struct apply *apply, const Gabion__Create *op)
{
    struct meta_inode parent;
    int refusal;
    int rc;

    if (!S_ISDIR(op->mode)) {
        return meta_slots_check(&apply->db->slots, op->ino);
    }
    refusal = op->lease ? check_new_lease(apply) : 0;
    if (refusal == 0) {
        return 0;
    }
    rc = meta_inode_get(apply->db, op->parent, &parent);
    if (rc != 0) {
        return rc;
    }
    return parent.lease == apply->op->session ? 0 : refusal;
}

/* Release 0.1 sends no version, so a mount that was cut off while slots
 * moved looks like one with the current map. Without exclusive leases it defers
 * no op, and a misrouted one fails before the program sees it succeed. */
static int slot_check_take_lease(const struct apply *apply)
{
    bool may_be_outdated =
        apply->op->slots_version == 0 && apply->db->moved != 0;

    return may_be_outdated || check_new_lease(apply) != 0 ? -EBUSY : 0;
}

/* A mount of release 0.1 may have fetched the map just before slots began
 * to move. Only such a mount requests a session with shares and no nonce. */
static int slot_check_open_session(struct apply *apply,
                                   const Gabion__OpenSession *op)
{
    return apply->op->session == 0 && op->takes_shares && op->nonce == 0
               ? apply_check_replayed_mount(apply)
               : 0;
}

static int slot_check_reserve(const struct apply *apply)
{
    return apply->db->move_phase == GABION__SLOT_PHASE__SLOTS_FROZEN
               ? -EINPROGRESS
               : check_version(apply);
}

/* The coordinator could not plan an op in another shard's directory. */
static int slot_check_owned(const struct meta_db *db, uint64_t parent)
{
    return meta_db_owns(db, parent) ? 0 : -ENOENT;
}

int apply_check_slots(struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    uint64_t home = op_home(op);
    int rc = home != 0 ? meta_slots_check(&apply->db->slots, home) : 0;

    if (rc != 0) {
        return rc;
    }
    OP_RETURN_CELL(OP_CLIENT_ROWS, SLOTS, -EINVAL);
}
