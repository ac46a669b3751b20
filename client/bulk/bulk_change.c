#include "client/bulk/bulk_change.h"

#include <errno.h>
#include <stdio.h>

#include "cluster/meta/feed_record.h"
#include "cluster/meta/ino.h"
#include "common/file_flags.h"
#include "common/op_flags.h"
#include "proto/wire.h"

#include "client/bulk/bulk.h"
#include "client/bulk/op_queue_impl.h"
#include "client/fs/fs_reserve.h"
#include "client/meta/borrow.h"
#include "client/whole/whole_impl.h"

static int add(struct op_queue *queue,
               uint64_t ino,
               ProtobufCMessage *body,
               unsigned flags)
{
    Gabion__Op op = session_op(body);

    op.manages_retention = (flags & BULK_MANAGES_RETENTION) != 0;
    op.feed_flags = ((flags & BULK_VACATES) != 0 ? RECORD_IS_VACATED : 0) |
                    ((flags & BULK_IS_OPEN) != 0 ? RECORD_IS_OPEN : 0);
    return op_queue_add(queue, ino, &op);
}

/* ------------------------------------------------------------------ inodes */

static Gabion__SetAttr encode_attr(uint64_t ino, const struct bulk_attr *attr)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;

    body.ino = ino;
    body.valid = attr->valid;
    body.mode = attr->mode;
    body.uid = attr->uid;
    body.gid = attr->gid;
    body.size = attr->size;
    body.birth_ns = attr->birth_ns;
    body.atime_ns = body.mtime_ns = attr->time_ns;
    body.policy = (attr->valid & BULK_SET_POLICY) != 0 ? attr->policy : 0;
    return body;
}

int bulk_set_attr(struct op_queue *queue, uint64_t ino, struct bulk_attr attr)
{
    Gabion__SetAttr body = encode_attr(ino, &attr);

    return add(queue, ino, &body.base, 0);
}

int bulk_grow_reservation(const struct op_queue *queue,
                          const Gabion__Attr *file,
                          uint32_t policy,
                          uint32_t usual)
{
    struct op_queue own = { .client = queue->client, .turn = queue->turn };
    const struct bulk_attr attr = { BULK_SET_POLICY, .policy = policy };
    uint64_t size = fs_reserve_count_uncovered(file, policy, usual);
    int rc;

    if (size == 0) {
        return 0;
    }
    rc = fs_reserve_claim(own.client, file->ino, policy, size);
    if (rc != 0 && rc != -EAGAIN) {
        return rc;
    }
    rc = op_queue_finish(&own, bulk_set_attr(&own, file->ino, attr));
    (void)fs_reserve_claim(own.client, file->ino, 0, 0); /* else it expires */
    return rc;
}

int bulk_note_close(struct op_queue *queue, uint64_t file)
{
    Gabion__NoteCloses body = GABION__NOTE_CLOSES__INIT;

    body.ino = &file;
    body.n_ino = 1;
    return session_has_feed(queue->client->session)
               ? add(queue, file, &body.base, 0)
               : 0;
}

int bulk_set_flags(struct op_queue *queue, uint64_t ino, uint32_t file_flags)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;

    body.ino = ino;
    body.flags_mask = FILE_FLAGS_ALL;
    body.file_flags = file_flags;
    return add(queue, ino, &body.base, 0);
}

int bulk_move_to_tier(struct op_queue *queue,
                      uint64_t file,
                      Gabion__Tier tier,
                      int64_t now_ns)
{
    Gabion__NoteReads body = GABION__NOTE_READS__INIT;
    int64_t atime_ns = tier == GABION__TIER__TIER_HOT ? now_ns : INT64_MIN;

    body.n_ino = body.n_atime_ns = 1;
    body.ino = &file;
    body.atime_ns = &atime_ns;
    body.tier = tier;
    return add(queue, file, &body.base, 0);
}

int bulk_set_xattr(struct op_queue *queue,
                   uint64_t ino,
                   ProtobufCBinaryData name,
                   ProtobufCBinaryData value)
{
    Gabion__SetXattr body = GABION__SET_XATTR__INIT;

    body.ino = ino;
    body.name = name;
    body.value = value;
    return add(queue, ino, &body.base, 0);
}

int bulk_remove_xattr(struct op_queue *queue,
                      uint64_t ino,
                      ProtobufCBinaryData name)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;

    body.ino = ino;
    body.name = name;
    return add(queue, ino, &body.base, 0);
}

int bulk_annotate(struct op_queue *queue,
                  const Gabion__InodeInfo *live,
                  ProtobufCBinaryData annotation,
                  const struct bulk_attr *attr,
                  unsigned flags)
{
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__SetAttr set;

    body.ino = live->attr->ino;
    body.expected = live->annotation;
    body.annotation = annotation;
    if (attr != nullptr) {
        set = encode_attr(body.ino, attr);
        body.set = &set;
    }
    return add(queue, body.ino, &body.base, flags);
}

int bulk_set_retention(struct op_queue *queue,
                       uint64_t file,
                       Gabion__Retention retention,
                       unsigned flags)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;

    body.ino = file;
    body.retention = &retention;
    body.sets_period = (flags & BULK_SETS_PERIOD) != 0;
    body.bypasses_governance = (flags & BULK_BYPASSES_GOVERNANCE) != 0;
    return add(queue, file, &body.base, BULK_MANAGES_RETENTION);
}

int bulk_change_pin(struct op_queue *queue,
                    uint64_t ino,
                    Gabion__PinChange change)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;

    body.ino = ino;
    body.pin = change;
    return add(queue, ino, &body.base, BULK_MANAGES_RETENTION);
}

int bulk_end_pin(struct op_queue *queue, uint64_t directory, uint32_t loose_pin)
{
    Gabion__SetRetention body = GABION__SET_RETENTION__INIT;

    body.ino = directory;
    body.pin = GABION__PIN_CHANGE__PIN_END;
    body.loose_pin = loose_pin;
    return add(queue, directory, &body.base, BULK_MANAGES_RETENTION);
}

int bulk_punch_hole(struct op_queue *queue,
                    uint64_t file,
                    uint64_t offset,
                    uint64_t length)
{
    Gabion__Allocate body = GABION__ALLOCATE__INIT;

    body.ino = file;
    body.offset = offset;
    body.length = length;
    body.how = ALLOCATE_PUNCH;
    return add(queue, file, &body.base, 0);
}

int bulk_clone(struct op_queue *queue,
               const Gabion__GetLayoutReply *layout,
               struct bulk_clone *range)
{
    Gabion__Clone body = GABION__CLONE__INIT;
    struct borrow *borrow = nullptr;
    int rc;

    body.source = range->source;
    body.ino = range->ino;
    body.offset = body.source_offset = range->offset;
    body.length = range->length;
    rc = borrow_layout(queue->client->meta, queue->client->session, layout,
                       &body, &borrow);
    range->length = body.length;
    if (rc == 0) {
        body.borrowed->policy = range->policy;
        rc = add(queue, body.ino, &body.base, 0);
    }
    borrow_free(borrow);
    return rc == -EOPNOTSUPP ? -ERR_MUST_COPY : rc;
}

int bulk_lend(struct op_queue *queue,
              uint32_t owner,
              uint32_t borrower,
              ProtobufCBinaryData *ids,
              size_t n)
{
    uint64_t loan;

    return borrow_lend(queue->client->session, owner, borrower, ids, n, &loan);
}

/* ------------------------------------------------------------------- names */

/* The condition that a name refers to `ino`; 0: that it is free. */
static Gabion__Condition refers_to(uint64_t ino)
{
    Gabion__Condition condition = GABION__CONDITION__INIT;

    condition.kind = ino != 0 ? GABION__CONDITION_KIND__CONDITION_INODE
                              : GABION__CONDITION_KIND__CONDITION_ABSENT;
    condition.ino = ino;
    return condition;
}

int bulk_create(struct op_queue *queue,
                struct fs_name name,
                const struct bulk_new_inode *inode,
                uint64_t *ret_ino)
{
    Gabion__Create body = GABION__CREATE__INIT;
    int rc = session_new_ino(queue->client->session, inode->slot, &body.ino);

    if (rc != 0) {
        return rc;
    }
    body.ino = *ret_ino = ino_in_realm(body.ino, inode->realm);
    body.parent = name.parent;
    body.name = wire_text(name.name);
    body.mode = inode->type | (S_ISLNK(inode->type) ? 0777 : 0700);
    if (inode->owner != nullptr) {
        body.mode = inode->type | inode->owner->mode;
        body.uid = inode->owner->uid;
        body.gid = inode->owner->gid;
    }
    body.rdev = inode->rdev;
    body.target = wire_text(inode->target);
    body.exclusive = true;
    return add(queue, name.parent, &body.base, 0);
}

int bulk_link(struct op_queue *queue, uint64_t ino, struct fs_name name)
{
    Gabion__Link body = GABION__LINK__INIT;

    body.ino = ino;
    body.parent = name.parent;
    body.name = wire_text(name.name);
    return add(queue, name.parent, &body.base, 0);
}

int bulk_restore(struct op_queue *queue,
                 const Gabion__TrashEntry *entry,
                 struct fs_name name)
{
    const struct meta_client *meta = queue->client->meta;
    Gabion__CrossShard crossing = GABION__CROSS_SHARD__INIT;
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = session_op(&body.base);

    body.ino = entry->ino;
    body.parent = name.parent;
    body.name = wire_text(name.name);
    body.restores = entry->key;
    if (meta_client_shard(meta, body.ino) !=
        meta_client_shard(meta, body.parent)) {
        crossing.type = entry->attr->mode & S_IFMT;
        op.cross_shard = &crossing;
    }
    return op_queue_add(queue, name.parent, &op);
}

static Gabion__Rename encode_rename(uint64_t ino,
                                    struct fs_name from,
                                    struct fs_name to,
                                    unsigned how)
{
    Gabion__Rename body = GABION__RENAME__INIT;

    body.ino = ino;
    body.parent = from.parent;
    body.name = wire_text(from.name);
    body.new_parent = to.parent;
    body.new_name = wire_text(to.name);
    body.flags = how;
    return body;
}

int bulk_rename(struct op_queue *queue,
                uint64_t ino,
                struct fs_name from,
                struct fs_name to,
                unsigned how)
{
    Gabion__Rename body = encode_rename(ino, from, to, how);

    return add(queue, from.parent, &body.base, 0);
}

int bulk_park(struct op_queue *queue,
              uint64_t ino,
              struct fs_name from,
              struct fs_name to,
              unsigned flags)
{
    Gabion__Rename body = encode_rename(ino, from, to, RENAME_NOREPLACE);

    return add(queue, from.parent, &body.base, flags);
}

int bulk_remove(struct op_queue *queue,
                uint64_t ino,
                struct fs_name name,
                unsigned flags)
{
    Gabion__Remove body = GABION__REMOVE__INIT;
    Gabion__Condition condition = refers_to(ino);

    body.parent = name.parent;
    body.name = wire_text(name.name);
    body.directory = (flags & BULK_DIRECTORY) != 0;
    body.series_ns = queue->series;
    body.condition = ino != 0 ? &condition : nullptr;
    return add(queue, name.parent, &body.base, flags);
}

int bulk_draft_create(struct op_queue *queue,
                      uint64_t directory,
                      uint32_t policy,
                      struct bulk_draft *draft)
{
    Gabion__CreateDraft body = GABION__CREATE_DRAFT__INIT;
    int rc = whole_new_ino(queue->client, directory, ino_slot(directory),
                           &draft->ino);

    if (rc == 0) {
        rc = inode_hold(queue->client->inodes, draft->ino, nullptr,
                        &draft->hold);
    }
    body.ino = draft->ino;
    body.policy = policy;
    return rc != 0 ? rc : add(queue, body.ino, &body.base, 0);
}

void bulk_draft_close(struct bulk_draft *draft)
{
    if (draft->hold != nullptr) {
        inode_close(draft->hold);
    }
}

int bulk_publish(struct op_queue *queue,
                 const struct bulk_publication *publication)
{
    Gabion__Publish body = GABION__PUBLISH__INIT;
    Gabion__Condition condition = refers_to(publication->occupant);

    body.source = publication->properties != nullptr
                      ? GABION__PUBLISH_SOURCE__PUBLISH_DRAFT
                      : GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    body.properties = publication->properties;
    body.ino = publication->ino;
    body.parent = publication->to.parent;
    body.name = wire_text(publication->to.name);
    body.arrives = true;
    body.condition = &condition;
    if (publication->from.parent != 0) {
        body.from_parent = publication->from.parent;
        body.from_name = wire_text(publication->from.name);
    }
    return add(queue, body.parent, &body.base, publication->flags);
}
