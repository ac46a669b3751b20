/* Makes live inodes equal to those of the goal. Each is read first, since even
 * a new one may have inherited a policy and ACLs. */
#include <errno.h>

#include "proto/ino.h"

#include "transfer/apply/apply_impl.h"
#include "transfer/apply/properties.h"

/* Files with at most this many extents are cloned together. */
#define FEW_EXTENTS 64u

/* The work on one inode. All pointers are borrowed. */
struct update {
    struct apply *apply;
    struct op_queue *queue;
    const struct diff_inode *inode;
    Gabion__InodeInfo *goal;
    const Gabion__InodeInfo *live;
    struct properties_reader *reader; /* of the goal */
    size_t index;                     /* in its inspection */
};

static bool needs_data(const struct diff_inode *inode)
{
    return S_ISREG(inode->type) && (inode->is_new || inode->has_other_data);
}

/* The present permissions of a file may not protect its old data. So it is
 * accessible only to its old owner until set_rest(). */
static int set_data(const struct update *update)
{
    const Gabion__Attr *goal = update->goal->attr;
    struct stream_inode interim = properties_of_attr(goal);
    uint32_t valid = 0;
    int rc;

    if (goal->policy != update->live->attr->policy &&
        (S_ISREG(goal->mode) || S_ISDIR(goal->mode))) {
        valid = PROPERTIES_SET_POLICY;
    }
    if (!update->inode->is_new && needs_data(update->inode)) {
        valid |= FS_SET_SIZE | FS_SET_MODE | FS_SET_UID | FS_SET_GID;
    }
    interim.mode &= S_IRWXU;
    rc = valid != 0
             ? properties_set_attr(update->queue, update->live->attr->ino,
                                   &interim, valid)
             : 0;
    return rc == 0 && needs_data(update->inode) && goal->size > 0
               ? apply_data(update->apply, update->queue, update->goal,
                            update->live->attr->ino)
               : rc;
}

static int set_rest(const struct update *update)
{
    const Gabion__Attr *goal = update->goal->attr;
    struct apply *apply = update->apply;
    const struct properties_target target = {
        .ino = update->live->attr->ino,
        .live = update->live,
        .is_new = update->inode->is_new,
        .keeps_token = apply->config->keeps_token &&
                       update->live->attr->ino == apply->config->root,
    };
    struct properties wanted = { 0 };
    int rc = properties_read(update->reader, update->index, &wanted);

    if (rc == 0) {
        rc = properties_apply(update->queue, &target, &wanted.inode);
    }
    properties_clear(&wanted);
    if (needs_data(update->inode)) {
        *(ino_realm(goal->ino) == ino_realm(update->live->attr->ino)
              ? &apply->cloned_size
              : &apply->copied_size) += goal->allocated;
    }
    return rc;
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
    struct properties_reader reader = { .meta = tree->meta,
                                        .inspection = &chunk->goal };
    int rc = inspect_all(tree->meta, &chunk->goal);

    if (rc == 0) {
        rc = inspect_all(tree->meta, &chunk->live);
    }
    for (size_t i = 0; rc == 0 && i < chunk->goal.n; i++) {
        const struct update update = { chunk->apply,
                                       chunk->queue,
                                       chunk->steps[i].inode,
                                       chunk->goal.infos[i],
                                       chunk->live.infos[i],
                                       &reader,
                                       i };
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
    properties_reader_close(&reader);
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

int apply_recall(const struct apply *apply,
                 const struct apply_step *steps,
                 size_t n)
{
    const struct tree *source = &apply->config->diff->trees[DIFF_SOURCE];
    struct inspection live = { .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        const struct tree_node *node = tree_find(source, steps[i].inode->ino);

        if (node == NULL) { /* it has the same names in both trees */
            node = tree_find(apply->goal, steps[i].inode->ino);
        }
        live.inos[i] = node->names->parent->ino;
        live.names[i] = node->names->text;
    }
    rc = inspect_all(source->meta, &live);
    inspect_clear(&live);
    return rc;
}
