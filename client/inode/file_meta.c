#include "client/inode/file_meta.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/crypto/inline_cipher.h"
#include "proto/ino.h"
#include "proto/wire.h"

#include "client/data/extent_map.h"
#include "client/inode/inode_pages.h"
#include "client/meta/borrow.h"
#include "client/meta/commit_ticket.h"

/* Maximum number of extents per request. */
#define LAYOUT_PAGE 2048u

/* SetAttr.valid */
#define VALID_SIZE  8u
#define VALID_MTIME 32u

static struct file_meta_rpc *of(struct file_meta *meta)
{
    return (struct file_meta_rpc *)meta;
}

/* NULL: the inode is gone; then all zeros. */
static void to_file_attr(const Gabion__Attr *attr, struct file_attr *ret_attr)
{
    memset(ret_attr, 0, sizeof *ret_attr);
    if (attr != NULL) {
        ret_attr->size = attr->size;
        ret_attr->allocated = attr->allocated;
        ret_attr->mtime_ns = attr->mtime_ns;
        ret_attr->data_version = attr->data_version;
    }
}

static uint32_t pool_of(const struct file_meta *base, uint64_t ino)
{
    const struct file_meta_rpc *meta = (const struct file_meta_rpc *)base;

    return object_pool(meta_client_shard(meta->meta, ino), ino_realm(ino));
}

static uint64_t reach(struct file_meta *base, uint64_t ino, uint64_t first)
{
    return session_message_limit(of(base)->session, ino, first);
}

static uint64_t last_change(struct file_meta *base, uint64_t ino, uint64_t last)
{
    return session_last_deferred_on(of(base)->session, ino, last);
}

static bool defers_mtime(struct file_meta *base, uint64_t ino)
{
    return session_defers_mtime(of(base)->session, ino);
}

static uint64_t current_session(struct file_meta *base)
{
    return session_number(of(base)->session);
}

static uint64_t now(struct file_meta *base)
{
    return session_last_deferred(of(base)->session);
}

static int flush_deferred(struct file_meta *base)
{
    return session_flush_all(of(base)->session);
}

/* ------------------------------------------------------------------ layouts */

/* Memory of a layout: its arrays, and the reply that its inline bytes are in.
 */
struct layout_memory {
    Gabion__GetLayoutReply *reply; /* owned */
    struct extent *extents;        /* owned */
    struct object_info *objects;   /* owned */
};

static void free_layout_memory(struct layout_memory *memory)
{
    if (memory != NULL) {
        gabion__get_layout_reply__free_unpacked(memory->reply, NULL);
        free(memory->extents);
        free(memory->objects);
        free(memory);
    }
}

static void release_layout(struct layout *layout)
{
    free_layout_memory(layout->memory);
    memset(layout, 0, sizeof *layout);
}

/* The reply has been validated: ids are 16 bytes, indices are in range. */
static void fill_layout(const Gabion__GetLayoutReply *reply,
                        struct layout_memory *memory)
{
    for (size_t i = 0; i < reply->n_object; i++) {
        const Gabion__ObjectInfo *from = reply->object[i];
        struct object_info *to = &memory->objects[i];

        object_id_decode(from->id.data, &to->id);
        to->size = from->size;
        to->k = from->k;
        to->m = from->m;
        to->unit = from->unit;
        to->missing = from->missing;
    }
    for (size_t i = 0; i < reply->n_extent; i++) {
        const Gabion__Extent *from = reply->extent[i];
        struct extent *to = &memory->extents[i];

        to->offset = from->offset;
        to->length = from->length;
        to->object_offset = from->object_offset;
        to->object = from->object > 0 ? from->object - 1 : 0;
        to->data = from->object > 0 ? NULL : from->data.data;
    }
}

/* Cache the attributes in the reply, as if they had been requested. */
static void learn_attr(const struct file_meta_rpc *meta,
                       inode_stamp request_stamp,
                       const Gabion__Attr *attr)
{
    struct inode *inode = inode_find(meta->inodes, attr->ino);

    if (inode != NULL && !inode_is_owned(inode)) {
        (void)inode_cache_attr(inode, request_stamp, attr);
    }
    inode_put(inode);
}

/* Decrypt the inline data of a layout. */
static int decrypt_inline(struct key_ring *keys,
                          uint64_t ino,
                          Gabion__GetLayoutReply *reply)
{
    int rc = 0;

    for (size_t i = 0; i < reply->n_extent && rc == 0; i++) {
        Gabion__Extent *extent = reply->extent[i];
        const struct inline_position place = { extent->stream,
                                               extent->object_offset };

        if (extent->stream != 0) {
            rc = inline_decrypt(keys, ino_realm(ino), &place, extent->data.data,
                                extent->data.len, extent->data.data);
        }
    }
    return rc;
}

static int ask_layout(const struct file_meta_rpc *meta,
                      uint64_t ino,
                      uint64_t offset,
                      Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutRequest query = GABION__GET_LAYOUT_REQUEST__INIT;
    inode_stamp request_stamp = inode_table_now(meta->inodes);
    uint64_t also[LAYOUTS_ALSO_MAX];
    int rc;

    query.ino = ino;
    query.offset = offset;
    query.limit = LAYOUT_PAGE;
    query.also = also;
    query.n_also =
        offset == 0 ? layout_cache_choose(meta->ahead, ino, also) : 0;
    rc = meta_client_get_layout(meta->meta, &query, ret_reply);
    if (rc == 0) {
        learn_attr(meta, request_stamp, (*ret_reply)->attr);
        layout_cache_put(meta->ahead, *ret_reply);
    }
    return rc;
}

int file_meta_take_layout(const struct file_meta_rpc *meta,
                          uint64_t ino,
                          Gabion__GetLayoutReply *reply,
                          struct layout *ret_layout)
{
    struct layout_memory *memory = calloc(1, sizeof *memory);
    int rc;

    if (memory == NULL) {
        gabion__get_layout_reply__free_unpacked(reply, NULL);
        return -ENOMEM;
    }
    memory->reply = reply;
    memory->extents = calloc(reply->n_extent + 1, sizeof *memory->extents);
    memory->objects = calloc(reply->n_object + 1, sizeof *memory->objects);
    rc = memory->extents != NULL && memory->objects != NULL
             ? decrypt_inline(meta->keys, ino, reply)
             : -ENOMEM;
    if (rc != 0) {
        free_layout_memory(memory);
        return rc;
    }
    fill_layout(reply, memory);
    to_file_attr(reply->attr, &ret_layout->attr);
    ret_layout->extents = memory->extents;
    ret_layout->n_extents = reply->n_extent;
    ret_layout->objects = memory->objects;
    ret_layout->n_objects = reply->n_object;
    ret_layout->end = reply->end;
    ret_layout->memory = memory;
    ret_layout->release = release_layout;
    return 0;
}

static int get_layout(struct file_meta *base,
                      uint64_t ino,
                      uint64_t offset,
                      struct layout *ret_layout)
{
    struct file_meta_rpc *meta = of(base);
    Gabion__GetLayoutReply *reply =
        offset == 0 ? layout_cache_take(meta->ahead, ino) : NULL;
    int rc = reply == NULL ? ask_layout(meta, ino, offset, &reply) : 0;

    return rc != 0 ? rc : file_meta_take_layout(meta, ino, reply, ret_layout);
}

/* ------------------------------------------------------------------ commits */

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

/* Submit the op of a commit, and hand out a ticket if it ends in doubt. */
static int submit_with_ticket(struct file_meta_rpc *meta,
                              const struct file_commit *what,
                              Gabion__Op *op,
                              struct session_result *ret_result)
{
    uint32_t shard = meta_client_shard(meta->meta, what->writes[0].ino);
    struct commit_ticket *ticket = NULL;
    int rc = 0;

    op->session = what->session;
    if (what->ret_ticket != NULL) {
        rc = commit_ticket_new(meta->session, shard, what->session, &ticket);
    }
    if (rc == 0) {
        rc = session_submit_writes(meta->session, op, what->op_position,
                                   ret_result);
    }
    /* -ESTALE is the result of the op itself. Other errors may only be those of
     * the last attempt to send it. */
    if (ticket != NULL && rc != 0 && rc != -ESTALE && op->sequence != 0) {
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
            to_file_attr(attr, &ret_attrs[i]);
        }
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

    /* A replay of that op could hide another mount's write from this commit. */
    if (session_defers_mtime(meta->session, write->ino)) {
        return -EAGAIN;
    }
    inode_change_begin_before(meta->inodes, write->ino, UINT64_MAX, change);
    change->has_extents = write->n_extents > 0;
    if (change->inode != NULL && !write->basis.is_late &&
        inode_is_owned(change->inode) && inode_attr(change->inode, &attr) &&
        attr.data_version == write->basis.data_version && attr.allocated == 0) {
        rc = queue_commit(meta, commit, what->op_position);
    }
    if (rc == 0) {
        predict_attr(write, &attr);
        to_file_attr(&attr, ret_attr);
    }
    inode_change_end(change, rc == 0 ? &attr : NULL);
    return rc;
}

static int commit(struct file_meta *base,
                  const struct file_commit *what,
                  struct file_attr *ret_attrs)
{
    struct commit commit = { .body = GABION__COMMIT_WRITES__INIT };
    int rc = encode_commit(of(base), what, &commit);

    if (rc == 0 && what->n_writes > 0) {
        rc = what->is_deferred
                 ? defer_commit(of(base), &commit, what, ret_attrs)
                 : submit_commit(of(base), &commit, what, ret_attrs);
    }
    commit_free(&commit);
    return rc;
}

/* ------------------------------------------------------------ other changes */

/* Submit an op that changes the bytes of one file. */
static int submit_change(struct file_meta_rpc *meta,
                         uint64_t ino,
                         Gabion__Op *op,
                         uint64_t *ret_length,
                         struct file_attr *ret_attr)
{
    struct inode_change change = { .inode = NULL };
    struct session_result result;
    const Gabion__Attr *attr;
    int rc;

    if (meta->inodes != NULL) {
        inode_change_begin(meta->inodes, ino, &change);
    }
    rc = session_submit(meta->session, ino, op, &result);
    attr = session_result_attr(&result, ino);
    inode_change_end(&change, attr);
    if (rc == 0) {
        to_file_attr(attr, ret_attr);
        if (ret_length != NULL) {
            *ret_length = result.op->length;
        }
    }
    session_result_clear(&result);
    return rc;
}

static int set_size(struct file_meta *base,
                    uint64_t ino,
                    uint64_t size,
                    int64_t mtime_ns,
                    struct file_attr *ret_attr)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    body.valid = VALID_SIZE | VALID_MTIME;
    body.size = size;
    body.mtime_ns = mtime_ns;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    return submit_change(of(base), ino, &op, NULL, ret_attr);
}

static int allocate(struct file_meta *base,
                    uint64_t ino,
                    uint64_t offset,
                    uint64_t length,
                    unsigned how,
                    struct file_attr *ret_attr)
{
    Gabion__Allocate body = GABION__ALLOCATE__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = ino;
    body.offset = offset;
    body.length = length;
    body.how = how;
    op.body_case = GABION__OP__BODY_ALLOCATE;
    op.allocate = &body;
    return submit_change(of(base), ino, &op, NULL, ret_attr);
}

static int clone_range(struct file_meta *base,
                       const struct file_clone_range *range,
                       uint64_t *ret_length,
                       struct file_attr *ret_attr)
{
    struct file_meta_rpc *meta = of(base);
    Gabion__Clone body = GABION__CLONE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct borrow *borrow = NULL;
    int rc = 0;

    body.source = range->source;
    body.source_offset = range->source_offset;
    body.ino = range->ino;
    body.offset = range->offset;
    body.length = range->length;
    op.body_case = GABION__OP__BODY_CLONE;
    op.clone = &body;
    if (pool_of(base, range->source) != pool_of(base, range->ino)) {
        rc = borrow_extents(meta->meta, meta->session, &body, &borrow);
    }
    if (rc == 0) {
        rc = submit_change(meta, range->ino, &op, ret_length, ret_attr);
    }
    borrow_free(borrow);
    return rc == -ETIME ? -EOPNOTSUPP : rc;
}

static void discarded(struct file_meta *base, uint64_t ino)
{
    struct inode_table *inodes = of(base)->inodes;
    struct inode *inode = inodes != NULL ? inode_find(inodes, ino) : NULL;

    if (inode != NULL) {
        inode_pages_mark_stale(inode, 0);
        inode_put(inode);
    }
}

static int new_object_id(struct file_meta *base,
                         uint32_t pool,
                         struct object_id *ret_id)
{
    session_new_object(of(base)->session, object_pool_shard(pool), ret_id);
    object_id_set_realm(ret_id, object_pool_realm(pool));
    return 0;
}

void file_meta_rpc_init(struct file_meta_rpc *meta,
                        struct meta_client *client,
                        struct session *session,
                        struct inode_table *inodes,
                        struct layout_cache *ahead,
                        struct key_ring *keys)
{
    meta->base.pool = pool_of;
    meta->base.reach = reach;
    meta->base.last_change = last_change;
    meta->base.defers_mtime = defers_mtime;
    meta->base.session = current_session;
    meta->base.now = now;
    meta->base.get_layout = get_layout;
    meta->base.commit = commit;
    meta->base.flush_deferred = flush_deferred;
    meta->base.set_size = set_size;
    meta->base.allocate = allocate;
    meta->base.clone = clone_range;
    meta->base.discarded = discarded;
    meta->base.new_object_id = new_object_id;
    meta->meta = client;
    meta->session = session;
    meta->inodes = inodes;
    meta->ahead = ahead;
    meta->keys = keys;
}
