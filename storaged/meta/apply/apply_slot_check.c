/* Keeps the ops of clients away from slots that are frozen or have moved. The
 * check covers the inodes that determine an op's shard. Any other inode that
 * the shard does not serve makes the op a cross-shard one, as always. */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply_slots.h"

/* The inode that determines the op's shard; 0 if there is none or several. */
static uint64_t home_of(const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return op->create->parent;
    case GABION__OP__BODY_LINK:
        return op->link->parent;
    case GABION__OP__BODY_UNLINK:
        return op->unlink->parent;
    case GABION__OP__BODY_RENAME:
        return op->rename->parent;
    case GABION__OP__BODY_SET_ATTR:
        return op->set_attr->ino;
    case GABION__OP__BODY_SET_XATTR:
        return op->set_xattr->ino;
    case GABION__OP__BODY_REMOVE_XATTR:
        return op->remove_xattr->ino;
    case GABION__OP__BODY_ALLOCATE:
        return op->allocate->ino;
    case GABION__OP__BODY_CLONE:
        return op->clone->ino;
    case GABION__OP__BODY_TAKE_LEASE:
        return op->take_lease->ino;
    case GABION__OP__BODY_LOCK_FILE:
        return op->lock_file->ino;
    case GABION__OP__BODY_CREATE_DRAFT:
        return op->create_draft->ino;
    case GABION__OP__BODY_PUBLISH:
        return op->publish->parent;
    case GABION__OP__BODY_REMOVE:
        return op->remove->parent;
    case GABION__OP__BODY_ANNOTATE:
        return op->annotate->ino;
    case GABION__OP__BODY_SET_RETENTION:
        return op->set_retention->ino;
    default:
        return 0;
    }
}

static int check_files(const struct meta_db *db, const Gabion__CommitWrites *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        rc = meta_slots_check(&db->slots, op->file[i]->ino);
    }
    return rc;
}

/* Errors: -EBADSLT the client does not know of the shard's last move */
static int check_version(const struct apply *apply)
{
    uint64_t version = apply->op->slots_version;

    return version != 0 && version <= apply->db->moved ? -EBADSLT : 0;
}

/* Check that the op may get an exclusive lease. A client with an outdated map
 * would defer ops that belong to another shard. Errors: -EBADSLT,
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
static int check_create(struct apply *apply, const Gabion__Create *op)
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
static int check_take_lease(const struct apply *apply)
{
    bool may_be_outdated =
        apply->op->slots_version == 0 && apply->db->moved != 0;

    return may_be_outdated || check_new_lease(apply) != 0 ? -EBUSY : 0;
}

/* A mount of release 0.1 may have fetched the map just before slots began
 * to move. Only such a mount requests a session with shares and no nonce. */
static int check_open_session(struct apply *apply,
                              const Gabion__OpenSession *op)
{
    return apply->op->session == 0 && op->takes_shares && op->nonce == 0
               ? apply_check_legacy_mount(apply)
               : 0;
}

int apply_check_slots(struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    uint64_t home = home_of(op);
    int rc = home != 0 ? meta_slots_check(&apply->db->slots, home) : 0;

    if (rc != 0) {
        return rc;
    }
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        return check_create(apply, op->create);
    case GABION__OP__BODY_COMMIT_WRITES:
        return check_files(apply->db, op->commit_writes);
    case GABION__OP__BODY_PUBLISH:
    case GABION__OP__BODY_REMOVE: /* the coordinator could not plan them */
        return meta_db_owns(apply->db, home) ? 0 : -ENOENT;
    case GABION__OP__BODY_TAKE_LEASE:
        return check_take_lease(apply);
    case GABION__OP__BODY_OPEN_SESSION:
        return check_open_session(apply, op->open_session);
    case GABION__OP__BODY_RESERVE_INODES:
        return apply->db->move_phase == GABION__SLOT_PHASE__SLOTS_FROZEN
                   ? -EINPROGRESS
                   : check_version(apply);
    default:
        return 0;
    }
}
