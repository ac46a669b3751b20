/* Submitting ops exactly once.
 *
 * Within a session, the shard recognizes a repeated op by its sequence number.
 * If the session expires before the reply arrives, the op is *in doubt*: the
 * shard has dropped its result. It is then submitted in the next session only
 * if that cannot apply it a second time. */
#include <assert.h>

#include "common/clock.h"
#include "proto/ino.h"

#include "client/whole/whole_impl.h"

/* After a session has expired, a shard keeps all orphans for at least this many
 * session timeouts (SESSIONS_GRACE_ALL_PERIODS, with a margin). */
#define GRACE_PERIODS 2

int whole_hold(struct client *client, uint64_t ino, struct inode **ret_inode)
{
    struct inode *inode;
    struct file *unused;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc == 0) {
        rc = inode_open(inode, false, &unused);
        inode_put(inode);
    }
    *ret_inode = rc == 0 ? inode : NULL;
    return rc;
}

void whole_release(struct inode *inode)
{
    if (inode != NULL) {
        inode_close(inode);
    }
}

int whole_new_ino(struct client *client,
                  uint64_t directory,
                  unsigned slot,
                  uint64_t *ret_ino)
{
    int rc = session_new_ino(client->session, slot, ret_ino);

    if (rc == 0) {
        *ret_ino = ino_in_realm(*ret_ino, ino_realm(directory));
    }
    return rc;
}

/* `rc` is the result of session_submit() for the op. */
static bool is_in_doubt(struct client *client, const Gabion__Op *op, int rc)
{
    return rc == -EIO && op->session != 0 &&
           !session_is_current(client->session, op->session);
}

static int submit(struct client *client, uint64_t ino, Gabion__Op *op)
{
    struct session_result result;
    int rc = session_submit(client->session, ino, op, &result);

    session_result_clear(&result);
    return rc;
}

int whole_submit(struct client *client,
                 uint64_t ino,
                 Gabion__Op *op,
                 enum whole_repeat repeat)
{
    int rc = submit(client, ino, op);

    if (!is_in_doubt(client, op, rc) || repeat == WHOLE_REPEAT_APPLIES) {
        return rc;
    }
    rc = submit(client, ino, op);
    if (rc == 0 || rc == -EEXIST) {
        return 0;
    }

    /* A missing directory is reported before the op is recognized. */
    return repeat == WHOLE_REPEAT_RECOGNIZED && rc != -ENOENT ? rc : -EIO;
}

/* --------------------------------------------------------------- creations */

struct creation {
    struct client *client; /* borrowed */
    uint64_t ino;          /* selects the shard */
    Gabion__Op *op;        /* borrowed */
    Gabion__Attr attr;     /* of the new inode; only `ino` until it is known */
    /* No shard frees the new inode before this time (clock_boot_ms()), even if
     * it loses its name and the session expires. */
    int64_t held_until_ms;
};

/* Errors: -ENOENT the inode does not exist, with or without a name */
static int find_created(struct creation *creation)
{
    return meta_client_get_attr(creation->client->meta, creation->attr.ino,
                                &creation->attr);
}

static int submit_creation(struct creation *creation)
{
    struct session_result result;
    int rc = session_submit(creation->client->session, creation->ino,
                            creation->op, &result);
    const Gabion__Attr *attr = session_result_attr(&result, creation->attr.ino);

    if (attr != NULL) {
        creation->attr = *attr;
    }
    session_result_clear(&result);
    return rc;
}

/* An op in doubt has been applied if its inode exists. The converse is true
 * only as long as the inode cannot have been freed. */
static int resolve_creation(struct creation *creation)
{
    int rc = find_created(creation);

    if (rc != -ENOENT || clock_boot_ms() >= creation->held_until_ms) {
        return rc == 0 ? 0 : -EIO;
    }
    rc = submit_creation(creation);

    /* A transaction for the first attempt may have completed meanwhile. */
    return rc != 0 && find_created(creation) == 0 ? 0 : rc;
}

static int describe_created(struct creation *creation, struct fs_info *ret_info)
{
    const Gabion__InodeInfo info = { .attr = &creation->attr };

    /* A result omits the attributes of a directory in another shard. */
    if (whole_is_partial(&info) && find_created(creation) != 0) {
        return -EIO;
    }
    *ret_info = whole_info(creation->client, &info);
    return 0;
}

int whole_submit_creation(struct client *client,
                          uint64_t ino,
                          Gabion__Op *op,
                          uint64_t created,
                          struct fs_info *ret_info)
{
    int64_t alive_until_ms = session_alive_until(client->session);
    struct creation creation = {
        .client = client,
        .ino = ino,
        .op = op,
        .attr.ino = created,
        .held_until_ms =
            alive_until_ms + GRACE_PERIODS * (alive_until_ms - clock_boot_ms()),
    };
    struct inode *inode;
    int rc = whole_hold(client, created, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = submit_creation(&creation);
    if (is_in_doubt(client, op, rc)) {
        rc = resolve_creation(&creation);
    }
    if (rc == 0 && ret_info != NULL) {
        rc = describe_created(&creation, ret_info);
    }
    whole_release(inode);
    return rc;
}

/* ----------------------------------------------------------------- batches */

Gabion__Op *whole_batch_add(struct whole_batch *batch)
{
    Gabion__Op *op;

    assert(batch->n_ops < WHOLE_BATCH_MAX);
    op = &batch->ops[++batch->n_ops];
    gabion__op__init(op);
    return op;
}

/* session_submit_batch() returns no results if the first op fails, so the
 * message starts with one that does nothing. */
int whole_batch_submit(struct client *client,
                       uint64_t ino,
                       struct whole_batch *batch)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op *first = &batch->ops[0];
    int rc;

    gabion__op__init(first);
    first->body_case = GABION__OP__BODY_GIVE_LEASES;
    first->give_leases = &nothing;
    rc = session_submit_batch(client->session, ino, first, 1 + batch->n_ops,
                              &batch->result);
    first->give_leases = NULL;
    batch->n_ops = rc == 0 ? batch->result.reply->n_result - 1 : 0;
    return rc;
}

const Gabion__OpResult *whole_batch_result(const struct whole_batch *batch,
                                           size_t index)
{
    assert(index < batch->n_ops);
    return batch->result.reply->result[1 + index];
}

void whole_batch_clear(struct whole_batch *batch)
{
    session_result_clear(&batch->result);
    batch->n_ops = 0;
}
