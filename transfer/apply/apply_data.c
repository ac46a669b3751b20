/* Gives a live file the data of a file in a snapshot. Within a realm, Clone ops
 * carry the snapshot's extents. Between realms the bytes are copied, because an
 * object's realm decides who may read it. */
#include <errno.h>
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

/* Each changed range takes two requests. After this many, the rest of the file
 * counts as one. */
#define RANGES_MAX       1024u
#define GROUP_RANGES_MAX (OP_QUEUE_MAX - 32u)

/* ----------------------------------------------------------------- cloning */

/* The cloning of one file. All pointers are borrowed. */
struct cloning {
    const struct apply *apply;
    struct op_queue *queue;
    uint32_t policy; /* of the target; the shard re-encodes data of another */
    Gabion__Clone body;
    uint64_t tail; /* from here on, everything is cloned */
    unsigned n_ranges;
};

/* Queue the start of a range, as far as the layout describes it. `body->length`
 * is reduced to that. */
static int add_clone(const struct cloning *cloning,
                     const Gabion__InodeInfo *goal,
                     Gabion__Clone *body)
{
    struct op_queue *queue = cloning->queue;
    Gabion__Op op = GABION__OP__INIT;
    struct borrow *borrow = NULL;
    int rc = goal->layout != NULL
                 ? borrow_layout(queue->client->meta, queue->client->session,
                                 goal->layout, body, &borrow)
                 : -EPROTO;

    op.body_case = GABION__OP__BODY_CLONE;
    op.clone = body;
    if (rc == 0) {
        body->borrowed->policy = cloning->policy;
        rc = op_queue_add(queue, body->ino, &op);
    }
    borrow_free(borrow);
    return rc == -EOPNOTSUPP ? -ERR_MUST_COPY : rc;
}

/* A clone fails with ERR_MUST_COPY if the cluster has moved its data meanwhile,
 * or if it would replace too many extents. A fresh layout and a shorter range
 * help.
 */
static int clone_by_pages(const struct cloning *cloning, Gabion__Clone body)
{
    const struct apply *apply = cloning->apply;
    struct op_queue *queue = cloning->queue;
    struct inspection page = { .snapshot = apply->goal->snapshot,
                               .n_extents = LOAN_OBJECTS_MAX,
                               .n = 1,
                               .inos = { body.source },
                               .offsets = { body.offset } };
    uint64_t end = body.offset + body.length;
    uint64_t length_max = end;
    unsigned n_failures = 0;
    int rc = queue->is_group ? 0 : op_queue_finish(queue, 0);

    while (rc == 0 && page.offsets[0] < end) {
        body.offset = page.offsets[0];
        body.source_offset = page.offsets[0];
        body.length = MIN(length_max, end - page.offsets[0]);
        rc = inspect_all(apply->goal->meta, &page);
        if (rc == 0) {
            rc = add_clone(cloning, page.infos[0], &body);
            rc = queue->is_group ? rc : op_queue_finish(queue, rc);
        }
        inspect_clear(&page);
        if (rc == 0) {
            page.offsets[0] += body.length;
            length_max = MIN(length_max * 2, end);
            n_failures = 0;
        } else if (rc == -ERR_MUST_COPY && ++n_failures <= 8 * sizeof end) {
            length_max = (body.length + 1) / 2;
            rc = 0;
        }
    }
    return rc;
}

/* A changes_range_cb. */
static int revert_range(void *context, const Gabion__ChangedRange *range)
{
    struct cloning *cloning = context;
    Gabion__Clone body = cloning->body;

    if (range->offset >= cloning->tail ||
        cloning->n_ranges++ ==
            (cloning->queue->is_group ? GROUP_RANGES_MAX : RANGES_MAX)) {
        cloning->tail = MIN(cloning->tail, range->offset);
        return 0;
    }
    body.offset = range->offset;
    body.length = MIN(range->length, cloning->tail - range->offset);
    return clone_by_pages(cloning, body);
}

static int clone_changes(struct cloning *cloning)
{
    const struct apply *apply = cloning->apply;
    Gabion__Clone body = cloning->body;
    const struct changes_file file = {
        .ino = body.ino,
        .older = apply->goal->snapshot,
        .newer = apply->config->diff->trees[DIFF_SOURCE].snapshot,
    };
    struct snapshot_inode source = { file.newer, { .ino = file.ino } };
    int rc = snapshot_find_attr(apply->goal->meta, &source);

    if (rc == 0) {
        cloning->tail = MIN(source.attr.size, body.length);
        rc = changes_visit_ranges(apply->goal->meta, file, revert_range,
                                  cloning);
    }
    body.offset = cloning->tail;
    body.length -= cloning->tail;
    return rc != 0 ? rc : clone_by_pages(cloning, body);
}

/* ----------------------------------------------------------------- copying */

/* Copy all but the holes. */
static int copy_bytes(const struct client *client,
                      struct file *from,
                      struct file *to)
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
            rc = meta_client_is_interrupted(client->meta)
                     ? -EINTR
                     : file_write(to, offset, length, bytes, false);
        }
        offset += length;
    }
    free(bytes);
    return rc == -ENXIO ? 0 : rc;
}

/* The target is a new file, since a kept one is in its own realm. */
static int copy_into(struct client *client,
                     struct file *from,
                     struct apply_file target)
{
    static const struct file_attr empty = { .data_version = 1 };
    struct inode *inode;
    struct file *to;
    int rc = inode_hold(client->inodes, target.ino, &to, &inode);

    if (rc != 0) {
        return rc;
    }
    file_created(to, &empty);
    file_set_policy(to, target.policy);
    rc = copy_bytes(client, from, to);
    if (rc == 0) {
        rc = file_sync_to_replace(to);
    }
    if (rc != 0) {
        file_store_discard(client->files, target.ino);
    }
    inode_close(inode);
    return rc;
}

int apply_open(struct client *client,
               uint64_t snapshot,
               uint64_t ino,
               struct apply_reading *reading)
{
    struct fs_entry entry;
    struct file *file;
    int rc = fs_snapshot_get(client, snapshot, ino, &entry);

    if (rc == 0) {
        reading->node = entry.ino;
        rc = fs_snapshot_open(client, entry.ino, &file);
        reading->file = rc == 0 ? file : NULL;
    }
    return rc;
}

void apply_close(struct client *client, const struct apply_reading *reading)
{
    if (reading->file != NULL) {
        file_put(reading->file);
    }
    if (reading->node != 0) {
        fs_snapshot_forget(client, reading->node, 1);
    }
}

static int copy_file(const struct apply *apply,
                     struct op_queue *queue,
                     const Gabion__Attr *goal,
                     struct apply_file target)
{
    const struct stream_inode wanted = properties_of_attr(goal);
    struct apply_reading from = { 0 };
    int rc = op_queue_finish(queue, 0);

    if (rc == 0) {
        rc = apply_open(queue->client, apply->goal->snapshot, goal->ino, &from);
    }
    if (rc == 0) {
        rc = copy_into(queue->client, from.file, target);
    }
    apply_close(queue->client, &from);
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
                               .policy = target.policy,
                               .body = GABION__CLONE__INIT };

    if (goal->attr->size == 0) {
        return 0;
    }
    if (ino_realm(goal->attr->ino) != ino_realm(target.ino)) {
        return copy_file(apply, queue, goal->attr, target);
    }
    cloning.body.source = goal->attr->ino;
    cloning.body.ino = target.ino;
    cloning.body.length = goal->attr->size;
    if (goal->attr->ino == target.ino && goal->attr->size > WHOLE_SIZE_MAX) {
        return clone_changes(&cloning);
    }
    return goal->layout != NULL && goal->layout->end
               ? add_clone(&cloning, goal, &cloning.body)
               : clone_by_pages(&cloning, cloning.body);
}
