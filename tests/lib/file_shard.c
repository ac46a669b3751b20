#include "tests/lib/file_shard.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/data/pending.h"
#include "client/meta/session.h"
#include "client/meta/session_journal.h"
#include "client/meta/session_order.h"
#include "client/meta/session_promise.h"

static struct file_fake *fake_of(struct file_meta *meta)
{
    return ((struct fake_mount *)meta)->fake;
}

static void unref_object(struct file_fake *fake, uint32_t index, uint64_t bytes)
{
    struct fake_object *object = &fake->objects[index];

    assert(object->live >= bytes);
    object->live -= bytes;
}

static void reap(struct file_fake *fake)
{
    for (uint32_t i = 1; fake->reaping && i <= fake->n_objects; i++) {
        struct fake_object *object = &fake->objects[i];

        if (object->is_known && object->live == 0) {
            object->is_known = false;
            file_nodes_delete(fake->nodes, &object->info.id);
        }
    }
}

static void add_extent(struct file_fake *fake,
                       struct fake_inode *inode,
                       size_t at,
                       const struct fake_extent *extent)
{
    if (inode->n == inode->max) {
        inode->max = inode->max * 2 + 16;
        inode->extents =
            reallocarray(inode->extents, inode->max, sizeof *inode->extents);
        assert(inode->extents != nullptr);
    }
    memmove(&inode->extents[at + 1], &inode->extents[at],
            (inode->n - at) * sizeof *extent);
    inode->extents[at] = *extent;
    inode->n++;
    inode->attr.allocated += extent->length;
    fake->objects[extent->object].live += extent->length;
}

static uint8_t *copy_of(const uint8_t *data, uint64_t length)
{
    uint8_t *copy = malloc(length + 1); /* malloc(0) may return NULL */

    assert(copy != nullptr);
    memcpy(copy, data, length);
    return copy;
}

/* The part from..to-1 of an extent, with inline bytes of its own. */
static struct fake_extent part(const struct fake_extent *extent,
                               uint64_t from,
                               uint64_t to)
{
    struct fake_extent result = *extent;
    uint64_t skip = from - extent->offset;

    result.offset = from;
    result.length = to - from;
    if (extent->data != nullptr) {
        result.data = copy_of(extent->data + skip, result.length);
    } else {
        result.object_offset += skip;
    }
    return result;
}

/* Remove from..to-1. Returns where an extent at `from` would be inserted. */
static size_t punch(struct file_fake *fake,
                    struct fake_inode *inode,
                    uint64_t from,
                    uint64_t to)
{
    size_t at = 0;
    size_t high = inode->n;

    while (at < high) {
        size_t middle = (at + high) / 2;
        const struct fake_extent *e = &inode->extents[middle];

        if (e->offset + e->length <= from) {
            at = middle + 1;
        } else {
            high = middle;
        }
    }
    while (at < inode->n && inode->extents[at].offset < to) {
        struct fake_extent old = inode->extents[at];
        uint64_t end = old.offset + old.length;

        memmove(&inode->extents[at], &inode->extents[at + 1],
                (inode->n - at - 1) * sizeof old);
        inode->n--;
        inode->attr.allocated -= old.length;
        unref_object(fake, old.object, old.length);
        if (end > to) {
            struct fake_extent right = part(&old, to, end);

            add_extent(fake, inode, at, &right);
        }
        if (old.offset < from) {
            struct fake_extent left = part(&old, old.offset, from);

            add_extent(fake, inode, at++, &left);
        }
        free(old.data);
        if (end > to) {
            break;
        }
    }
    return at;
}

static uint32_t find_object(struct file_fake *fake, const struct object_id *id)
{
    for (uint32_t i = fake->n_objects; i > 0; i--) {
        if (object_id_compare(&fake->objects[i].info.id, id) == 0) {
            return i;
        }
    }
    return 0;
}

/* Only narrow objects have spares. Otherwise what is not missing is at home. */
static bool is_layout_right(const struct object_info *info)
{
    return info->layout == LAYOUT || (info->is_narrow && info->layout == 0);
}

/* Call before a mount changes the inode. */
static void note_writer(struct fake_inode *inode, const struct file_meta *meta)
{
    if (inode->writer != meta) {
        inode->writer = meta;
        inode->version_before = inode->attr.data_version;
    }
}

/* As at a shard, a mount's own changes do not overtake its late data. */
static bool is_overtaken(struct file_meta *meta, const struct file_write *write)
{
    const struct fake_inode *inode = &fake_of(meta)->inodes[write->ino];
    uint64_t version = inode->writer == meta ? inode->version_before
                                             : inode->attr.data_version;

    return write->basis.is_late && version > write->basis.data_version;
}

/* An object may be committed again: when the answer to its first commit was
 * lost. One that is gone already must not come back. */
static uint32_t commit_object(struct file_fake *fake,
                              const struct object_info *info,
                              uint32_t shard)
{
    uint32_t index = find_object(fake, &info->id);

    fake->counts.n_errors += object_id_shard(&info->id) != shard;
    fake->counts.n_errors += !is_layout_right(info);
    if (index != 0) {
        struct fake_object *object = &fake->objects[index];

        if (!object->is_known || object->info.size != info->size ||
            object->shard != shard) {
            fake->counts.n_errors++;
        }
        return index;
    }
    index = ++fake->n_objects;
    assert(index < OBJECTS_MAX);
    fake->objects[index].info = *info;
    fake->objects[index].shard = shard;
    fake->objects[index].is_known = true;
    fake->counts.n_objects_committed++;
    return index;
}

static void apply_write(struct file_fake *fake,
                        const struct file_write *write,
                        const uint32_t *objects,
                        size_t n_objects)
{
    struct fake_inode *inode = &fake->inodes[write->ino];
    struct file_set set;
    uint64_t last = 0;
    /* Measuring is not for this array's insertions. */
    bool skip = fake->config.discard && write->n_extents > SKIP_EXTENTS_MIN;

    for (size_t i = 0; i < write->n_extents && !skip; i++) {
        const struct extent *e = &write->extents[i];
        struct fake_extent new = { .offset = e->offset,
                                   .length = e->length,
                                   .object_offset = e->object_offset };

        if (e->offset < last || e->length == 0 ||
            (e->offset + e->length > write->end && write->end != 0)) {
            fake->counts.n_errors++;
        }
        last = e->offset + e->length;
        if (e->data != nullptr) {
            new.data = copy_of(e->data, e->length);
            fake->counts.n_errors += e->length > FILE_INLINE_MAX;
            new.object_offset = 0;
        } else if (e->object >= n_objects) {
            fake->counts.n_errors++;
            continue;
        } else {
            new.object = objects[e->object];
            fake->counts.n_errors += e->object_offset + e->length >
                                     fake->objects[new.object].info.size;
        }
        add_extent(fake, inode,
                   punch(fake, inode, e->offset, e->offset + e->length), &new);
    }
    if (write->n_extents > 0 || write->end > inode->attr.size) {
        inode->attr.data_version++;
    }
    if (write->end > inode->attr.size) {
        inode->attr.size = write->end;
    }
    if (write->mtime_ns != 0) {
        inode->attr.mtime_ns = write->mtime_ns;
    }
    set = write->set;
    file_set_add_older(&set, &inode->set);
    inode->set = set;
}

static void apply_commit(struct file_fake *fake,
                         const struct file_commit *commit,
                         uint32_t shard)
{
    size_t n_objects = commit->n_objects;
    uint32_t *indexes = calloc(n_objects + 1, sizeof *indexes);

    assert(indexes != nullptr);
    for (size_t i = 0; i < n_objects; i++) {
        indexes[i] = commit_object(fake, &commit->objects[i], shard);
        fake->objects[indexes[i]].live++; /* not to be reaped half-way */
    }
    for (size_t i = 0; i < commit->n_writes; i++) {
        apply_write(fake, &commit->writes[i], indexes, n_objects);
    }
    for (size_t i = 0; i < n_objects; i++) {
        fake->objects[indexes[i]].live--;
    }
    free(indexes);
    reap(fake);
}

static uint32_t shard_of(const struct file_meta *meta, uint64_t ino)
{
    uint64_t n_shards =
        ((const struct fake_mount *)meta)->fake->config.n_shards;

    return n_shards > 0 ? (uint32_t)(ino % n_shards) : 0;
}

/* The session of a fake mount is the mount itself. */
typeof(session_number) __wrap_session_number;
uint64_t __wrap_session_number(struct session *session)
{
    return ((struct fake_mount *)session)->session;
}

typeof(session_alive_until) __wrap_session_alive_until;
int64_t __wrap_session_alive_until(struct session *)
{
    return INT64_MAX;
}

typeof(session_last_deferred) __wrap_session_last_deferred;
uint64_t __wrap_session_last_deferred(struct session *session)
{
    return __atomic_load_n(&((struct fake_mount *)session)->fake->now,
                           __ATOMIC_SEQ_CST);
}

typeof(session_message_limit) __wrap_session_message_limit;
uint64_t __wrap_session_message_limit(struct session *,
                                      uint64_t,
                                      uint64_t first,
                                      bool)
{
    return first + FAKE_MESSAGE_NAMES - 1;
}

typeof(session_awaiting) __wrap_session_awaiting;
uint64_t __wrap_session_awaiting(struct session *, uint64_t, uint64_t)
{
    return 0;
}

typeof(session_last_deferred_on) __wrap_session_last_deferred_on;
uint64_t __wrap_session_last_deferred_on(struct session *, uint64_t, uint64_t)
{
    return 0;
}

typeof(session_promise) __wrap_session_promise;
bool __wrap_session_promise(struct session *, uint32_t, uint64_t, bool)
{
    return true;
}

typeof(session_promise_end) __wrap_session_promise_end;
void __wrap_session_promise_end(struct session *, uint32_t, uint64_t)
{
}

typeof(session_promise_broken) __wrap_session_promise_broken;
void __wrap_session_promise_broken(struct session *, uint64_t, int, bool)
{
}

typeof(session_n_data_losses) __wrap_session_n_data_losses;
uint64_t __wrap_session_n_data_losses(struct session *)
{
    return 0;
}

typeof(session_order_get) __wrap_session_order_get;
struct session_order __wrap_session_order_get(struct session *)
{
    return (struct session_order){ .shard = SESSION_NO_SHARD, .first = 1 };
}

typeof(session_order_hold) __wrap_session_order_hold;
bool __wrap_session_order_hold(struct session *, uint32_t)
{
    return true;
}

typeof(session_order_release) __wrap_session_order_release;
void __wrap_session_order_release(struct session *)
{
}

typeof(session_order_await_turn) __wrap_session_order_await_turn;
int __wrap_session_order_await_turn(struct session *, uint32_t)
{
    return 0;
}

typeof(session_flush_all) __wrap_session_flush_all;
int __wrap_session_flush_all(struct session *)
{
    return 0;
}

/* A commit has files of one shard only. */
static void check_shards(struct file_meta *meta, const struct file_commit *what)
{
    uint32_t shard = shard_of(meta, what->writes[0].ino);

    for (size_t i = 1; i < what->n_writes; i++) {
        fake_of(meta)->counts.n_errors +=
            shard_of(meta, what->writes[i].ino) != shard;
    }
}

static int commit(struct file_meta *meta,
                  const struct file_commit *what,
                  struct file_attr *ret_attrs)
{
    struct file_fake *fake = fake_of(meta);
    size_t n = what->n_writes;
    int rc = 0;
    bool apply = true;

    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->counts.n_commits++;
    check_shards(meta, what);
    fake->counts.n_files_committed += n;
    for (size_t i = 0; i < n; i++) {
        if (fake->inodes[what->writes[i].ino].is_gone) {
            rc = -ENOENT;
            apply = false;
        } else if (is_overtaken(meta, &what->writes[i])) {
            rc = -ESTALE;
            apply = false;
        }
    }
    if (rc == 0 && fake->n_failures > 0) {
        fake->n_failures--;
        rc = fake->failure_rc;
        apply = fake->failure_applied;
    }
    for (size_t i = 0; i < n && apply; i++) {
        note_writer(&fake->inodes[what->writes[i].ino], meta);
    }
    if (apply) {
        apply_commit(fake, what, shard_of(meta, what->writes[0].ino));
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        ret_attrs[i] = fake->inodes[what->writes[i].ino].attr;
    }
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return rc;
}

static int get_layout(struct file_meta *meta,
                      uint64_t ino,
                      uint64_t offset,
                      uint32_t limit,
                      struct layout *ret)
{
    struct file_fake *fake = fake_of(meta);
    struct fake_inode *inode = &fake->inodes[ino];
    size_t page;
    size_t from = 0;

    (void)pthread_mutex_lock(&fake->meta_lock);
    page = limit < fake->page ? limit : fake->page;
    fake->counts.n_layouts++;
    if (inode->is_gone) {
        (void)pthread_mutex_unlock(&fake->meta_lock);
        return -ENOENT;
    }
    memset(ret, 0, sizeof *ret);
    ret->attr = inode->attr;
    while (from < inode->n &&
           inode->extents[from].offset + inode->extents[from].length <=
               offset) {
        from++;
    }
    ret->n_extents = inode->n - from;
    ret->n_extents = ret->n_extents < page ? ret->n_extents : page;
    for (size_t i = 0; i < ret->n_extents; i++) {
        const struct fake_extent *e = &inode->extents[from + i];
        const struct map_extent out = {
            e->offset, e->length, e->object_offset,
            e->data != nullptr
                ? source_new_inline(e->data, e->length)
                : source_new_object(&fake->objects[e->object].info)
        };
        int rc = extent_map_put(&ret->extents, &out);

        assert(rc == 0 && out.source != nullptr);
        source_unref(out.source);
        ret->end = map_extent_end(&out);
    }
    ret->end = from + ret->n_extents == inode->n ? UINT64_MAX : ret->end;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return 0;
}

static int set_size(struct file_meta *meta,
                    uint64_t ino,
                    uint64_t size,
                    int64_t mtime_ns,
                    struct file_attr *ret_attr)
{
    struct file_fake *fake = fake_of(meta);
    struct fake_inode *inode = &fake->inodes[ino];

    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->counts.n_set_sizes++;
    note_writer(inode, meta);
    if (inode->attr.size != size) {
        (void)punch(fake, inode, size, UINT64_MAX);
        inode->attr.data_version++;
    }
    inode->attr.size = size;
    inode->attr.mtime_ns = mtime_ns;
    reap(fake);
    *ret_attr = inode->attr;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return 0;
}

static int allocate(struct file_meta *meta,
                    uint64_t ino,
                    uint64_t offset,
                    uint64_t length,
                    unsigned how,
                    struct file_attr *ret_attr)
{
    struct file_fake *fake = fake_of(meta);
    struct fake_inode *inode = &fake->inodes[ino];
    uint64_t end = offset + length;
    bool changes = false;

    (void)pthread_mutex_lock(&fake->meta_lock);
    note_writer(inode, meta);
    if (how != 1) {
        uint64_t before = inode->attr.allocated;

        (void)punch(fake, inode, offset, end);
        changes = inode->attr.allocated != before;
    }
    if ((how == 1 || how == 4) && end > inode->attr.size) {
        inode->attr.size = end;
        changes = true;
    }
    inode->attr.data_version += changes;
    reap(fake);
    *ret_attr = inode->attr;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return 0;
}

static int clone_range(struct file_meta *meta,
                       const struct file_clone_range *range,
                       uint64_t *ret_length,
                       struct file_attr *ret_attr)
{
    struct file_fake *fake = fake_of(meta);
    struct fake_inode *from = &fake->inodes[range->source];
    struct fake_inode *to = &fake->inodes[range->ino];
    uint64_t source_offset = range->source_offset;
    uint64_t offset = range->offset;
    struct fake_extent *copies;
    uint64_t end;
    size_t n = 0;
    int rc;

    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->counts.n_clones++;
    rc = fake->clone_error;
    if (rc != 0) {
        (void)pthread_mutex_unlock(&fake->meta_lock);
        return rc;
    }
    end = source_offset < from->attr.size &&
                  range->length < from->attr.size - source_offset
              ? source_offset + range->length
              : from->attr.size;
    end = end > source_offset ? end : source_offset;
    copies = calloc(from->n + 1, sizeof *copies);
    assert(copies != nullptr);
    for (size_t i = 0; i < from->n; i++) {
        const struct fake_extent *e = &from->extents[i];
        uint64_t e_end = e->offset + e->length;

        if (e->offset < end && e_end > source_offset) {
            copies[n] =
                part(e, e->offset > source_offset ? e->offset : source_offset,
                     e_end < end ? e_end : end);
            copies[n].offset = copies[n].offset - source_offset + offset;
            fake->objects[copies[n++].object].live++;
        }
    }
    (void)punch(fake, to, offset, offset + (end - source_offset));
    for (size_t i = 0; i < n; i++) {
        fake->objects[copies[i].object].live--;
        add_extent(fake, to,
                   punch(fake, to, copies[i].offset, copies[i].offset + 1),
                   &copies[i]);
    }
    free(copies);
    *ret_length = end - source_offset;
    if (end > source_offset && offset + (end - source_offset) > to->attr.size) {
        to->attr.size = offset + (end - source_offset);
    }
    note_writer(to, meta);
    to->attr.data_version++;
    reap(fake);
    *ret_attr = to->attr;
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return 0;
}

static void new_object_id(struct file_meta *meta,
                          uint32_t shard,
                          struct object_id *ret_id)
{
    struct fake_mount *mount = (struct fake_mount *)meta;

    ret_id->session = mount->session;
    ret_id->serial = object_serial(
        shard, __atomic_add_fetch(&mount->serial, 1, __ATOMIC_RELAXED));
}

/* Store an inline extent as a durable object of its own. */
static int pack_extent(struct file_meta *meta,
                       uint32_t shard,
                       struct fake_extent *extent)
{
    struct file_fake *fake = fake_of(meta);
    const struct objio_policy *policy = fake->config.policy;
    struct object_info info = { .size = extent->length,
                                .k = policy->k,
                                .m = policy->m,
                                .unit = policy->unit };
    struct buf *buf = buf_new(objio_stripe_buf_size(policy));
    size_t stripe_size = (size_t)policy->k * policy->unit;
    struct object_writer *writer;
    int rc;

    new_object_id(meta, shard, &info.id);
    rc = object_writer_new(fake->objio, policy, &info.id, &writer);
    assert(rc == 0 && buf != nullptr);
    rc = extent->length <= stripe_size ? 0 : -EBUSY;
    if (rc == 0) {
        memcpy(buf->data, extent->data, extent->length);
        rc = object_writer_put(writer, 0, buf, extent->length);
    }
    rc = rc != 0 ? rc : object_writer_sync(writer);
    if (rc == 0) {
        info.missing = object_writer_missing(writer);
        info.layout = LAYOUT;
        unref_object(fake, 0, extent->length);
        extent->object = commit_object(fake, &info, shard);
        fake->objects[extent->object].live = extent->length;
        free(extent->data);
        extent->data = nullptr;
    }
    object_writer_free(writer);
    buf_unref(buf);
    return rc;
}

static int pack(struct file_meta *meta, uint64_t ino, uint64_t)
{
    struct file_fake *fake = fake_of(meta);
    struct fake_inode *inode = &fake->inodes[ino];
    uint64_t size = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&fake->meta_lock);
    fake->counts.n_packs++;
    for (size_t i = 0; i < inode->n; i++) {
        size +=
            inode->extents[i].data != nullptr ? inode->extents[i].length : 0;
    }
    for (size_t i = 0; rc == 0 && size > FILE_INLINE_MAX && i < inode->n; i++) {
        if (inode->extents[i].data != nullptr) {
            rc = pack_extent(meta, shard_of(meta, ino), &inode->extents[i]);
        }
    }
    (void)pthread_mutex_unlock(&fake->meta_lock);
    return rc;
}

void file_shard_connect(struct file_meta *meta)
{
    meta->pool = shard_of;
    meta->get_layout = get_layout;
    meta->commit = commit;
    meta->set_size = set_size;
    meta->allocate = allocate;
    meta->clone = clone_range;
    meta->new_object_id = new_object_id;
    meta->pack = pack;
}

/* No mount here replays a journal. */
typeof(session_is_replay) __wrap_session_is_replay;
bool __wrap_session_is_replay(struct session *)
{
    return false;
}

typeof(session_stop_replay) __wrap_session_stop_replay;
void __wrap_session_stop_replay(struct session *, int)
{
}

typeof(session_check_replayed) __wrap_session_check_replayed;
int __wrap_session_check_replayed(struct session *, int)
{
    return 0;
}
