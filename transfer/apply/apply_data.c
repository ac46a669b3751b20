/* Gives a live file the data of a file in a snapshot. Within a realm, Clone ops
 * carry the snapshot's extents. Between realms the bytes are copied, because an
 * object's realm decides who may read it. */
#include <errno.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/bulk_data.h"
#include "client/bulk/changes.h"
#include "client/bulk/inspect.h"
#include "transfer/apply/apply_impl.h"

/* Each changed range takes two requests. After this many, the rest of the file
 * counts as one. */
constexpr unsigned RANGES_MAX = 1024;
constexpr unsigned GROUP_RANGES_MAX = OP_QUEUE_MAX - 32u;

/* ----------------------------------------------------------------- cloning */

/* The cloning of one file. All pointers are borrowed. */
struct cloning {
    const struct apply *apply;
    struct op_queue *queue;
    struct bulk_clone clone;
    uint64_t tail; /* from here on, everything is cloned */
    unsigned n_ranges;
};

/* Queue the start of a range, as far as the layout describes it.
 * `clone->length` is reduced to that. */
static int add_clone(const struct cloning *cloning,
                     const Gabion__InodeInfo *goal,
                     struct bulk_clone *clone)
{
    return goal->layout != nullptr
               ? bulk_clone(cloning->queue, goal->layout, clone)
               : -EPROTO;
}

/* A clone fails with ERR_MUST_COPY if the cluster has moved its data meanwhile,
 * or if it would replace too many extents. A fresh layout and a shorter range
 * help.
 */
static int clone_by_pages(const struct cloning *cloning,
                          struct bulk_clone clone)
{
    const struct apply *apply = cloning->apply;
    struct op_queue *queue = cloning->queue;
    struct inspection page = { .snapshot = apply->goal->snapshot,
                               .n_extents = LOAN_OBJECTS_MAX,
                               .n = 1,
                               .inos = { clone.source },
                               .offsets = { clone.offset } };
    uint64_t end = clone.offset + clone.length;
    uint64_t length_max = end;
    unsigned n_failures = 0;
    int rc = queue->is_group ? 0 : op_queue_finish(queue, 0);

    while (rc == 0 && page.offsets[0] < end) {
        clone.offset = page.offsets[0];
        clone.length = MIN(length_max, end - page.offsets[0]);
        rc = inspect_all(apply->goal->meta, &page);
        if (rc == 0) {
            rc = add_clone(cloning, page.infos[0], &clone);
            rc = queue->is_group ? rc : op_queue_finish(queue, rc);
        }
        inspect_clear(&page);
        if (rc == 0) {
            page.offsets[0] += clone.length;
            length_max = MIN(length_max * 2, end);
            n_failures = 0;
        } else if (rc == -ERR_MUST_COPY && ++n_failures <= 8 * sizeof end) {
            length_max = (clone.length + 1) / 2;
            rc = 0;
        }
    }
    return rc;
}

/* A changes_range_cb. */
static int revert_range(void *context, const Gabion__ChangedRange *range)
{
    struct cloning *cloning = context;
    struct bulk_clone clone = cloning->clone;

    if (range->offset >= cloning->tail ||
        cloning->n_ranges++ ==
            (cloning->queue->is_group ? GROUP_RANGES_MAX : RANGES_MAX)) {
        cloning->tail = MIN(cloning->tail, range->offset);
        return 0;
    }
    clone.offset = range->offset;
    clone.length = MIN(range->length, cloning->tail - range->offset);
    return clone_by_pages(cloning, clone);
}

static int clone_changes(struct cloning *cloning)
{
    const struct apply *apply = cloning->apply;
    struct bulk_clone clone = cloning->clone;
    const struct changes_file file = {
        .ino = clone.ino,
        .older = apply->goal->snapshot,
        .newer = apply->config->diff->trees[DIFF_SOURCE].snapshot,
    };
    struct snapshot_inode source = { file.newer, { .ino = file.ino } };
    int rc = snapshot_find_attr(apply->goal->meta, &source);

    if (rc == 0) {
        cloning->tail = MIN(source.attr.size, clone.length);
        rc = changes_visit_ranges(apply->goal->meta, file, revert_range,
                                  cloning);
    }
    clone.offset = cloning->tail;
    clone.length -= cloning->tail;
    return rc != 0 ? rc : clone_by_pages(cloning, clone);
}

/* ----------------------------------------------------------------- copying */

/* The target is a new file, since a kept one is in its own realm. */
static int copy_file(const struct apply *apply,
                     struct op_queue *queue,
                     const Gabion__Attr *goal,
                     struct apply_file target)
{
    const struct stream_inode wanted = properties_of_attr(goal);
    const struct bulk_source source = { apply->goal->snapshot, goal->ino };
    int rc = op_queue_finish(queue, 0);

    if (rc == 0) {
        rc = bulk_copy(queue->client, source, target.ino, target.policy);
    }
    return rc != 0
               ? rc
               : properties_set_attr(queue, target.ino, &wanted, FS_SET_SIZE);
}

int apply_data(const struct apply *apply,
               struct op_queue *queue,
               Gabion__InodeInfo *goal,
               struct apply_file target)
{
    struct cloning cloning = { .apply = apply,
                               .queue = queue,
                               .clone.policy = target.policy };

    if (goal->attr->size == 0) {
        return 0;
    }
    if (ino_realm(goal->attr->ino) != ino_realm(target.ino)) {
        return copy_file(apply, queue, goal->attr, target);
    }
    cloning.clone.source = goal->attr->ino;
    cloning.clone.ino = target.ino;
    cloning.clone.length = goal->attr->size;
    if (goal->attr->ino == target.ino && goal->attr->size > WHOLE_SIZE_MAX) {
        return clone_changes(&cloning);
    }
    return goal->layout != nullptr && goal->layout->end
               ? add_clone(&cloning, goal, &cloning.clone)
               : clone_by_pages(&cloning, cloning.clone);
}
