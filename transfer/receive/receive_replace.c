/* Gives all names of a node to a new inode, while its contents arrive. */
#include <assert.h>
#include <errno.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

#include "transfer/carry/carry_locks.h"
#include "transfer/receive/receive_impl.h"
#include "transfer/receive/receive_lost.h"

struct replacement {
    struct receiver *receiver; /* borrowed */
    struct op_queue queue;
    uint32_t type; /* of the new inode; 0: there is none */
    uint64_t ino;  /* 0: it has not been created yet */
    /* If the new inode is a draft: the file that it replaces; otherwise 0. */
    uint64_t original;
    Gabion__FileProperties
        *properties; /* borrowed: until the draft has a name */
};

static int add_name(struct replacement *work, struct fs_name name)
{
    const struct bulk_new_inode inode = {
        .type = work->type,
        .realm = ino_realm(name.parent),
        .slot = ino_slot(name.parent),
        .target = S_ISLNK(work->type) ? RECEIVE_LOST_TARGET : "",
    };

    if (work->original != 0) {
        const struct bulk_publication body = { .ino = work->ino,
                                               .to = name,
                                               .occupant = work->original,
                                               .flags = BULK_IS_OPEN,
                                               .properties = work->properties };

        work->properties = nullptr;
        return bulk_publish(&work->queue, &body);
    }
    return work->ino != 0 ? bulk_link(&work->queue, work->ino, name)
                          : bulk_create(&work->queue, name, &inode, &work->ino);
}

/* The directory may already have its final mtime. */
static int replace_name(struct replacement *work,
                        uint64_t parent,
                        const char *name)
{
    const struct fs_name place = { parent, name };
    Gabion__Attr before;
    int rc = bulk_get_attr(bulk_meta(work->queue.client), parent, &before);

    if (rc == 0 && work->original == 0) {
        rc = bulk_remove(&work->queue, 0, place, 0);
    }
    if (rc == 0 && work->type != 0) {
        rc = add_name(work, place);
    }
    if (rc == 0) {
        rc = properties_set_attr(
            &work->queue, parent,
            &(struct stream_inode){ .mtime_ns = before.mtime_ns },
            FS_SET_MTIME);
    }
    return op_queue_finish(&work->queue, rc);
}

/* Only the listing of the whole tree has the unchanged hard links. */
static int replace_listed(struct replacement *work, uint64_t old)
{
    const struct diff_root roots[DIFF_SIDES] = {
        [DIFF_GOAL] = { 0, work->receiver->config->root, S_IFDIR }
    };
    struct diff *listing = &work->receiver->listing;
    struct tree *tree = &listing->trees[DIFF_GOAL];
    int rc =
        tree->root == nullptr
            ? diff_init(listing, bulk_meta(work->queue.client), roots, nullptr)
            : 0;
    const struct tree_node *node = tree_find(tree, old);

    if (rc != 0 || node == nullptr) {
        return rc != 0 ? rc : -ENOENT;
    }
    for (const struct tree_name *name = node->names; rc == 0 && name != nullptr;
         name = name->next) {
        const struct tree_name *unused;

        rc = replace_name(work, name->parent->ino, name->text);
        if (rc == 0) {
            rc = tree_add(tree,
                          &(struct tree_entry){ name->parent,
                                                wire_text(name->text),
                                                work->ino, work->type },
                          &unused);
        }
    }
    return rc;
}

static int replace_names(struct replacement *work,
                         uint32_t node,
                         const Gabion__Attr *old)
{
    const struct stream_plan *plan = work->receiver->feed.plan;
    const struct stream_name *names =
        &plan->names[plan->nodes[node].first_name];
    size_t n_planned = 0;
    int rc = 0;

    for (size_t i = 0; i < plan->nodes[node].n_names; i++) {
        n_planned += names[i].text[STREAM_GOAL] != nullptr;
    }
    if (n_planned != old->nlink) {
        return replace_listed(work, old->ino);
    }
    for (size_t i = 0; rc == 0 && i < plan->nodes[node].n_names; i++) {
        if (names[i].text[STREAM_GOAL] != nullptr) {
            rc = replace_name(
                work, work->receiver->inodes[names[i].parent[STREAM_GOAL]].ino,
                names[i].text[STREAM_GOAL]);
        }
    }
    return rc;
}

/* The original lock may have ended, and the data have changed. Later streams
 * would then patch outdated bytes. The base's snapshot keeps those. */
static int lift_copied_lock(struct op_queue *queue, Gabion__Attr *file)
{
    struct inspection live = { .n = 1, .inos = { file->ino } };
    int rc = inspect_all(bulk_meta(queue->client), &live);

    if (rc == 0 && carry_locks_is_copy(live.infos[0])) {
        rc = op_queue_finish(queue, carry_locks_lift(queue, file->ino));
        file->is_retained = false;
    }
    inspect_clear(&live);
    return rc;
}

/* A file is emptied first, so that no trash keeps its partial contents. */
static int replace(struct receiver *receiver, uint32_t node, uint32_t type)
{
    struct client *client = receiver->config->client;
    struct replacement work = { .receiver = receiver,
                                .queue.client = client,
                                .type = type };
    struct receive_inode *live = &receiver->inodes[node];
    Gabion__Attr attr;
    int rc = bulk_get_attr(bulk_meta(client), live->ino, &attr);

    if (rc == 0 && attr.is_retained) {
        rc = lift_copied_lock(&work.queue, &attr);
    }
    if (rc == 0 && attr.is_retained && receiver->name != nullptr) {
        /* A native lock forbids the change, so the file is only reported. */
        receive_report_lost(
            receiver,
            stream_plan_path(receiver->feed.plan, node, STREAM_GOAL).text,
            true);
        return 0;
    }
    if (rc != 0) {
        return rc;
    }
    if (S_ISREG(attr.mode)) {
        rc = op_queue_finish(&work.queue,
                             properties_set_attr(&work.queue, live->ino,
                                                 &(struct stream_inode){ 0 },
                                                 FS_SET_SIZE));
    }
    if (rc == 0) {
        rc = replace_names(&work, node, &attr);
    }
    if (rc == 0 && S_ISREG(type)) {
        rc = bulk_get_attr(bulk_meta(client), work.ino, &attr);
    }
    *live = (struct receive_inode){ .ino = work.ino,
                                    .policy = attr.policy,
                                    .has_extras = true,
                                    .has_flags = true,
                                    .is_lost = !S_ISREG(type) };
    return rc;
}

/* While the token has no numbering, an interruption is rolled back. */
static int drop_numbering(struct receiver *receiver, struct stream_token token)
{
    return receive_store_token(
        receiver, (struct stream_token){ .origin = token.origin,
                                         .base_origin = token.base_origin });
}

int receive_replace(struct receiver *receiver,
                    uint32_t node,
                    struct stream_position next)
{
    struct stream_token token = receiver->totals->token;
    bool was_lost = receiver->inodes[node].is_lost;
    int rc;

    assert(S_ISREG(receiver->feed.plan->nodes[node].type));
    if (token.origin == 0) {
        return replace(receiver, node, 0);
    }
    rc = receive_mark_lost(receiver, true);
    if (rc == 0) {
        rc = drop_numbering(receiver, token);
    }
    if (rc == 0) {
        rc = replace(receiver, node, was_lost ? S_IFREG : S_IFLNK);
    }
    token.next = next;
    return rc != 0 ? rc : receive_store_token(receiver, token);
}

static int replace_by_copy(struct receiver *receiver, uint32_t node)
{
    struct client *client = receiver->config->client;
    struct receive_inode *live = &receiver->inodes[node];
    const struct stream_name *name =
        stream_plan_name(receiver->feed.plan, node, STREAM_GOAL);
    Gabion__FileProperties properties = GABION__FILE_PROPERTIES__INIT;
    struct replacement work = { .receiver = receiver,
                                .queue.client = client,
                                .type = S_IFREG,
                                .original = live->ino,
                                .properties = &properties };
    struct bulk_draft draft = { 0 };
    Gabion__Attr attr;
    int rc = bulk_get_attr(bulk_meta(client), live->ino, &attr);

    properties.mode = live->mode & S_IRWXU; /* it has no ACL yet */
    properties.uid = live->uid;
    properties.gid = live->gid;
    if (rc == 0) {
        rc = bulk_draft_create(&work.queue,
                               receiver->inodes[name->parent[STREAM_GOAL]].ino,
                               attr.policy, &draft);
        rc = op_queue_finish(&work.queue, rc);
    }
    work.ino = draft.ino;
    rc = rc != 0 ? rc : bulk_copy_live(client, &attr, draft.ino);
    if (rc == 0) {
        rc = properties_set_attr(&work.queue, draft.ino,
                                 &(struct stream_inode){ .size = attr.size },
                                 FS_SET_SIZE);
        rc = op_queue_finish(&work.queue, rc);
    }
    rc = rc != 0 ? rc : replace_names(&work, node, &attr);
    if (rc == 0) {
        live->ino = draft.ino;
        live->mode = properties.mode;
        live->has_extras = live->has_flags = true;
    }
    bulk_draft_close(&draft);
    return rc;
}

int receive_replace_running(struct receiver *receiver,
                            uint32_t node,
                            struct stream_position next)
{
    struct stream_token token = receiver->totals->token;
    int rc = token.origin != 0 ? drop_numbering(receiver, token) : 0;

    assert(!receiver->inodes[node].is_retained);
    rc = rc != 0 ? rc : replace_by_copy(receiver, node);
    token.next = next;
    return rc != 0 || token.origin == 0 ? rc
                                        : receive_store_token(receiver, token);
}
