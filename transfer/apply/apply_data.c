/* Gives a live file the data of a file in a snapshot. Within a realm, Clone ops
 * carry the snapshot's extents. Between realms the bytes are copied, because an
 * object's realm decides who may read it. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/fs_snapshot.h"
#include "client/meta/borrow.h"
#include "client/snapshot/snapshot_find.h"
#include "transfer/apply/apply_impl.h"
#include "transfer/apply/inspect.h"
#include "transfer/diff/changes.h"

#define COPY_SIZE ((size_t)1 << 20)

/* A larger file that is kept gets back only the ranges that have changed, since
 * the next incremental stream contains all that is cloned. Each range takes two
 * requests, so after RANGES_MAX the rest of the file counts as one. */
#define WHOLE_SIZE_MAX (UINT64_C(1) << 20)
#define RANGES_MAX     1024u

/* ----------------------------------------------------------------- cloning */

/* Queue the start of a range, as far as the layout describes it. `body->length`
 * is reduced to that. */
static int add_clone(struct op_queue *queue,
                     const Gabion__InodeInfo *goal,
                     Gabion__Clone *body)
{
    Gabion__Op op = GABION__OP__INIT;
    struct borrow *borrow = NULL;
    int rc = goal->layout != NULL
                 ? borrow_layout(queue->client->meta, queue->client->session,
                                 goal->layout, body, &borrow)
                 : -EPROTO;

    op.body_case = GABION__OP__BODY_CLONE;
    op.clone = body;
    if (rc == 0) {
        rc = op_queue_add(queue, body->ino, &op);
    }
    borrow_free(borrow);
    return rc == -EOPNOTSUPP ? -ETIME : rc;
}

/* A clone fails with ETIME if the cluster has moved its data meanwhile, or if
 * it would replace too many extents. A fresh layout and a shorter range help.
 */
static int clone_by_pages(const struct apply *apply,
                          struct op_queue *queue,
                          Gabion__Clone body)
{
    struct inspection page = { .snapshot = apply->goal->snapshot,
                               .n_extents = LOAN_OBJECTS_MAX,
                               .n = 1,
                               .inos = { body.source },
                               .offsets = { body.offset } };
    uint64_t end = body.offset + body.length;
    uint64_t length_max = end;
    unsigned n_failures = 0;
    int rc = op_queue_finish(queue, 0);

    while (rc == 0 && page.offsets[0] < end) {
        body.offset = page.offsets[0];
        body.source_offset = page.offsets[0];
        body.length = MIN(length_max, end - page.offsets[0]);
        rc = inspect_all(apply->goal->meta, &page);
        if (rc == 0) {
            rc = op_queue_finish(queue, add_clone(queue, page.infos[0], &body));
        }
        inspect_clear(&page);
        if (rc == 0) {
            page.offsets[0] += body.length;
            length_max = MIN(length_max * 2, end);
            n_failures = 0;
        } else if (rc == -ETIME && ++n_failures <= 8 * sizeof end) {
            length_max = (body.length + 1) / 2;
            rc = 0;
        }
    }
    return rc;
}

/* The return of a kept file to the goal. All pointers are borrowed. */
struct reversal {
    const struct apply *apply;
    struct op_queue *queue;
    Gabion__Clone body;
    uint64_t tail; /* from here on, everything is cloned */
    unsigned n_ranges;
};

/* A changes_range_cb. */
static int revert_range(void *context, const Gabion__ChangedRange *range)
{
    struct reversal *reversal = context;
    Gabion__Clone body = reversal->body;

    if (range->offset >= reversal->tail || reversal->n_ranges++ == RANGES_MAX) {
        reversal->tail = MIN(reversal->tail, range->offset);
        return 0;
    }
    body.offset = range->offset;
    body.length = MIN(range->length, reversal->tail - range->offset);
    return clone_by_pages(reversal->apply, reversal->queue, body);
}

static int clone_changes(const struct apply *apply,
                         struct op_queue *queue,
                         Gabion__Clone body)
{
    const struct changes_file file = {
        .ino = body.ino,
        .older = apply->goal->snapshot,
        .newer = apply->config->diff->trees[DIFF_SOURCE].snapshot,
    };
    struct snapshot_inode source = { file.newer, { .ino = file.ino } };
    struct reversal reversal = { .apply = apply, .queue = queue, .body = body };
    int rc = snapshot_find_attr(apply->goal->meta, &source);

    if (rc == 0) {
        reversal.tail = MIN(source.attr.size, body.length);
        rc = changes_visit_ranges(apply->goal->meta, file, revert_range,
                                  &reversal);
    }
    body.offset = reversal.tail;
    body.length -= reversal.tail;
    return rc != 0 ? rc : clone_by_pages(apply, queue, body);
}

/* ----------------------------------------------------------------- copying */

/* Copy all but the holes. */
static int copy_bytes(const struct fs_caller *caller,
                      struct file *from,
                      struct fs_file *to)
{
    uint8_t *bytes = malloc(COPY_SIZE);
    uint64_t offset = 0;
    uint64_t end = 0;
    int rc = bytes != NULL ? 0 : -ENOMEM;

    while (rc == 0) {
        size_t length = 0;

        if (offset == end &&
            (rc = file_seek(from, end, SEEK_DATA, &offset)) == 0) {
            rc = file_seek(from, offset, SEEK_HOLE, &end);
        }
        if (rc == 0) {
            rc = file_read(from, offset, MIN(end - offset, COPY_SIZE), bytes,
                           &length);
        }
        if (rc == 0) {
            rc = meta_client_is_interrupted(caller->client->meta)
                     ? -EINTR
                     : fs_write(caller, to, offset, bytes, length);
        }
        offset += length;
    }
    free(bytes);
    return rc == -ENXIO ? 0 : rc;
}

static int copy_into(const struct fs_caller *caller,
                     struct file *from,
                     uint64_t size,
                     uint64_t target)
{
    struct fs_setattr set = { .valid = FS_SET_SIZE, .size = size };
    struct fs_attr attr;
    int close_rc;
    int rc = fs_open(caller, target, O_WRONLY, &set.file);

    if (rc != 0) {
        return rc;
    }
    rc = copy_bytes(caller, from, set.file);
    if (rc == 0) {
        rc = fs_setattr(caller, target, &set, &attr);
    }
    if (rc == 0) {
        rc = fs_fsync(set.file);
    }
    close_rc = fs_close(set.file, NULL, NULL);
    return rc != 0 ? rc : close_rc;
}

/* The target is a new file, since a kept one is in its own realm. */
static int copy_file(const struct apply *apply,
                     const Gabion__Attr *goal,
                     uint64_t target)
{
    const struct fs_caller caller = { .client = apply->config->client };
    struct fs_entry entry;
    struct file *from;
    int rc = fs_snapshot_get(caller.client, apply->goal->snapshot, goal->ino,
                             &entry);

    if (rc != 0) {
        return rc;
    }
    rc = fs_snapshot_open(caller.client, entry.ino, &from);
    if (rc == 0) {
        rc = copy_into(&caller, from, goal->size, target);
        file_put(from);
    }
    fs_snapshot_forget(caller.client, entry.ino, 1);
    return rc;
}

int apply_data(struct apply *apply,
               struct op_queue *queue,
               Gabion__InodeInfo *goal,
               uint64_t target)
{
    Gabion__Clone body = GABION__CLONE__INIT;

    if (ino_realm(goal->attr->ino) != ino_realm(target)) {
        int rc = op_queue_finish(queue, 0);

        return rc != 0 ? rc : copy_file(apply, goal->attr, target);
    }
    body.source = goal->attr->ino;
    body.ino = target;
    body.length = goal->attr->size;
    if (body.source == target && body.length > WHOLE_SIZE_MAX) {
        return clone_changes(apply, queue, body);
    }
    return goal->layout != NULL && goal->layout->end
               ? add_clone(queue, goal, &body)
               : clone_by_pages(apply, queue, body);
}
