/* Turns a plan into a diff of the live tree, and applies its names. */
#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/object/policy.h"
#include "proto/wire.h"

#include "client/api/fs_whole.h"
#include "transfer/receive/receive_impl.h"

/* No inode has this realm (client/api/snapshot_id.h). */
constexpr unsigned NEW_REALM = OBJECT_REALMS_MAX - 1;

static size_t parent_of(const struct stream_plan *plan, size_t node)
{
    return stream_plan_name(plan, node, STREAM_GOAL)->parent[STREAM_GOAL];
}

/* The number of a node in the diff. That of a new one has its future slot, so
 * that neighbors in the order of numbers can be created in one message. */
static uint64_t number_of(const struct receiver *receiver, size_t node)
{
    const struct stream_plan *plan = receiver->feed.plan;
    size_t home = node;

    if (!plan->nodes[node].is_new) {
        return receiver->inodes[node].ino;
    }
    if (!S_ISDIR(plan->nodes[node].type)) {
        home = parent_of(plan, node);
    }
    return ino_in_realm(ino_make(plan->nodes[home].is_new
                                     ? plan->nodes[home].slot
                                     : ino_slot(receiver->inodes[home].ino),
                                 node),
                        NEW_REALM);
}

static int want(const struct receiver *receiver,
                struct diff *diff,
                enum diff_side side,
                size_t node,
                struct tree_node **ret_node)
{
    int rc = tree_want(&diff->trees[side], number_of(receiver, node), ret_node);

    if (rc == 0) {
        (*ret_node)->place = TREE_INSIDE;
        (*ret_node)->depth = receiver->feed.plan->nodes[node].depth[side];
    }
    return rc;
}

static int add_name(const struct receiver *receiver,
                    struct diff *diff,
                    size_t node,
                    const struct stream_name *from)
{
    const struct stream_node *described = &receiver->feed.plan->nodes[node];
    struct diff_name name = {
        .inode =
            diff_get_inode(diff, number_of(receiver, node), described->type),
        .is_replaced = from->is_replaced,
    };
    int rc = name.inode != nullptr ? 0 : -ENOMEM;

    for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        struct tree_node *parent;
        struct tree_node *child;

        if (from->text[side] != nullptr &&
            (rc = want(receiver, diff, side, from->parent[side], &parent)) ==
                0 &&
            (rc = want(receiver, diff, side, node, &child)) == 0) {
            rc = tree_add_name(child, parent, wire_text(from->text[side]),
                               &name.in[side]);
        }
    }
    if (rc == 0 && !from->stays) {
        name.inode->is_new = described->is_new;
        diff->names[diff->n_names++] = name;
    }
    return rc;
}

static int make_diff(const struct receiver *receiver, struct diff *diff)
{
    const struct stream_plan *plan = receiver->feed.plan;
    int rc = 0;

    diff->names = calloc(plan->n_names + 1, sizeof *diff->names);
    if (diff->names == nullptr) {
        return -ENOMEM;
    }
    for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        rc = tree_init(&diff->trees[side], bulk_meta(receiver->config->client),
                       0, receiver->config->root);
    }
    for (size_t i = 0; i < plan->n_nodes; i++) {
        const struct stream_node *node = &plan->nodes[i];

        for (size_t j = 0; rc == 0 && j < node->n_names; j++) {
            rc =
                add_name(receiver, diff, i, &plan->names[node->first_name + j]);
        }
    }
    return rc;
}

/* A new inode has inherited from its nearest ancestor that existed before. */
static void note_new(struct receiver *receiver,
                     size_t node,
                     const struct diff_inode *made)
{
    size_t known = node;

    while (receiver->inodes[known].ino == 0) {
        known = parent_of(receiver->feed.plan, known);
    }
    receiver->inodes[node] = (struct receive_inode){
        .ino = made->copy,
        .is_retained = made->is_retained,
        .policy = receiver->inodes[known].policy,
        .is_lost = made->is_reused && S_ISLNK(made->type),
        .is_fresh = !made->is_reused,
        .has_flags = made->is_reused || receiver->inodes[known].has_flags,
        .has_extras = made->is_reused || receiver->inodes[known].has_acl,
        .has_acl = receiver->inodes[known].has_acl,
    };
}

/* An adopted directory passes on its own policy and default ACL. */
static int note_adopted(struct receiver *receiver,
                        size_t node,
                        const struct diff_inode *made)
{
    Gabion__Attr attr;
    int rc;

    if (!made->is_reused || !S_ISDIR(made->type)) {
        return 0;
    }
    rc = bulk_get_attr(bulk_meta(receiver->config->client), made->copy, &attr);
    if (rc == 0) {
        receiver->inodes[node] =
            (struct receive_inode){ .ino = attr.ino,
                                    .policy = attr.policy,
                                    .has_flags = attr.file_flags != 0,
                                    .has_acl = attr.has_xattrs };
    }
    return rc;
}

int receive_encrypt(struct receiver *receiver,
                    struct op_queue *queue,
                    size_t node)
{
    uint32_t type = receiver->feed.plan->nodes[node].type;
    struct receive_inode *inode = &receiver->inodes[node];

    if (!receiver->can_encrypt || (inode->policy & POLICY_ENCRYPTED) != 0 ||
        (!S_ISREG(type) && !S_ISDIR(type))) {
        return 0;
    }
    if (inode->is_retained && S_ISREG(type)) {
        struct receive_entry entry = { .node = (uint32_t)node };
        int rc = receive_unlock(receiver, &entry);

        if (rc != 0 || entry.is_refused) {
            return rc;
        }
    }
    inode->policy = fs_whole_encrypted_policy(queue->client, inode->policy);
    return properties_set_attr(
        queue, inode->ino, &(struct stream_inode){ .policy = inode->policy },
        BULK_SET_POLICY);
}

/* Whether the directory of a name is encrypted here. `inodes` has the policies
 * from before the moves, which have encrypted all below what they brought into
 * such a directory. */
static bool is_in_encrypted(const struct receiver *receiver,
                            const struct stream_name *name)
{
    for (bool counts = true;
         name != nullptr && name->text[STREAM_GOAL] != nullptr;
         counts = false) {
        size_t parent = name->parent[STREAM_GOAL];

        if ((counts || !name->stays) &&
            policy_is_encrypted(receiver->inodes[parent].policy)) {
            return true;
        }
        name = stream_plan_name(receiver->feed.plan, parent, STREAM_GOAL);
    }
    return false;
}

/* Whether the node is about to be written, and must be encrypted before. */
static bool needs_encryption(struct receiver *receiver, size_t i)
{
    const struct stream_plan *plan = receiver->feed.plan;
    const struct stream_node *node = &plan->nodes[i];

    if (!node->has_contents || receiver->inodes[i].is_lost) {
        return false;
    }
    for (size_t j = 0; S_ISREG(node->type) && j < node->n_names; j++) {
        if (is_in_encrypted(receiver, &plan->names[node->first_name + j])) {
            receiver->can_encrypt = true;
            return true;
        }
    }
    return node->is_encrypted;
}

struct encryption {
    struct receiver *receiver; /* borrowed */
    size_t *nodes;             /* owned */
};

static int encrypt_chunk(void *context, size_t first, size_t n)
{
    const struct encryption *work = context;
    struct receiver *receiver = work->receiver;
    struct op_queue queue = { .client = receiver->config->client };
    int rc = 0;

    for (size_t i = first; rc == 0 && i < first + n; i++) {
        rc = receive_encrypt(receiver, &queue, work->nodes[i]);
    }
    return op_queue_finish(&queue, rc);
}

static int encrypt_nodes(struct receiver *receiver)
{
    size_t n_nodes = receiver->feed.plan->n_nodes;
    struct encryption work = { receiver, calloc(n_nodes + 1, sizeof(size_t)) };
    size_t n = 0;
    int rc;

    if (work.nodes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        if (needs_encryption(receiver, i)) {
            work.nodes[n++] = i;
        }
    }
    rc = n > 0 ? parallel_for_chunks(PARALLEL_THREADS, n, encrypt_chunk, &work)
               : 0;
    free(work.nodes);
    return rc;
}

int receive_names(struct receiver *receiver)
{
    const struct stream_plan *plan = receiver->feed.plan;
    struct diff diff = { 0 };
    int rc = make_diff(receiver, &diff);

    if (rc == 0) {
        rc = receive_apply_diff(receiver, &diff, plan);
    }
    for (size_t i = 0; rc == 0 && i < plan->n_nodes; i++) {
        if (plan->nodes[i].is_new) {
            rc = note_adopted(receiver, i,
                              diff_find(&diff, number_of(receiver, i)));
        }
    }
    for (size_t i = 0; rc == 0 && i < plan->n_nodes; i++) {
        if (plan->nodes[i].is_new) {
            note_new(receiver, i, diff_find(&diff, number_of(receiver, i)));
        }
    }
    diff_close(&diff);
    return rc != 0 ? rc : encrypt_nodes(receiver);
}
