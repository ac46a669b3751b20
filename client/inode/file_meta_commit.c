/* Commits of written data: encoding them, and submitting or deferring them. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/crypto/inline_cipher.h"
#include "proto/ino.h"
#include "proto/wire.h"

#include "client/data/extent_map.h"
#include "client/inode/file_meta_impl.h"
#include "client/meta/lost_reply.h"

/* The messages of one commit, in one piece of memory each. */
struct commit {
    Gabion__CommitWrites body;
    Gabion__ObjectInfo *objects;      /* owned */
    Gabion__ObjectInfo **object_list; /* owned */
    uint8_t (*ids)[OBJECT_ID_SIZE];   /* owned */
    Gabion__FileWrite *files;         /* owned */
    Gabion__FileWrite **file_list;    /* owned */
    Gabion__SetAttr *sets;            /* owned, by file */
    Gabion__Extent *extents;          /* owned, of all files */
    Gabion__Extent **extent_list;     /* owned */
    Gabion__ByteRange *holes;         /* owned, of all files */
    Gabion__ByteRange **hole_list;    /* owned */
    struct inode_change *changes;     /* owned, by file */
    uint8_t *encrypted; /* owned: inline bytes, as they are sent */
};

static size_t count_extents(const struct file_write *writes, size_t n)
{
    size_t n_extents = 0;

    for (size_t i = 0; i < n; i++) {
        n_extents += writes[i].n_extents;
    }
    return n_extents;
}

static void commit_free(struct commit *commit)
{
    free(commit->objects);
    free(commit->object_list);
    free(commit->ids);
    free(commit->files);
    free(commit->file_list);
    free(commit->sets);
    free(commit->extents);
    free(commit->extent_list);
    free(commit->holes);
    free(commit->hole_list);
    free(commit->changes);
    free(commit->encrypted);
}

static int commit_alloc(struct commit *commit,
                        size_t n_objects,
                        size_t n_files,
                        size_t n_extents)
{
    /* One more of each: calloc(0) may return NULL. */
    commit->objects = calloc(n_objects + 1, sizeof *commit->objects);
    commit->object_list = calloc(n_objects + 1, sizeof(Gabion__ObjectInfo *));
    commit->ids = calloc(n_objects + 1, sizeof *commit->ids);
    commit->files = calloc(n_files + 1, sizeof *commit->files);
    commit->file_list = calloc(n_files + 1, sizeof(Gabion__FileWrite *));
    commit->sets = calloc(n_files + 1, sizeof *commit->sets);
    commit->extents = calloc(n_extents + 1, sizeof *commit->extents);
    commit->extent_list = calloc(n_extents + 1, sizeof(Gabion__Extent *));
    commit->changes = calloc(n_files + 1, sizeof *commit->changes);
    if (commit->objects == NULL || commit->object_list == NULL ||
        commit->ids == NULL || commit->files == NULL ||
        commit->file_list == NULL || commit->sets == NULL ||
        commit->extents == NULL || commit->extent_list == NULL ||
        commit->changes == NULL) {
        return -ENOMEM;
    }
    return 0;
}

static void fill_objects(struct commit *commit,
                         const struct object_info *objects,
                         size_t n)
{
    for (size_t i = 0; i < n; i++) {
        Gabion__ObjectInfo *to = &commit->objects[i];

        gabion__object_info__init(to);
        object_id_encode(&objects[i].id, commit->ids[i]);
        to->id = wire_bytes(commit->ids[i], OBJECT_ID_SIZE);
        to->size = objects[i].size;
        to->k = objects[i].k;
        to->m = objects[i].m;
        to->unit = objects[i].unit;
        to->missing = objects[i].missing;
        to->layout = objects[i].layout;
        commit->object_list[i] = to;
    }
    commit->body.object = commit->object_list;
    commit->body.n_object = n;
}

static void fill_extent(const struct extent *from, Gabion__Extent *to)
{
    gabion__extent__init(to);
    to->offset = from->offset;
    to->length = from->length;
    if (from->data != NULL) {
        to->data = wire_bytes(from->data, from->length);
    } else {
        to->object = from->object + 1;
        to->object_offset = from->object_offset;
    }
}

static void fill_set(const struct file_write *write, Gabion__SetAttr *to)
{
    gabion__set_attr__init(to);
    to->ino = write->ino;
    to->valid = write->set.valid & ~FILE_SET_MTIME;
    to->mode = write->set.mode;
    to->uid = write->set.uid;
    to->gid = write->set.gid;
    to->atime_ns = write->set.atime_ns;
}

static void fill_files(struct commit *commit,
                       const struct file_write *writes,
                       size_t n)
{
    size_t next = 0; /* free place in the arrays of extents */

    for (size_t i = 0; i < n; i++) {
        Gabion__FileWrite *to = &commit->files[i];

        gabion__file_write__init(to);
        to->ino = writes[i].ino;
        to->end = writes[i].end;
        to->sets_size = writes[i].sets_size;
        to->mtime_ns = writes[i].mtime_ns;
        to->ctime_ns = writes[i].set.ctime_ns;
        to->is_late = writes[i].basis.is_late;
        to->is_copy = writes[i].basis.must_match;
        to->known_version = writes[i].basis.data_version;
        to->known_attr_version = writes[i].basis.attr_version;
        to->known_mtime_ns = writes[i].basis.mtime_ns;
        to->extent = &commit->extent_list[next];
        to->n_extent = writes[i].n_extents;
        for (size_t j = 0; j < writes[i].n_extents; j++, next++) {
            fill_extent(&writes[i].extents[j], &commit->extents[next]);
            commit->extent_list[next] = &commit->extents[next];
        }
        if (writes[i].set.valid != 0) {
            fill_set(&writes[i], &commit->sets[i]);
            to->set = &commit->sets[i];
        }
        commit->file_list[i] = to;
    }
    commit->body.file = commit->file_list;
    commit->body.n_file = n;
}

/* Errors: -ENOMEM */
static int fill_holes(struct commit *commit,
                      const struct file_write *writes,
                      size_t n)
{
    size_t n_holes = 0;
    size_t next = 0;

    for (size_t i = 0; i < n; i++) {
        n_holes += writes[i].holes != NULL ? writes[i].holes->count : 0;
    }
    if (n_holes == 0) {
        return 0;
    }
    commit->holes = calloc(n_holes, sizeof *commit->holes);
    commit->hole_list = calloc(n_holes, sizeof(Gabion__ByteRange *));
    if (commit->holes == NULL || commit->hole_list == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        struct map_extent hole = { .length = 0 };

        commit->files[i].hole = &commit->hole_list[next];
        while (writes[i].holes != NULL &&
               extent_map_find(writes[i].holes, map_extent_end(&hole), &hole)) {
            gabion__byte_range__init(&commit->holes[next]);
            commit->holes[next].offset = hole.offset;
            commit->holes[next].length = hole.length;
            commit->hole_list[next] = &commit->holes[next];
            commit->files[i].n_hole++;
            next++;
        }
    }
    return 0;
}

static size_t count_inline(const Gabion__FileWrite *file)
{
    size_t size = 0;

    for (size_t i = 0; i < file->n_extent; i++) {
        size += file->extent[i]->data.len;
    }
    return size;
}

/* Encrypt the inline bytes of a file; they go to `to`, one after the other. */
static int encrypt_file(struct key_ring *keys,
                        const Gabion__FileWrite *file,
                        uint8_t *to)
{
    int rc = 0;

    for (size_t i = 0; i < file->n_extent && rc == 0; i++) {
        Gabion__Extent *extent = file->extent[i];
        struct inline_position place = { 0 };

        if (extent->object == 0) {
            rc = inline_encrypt(keys, ino_realm(file->ino), extent->data.data,
                                extent->data.len, to, &place);
            extent->stream = place.stream;
            extent->object_offset = place.position;
            extent->data.data = to;
            to += extent->data.len;
        }
    }
    return rc;
}

static int encrypt_inline(struct key_ring *keys,
                          struct commit *commit,
                          const struct file_write *writes,
                          size_t n)
{
    size_t size = 0;
    size_t done = 0;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        size += writes[i].is_encrypted ? count_inline(&commit->files[i]) : 0;
    }
    if (size == 0) {
        return 0;
    }
    commit->encrypted = malloc(size);
    if (commit->encrypted == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        if (writes[i].is_encrypted) {
            rc =
                encrypt_file(keys, &commit->files[i], commit->encrypted + done);
            done += count_inline(&commit->files[i]);
        }
    }
    return rc;
}

/* The caller frees `commit`, also after an error. */
static int encode_commit(const struct file_meta_rpc *meta,
                         const struct file_commit *what,
                         struct commit *commit)
{
    size_t n = what->n_writes;
    int rc = commit_alloc(commit, what->n_objects, n,
                          count_extents(what->writes, n));

    if (rc != 0) {
        return rc;
    }
    fill_objects(commit, what->objects, what->n_objects);
    fill_files(commit, what->writes, n);
    rc = fill_holes(commit, what->writes, n);
    return rc != 0 ? rc : encrypt_inline(meta->keys, commit, what->writes, n);
}

int file_meta_encode_commit(const struct file_meta_rpc *meta,
                            const struct file_commit *what,
                            int (*use)(void *context,
                                       Gabion__CommitWrites *message),
                            void *context)
{
    struct commit commit = { .body = GABION__COMMIT_WRITES__INIT };
    int rc = encode_commit(meta, what, &commit);

    if (rc == 0) {
        rc = use(context, &commit.body);
    }
    commit_free(&commit);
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

/* Submit the op of a commit, and hand out a ticket if it ends in doubt. */
static int submit_with_ticket(struct file_meta_rpc *meta,
                              const struct file_commit *what,
                              Gabion__Op *op,
                              struct session_result *ret_result)
{
    uint32_t shard = meta_client_shard(meta->meta, what->writes[0].ino);
    struct commit_ticket *ticket = NULL;
    int rc = 0;

    if (!is_for_shard(meta, what, shard)) {
        return -EBADSLT;
    }
    op->session = what->session;
    op->is_granted = what->is_promised;
    if (what->ret_ticket != NULL) {
        rc = commit_ticket_new(meta->session, shard, what->session, &ticket);
    }
    if (rc == 0) {
        const struct session_commit commit = { shard, op, what->op_position,
                                               what->destroys ? what->n_losses
                                                              : UINT64_MAX };

        rc = session_submit_writes(meta->session, &commit, ret_result);
    }
    /* -ESTALE, -EUCLEAN and -EBADSLT are results of the op itself. Other errors
     * may only be those of the last attempt to send it. */
    if (ticket != NULL && rc != 0 && rc != -ESTALE && rc != -EUCLEAN &&
        rc != -EBADSLT && op->sequence != 0) {
        commit_ticket_set_in_doubt(ticket, op->sequence);
        *what->ret_ticket = ticket;
    } else {
        commit_ticket_unref(ticket);
    }
    return rc;
}

static int submit_commit(struct file_meta_rpc *meta,
                         struct commit *commit,
                         const struct file_commit *what,
                         struct file_attr *ret_attrs)
{
    Gabion__Op op = GABION__OP__INIT;
    struct session_result result = { NULL, NULL };
    size_t n = what->n_writes;
    int rc;

    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &commit->body;
    for (size_t i = 0; meta->inodes != NULL && i < n; i++) {
        inode_change_begin_before(meta->inodes, commit->files[i].ino,
                                  session_commit_position(meta->session,
                                                          commit->files[i].ino,
                                                          what->op_position),
                                  &commit->changes[i]);
        commit->changes[i].has_extents =
            commit->files[i].n_extent > 0 || commit->files[i].n_hole > 0;
    }
    rc = submit_with_ticket(meta, what, &op, &result);
    for (size_t i = 0; i < n; i++) {
        const Gabion__Attr *attr =
            session_result_attr(&result, commit->files[i].ino);

        inode_change_end(&commit->changes[i], attr);
        if (rc == 0) {
            file_meta_convert_attr(attr, &ret_attrs[i]);
        }
    }
    if (rc == 0 && what->ret_last_write != NULL) {
        *what->ret_last_write =
            (struct file_last_write){ result.op->written_version,
                                      result.op->is_own_write };
    }
    session_result_clear(&result);
    return rc;
}

/* Apply the first write of an empty file to its attributes, as the shard will.
 */
static void predict_attr(const struct file_write *write, Gabion__Attr *attr)
{
    const struct file_set *set = &write->set;

    attr->data_version += write->n_extents > 0 || write->end > attr->size ||
                          write->sets_size ||
                          (write->holes != NULL && write->holes->count > 0);
    attr->size = write->sets_size ? write->end : MAX(attr->size, write->end);
    for (size_t i = 0; i < write->n_extents; i++) {
        attr->allocated += write->extents[i].length;
    }
    if ((set->valid & FILE_SET_MODE) != 0) {
        attr->mode = (attr->mode & S_IFMT) | set->mode;
    }
    attr->uid = (set->valid & FILE_SET_UID) != 0 ? set->uid : attr->uid;
    attr->gid = (set->valid & FILE_SET_GID) != 0 ? set->gid : attr->gid;
    attr->atime_ns =
        (set->valid & FILE_SET_ATIME) != 0 ? set->atime_ns : attr->atime_ns;
    attr->mtime_ns = write->mtime_ns != 0 ? write->mtime_ns : attr->mtime_ns;
    attr->ctime_ns = MAX(attr->ctime_ns, set->ctime_ns);
}

/* Queue the commit like a namespace change. It is late from the start, because
 * it is sent again if the session is lost. Errors: -EAGAIN, -ENOMEM */
static int queue_commit(const struct file_meta_rpc *meta,
                        struct commit *commit,
                        uint64_t op_position)
{
    const uint64_t *ino = &commit->files[0].ino;
    Gabion__Op op = GABION__OP__INIT;
    int rc = inode_defer(meta->inodes, ino, 1);

    if (rc != 0) {
        return rc;
    }
    commit->files[0].is_late = true;
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &commit->body;
    rc = session_defer_after(meta->session, &op, ino, 1, op_position);
    if (rc != 0) {
        inode_deferred_done(meta->inodes, ino, 1);
        return rc;
    }
    inode_deferred(meta->inodes, ino, 1, session_last_deferred(meta->session));
    return 0;
}

static int defer_commit(const struct file_meta_rpc *meta,
                        struct commit *commit,
                        const struct file_commit *what,
                        struct file_attr *ret_attr)
{
    const struct file_write *write = &what->writes[0];
    struct inode_change *change = &commit->changes[0];
    Gabion__Attr attr;
    int rc = -EAGAIN;

    assert(what->n_objects == 0); /* which the shard could refuse (W1) */
    inode_change_begin_before(meta->inodes, write->ino, UINT64_MAX, change);
    change->has_extents = write->n_extents > 0;
    if (change->inode != NULL && !write->basis.is_late &&
        inode_is_owned(change->inode) && inode_attr(change->inode, &attr) &&
        attr.data_version == write->basis.data_version && attr.allocated == 0) {
        rc = queue_commit(meta, commit, what->op_position);
    }
    if (rc == 0) {
        predict_attr(write, &attr);
        file_meta_convert_attr(&attr, ret_attr);
    }
    inode_change_end(change, rc == 0 ? &attr : NULL);
    return rc;
}

int file_meta_commit(struct file_meta_rpc *meta,
                     const struct file_commit *what,
                     struct file_attr *ret_attrs)
{
    struct commit commit = { .body = GABION__COMMIT_WRITES__INIT };
    int rc = encode_commit(meta, what, &commit);

    if (rc == 0 && what->n_writes > 0) {
        rc = what->is_deferred ? defer_commit(meta, &commit, what, ret_attrs)
                               : submit_commit(meta, &commit, what, ret_attrs);
    }
    commit_free(&commit);
    return rc;
}
