#include "client/meta/borrow.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/object_info.h"
#include "cluster/validate/validate.h"

#include "client/meta/session_impl.h"

/* Extents per op. Each may have an object of its own. */
constexpr unsigned EXTENTS_MAX = LOAN_OBJECTS_MAX;

struct borrow {
    Gabion__InspectReply *reply; /* owned: has the layout; may be NULL */
    Gabion__BorrowedExtents body;
    Gabion__CommitWrites content;
    Gabion__FileWrite file;
    Gabion__FileWrite *files[1];
    Gabion__Extent *extents[EXTENTS_MAX];
    Gabion__ObjectInfo *objects[EXTENTS_MAX];
    uint64_t loans[EXTENTS_MAX];
    ProtobufCBinaryData ids[EXTENTS_MAX]; /* of one LendObjects op */
};

/* Read the source's version and layout from one snapshot. */
static int read_source(struct meta_client *meta,
                       const Gabion__Clone *op,
                       Gabion__InspectReply **ret_reply)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries[] = { &query };
    const Gabion__InodeInfo *info;
    int rc;

    query.ino = op->source;
    query.offset = op->source_offset;
    query.n_extents = EXTENTS_MAX;
    rc = meta_client_inspect(meta, queries, 1, ret_reply);
    if (rc != 0) {
        return rc;
    }
    info = (*ret_reply)->info[0];
    if (info->error != 0) {
        return -info->error;
    }
    if (op->source_version != 0 &&
        info->content_version != op->source_version) {
        return -EIDRM;
    }
    return info->layout != nullptr && info->layout->error == 0 ? 0
                                                               : -EOPNOTSUPP;
}

/* The end of the part of the source's range that the layout describes. */
static uint64_t known_end(const Gabion__GetLayoutReply *layout,
                          const Gabion__Clone *op)
{
    uint64_t end = MIN(op->source_offset + op->length, layout->attr->size);

    if (!layout->end) {
        const Gabion__Extent *last = layout->extent[layout->n_extent - 1];

        end = MIN(end, last->offset + last->length);
    }
    return end;
}

/* Cut the extent to the source's range, which it overlaps, and move it to the
 * target's. Inline bytes are moved within their buffer, which the reply owns.
 */
static void move_extent(Gabion__Extent *extent, const Gabion__Clone *op)
{
    uint64_t from = MAX(extent->offset, op->source_offset);
    uint64_t to =
        MIN(extent->offset + extent->length, op->source_offset + op->length);
    uint64_t skipped = from - extent->offset;

    extent->offset = from - op->source_offset + op->offset;
    extent->length = to - from;
    if (extent->object != 0 || extent->stream != 0) {
        extent->object_offset += skipped;
    }
    if (extent->object == 0) {
        memmove(extent->data.data, extent->data.data + skipped, extent->length);
        extent->data.len = extent->length;
    }
}

/* Add the object to the op unless it is there. Returns 1 + its index. */
static uint32_t add_object(struct borrow *borrow, Gabion__ObjectInfo *object)
{
    size_t i = 0;

    while (i < borrow->content.n_object && borrow->objects[i] != object) {
        i++;
    }
    if (i == borrow->content.n_object) {
        borrow->objects[borrow->content.n_object++] = object;
    }
    return (uint32_t)i + 1;
}

static void fill_op(struct borrow *borrow,
                    const Gabion__GetLayoutReply *layout,
                    const Gabion__Clone *op)
{
    gabion__borrowed_extents__init(&borrow->body);
    gabion__commit_writes__init(&borrow->content);
    gabion__file_write__init(&borrow->file);
    for (size_t i = 0; i < layout->n_extent; i++) {
        Gabion__Extent *extent = layout->extent[i];

        if (extent->offset >= op->source_offset + op->length ||
            extent->offset + extent->length <= op->source_offset) {
            continue;
        }
        move_extent(extent, op);
        if (extent->object != 0) {
            extent->object =
                add_object(borrow, layout->object[extent->object - 1]);
        }
        borrow->extents[borrow->file.n_extent++] = extent;
    }
    borrow->file.ino = op->ino;
    borrow->file.end = op->offset + op->length;
    borrow->file.extent = borrow->extents;
    borrow->files[0] = &borrow->file;
    borrow->content.file = borrow->files;
    borrow->content.n_file = 1;
    borrow->content.object = borrow->objects;
    borrow->body.content = &borrow->content;
    borrow->body.loan = borrow->loans;
    borrow->body.n_loan = borrow->content.n_object;
    borrow->body.policy = layout->attr->policy;
}

int borrow_lend(struct session *session,
                uint32_t owner,
                uint32_t borrower,
                ProtobufCBinaryData *ids,
                size_t n,
                uint64_t *ret_loan)
{
    Gabion__LendObjects body = GABION__LEND_OBJECTS__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result = { nullptr, nullptr };
    int rc;

    body.borrower = borrower;
    body.id = ids;
    body.n_id = n;
    rc = session_submit_to(session, owner, &op, 0, &result);
    *ret_loan = rc == 0 ? result.op->loan : 0;
    session_result_clear(&result);
    return rc;
}

/* Take the loans of all objects that the shard `owner` has. */
static int take_loans(struct session *session,
                      struct borrow *borrow,
                      uint32_t owner,
                      uint32_t borrower)
{
    uint64_t loan;
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < borrow->content.n_object; i++) {
        if (object_info_owner(borrow->objects[i]) == owner) {
            borrow->ids[n++] = borrow->objects[i]->id;
        }
    }
    if (n == 0 || owner == borrower) {
        return 0;
    }
    rc = borrow_lend(session, owner, borrower, borrow->ids, n, &loan);
    for (size_t i = 0; rc == 0 && i < borrow->content.n_object; i++) {
        if (object_info_owner(borrow->objects[i]) == owner) {
            borrow->loans[i] = loan;
        }
    }
    /* After -ERR_MUST_COPY the source has changed, and a copy reads it again.
     */
    return rc == -ERR_MUST_COPY ? -EOPNOTSUPP : rc;
}

int borrow_layout(struct meta_client *meta,
                  struct session *session,
                  const Gabion__GetLayoutReply *layout,
                  Gabion__Clone *op,
                  struct borrow **ret_borrow)
{
    uint32_t borrower = meta_client_shard(meta, op->ino);
    bool needs_loans = meta_client_shard(meta, op->source) != borrower;
    uint64_t end = known_end(layout, op);
    Gabion__Clone prepared = *op;
    struct borrow *borrow;
    int rc = 0;

    if (end <= op->source_offset || layout->n_extent > EXTENTS_MAX) {
        return -EOPNOTSUPP;
    }
    borrow = calloc(1, sizeof *borrow);
    if (borrow == nullptr) {
        return -ENOMEM;
    }
    prepared.length = end - op->source_offset;
    fill_op(borrow, layout, &prepared);
    borrow->body.session = session_number(session);
    for (uint32_t owner = 0;
         rc == 0 && needs_loans && owner < meta_client_n_shards(meta);
         owner++) {
        rc = take_loans(session, borrow, owner, borrower);
    }
    if (rc != 0) {
        borrow_free(borrow);
        return rc;
    }
    op->length = prepared.length;
    op->borrowed = &borrow->body;
    *ret_borrow = borrow;
    return 0;
}

int borrow_extents(struct meta_client *meta,
                   struct session *session,
                   Gabion__Clone *op,
                   struct borrow **ret_borrow)
{
    Gabion__InspectReply *reply = nullptr;
    int rc;

    if (op->length < BORROW_LENGTH_MIN) {
        return -EOPNOTSUPP;
    }
    rc = read_source(meta, op, &reply);
    if (rc == 0) {
        rc = borrow_layout(meta, session, reply->info[0]->layout, op,
                           ret_borrow);
    }
    if (rc == 0) {
        (*ret_borrow)->reply = reply;
    } else {
        gabion__inspect_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

void borrow_free(struct borrow *borrow)
{
    if (borrow != nullptr) {
        gabion__inspect_reply__free_unpacked(borrow->reply, nullptr);
        free(borrow);
    }
}
