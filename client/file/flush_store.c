/* The step of a flush that puts its data on the nodes, and makes it durable. */
#include <errno.h>
#include <sys/param.h>

#include "client/data/log_env.h"
#include "client/file/flush_impl.h"

/* Objects up to this size are packed, up to that many bytes together. */
constexpr unsigned PACK_OBJECT_MAX = 256u << 10;
constexpr unsigned PACK_TOTAL_MAX = 8u << 20;

/* Smaller files stay inline even beside a pack. */
constexpr unsigned SMALL_PACKED_MIN = 512;

/* That of the file's present policy, with ordinary blocks; NULL without memory.
 */
static const struct log_env *pack_env(const struct flush *flush,
                                      const struct flush_item *item,
                                      bool is_reserved)
{
    struct file_store *store = flush->store;
    uint32_t policy = file_policy(item->file);
    const struct log_env *env;

    if (is_reserved) {
        policy = reserved_room_policy(store, policy);
    }
    env = file_store_env(store, file_store_resolve(store, policy));
    return env != nullptr ? log_env_fit(env) : nullptr;
}

static int pack_object(struct flush *flush, struct flush_object *object)
{
    const uint8_t *data;
    size_t length;
    uint64_t size;
    const struct log_env *env =
        pack_env(flush, object->item, object->log->is_reserved);
    int rc = 0;

    if (!log_object_is_short(object->log, &data, &length) ||
        length > PACK_OBJECT_MAX || env == nullptr ||
        (flush->pack != nullptr && flush->pack->env != env)) {
        return 0;
    }
    if (flush->pack == nullptr) {
        rc = log_object_new_unkept(env, file_pool(object->item->file),
                                   &flush->pack);
    }
    if (rc != 0) {
        return rc;
    }
    size = log_object_size(flush->pack) + length;
    if (size <= PACK_TOTAL_MAX && size <= env->object_size_max) {
        rc = log_object_append(flush->pack, data, length, &object->pack_offset);
        object->is_packed = rc == 0;
        if (object->log->is_reserved) {
            log_object_use_set_aside(flush->pack);
        }
    }
    return rc;
}

/* A pack must not become garbage between the commits of one message, or the
 * shard would refuse the later ones after the removals that follow their data.
 * So a file with a commit of its own is packed only if it stays. */
static bool may_pack(const struct flush *flush, const struct flush_item *item)
{
    return !file_has_failed(item->file) &&
           (item->op_position == flush->op_position ||
            !file_is_removed(item->file));
}

/* Inline data is written several times on each replica of its shard, and is
 * then packed after all. So small files join a pack that is stored anyway. If
 * that fails, they still go inline, and thus never depend on the nodes. */
static void pack_small_files(struct flush *flush)
{
    const struct log_env *env = flush->pack->env;

    for (size_t i = 0; i < flush->n_items; i++) {
        struct flush_item *item = &flush->items[i];
        const struct pending *pending = item->view->flushing;

        if (!item->is_taken || !flush_item_is_ok(item) || item->is_dropped ||
            item->is_inline || pending->small_size < SMALL_PACKED_MIN ||
            pending->map.bytes != pending->small_size ||
            pending->n_objects > 0 || !may_pack(flush, item) ||
            log_object_size(flush->pack) + pending->small_size >
                MIN(PACK_TOTAL_MAX, env->object_size_max) ||
            pack_env(flush, item, false) != env) {
            continue;
        }
        item->is_small_packed =
            log_object_append(flush->pack, pending->small->buf->data,
                              pending->small_size, &item->small_offset) == 0;
    }
}

/* Pack the short objects of several files into one. Objects that cannot be
 * packed, such as those of another policy, are stored separately. So
 * are those whose flush has failed before: each pack has a new id, so retries
 * with packs would fill the nodes that have space (W4). */
static void pack_objects(struct flush *flush)
{
    size_t n = flush->n_objects;
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        if (flush->objects[i].is_live &&
            may_pack(flush, flush->objects[i].item)) {
            rc = pack_object(flush, &flush->objects[i]);
        }
    }
    if (flush->pack == nullptr) {
        return;
    }
    if (rc == 0) {
        pack_small_files(flush);
    }
    log_object_seal(flush->pack);
    if (log_object_size(flush->pack) > 0 && rc == 0) {
        flush->pack_index = (uint32_t)flush->n_objects;
        rc = flush_add_object(flush, flush->pack, nullptr);
    }
    for (size_t i = 0; i < n && rc != 0; i++) {
        flush->objects[i].is_packed = false;
    }
}

static void push_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        bool is_pack = object->item == nullptr;
        bool is_last = i + 1 == flush->n_objects;

        if (is_pack || (object->is_live && !object->is_packed)) {
            log_object_push(object->log,
                            is_last && flush->wait == LOG_WAIT_FULL);
        }
    }
}

void flush_fail_item(struct flush_item *item, struct flush_result result)
{
    if (flush_item_is_ok(item)) {
        item->result = result;
    }
}

/* Fail all items that have data in the pack. If the pack would have to be
 * stored again, each file is flushed on its own instead. */
static void fail_packed(struct flush *flush, int rc)
{
    const struct flush_result result = rc == -EIO && flush->pack->needs_copy
                                           ? flush_result_for(FLUSH_RESTART)
                                           : flush_result_of(rc);

    for (size_t i = 0; i < flush->n_objects; i++) {
        if (flush->objects[i].is_packed) {
            flush_fail_item(flush->objects[i].item, result);
        }
    }
}

/* Wait for all stripes, also those of unused objects, so that no block arrives
 * after its object has become garbage. */
static void wait_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        int rc = log_object_wait(object->log, flush->wait);

        if (rc != 0 && object->item == nullptr) {
            fail_packed(flush, rc);
        } else if (rc != 0 && object->is_live) {
            flush_fail_item(object->item, flush_result_of(rc));
        }
    }
}

/* The object's env, unless that has no redundancy and its file follows a
 * default policy that has some by now. */
static const struct log_env *required_env(const struct flush *flush,
                                          const struct flush_object *object)
{
    const struct log_env *own = object->log->env;
    const struct log_env *usual =
        own->policy.m == 0 && file_policy(object->item->file) == 0
            ? file_store_env(flush->store, file_store_resolve(flush->store, 0))
            : nullptr;

    return usual != nullptr && usual->policy.m > 0 ? usual : own;
}

/* Continue with a copy of the object. Errors: those of log_copy_get() */
static int use_copy(const struct flush *flush, struct flush_object *object)
{
    int rc =
        log_copy_get(object->log, required_env(flush, object),
                     file_pool(object->item->file), flush->wait, &object->log);

    object->item->has_lost_blocks = rc == -ENODATA;
    return rc;
}

/* Only the shard in an object's id can record it. Objects that were begun
 * before their file moved to another shard are therefore copied. */
static void move_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];

        if (object->is_live && !object->is_packed &&
            flush_item_is_ok(object->item) && !flush_is_in_pool(object)) {
            object->item->result = flush_result_of(use_copy(flush, object));
        }
    }
}

/* Sync the object, or send it again if nodes have lost blocks of it, it lacks
 * redundancy, or the shard has refused it. Nodes that were unreachable may
 * never return, so a later flush sends it again too. */
static int make_durable(const struct flush *flush, struct flush_object *object)
{
    struct log_object *log = object->log;
    int rc = log->needs_copy || required_env(flush, object) != log->env
                 ? -EIO
                 : log_object_sync(log, flush->wait);

    return rc == -EIO ? use_copy(flush, object) : rc;
}

/* An item whose sync fails is not committed (W7). */
static void sync_objects(struct flush *flush)
{
    int transient_rc = 0; /* the other syncs would time out too */

    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        struct flush_item *item = object->item;
        int rc = transient_rc;

        if (!object->is_live || !flush_item_is_ok(item)) {
            continue;
        }
        if (rc == 0) {
            rc = object->is_packed ? log_object_sync(flush->pack, flush->wait)
                                   : make_durable(flush, object);
        }
        transient_rc = file_error_is_transient(rc) ? rc : 0;
        if (rc != 0 && object->is_packed) {
            fail_packed(flush, rc); /* the files still have their bytes */
        }
        flush_fail_item(item, flush_result_of(rc));
    }
}

/* Whether the batch is one file with pinned data that is not inline yet. */
static bool is_one_pinned(const struct flush *flush)
{
    const struct flush_item *item = &flush->items[0];

    return flush->n_items == 1 && item->is_pinned && flush_item_is_ok(item) &&
           !item->is_dropped && flush->n_objects > 0;
}

/* An item whose blocks are lost begins again with the bytes in the ledger. */
static void restore_lost(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_items; i++) {
        struct flush_item *item = &flush->items[i];
        int rc =
            item->has_lost_blocks ? flush_restore_from_ledger(item) : -ENODATA;

        if (rc != -ENODATA) {
            item->result =
                rc == 0 ? flush_result_for(FLUSH_RESTART) : flush_result_of(rc);
        }
    }
}

static void store_objects(struct flush *flush)
{
    if (flush->n_items > 1) {
        pack_objects(flush);
    }
    push_objects(flush);
    wait_objects(flush);
    move_objects(flush);
    sync_objects(flush);
    restore_lost(flush);
    for (size_t i = 0; i < flush->n_items && flush->wait == LOG_WAIT_BRIEF;
         i++) {
        struct flush_item *item = &flush->items[i];

        if (item->is_taken &&
            flush_rule_of(item->result.outcome).stops == STOPS_SHARD) {
            item->result = flush_result_for(FLUSH_STALLED);
        }
    }
}

/* Pinned data that the nodes do not take goes to the shard, which has
 * the space for it (W1). The shard packs it later. */
void flush_store(struct flush *flush)
{
    struct flush_item *item = &flush->items[0];
    bool is_pinned = is_one_pinned(flush);
    bool is_hopeless = is_pinned && log_outage_is_likely(&flush->store->outage);

    if (!is_hopeless) {
        store_objects(flush);
    }
    if (is_hopeless || (is_pinned && !flush_item_is_ok(item))) {
        item->is_inline = true;
        item->result = flush_result_of(0);
    }
}
