/* Appending ranges of other files to a draft, and re-encoding a draft. */
#include <assert.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/bounds.h"

#include "client/meta/borrow.h"
#include "client/whole/whole_impl.h"

constexpr size_t COPY_SIZE = (size_t)256 << 10;

/* One message of Clone ops, for consecutive ranges. */
struct clones {
    struct whole_batch batch;
    Gabion__Clone bodies[WHOLE_BATCH_MAX];
    size_t indexes[WHOLE_BATCH_MAX]; /* of their ranges */
};

static int copy_from(struct fs_draft *draft,
                     struct fs_reader *reader,
                     const struct fs_range *range)
{
    const struct fs_info *source = fs_reader_info(reader);
    uint8_t *bytes;
    int rc = 0;

    if (source->content_version != range->content_version) {
        return -ESTALE;
    }
    if (!bounds_contain(source->size, range->offset, range->length)) {
        return -EINVAL;
    }
    bytes = malloc(COPY_SIZE);
    if (bytes == nullptr) {
        return -ENOMEM;
    }
    fs_reader_set_end(reader, range->offset + range->length);
    for (uint64_t done = 0; rc == 0 && done < range->length;
         done += COPY_SIZE) {
        size_t size = MIN(range->length - done, COPY_SIZE);

        rc = fs_reader_read(reader, range->offset + done, bytes, size);
        if (rc == 0) {
            rc = fs_draft_write(draft, bytes, size);
        }
    }
    free(bytes);
    return rc;
}

static int copy_range(struct fs_draft *draft, const struct fs_range *range)
{
    struct fs_reader *reader;
    int rc =
        whole_reader_open(draft->client, range->ino, "", FS_ANY_SPAN, &reader);

    if (rc != 0) {
        return fs_stale_if_missing(rc);
    }
    rc = copy_from(draft, reader, range);
    fs_reader_close(reader);
    return rc;
}

static bool is_remote(const struct fs_draft *draft,
                      const struct fs_range *range)
{
    struct meta_client *meta = draft->client->meta;

    return meta_client_shard(meta, range->ino) !=
           meta_client_slot_shard(meta, draft->slot);
}

/* The shard compares the policies. */
static bool may_share(const struct fs_draft *draft,
                      const struct fs_range *range)
{
    return ino_realm(range->ino) == ino_realm(draft->directory) &&
           (range->length >= BORROW_LENGTH_MIN || !is_remote(draft, range));
}

/* Add ops for the ranges from `first` on, up to one that cannot be shared. A
 * range in another shard gets a message of its own. */
static void add_clones(const struct fs_draft *draft,
                       const struct fs_range *ranges,
                       size_t first,
                       size_t n_ranges,
                       struct clones *clones)
{
    struct whole_batch *batch = &clones->batch;
    uint64_t offset = draft->size;

    for (size_t i = first; i < n_ranges && batch->n_ops < WHOLE_BATCH_MAX &&
                           may_share(draft, &ranges[i]);
         i++) {
        Gabion__Clone *body = &clones->bodies[batch->n_ops];

        if (ranges[i].length == 0) {
            continue;
        }
        if (i > first && (is_remote(draft, &ranges[first]) ||
                          is_remote(draft, &ranges[i]))) {
            break;
        }
        gabion__clone__init(body);
        body->source = ranges[i].ino;
        body->source_version = ranges[i].content_version;
        body->source_offset = ranges[i].offset;
        body->ino = inode_number(draft->inode);
        body->offset = offset;
        body->length = ranges[i].length;
        offset += ranges[i].length;
        clones->indexes[batch->n_ops] = i;
        *whole_batch_add(batch) = session_op(&body->base);
    }
}

/* Account for the result of a Clone op, and copy what it has not shared: all of
 * a file with another policy, or the rest of one with too many extents. */
static int finish_clone(struct fs_draft *draft,
                        struct fs_range range,
                        const Gabion__OpResult *result)
{
    if (result->error == EIDRM || result->error == ENOENT) {
        return -ESTALE;
    }
    if (result->error != 0 && result->error != EOPNOTSUPP &&
        result->error != ERR_MUST_COPY) {
        return result->error == ESTALE ? -EIO : -result->error;
    }
    if (result->length > range.length) {
        return -EPROTO;
    }
    if (result->n_attr > 0) {
        file_meta_revalidate(draft->file, result->attr[0]);
    }
    draft->size += result->length;
    range.offset += result->length;
    range.length -= result->length;
    return range.length > 0 ? copy_range(draft, &range) : 0;
}

/* Submit the ops, and advance `*next` past their ranges. */
static int submit_clones(struct fs_draft *draft,
                         const struct fs_range *ranges,
                         struct clones *clones,
                         size_t *next)
{
    struct client *client = draft->client;
    uint64_t session = session_number(client->session);
    int rc = whole_batch_submit(client, on_inode(inode_number(draft->inode)),
                                &clones->batch);

    if (rc == -EIO && !session_is_current(client->session, session)) {
        rc = 0; /* repeating the ops does no harm */
    }
    for (size_t i = 0; rc == 0 && i < clones->batch.n_ops; i++) {
        rc = finish_clone(draft, ranges[clones->indexes[i]],
                          whole_batch_result(&clones->batch, i));
        *next = clones->indexes[i] + 1;
    }
    return rc;
}

/* Share the ranges from `*next` on with one message, and advance `*next`. */
static int share_ranges(struct fs_draft *draft,
                        const struct fs_range *ranges,
                        size_t n_ranges,
                        size_t *next)
{
    struct clones *clones = calloc(1, sizeof *clones);
    struct borrow *borrow = nullptr;
    int rc = clones != nullptr ? whole_draft_stage(draft) : -ENOMEM;

    if (rc == 0) {
        rc = file_flush(draft->file);
    }
    if (rc != 0) {
        free(clones);
        return rc;
    }
    add_clones(draft, ranges, *next, n_ranges, clones);
    if (is_remote(draft, &ranges[*next])) {
        rc = borrow_extents(draft->client->meta, draft->client->session,
                            &clones->bodies[0], &borrow);
    }
    if (rc == 0) {
        rc = submit_clones(draft, ranges, clones, next);
    } else if (rc == -EOPNOTSUPP) {
        rc = copy_range(draft, &ranges[(*next)++]);
    } else if (rc == -EIDRM || rc == -ENOENT) {
        rc = -ESTALE;
    }
    whole_batch_clear(&clones->batch);
    borrow_free(borrow);
    free(clones);
    return rc;
}

static int check_ranges(const struct fs_draft *draft,
                        const struct fs_range *ranges,
                        size_t n_ranges)
{
    uint64_t size = 0;

    for (size_t i = 0; i < n_ranges; i++) {
        if (ckd_add(&size, size, ranges[i].length)) {
            return -EFBIG;
        }
    }
    return whole_draft_check(draft, size);
}

int fs_draft_append(struct fs_draft *draft,
                    const struct fs_range *ranges,
                    size_t n_ranges)
{
    int rc = check_ranges(draft, ranges, n_ranges);

    if (rc != 0) {
        return rc;
    }
    for (size_t next = 0; rc == 0 && next < n_ranges;) {
        if (ranges[next].length == 0) {
            next++;
        } else if (may_share(draft, &ranges[next])) {
            rc = share_ranges(draft, ranges, n_ranges, &next);
        } else {
            rc = copy_range(draft, &ranges[next++]);
        }
    }
    draft->error = rc;
    return rc;
}

/* ---------------------------------------------------------------- policies */

uint32_t fs_draft_policy(const struct fs_draft *draft)
{
    return draft->memory.policy;
}

static int copy_draft(struct fs_draft *to, const struct fs_draft *from)
{
    struct fs_range all = { .length = from->size };
    struct fs_reader *reader = nullptr;
    int rc;

    if (from->inode == nullptr) {
        return from->size > 0
                   ? fs_draft_write(to, from->memory.buf->data, from->size)
                   : 0;
    }
    rc = file_flush(from->file);
    if (rc == 0) {
        rc = whole_reader_open(from->client, inode_number(from->inode), "",
                               FS_ANY_SPAN, &reader);
    }
    if (rc == 0) {
        all.content_version = fs_reader_info(reader)->content_version;
        rc = copy_from(to, reader, &all);
    }
    fs_reader_close(reader);
    return rc == -ENOENT || rc == -ESTALE ? -EIO : rc;
}

int fs_draft_set_policy(struct fs_draft *draft, uint32_t policy)
{
    struct fs_draft *old;

    assert(policy != 0);
    draft->has_own_policy = true;
    if (draft->error != 0 || draft->memory.policy == policy) {
        return draft->error;
    }
    old = malloc(sizeof *old);
    if (old == nullptr) {
        return -ENOMEM;
    }
    *old = *draft;
    *draft = (struct fs_draft){
        .client = old->client,
        .directory = old->directory,
        .slot = old->slot,
        .memory = { .store = old->memory.store, .policy = policy },
        .has_own_policy = true,
    };
    draft->error = copy_draft(draft, old);
    fs_draft_free(old);
    return draft->error;
}
