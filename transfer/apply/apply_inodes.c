/* Makes live inodes equal to those of the goal. Each is read first, since even
 * a new one may have inherited a policy and ACLs. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/ino.h"
#include "proto/name_order.h"

#include "client/annotation/portable.h"
#include "transfer/apply/apply_impl.h"
#include "transfer/apply/inspect.h"

/* Its annotation holds secrets of the whole cluster. */
#define CLUSTER_ROOT_INO 1u

#define SET_POLICY 64u /* SetAttr.valid, whose other bits are FS_SET_* */

/* Files with at most this many extents are cloned together. */
#define FEW_EXTENTS 64u

/* The work on one inode. All pointers are borrowed. */
struct update {
    struct apply *apply;
    struct op_queue *queue;
    const struct diff_inode *inode;
    Gabion__InodeInfo *goal;
    const Gabion__InodeInfo *live;
};

static bool needs_data(const struct diff_inode *inode)
{
    return S_ISREG(inode->type) && (inode->is_new || inode->has_other_data);
}

static int set_attr(const struct update *update,
                    uint32_t valid,
                    uint32_t mode_mask)
{
    const Gabion__Attr *goal = update->goal->attr;
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = update->live->attr->ino;
    body.valid = valid;
    body.mode = goal->mode & mode_mask;
    body.uid = goal->uid;
    body.gid = goal->gid;
    body.size = goal->size;
    body.atime_ns = goal->atime_ns;
    body.mtime_ns = goal->mtime_ns;
    body.policy = goal->policy;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    return op_queue_add(update->queue, body.ino, &op);
}

/* ------------------------------------------------------------------ xattrs */

/* Read a value or, with an empty name, the names. */
static int read_xattr(const struct update *update,
                      const Gabion__InodeInfo *info,
                      ProtobufCBinaryData name,
                      Gabion__GetXattrReply **ret_reply)
{
    Gabion__GetXattrRequest query = GABION__GET_XATTR_REQUEST__INIT;
    const struct tree *goal = update->apply->goal;

    query.snapshot = info == update->goal ? goal->snapshot : 0;
    query.ino = info->attr->ino;
    query.name = name;
    return meta_client_get_xattr(goal->meta, &query, ret_reply);
}

static int copy_xattr(const struct update *update, ProtobufCBinaryData name)
{
    Gabion__SetXattr body = GABION__SET_XATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__GetXattrReply *reply;
    int rc = read_xattr(update, update->goal, name, &reply);

    if (rc != 0) {
        return rc;
    }
    body.ino = update->live->attr->ino;
    body.name = name;
    body.value = reply->value;
    op.body_case = GABION__OP__BODY_SET_XATTR;
    op.set_xattr = &body;
    rc = op_queue_add(update->queue, body.ino, &op);
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    return rc;
}

/* Remove an xattr, unless `wanted`, which may be NULL, lists it. */
static int remove_xattr(const struct update *update,
                        ProtobufCBinaryData name,
                        const Gabion__GetXattrReply *wanted)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    for (size_t i = 0; wanted != NULL && i < wanted->n_name; i++) {
        if (name_order_compare(&name, &wanted->name[i]) == 0) {
            return 0;
        }
    }
    body.ino = update->live->attr->ino;
    body.name = name;
    op.body_case = GABION__OP__BODY_REMOVE_XATTR;
    op.remove_xattr = &body;
    return op_queue_add(update->queue, body.ino, &op);
}

static int set_xattrs(const struct update *update)
{
    const ProtobufCBinaryData all = { 0 };
    Gabion__GetXattrReply *wanted = NULL;
    Gabion__GetXattrReply *present = NULL;
    int rc = 0;

    if (update->goal->attr->has_xattrs) {
        rc = read_xattr(update, update->goal, all, &wanted);
    }
    if (rc == 0 && update->live->attr->has_xattrs) {
        rc = read_xattr(update, update->live, all, &present);
    }
    for (size_t i = 0; rc == 0 && present != NULL && i < present->n_name; i++) {
        rc = remove_xattr(update, present->name[i], wanted);
    }
    for (size_t i = 0; rc == 0 && wanted != NULL && i < wanted->n_name; i++) {
        rc = copy_xattr(update, wanted->name[i]);
    }
    gabion__get_xattr_reply__free_unpacked(present, NULL);
    gabion__get_xattr_reply__free_unpacked(wanted, NULL);
    return rc;
}

/* -------------------------------------------------------------- the passes */

/* The present permissions of a file may not protect its old data. So it is
 * accessible only to its old owner until set_rest(). */
static int set_data(const struct update *update)
{
    const Gabion__Attr *goal = update->goal->attr;
    uint32_t valid = 0;
    int rc;

    if (goal->policy != update->live->attr->policy &&
        (S_ISREG(goal->mode) || S_ISDIR(goal->mode))) {
        valid = SET_POLICY;
    }
    if (!update->inode->is_new && needs_data(update->inode)) {
        valid |= FS_SET_SIZE | FS_SET_MODE | FS_SET_UID | FS_SET_GID;
    }
    rc = valid != 0 ? set_attr(update, valid, S_IRWXU) : 0;
    return rc == 0 && needs_data(update->inode) && goal->size > 0
               ? apply_data(update->apply, update->queue, update->goal,
                            update->live->attr->ino)
               : rc;
}

static int set_annotation(const struct update *update)
{
    const Gabion__InodeInfo *goal = update->goal;
    const Gabion__InodeInfo *live = update->live;
    const struct portable_inode original = {
        .bytes = { goal->attr->ino, goal->content_version },
        .is_directory = S_ISDIR(goal->attr->mode),
        .annotation = goal->annotation,
    };
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int rc;

    if (goal->attr->ino == CLUSTER_ROOT_INO ||
        live->attr->ino == CLUSTER_ROOT_INO ||
        goal->annotation.len + live->annotation.len == 0) {
        return 0;
    }
    rc = portable_clone(&original, live->content_version, &body.annotation);
    body.ino = live->attr->ino;
    body.expected = live->annotation;
    op.body_case = GABION__OP__BODY_ANNOTATE;
    op.annotate = &body;
    if (rc == 0 && name_order_compare(&body.expected, &body.annotation) != 0) {
        rc = op_queue_add(update->queue, body.ino, &op);
    }
    free(body.annotation.data);
    return rc;
}

static int set_rest(const struct update *update)
{
    const Gabion__Attr *goal = update->goal->attr;
    struct apply *apply = update->apply;
    int rc = set_annotation(update);

    if (rc == 0) {
        rc = set_xattrs(update);
    }
    if (needs_data(update->inode)) {
        *(ino_realm(goal->ino) == ino_realm(update->live->attr->ino)
              ? &apply->cloned_size
              : &apply->copied_size) += goal->allocated;
    }
    return rc != 0
               ? rc
               : set_attr(update,
                          FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_MTIME |
                              (update->inode->is_new ? FS_SET_ATIME : 0),
                          ALLPERMS);
}

struct chunk {
    struct apply *apply;            /* borrowed */
    struct op_queue *queue;         /* borrowed */
    const struct apply_step *steps; /* borrowed */
    struct inspection goal;
    struct inspection live;
};

/* Read the live inodes, and call `set` for each. */
static int run_pass(struct chunk *chunk, int (*set)(const struct update *))
{
    const struct tree *tree = chunk->apply->goal;
    int rc = inspect_all(tree->meta, &chunk->goal);

    if (rc == 0) {
        rc = inspect_all(tree->meta, &chunk->live);
    }
    for (size_t i = 0; rc == 0 && i < chunk->goal.n; i++) {
        const struct update update = { chunk->apply, chunk->queue,
                                       chunk->steps[i].inode,
                                       chunk->goal.infos[i],
                                       chunk->live.infos[i] };
        int error =
            update.goal->error != 0 ? update.goal->error : update.live->error;

        chunk->queue->subject = tree_find(tree, update.inode->ino)->names;
        if (error == 0 && update.live->attr->is_retained &&
            S_ISREG(update.inode->type)) {
            error = EPERM;
        }
        if (error == 0) {
            rc = set(&update);
        } else if (set == set_rest) {
            rc = apply_failed(chunk->apply, chunk->queue->subject, -error);
        }
    }
    inspect_clear(&chunk->live);
    return op_queue_finish(chunk->queue, rc);
}

/* The second pass sees the content version that the first has left. */
int apply_inodes(struct apply *apply,
                 struct op_queue *queue,
                 const struct apply_step *steps,
                 size_t n)
{
    struct chunk chunk = {
        .apply = apply,
        .queue = queue,
        .steps = steps,
        .goal = { .snapshot = apply->goal->snapshot,
                  .n_extents = FEW_EXTENTS,
                  .n = n },
        .live = { .n = n },
    };
    int rc;

    for (size_t i = 0; i < n; i++) {
        chunk.goal.inos[i] = steps[i].inode->ino;
        chunk.live.inos[i] = apply_target(apply, steps[i].inode->ino);
    }
    rc = run_pass(&chunk, set_data);
    if (rc == -ETIME) {
        inspect_clear(&chunk.goal);
        chunk.goal.n_extents = 0;
        rc = run_pass(&chunk, set_data);
    }
    if (rc == 0) {
        rc = run_pass(&chunk, set_rest);
    }
    inspect_clear(&chunk.goal);
    return rc;
}
