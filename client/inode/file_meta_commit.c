/* Commits of written data: encoding them, and submitting or deferring them. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/crypto/inline_cipher.h"
#include "common/object/write_quorum.h"
#include "proto/wire.h"

#include "client/data/extent_map.h"
#include "client/inode/file_meta.h"
#include "client/meta/lost_reply.h"

/* The memory of an encoded commit: a single allocation, which its messages and
 * lists take in turn. */
struct space {
    uint8_t *next;
    size_t left;
};

/* What a message takes, with its place in a list. */
#define LISTED_SIZE(type) (sizeof(type) + sizeof(void *))

static size_t aligned(size_t size)
{
    return roundup(size, sizeof(void *));
}

static size_t count_holes(const struct file_write *write)
{
    return write->holes != nullptr ? write->holes->count : 0;
}

static size_t count_preallocated(const struct file_write *write)
{
    return write->preallocated != nullptr ? write->preallocated->count : 0;
}

static size_t space_needed(const struct file_commit *what)
{
    size_t size =
        sizeof(Gabion__CommitWrites) +
        what->n_objects * (LISTED_SIZE(Gabion__ObjectInfo) + OBJECT_ID_SIZE);

    for (size_t i = 0; i < what->n_writes; i++) {
        const struct file_write *write = &what->writes[i];

        size += LISTED_SIZE(Gabion__FileWrite) + sizeof(Gabion__SetAttr) +
                write->n_extents * LISTED_SIZE(Gabion__Extent) +
                (count_holes(write) + count_preallocated(write)) *
                    LISTED_SIZE(Gabion__ByteRange);
        for (size_t j = 0; write->is_encrypted && j < write->n_extents; j++) {
            const struct extent *extent = &write->extents[j];

            size += extent->data != nullptr ? aligned(extent->length) : 0;
        }
    }
    return size;
}

static void *take(struct space *space, size_t size)
{
    assert(size <= space->left && size == aligned(size));
    space->left -= size;
    space->next += size;
    return space->next - size;
}

static Gabion__ObjectInfo *encode_object(struct space *space,
                                         const struct object_info *from)
{
    Gabion__ObjectInfo *to = take(space, sizeof *to);

    gabion__object_info__init(to);
    to->id = wire_bytes(take(space, OBJECT_ID_SIZE), OBJECT_ID_SIZE);
    object_id_encode(&from->id, to->id.data);
    to->size = from->size;
    to->k = from->k;
    to->m = from->m;
    to->unit = from->unit;
    to->missing = from->missing;
    to->layout = from->missing == 0 ? from->layout : 0;
    to->partial_layout = from->missing != 0 ? from->layout : 0;
    to->is_narrow = from->is_narrow;
    return to;
}

static Gabion__Extent *encode_extent(struct space *space,
                                     const struct extent *from)
{
    Gabion__Extent *to = take(space, sizeof *to);

    gabion__extent__init(to);
    to->offset = from->offset;
    to->length = from->length;
    if (from->data != nullptr) {
        to->data = wire_bytes(from->data, from->length);
    } else {
        to->object = from->object + 1;
        to->object_offset = from->object_offset;
    }
    return to;
}

Gabion__SetAttr file_meta_encode_set(uint64_t ino, const struct file_set *set)
{
    Gabion__SetAttr to = GABION__SET_ATTR__INIT;

    to.ino = ino;
    to.valid = set->valid & ~SET_ATTR_MTIME;
    to.mode = set->mode;
    to.uid = set->uid;
    to.gid = set->gid;
    to.atime_ns = set->atime_ns;
    to.birth_ns = set->birth_ns;
    return to;
}

static Gabion__ByteRange *encode_range(struct space *space,
                                       const struct map_extent *from)
{
    Gabion__ByteRange *to = take(space, sizeof *to);

    gabion__byte_range__init(to);
    to->offset = from->offset;
    to->length = from->length;
    return to;
}

/* Leave out the ranges that the extents fill, as they do in most copies. */
static void encode_preallocated(struct space *space,
                                const struct file_write *from,
                                Gabion__FileWrite *to)
{
    size_t next = 0;

    to->preallocated = take(space, count_preallocated(from) * sizeof(void *));
    EXTENT_MAP_FOR_EACH (range, from->preallocated) {
        uint64_t filled_end = range.offset;

        for (; next < from->n_extents; next++) {
            const struct extent *extent = &from->extents[next];

            if (extent->offset > filled_end) {
                break;
            }
            filled_end = MAX(filled_end, extent->offset + extent->length);
            if (filled_end >= map_extent_end(&range)) {
                break;
            }
        }
        if (filled_end < map_extent_end(&range)) {
            to->preallocated[to->n_preallocated++] =
                encode_range(space, &range);
        }
    }
}

static Gabion__FileWrite *encode_write(struct space *space,
                                       const struct file_write *from)
{
    Gabion__FileWrite *to = take(space, sizeof *to);
    struct map_extent hole = { .length = 0 };

    gabion__file_write__init(to);
    to->ino = from->ino;
    to->end = from->end;
    to->sets_size = from->sets_size;
    to->is_open = from->is_open;
    to->mtime_ns = from->mtime_ns;
    to->ctime_ns = from->set.ctime_ns;
    to->last_change = from->changes.last;
    to->is_late = from->basis.is_late;
    to->known_version = from->basis.data_version;
    to->known_attr_version = from->basis.attr_version;
    to->known_mtime_ns = from->basis.mtime_ns;
    if (from->set.valid != 0) {
        to->set = take(space, sizeof *to->set);
        *to->set = file_meta_encode_set(from->ino, &from->set);
    }
    to->extent = take(space, from->n_extents * sizeof(void *));
    for (size_t i = 0; i < from->n_extents; i++) {
        to->extent[to->n_extent++] = encode_extent(space, &from->extents[i]);
    }
    to->hole = take(space, count_holes(from) * sizeof(void *));
    while (from->holes != nullptr &&
           extent_map_find(from->holes, map_extent_end(&hole), &hole)) {
        to->hole[to->n_hole++] = encode_range(space, &hole);
    }
    if (from->preallocated != nullptr) {
        encode_preallocated(space, from, to);
        to->reserves = to->n_preallocated > 0;
    }
    return to;
}

/* Replace the inline bytes of the file with encrypted copies. */
static int encrypt_write(struct space *space,
                         struct key_ring *keys,
                         const Gabion__FileWrite *file)
{
    int rc = 0;

    for (size_t i = 0; i < file->n_extent && rc == 0; i++) {
        Gabion__Extent *extent = file->extent[i];
        const uint8_t *plain = extent->data.data;
        struct inline_position place = { 0 };

        if (extent->object == 0) {
            extent->data.data = take(space, aligned(extent->length));
            rc = inline_encrypt(keys, ino_realm(file->ino), plain,
                                extent->length, extent->data.data, &place);
            extent->stream = place.stream;
            extent->object_offset = place.position;
        }
    }
    return rc;
}

/* Mark the write's objects that have no parity because the default policy has
 * none. */
static void mark_unprotected(const struct file_write *write,
                             Gabion__CommitWrites *body)
{
    for (size_t i = 0; write->has_default_policy && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];

        if (extent->data == nullptr && body->object[extent->object]->m == 0) {
            body->object[extent->object]->partial_layout = LAYOUT_UNPROTECTED;
        }
    }
}

int file_meta_encode_commit(const struct file_meta_rpc *meta,
                            const struct file_commit *what,
                            Gabion__CommitWrites **ret_body)
{
    size_t size = space_needed(what);
    Gabion__CommitWrites *body = malloc(size);
    struct space space = { (uint8_t *)body, size };
    int rc = 0;

    *ret_body = body;
    if (body == nullptr) {
        return -ENOMEM;
    }
    gabion__commit_writes__init(take(&space, sizeof *body));
    body->object = take(&space, what->n_objects * sizeof(void *));
    for (size_t i = 0; i < what->n_objects; i++) {
        body->object[body->n_object++] =
            encode_object(&space, &what->objects[i]);
    }
    body->file = take(&space, what->n_writes * sizeof(void *));
    for (size_t i = 0; i < what->n_writes && rc == 0; i++) {
        body->file[body->n_file++] = encode_write(&space, &what->writes[i]);
        mark_unprotected(&what->writes[i], body);
        if (what->writes[i].is_encrypted) {
            rc = encrypt_write(&space, meta->keys, body->file[i]);
        }
    }
    return rc;
}

/* Whether all files and objects of the commit belong to the shard. That can
 * only be false if a slot has moved since the commit was put together. */
static bool is_for_shard(const struct file_meta_rpc *meta,
                         const struct file_commit *what,
                         uint32_t shard)
{
    bool is = true;

    for (size_t i = 0; is && i < what->n_writes; i++) {
        is = meta_client_shard(meta->meta, what->writes[i].ino) == shard;
    }
    for (size_t i = 0; is && i < what->n_objects; i++) {
        is = object_id_shard(&what->objects[i].id) == shard;
    }
    return is || meta_client_slots_version(meta->meta) == 0;
}

/* A commit that is being submitted. */
struct sending {
    Gabion__Op op;
    struct inode_change *changes; /* owned, one per write; or NULL */
    struct commit_ticket *ticket; /* counted, or NULL */
};

/* An op can overtake the data that was written before it. */
static int64_t shown_ctime_of(const struct inode_change *change,
                              const struct file_write *write)
{
    int64_t edited_ns =
        change->inode != nullptr ? inode_info(change->inode).edited_ns : 0;

    return edited_ns >= write->set.ctime_ns ? edited_ns : 0;
}

/* end_sending() must follow, also after an error. */
static int begin_sending(struct file_meta_rpc *meta,
                         uint32_t shard,
                         const struct file_commit *what,
                         struct sending *sending)
{
    int rc = 0;

    sending->changes = calloc(what->n_writes, sizeof *sending->changes);
    if (sending->changes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < what->n_writes; i++) {
        const struct file_write *write = &what->writes[i];
        struct inode_change *change = &sending->changes[i];
        uint64_t last = session_commit_position(meta->session, write->ino,
                                                what->op_position);

        inode_change_begin_before(meta->inodes, write->ino, last, change);
        change->has_extents = write->n_extents + count_holes(write) > 0;
        change->sets_size = write->sets_size;
        sending->op.commit_writes->file[i]->shown_ctime_ns =
            shown_ctime_of(change, write);
    }
    if (!is_for_shard(meta, what, shard)) {
        return -ERR_SLOT_MOVED;
    }
    sending->op.session = what->session;
    sending->op.is_granted = what->is_promised;
    sending->op.ended_ino = what->ended_ino;
    sending->op.ended_change = what->ended_change;
    if (what->ret_ticket != nullptr) {
        rc = commit_ticket_new(meta->session, shard, what->session,
                               &sending->ticket);
    }
    if (sending->ticket != nullptr) {
        commit_ticket_record(sending->ticket, &sending->op, what->id);
    }
    return rc;
}

/* Hand out the ticket if the commit has ended in doubt. */
static void end_ticket(const struct sending *sending,
                       const struct file_commit *what,
                       int rc)
{
    /* These errors are results of the op itself. Others may only be those
     * of the last attempt to send it. */
    if (rc != 0 && rc != -ESTALE && rc != -EUCLEAN && rc != -ERR_SLOT_MOVED &&
        rc != -ERR_DUPLICATE && rc != -ERR_MUST_COPY &&
        sending->op.sequence != 0) {
        commit_ticket_set_in_doubt(sending->ticket, sending->op.sequence);
        *what->ret_ticket = sending->ticket;
    } else {
        commit_ticket_set_result(sending->ticket, rc == 0);
        commit_ticket_unref(sending->ticket);
    }
}

static void end_sending(const struct sending *sending,
                        const struct session_result *result,
                        const struct file_commit_part *part)
{
    const struct file_commit *what = &part->commit;

    if (sending->ticket != nullptr) {
        end_ticket(sending, what, part->rc);
    }
    for (size_t i = 0; sending->changes != nullptr && i < what->n_writes; i++) {
        const Gabion__Attr *attr =
            session_result_attr(result, what->writes[i].ino);

        inode_change_end(&sending->changes[i], attr);
        if (part->rc == 0) {
            part->ret_attrs[i] = fs_data_attr(attr);
        }
    }
    if (part->rc == 0 && what->ret_last_write != nullptr) {
        assert(result->op != nullptr);
        *what->ret_last_write =
            (struct file_last_write){ result->op->written_version,
                                      result->op->is_own_write };
    }
    free(sending->changes);
}

void file_meta_commit_parts(struct file_meta *base,
                            struct file_commit_part *parts,
                            size_t n,
                            uint64_t op_position)
{
    struct file_meta_rpc *meta = (struct file_meta_rpc *)base;
    uint32_t shard = meta_client_shard(meta->meta, parts->commit.writes->ino);
    struct sending *sendings = calloc(n, sizeof *sendings);
    struct session_commit *commits = calloc(n, sizeof *commits);
    size_t n_begun = 0;
    int rc = sendings != nullptr && commits != nullptr ? 0 : -ENOMEM;

    for (; rc == 0 && n_begun < n; n_begun++) {
        const struct file_commit *what = &parts[n_begun].commit;
        Gabion__Op *op = &sendings[n_begun].op;

        gabion__op__init(op);
        op->body_case = GABION__OP__BODY_COMMIT_WRITES;
        commits[n_begun] = (struct session_commit){
            .op = op,
            .last = what->op_position,
            .losses_max = what->destroys ? what->n_losses : UINT64_MAX
        };
        rc = file_meta_encode_commit(meta, what, &op->commit_writes);
        rc =
            rc != 0 ? rc : begin_sending(meta, shard, what, &sendings[n_begun]);
    }
    if (rc == 0) {
        session_submit_writes(meta->session, shard, op_position, commits, n);
    }
    for (size_t i = 0; i < n; i++) {
        parts[i].rc = rc != 0 ? rc : commits[i].rc;
    }
    for (size_t i = 0; i < n_begun; i++) {
        end_sending(&sendings[i], &commits[i].result, &parts[i]);
    }
    for (size_t i = 0; i < n_begun; i++) {
        session_result_clear(&commits[i].result);
        free(sendings[i].op.commit_writes);
    }
    free(sendings);
    free(commits);
}

/* After a slot has moved, a flush must regroup its files and copy its objects.
 * Any other commit, such as an empty one, simply follows the file. */
static int submit_routed(struct file_meta_rpc *meta,
                         const struct file_commit *what,
                         struct file_attr *ret_attrs)
{
    struct file_commit_part part = { *what, ret_attrs, 0 };
    int64_t deadline_ms = meta_client_deadline_ms(meta->meta);
    bool follows = what->ret_ticket == nullptr && what->n_writes == 1 &&
                   what->n_objects == 0;

    for (;;) {
        uint64_t version = meta_client_slots_version(meta->meta);
        int rc;

        file_meta_commit_parts(&meta->base, &part, 1, what->op_position);
        if (part.rc != -ERR_SLOT_MOVED || !follows) {
            return part.rc;
        }
        rc = meta_client_await_slots(meta->meta, version, deadline_ms);
        if (rc != 0) {
            return rc;
        }
    }
}

/* Apply the first write of an empty file to its attributes, as the shard will.
 */
static void predict_attr(const struct file_write *write, Gabion__Attr *attr)
{
    const struct inode_edit edit = {
        .ctime_ns = MAX(attr->ctime_ns, write->set.ctime_ns),
        .set = file_meta_encode_set(write->ino, &write->set)
    };

    attr->data_version += write->n_extents > 0 || write->end > attr->size ||
                          write->sets_size || count_holes(write) > 0;
    attr->size = write->sets_size ? write->end : MAX(attr->size, write->end);
    for (size_t i = 0; i < write->n_extents; i++) {
        attr->allocated += write->extents[i].length;
    }
    inode_edit_apply(&edit, attr);
    attr->mtime_ns = write->mtime_ns != 0 ? write->mtime_ns : attr->mtime_ns;
}

/* Queue the commit like a namespace change. It is late from the start, because
 * it is sent again if the session is lost. Errors: -EAGAIN, -ENOMEM */
static int queue_commit(const struct file_meta_rpc *meta,
                        Gabion__Op *op,
                        uint64_t op_position)
{
    const uint64_t *ino = &op->commit_writes->file[0]->ino;
    int rc = inode_defer(meta->inodes, ino, 1);

    if (rc != 0) {
        return rc;
    }
    op->commit_writes->file[0]->is_late = true;
    rc = session_defer(meta->session, op, ino, 1, op_position, nullptr);
    if (rc != 0) {
        inode_deferred_done(meta->inodes, ino, 1);
        return rc;
    }
    inode_deferred(meta->inodes, ino, 1, session_last_deferred(meta->session));
    return 0;
}

static int defer_commit(const struct file_meta_rpc *meta,
                        Gabion__Op *op,
                        const struct file_commit *what,
                        struct file_attr *ret_attr)
{
    const struct file_write *write = &what->writes[0];
    struct inode_change change;
    Gabion__Attr attr;
    int rc = -EAGAIN;

    assert(what->n_objects == 0); /* which the shard could refuse (W1) */
    inode_change_begin_before(meta->inodes, write->ino, UINT64_MAX, &change);
    change.has_extents = write->n_extents > 0;
    change.sets_size = write->sets_size;
    if (change.inode != nullptr && !write->basis.is_late &&
        inode_info(change.inode).is_owned && inode_attr(change.inode, &attr) &&
        attr.data_version == write->basis.data_version && attr.allocated == 0 &&
        attr.preallocated_to == 0 &&
        op->commit_writes->file[0]->n_preallocated == 0) {
        rc = queue_commit(meta, op, what->op_position);
    }
    if (rc == 0) {
        predict_attr(write, &attr);
        *ret_attr = fs_data_attr(&attr);
    }
    inode_change_end(&change, rc == 0 ? &attr : nullptr);
    return rc;
}

int file_meta_commit(struct file_meta *base,
                     const struct file_commit *what,
                     struct file_attr *ret_attrs)
{
    struct file_meta_rpc *meta = (struct file_meta_rpc *)base;
    Gabion__Op op = GABION__OP__INIT;
    int rc;

    assert(what->n_writes > 0);
    if (!what->is_deferred) {
        return submit_routed(meta, what, ret_attrs);
    }
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.change = what->writes[0].changes.first;
    rc = file_meta_encode_commit(meta, what, &op.commit_writes);
    rc = rc != 0 ? rc : defer_commit(meta, &op, what, ret_attrs);
    free(op.commit_writes);
    return rc;
}

int file_meta_give_up(struct file_meta *base, const struct object_info *object)
{
    struct file_meta_rpc *meta = (struct file_meta_rpc *)base;
    const struct file_commit what = { .objects = object, .n_objects = 1 };
    Gabion__CommitWrites *body;
    int rc = file_meta_encode_commit(meta, &what, &body);

    if (rc == 0) {
        rc = session_give_up(meta->session, object_id_shard(&object->id), body);
    }
    free(body);
    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -EINTR ? -EAGAIN
                                                                   : rc;
}
