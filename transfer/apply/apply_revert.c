/* Gives kept files the data of the goal. In a rollback, all ops for one file
 * are in one log entry, so an interruption leaves it with its old or its new
 * bytes. A file that needs more, whose data has moved, or that is a
 * program is left to PHASE_REBUILD. */
#include <errno.h>

#include "client/bulk/bulk_data.h"
#include "transfer/apply/apply_impl.h"

/* The most extents that one Clone replaces, and that one query returns. */
constexpr unsigned REPLACED_EXTENTS_MAX = 8192;

struct reversal {
    struct apply *apply;            /* borrowed */
    const struct apply_step *steps; /* borrowed */
    struct op_queue queue;          /* its subjects are steps */
    struct inspection goal;
    struct inspection live;
    bool is_tried[PARALLEL_CHUNK_MAX];
    bool must_repeat[PARALLEL_CHUNK_MAX];
    bool is_repeating;
};

/* An op_queue_failed_cb. */
static int note_failure(void *context, const void *subject, int rc)
{
    struct reversal *work = context;
    const struct apply_step *step = subject;

    if (rc == -ERR_MUST_COPY && !work->is_repeating) {
        work->must_repeat[step - work->steps] = true;
        return 0;
    }
    return apply_failed(
        work->apply, tree_find(work->apply->goal, step->inode->ino)->names, rc);
}

/* The present permissions of a file may not protect its old data. So it is
 * accessible only to its old owner until it has its old ACLs. */
static int add_ops(const struct reversal *work,
                   struct op_queue *queue,
                   size_t i)
{
    Gabion__InodeInfo *goal = work->goal.infos[i];
    const Gabion__Attr *live = work->live.infos[i]->attr;
    struct protections merge =
        apply_protections(work->apply, live->ino, work->live.infos[i]);
    struct stream_inode wanted = properties_of_attr(goal->attr);
    int rc;

    wanted.policy = protections_merge_policy(&merge, wanted.policy);
    if (live->reserved > 0) { /* PHASE_INODES finds space for what is left */
        wanted.policy = apply_keep_coding(work->apply, live, wanted.policy);
    }
    wanted.mode &= S_IRWXU;
    rc = properties_set_attr(queue, live->ino, &wanted,
                             FS_SET_SIZE | FS_SET_MODE | FS_SET_UID |
                                 FS_SET_GID | BULK_SET_POLICY);
    if (rc == 0) {
        rc = apply_data(work->apply, queue, goal,
                        (struct apply_file){ live->ino, wanted.policy });
    }
    if (!live->has_xattrs && !goal->attr->has_xattrs && !live->has_annotation) {
        wanted.mode = goal->attr->mode & ACCESSPERMS;
    }
    return rc != 0 ? rc
                   : properties_set_attr(queue, live->ino, &wanted,
                                         FS_SET_MODE | FS_SET_MTIME);
}

static bool has_all_extents(const Gabion__InodeInfo *info)
{
    return info->layout != nullptr && info->layout->end;
}

/* Errors: -E2BIG a clone might replace too many extents, and be refused */
static int check_extents(const struct reversal *work, size_t i)
{
    struct inspection all = { .n_extents = REPLACED_EXTENTS_MAX - 1,
                              .n = 1,
                              .inos = { work->live.inos[i] } };
    int rc;

    if (has_all_extents(work->live.infos[i])) {
        return 0;
    }
    rc = inspect_all(work->apply->goal->meta, &all);
    if (rc == 0 && !has_all_extents(all.infos[0])) {
        rc = -E2BIG;
    }
    inspect_clear(&all);
    return rc;
}

/* A receiver needs no atomic step, but ranges that are as exact as possible. */
static int revert(struct reversal *work, size_t i)
{
    struct op_queue group = { .client = work->queue.client, .is_group = true };
    const Gabion__Attr *goal = work->goal.infos[i]->attr;
    bool is_atomic = work->apply->config->rollback != nullptr;
    int rc = is_atomic                     ? check_extents(work, i)
             : goal->size > WHOLE_SIZE_MAX ? -E2BIG
                                           : 0;

    if (rc == 0) {
        rc = add_ops(work, &group, i);
    }
    work->queue.subject = &work->steps[i];
    rc = rc == 0 ? op_queue_add_group(&work->queue, &group)
                 : op_queue_finish(&group, rc);
    if (rc == 0) {
        rc = bulk_note_close(&work->queue, goal->ino);
    }
    work->is_tried[i] = true;
    if (rc == -E2BIG || rc == -ERR_MUST_COPY) {
        work->must_repeat[i] = true;
        return 0;
    }
    return rc;
}

static int revert_unless_program(struct reversal *work, size_t i)
{
    const Gabion__Attr *live = work->live.infos[i]->attr;

    if (bulk_is_program(work->queue.client, live->ino, live->mode,
                        live->size)) {
        work->steps[i].inode->is_rebuilt = true;
        return 0;
    }
    return revert(work, i);
}

/* Revert a file op by op, with fresh layouts. */
static int repeat(struct reversal *work, size_t i)
{
    int rc;

    gabion__get_layout_reply__free_unpacked(work->goal.infos[i]->layout,
                                            nullptr);
    work->goal.infos[i]->layout = nullptr;
    work->is_repeating = true;
    work->queue.subject = &work->steps[i];
    rc = add_ops(work, &work->queue, i);
    rc = rc != 0 ? rc : bulk_note_close(&work->queue, work->live.inos[i]);
    return op_queue_finish(&work->queue, rc);
}

/* repeat() is not atomic, so a rollback replaces the file instead. */
static int conclude(struct reversal *work, size_t i)
{
    const Gabion__Attr *goal = work->goal.infos[i]->attr;

    if (work->must_repeat[i] && work->apply->config->rollback != nullptr) {
        work->steps[i].inode->is_rebuilt = true;
        return 0;
    }
    apply_count_data(work->apply, goal, goal->ino);
    return work->must_repeat[i] ? repeat(work, i) : 0;
}

/* PHASE_INODES reports the files that are missing, retained or protected. */
int apply_revert(struct apply *apply, const struct apply_step *steps, size_t n)
{
    struct reversal work = {
        .apply = apply,
        .steps = steps,
        .queue = { .client = apply->config->client,
                   .failed = note_failure,
                   .context = &work,
                   .turn = apply->config->rollback != nullptr ? &apply->turn
                                                              : nullptr },
        .goal = { .snapshot = apply->goal->snapshot,
                  .n_extents = FEW_EXTENTS,
                  .n = n },
        .live = { .n_extents = FEW_EXTENTS, .n = n },
    };
    int rc;

    for (size_t i = 0; i < n; i++) {
        work.goal.inos[i] = work.live.inos[i] = steps[i].inode->ino;
    }
    rc = inspect_all(apply->goal->meta, &work.live);
    if (rc == 0) {
        rc = inspect_all(apply->goal->meta, &work.goal);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (work.goal.infos[i]->error == 0 && work.live.infos[i]->error == 0) {
            steps[i].inode->is_retained = work.live.infos[i]->attr->is_retained;
            rc = steps[i].inode->is_retained ||
                         apply_is_protected(apply, work.live.infos[i]->attr)
                     ? 0
                     : revert_unless_program(&work, i);
        }
    }
    rc = op_queue_finish(&work.queue, rc);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = work.is_tried[i] ? conclude(&work, i) : 0;
    }
    inspect_clear(&work.goal);
    inspect_clear(&work.live);
    return rc;
}
