/* Applies the carried properties of a stream (proto/carried.proto). A part of
 * a backup gets none, like any other copy in a new place. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/admin/volume.h"
#include "cluster/meta/ino.h"
#include "common/terminal/path_print.h"

#include "client/bulk/bulk.h"
#include "transfer/carry/carry_identities.h"
#include "transfer/carry/carry_locks.h"
#include "transfer/carry/carry_rules.h"
#include "transfer/carry/carry_users.h"
#include "transfer/receive/receive_impl.h"

static bool is_whole_stream(const struct receiver *receiver)
{
    return receiver->list != nullptr;
}

static int apply_users(const struct receive_config *config,
                       struct tree_call *call,
                       const Gabion__Carried *carried,
                       struct errmsg *msg)
{
    int rc = carry_identities_apply(
        call, config->users != nullptr ? config->users : carried,
        config->is_intermediate ? CARRY_IS_QUIET : 0, msg);

    return rc != 0 ? rc : carry_users_apply(call, carried, config->users, msg);
}

int receive_root_carried(const struct receiver *receiver,
                         const struct stream_inode *root)
{
    const struct receive_config *config = receiver->config;
    struct tree_call call = { .rpc = bulk_rpc(config->client) };
    struct errmsg why = { "" };
    struct arena arena = { 0 };
    const struct carry_tree tree = { config->client, config->root, config->path,
                                     &arena, &why };
    const Gabion__Carried *carried;
    int rc;

    if (root->carried.len == 0 || !is_whole_stream(receiver)) {
        return 0;
    }
    carried = arena_unpack(&arena, &gabion__carried__descriptor,
                           root->carried.data, root->carried.len);
    rc = carried != nullptr && carried->is_of_root
             ? carry_rules_apply(&tree, carried)
             : -EBADMSG;
    call.map = fs_whole_map(config->client);
    volume_remove_leftovers(&call, config->path);
    if (rc == 0) {
        rc = apply_users(config, &call, carried, &why);
    }
    if (rc != 0) {
        errmsg_set(receiver->msg,
                   "cannot copy the quotas, trash rules and owners of %s: %s",
                   config->path,
                   why.text[0] != '\0' ? why.text : diff_error_text(rc));
    }
    cluster_map_unref(call.map);
    arena_close(&arena);
    return rc;
}

/* ------------------------------------------------------------------- locks */

bool receive_sender_has_locks(const struct stream_record *first)
{
    Gabion__Carried *carried =
        first->kind == STREAM_INODE && first->node == 0
            ? gabion__carried__unpack(nullptr, first->inode.carried.len,
                                      first->inode.carried.data)
            : nullptr;
    bool has_locks = carried != nullptr && carried->has_locks_of_base;

    gabion__carried__free_unpacked(carried, nullptr);
    return has_locks;
}

int receive_make_way(const struct receiver *receiver,
                     const struct diff *diff,
                     const struct stream_plan *plan)
{
    bool is_needed = plan == nullptr;

    for (size_t i = 0; !is_needed && i < plan->n_nodes; i++) {
        is_needed = receiver->inodes[i].is_retained;
    }
    return is_needed ? carry_locks_make_way(receiver->config->client, diff,
                                            plan == nullptr &&
                                                receiver->config->keeps_locks)
                     : 0;
}

/* The live inode of a stream's anchor, if the file has a name there, or 0. */
static uint64_t find_anchor(const struct receiver *receiver,
                            const struct stream_node *file,
                            uint64_t anchor)
{
    const struct stream_name *names =
        &receiver->feed.plan->names[file->first_name];

    for (size_t i = 0; i < file->n_names; i++) {
        if (names[i].text[STREAM_GOAL] != nullptr &&
            names[i].parent[STREAM_GOAL] + 1 == anchor) {
            return receiver->inodes[anchor - 1].ino;
        }
    }
    return 0;
}

/* Get the lock that an entry is to have in this cluster.
 * Errors: -ENODATA there is none to copy; -EBADMSG */
static int read_lock(const struct receiver *receiver,
                     const struct receive_entry *entry,
                     Gabion__Retention *ret_lock)
{
    const struct stream_node *node = &receiver->feed.plan->nodes[entry->node];
    ProtobufCBinaryData bytes = entry->properties.inode.carried;
    int64_t cap = receiver->config->lock_cap;
    Gabion__Carried *carried;
    int rc = -EBADMSG;

    if (bytes.len == 0 || !S_ISREG(node->type) || !is_whole_stream(receiver) ||
        receiver->config->lock_cap == RECEIVE_NO_LOCKS) {
        return -ENODATA;
    }
    carried = gabion__carried__unpack(nullptr, bytes.len, bytes.data);
    if (carried != nullptr && carried->lock != nullptr) {
        gabion__retention__init(ret_lock);
        ret_lock->mode = carried->lock->mode;
        ret_lock->until_ms = MIN(
            carried->lock->until_ms,
            cap != 0 ? receiver->list->now_ms + (cap - 1) * 1000 : INT64_MAX);
        ret_lock->hold = carried->lock->hold;
        ret_lock->anchor = find_anchor(receiver, node, carried->lock->anchor);
        ret_lock->is_copy = carried->lock->is_copy;
        rc = 0;
    }
    gabion__carried__free_unpacked(carried, nullptr);
    return rc;
}

static int put_lock(const struct receiver *receiver,
                    struct op_queue *queue,
                    const struct receive_entry *entry,
                    const Gabion__InodeInfo *live)
{
    Gabion__Retention lock;
    int rc = live != nullptr && S_ISREG(live->attr->mode)
                 ? read_lock(receiver, entry, &lock)
                 : -ENODATA;

    if (rc != 0) {
        return rc == -ENODATA ? 0 : rc;
    }
    return carry_locks_put(queue, live, lock);
}

/* A native hold that the sender has ended is no obstacle either. */
int receive_unlock(const struct receiver *receiver, struct receive_entry *entry)
{
    struct receive_inode *inode = &receiver->inodes[entry->node];
    struct op_queue queue = { .client = receiver->config->client };
    Gabion__Attr attr = { .is_retained = false };
    struct inspection live;
    int rc;

    if (!inode->is_retained || entry->is_refused) {
        return 0;
    }
    if (receiver->feed.plan->nodes[entry->node].is_new) {
        entry->is_refused = true; /* it had all its data before its lock */
        return 0;
    }
    live = (struct inspection){ .n = 1, .inos = { inode->ino } };
    rc = inspect_all(bulk_meta(queue.client), &live);
    rc = rc != 0 ? rc : -live.infos[0]->error;
    if (rc == 0 && live.infos[0]->attr->is_retained) {
        rc = carry_locks_is_copy(live.infos[0])
                 ? carry_locks_lift(&queue, inode->ino)
                 : put_lock(receiver, &queue, entry, live.infos[0]);
        rc = op_queue_finish(&queue, rc);
        rc = rc != 0
                 ? rc
                 : bulk_get_attr(bulk_meta(queue.client), inode->ino, &attr);
    }
    inspect_clear(&live);
    entry->is_refused = inode->is_retained = attr.is_retained;
    if (entry->is_refused) {
        (void)fputs("gabion: warning: ", stderr);
        path_print(
            stream_plan_path(receiver->feed.plan, entry->node, STREAM_GOAL)
                .text,
            stderr);
        (void)fprintf(stderr,
                      " in %s keeps its data: it was locked in this cluster\n",
                      receiver->config->path);
    }
    return rc;
}

/* Only an unlocked file takes xattrs. Its ops then begin a message, so that
 * the lock returns in the same one. */
int receive_properties(const struct receiver *receiver,
                       struct op_queue *queue,
                       const struct receive_entry *entry,
                       struct properties_target target)
{
    const struct stream_inode *wanted = &entry->properties.inode;
    const Gabion__InodeInfo *live = target.live;
    int rc = 0;

    if (live != nullptr && carry_locks_is_copy(live) &&
        (live->attr->has_xattrs || wanted->n_xattrs > 0)) {
        rc = op_queue_finish(queue, 0);
        rc = rc != 0 ? rc : carry_locks_lift(queue, target.ino);
        live->attr->is_retained = false;
    }
    target.manages_retention = live != nullptr && S_ISDIR(live->attr->mode);
    if (rc == 0 && (!entry->is_refused || target.is_new)) {
        rc = properties_apply(queue, &target, wanted);
    }
    if (rc == 0 && entry->sets_flags) {
        rc = bulk_set_flags(queue, target.ino, wanted->file_flags);
    }
    return rc != 0 ? rc : put_lock(receiver, queue, entry, live);
}

/* -------------------------------------------------------------------- pins */

struct pinning {
    const struct receiver *receiver; /* borrowed */
    struct op_queue queue;
    bool *is_pinned; /* owned, by node; NULL until a file needs pins */
};

static int pin_root(struct op_queue *queue, uint64_t root)
{
    Gabion__Attr attr = { .parent = root };
    int rc = 0;

    while (rc == 0 && attr.parent > FILESYSTEM_ROOT) {
        rc = op_queue_finish(queue, carry_locks_pin(queue, attr.parent));
        rc = rc != 0
                 ? rc
                 : bulk_get_attr(bulk_meta(queue->client), attr.parent, &attr);
    }
    return rc;
}

static int pin_file(struct pinning *work, const struct stream_node *file)
{
    const struct stream_plan *plan = work->receiver->feed.plan;
    int rc = 0;

    if (work->is_pinned == nullptr &&
        (work->is_pinned = calloc(plan->n_nodes, sizeof(bool))) == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < file->n_names; i++) {
        const struct stream_name *name = &plan->names[file->first_name + i];
        uint32_t node =
            name->text[STREAM_GOAL] != nullptr ? name->parent[STREAM_GOAL] : 0;

        while (rc == 0 && node != 0 && !work->is_pinned[node]) {
            work->is_pinned[node] = true;
            rc =
                carry_locks_pin(&work->queue, work->receiver->inodes[node].ino);
            node =
                stream_plan_name(plan, node, STREAM_GOAL)->parent[STREAM_GOAL];
        }
    }
    return rc;
}

/* From the files upwards, so that no gateway finds one of the pins needless. */
int receive_pin(const struct receiver *receiver,
                const struct receive_batch *batch)
{
    struct pinning work = { .receiver = receiver,
                            .queue.client = receiver->config->client };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < batch->n_entries; i++) {
        const struct receive_entry *entry = &batch->entries[i];
        Gabion__Retention lock;

        if (read_lock(receiver, entry, &lock) == 0 &&
            (lock.hold == GABION__LEGAL_HOLD__LEGAL_HOLD_ON ||
             lock.until_ms > receiver->list->now_ms)) {
            rc = pin_file(&work, &receiver->feed.plan->nodes[entry->node]);
        }
    }
    if (rc == 0 && work.is_pinned != nullptr) {
        rc = pin_root(&work.queue, receiver->config->root);
    }
    free(work.is_pinned);
    return op_queue_finish(&work.queue, rc);
}
