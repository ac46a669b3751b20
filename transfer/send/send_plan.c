/* Turns a diff into a plan. The nodes are the inodes of the diff and their
 * ancestors. Ordering them by number gives each run the same numbering, and
 * keeps files together that share a shard and objects. */
#include <errno.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/mix64.h"
#include "common/sorted.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "transfer/diff/diff.h"
#include "transfer/send/send_impl.h"

static_assert((int)DIFF_SOURCE == (int)STREAM_BASE &&
                  (int)DIFF_GOAL == (int)STREAM_GOAL,
              "the sides are interchangeable");

DEFINE_ORDER(by_target, struct diff_name, name, name->inode->ino);
DEFINE_ORDER(by_ino, struct send_inode, inode, inode->ino);

static bool has_contents(const struct diff_inode *inode)
{
    return inode->is_new || inode->has_other_data || inode->has_other_attr;
}

/* The changed names of an inode, in a diff whose names are sorted. */
static const struct diff_name *find_names(const struct diff *diff,
                                          uint64_t ino,
                                          size_t *ret_n)
{
    size_t low = 0;
    size_t high = diff->n_names;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (diff->names[middle].inode->ino < ino) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    while (high < diff->n_names && diff->names[high].inode->ino == ino) {
        high++;
    }
    *ret_n = high - low;
    return high > low ? &diff->names[low] : nullptr;
}

/* The name that does not depend on the order of replies, or NULL. */
static const struct tree_name *least_name(const struct tree *tree, uint64_t ino)
{
    const struct tree_node *node = tree_find(tree, ino);
    const struct tree_name *least = nullptr;

    for (const struct tree_name *name = node != nullptr ? node->names : nullptr;
         name != nullptr; name = name->next) {
        if (least == nullptr || name->parent->ino < least->parent->ino) {
            least = name;
        }
    }
    return least;
}

/* An unchanged name of a kept inode, if its changed ones do not locate it on
 * both sides. On a side without changed names, any name is unchanged. */
static const struct tree_name *find_locator(const struct diff *diff,
                                            const struct diff_inode *inode)
{
    bool has_name[DIFF_SIDES] = { false, false };
    const struct tree_name *name = nullptr;
    size_t n;
    const struct diff_name *names = find_names(diff, inode->ino, &n);

    for (size_t i = 0; names != nullptr && i < n; i++) {
        has_name[DIFF_SOURCE] |= names[i].in[DIFF_SOURCE] != nullptr;
        has_name[DIFF_GOAL] |= names[i].in[DIFF_GOAL] != nullptr;
    }
    if (!has_name[DIFF_SOURCE] && !inode->is_new) {
        name = least_name(&diff->trees[DIFF_SOURCE], inode->ino);
    }
    if (name == nullptr && !has_name[DIFF_GOAL] &&
        (n == 0 || has_contents(inode))) {
        name = least_name(&diff->trees[DIFF_GOAL], inode->ino);
    }
    return name;
}

/* --------------------------------------------------------------- numbering */

static int add_inode(struct sender *sender, const struct diff_inode *inode)
{
    int rc = inode != nullptr ? ARRAY_GROW(&sender->inodes, sender->n_inodes)
                              : -ENOMEM;

    if (rc == 0) {
        sender->inodes[sender->n_inodes++] = (struct send_inode){
            .ino = inode->ino,
            .has_other_data = S_ISREG(inode->type) &&
                              (inode->is_new || inode->has_other_data),
        };
    }
    return rc;
}

static int add_parent(struct sender *sender,
                      struct diff *diff,
                      const struct tree_name *name)
{
    return name != nullptr && diff_find(diff, name->parent->ino) == nullptr
               ? add_inode(sender,
                           diff_get_inode(diff, name->parent->ino, S_IFDIR))
               : 0;
}

/* The parents of changed names are in the diff already. */
static int number_inodes(struct sender *sender, struct diff *diff)
{
    const struct diff_inode *root =
        diff_get_inode(diff, sender->config->root, S_IFDIR);
    int rc = add_inode(sender, root);

    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (rc == 0 && inode != root) {
            rc = add_inode(sender, inode);
        }
    }
    for (size_t i = 1; rc == 0 && i < sender->n_inodes; i++) {
        rc = add_parent(
            sender, diff,
            find_locator(diff, diff_find(diff, sender->inodes[i].ino)));
    }
    if (rc == 0) {
        SORT(sender->inodes + 1, sender->n_inodes - 1, by_ino);
    }
    return rc;
}

/* An unknown inode gets a number that the check of the plan refuses. */
uint32_t send_node_of(const struct sender *sender, uint64_t ino)
{
    const struct send_inode *found =
        ino == sender->config->root || ino == sender->config->base_root
            ? sender->inodes
            : SEARCH(sender->inodes + 1, sender->n_inodes - 1, by_ino,
                     .ino = ino);

    return found != nullptr ? (uint32_t)(found - sender->inodes) : UINT32_MAX;
}

/* --------------------------------------------------------- nodes and names */

static int add_name(struct sender *sender, const struct diff_name *from)
{
    struct stream_name name = {
        .stays = from->in[DIFF_SOURCE] == from->in[DIFF_GOAL],
        .is_replaced = from->is_replaced && from->in[DIFF_SOURCE] != nullptr,
    };

    for (enum diff_side side = 0; side < DIFF_SIDES; side++) {
        const struct tree_name *place = from->in[side];

        if (place != nullptr) {
            name.parent[side] = send_node_of(sender, place->parent->ino);
            name.text[side] =
                stream_plan_keep(&sender->plan, wire_text(place->text));
            if (name.text[side] == nullptr) {
                return -ENOMEM;
            }
        }
    }
    return stream_plan_add_name(&sender->plan, name);
}

static int add_node(struct sender *sender,
                    const struct diff *diff,
                    uint64_t ino)
{
    const struct diff_inode *inode = diff_find(diff, ino);
    const struct tree_name *locator = find_locator(diff, inode);
    bool is_root = ino == sender->config->root;
    const struct stream_node node = {
        .type = inode->type,
        .slot = S_ISDIR(inode->type) ? (uint16_t)ino_slot(ino) : 0,
        .is_new = inode->is_new && !is_root,
        .has_contents = has_contents(inode) || is_root,
    };
    size_t n;
    const struct diff_name *names = find_names(diff, ino, &n);
    int rc = stream_plan_add_node(&sender->plan, node);

    for (size_t i = 0; rc == 0 && names != nullptr && i < n; i++) {
        rc = add_name(sender, &names[i]);
    }
    if (rc == 0 && locator != nullptr) {
        rc =
            add_name(sender, &(struct diff_name){ .in = { locator, locator } });
    }
    sender->plan.numbering = mix64(sender->plan.numbering + ino) | 1;
    return rc;
}

/* ------------------------------------------------------------ resent files */

static int add_resent_file(struct diff *diff, uint64_t ino)
{
    const struct tree *goal = &diff->trees[DIFF_GOAL];
    struct snapshot_inode found = { goal->snapshot, { .ino = ino } };
    struct diff_inode *inode;
    int rc = tree_find(goal, ino) != nullptr
                 ? snapshot_find_attr(goal->meta, &found)
                 : 0;

    if (rc != 0 || !S_ISREG(found.attr.mode)) {
        return rc;
    }
    inode = diff_get_inode(diff, ino, S_IFREG);
    if (inode == nullptr) {
        return -ENOMEM;
    }
    inode->has_other_data = true;
    return 0;
}

static int add_resent(const struct send_config *config, struct diff *diff)
{
    struct tree_node *unused;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < config->n_resent; i++) {
        rc = tree_want(&diff->trees[DIFF_GOAL], config->resent[i], &unused);
    }
    if (rc == 0) {
        rc = tree_locate(&diff->trees[DIFF_GOAL]);
    }
    for (size_t i = 0; rc == 0 && i < config->n_resent; i++) {
        rc = add_resent_file(diff, config->resent[i]);
    }
    return rc;
}

/* A stream that resends other files must not resume this one. */
static void mark_resent(struct sender *sender)
{
    for (size_t i = 0; i < sender->config->n_resent; i++) {
        uint32_t node = send_node_of(sender, sender->config->resent[i]);

        if (node < sender->n_inodes && !sender->inodes[node].is_resent) {
            sender->plan.numbering ^= mix64(node) << 1;
            sender->inodes[node].is_resent = true;
        }
    }
}

int send_plan(struct sender *sender)
{
    const struct send_config *config = sender->config;
    struct diff_root roots[DIFF_SIDES] = {
        [DIFF_GOAL] = { config->snapshot->number, config->root, S_IFDIR },
    };
    struct diff diff;
    int rc;

    sender->plan.numbering = config->snapshot->id;
    if (config->base != nullptr) {
        roots[DIFF_SOURCE] = (struct diff_root){
            config->base->number,
            config->base_root != 0 ? config->base_root : config->root, S_IFDIR
        };
        sender->plan.numbering ^= mix64(config->base->id);
    }
    rc = diff_init(&diff, bulk_meta(config->client), roots, config->progress);
    rc = rc != 0 ? rc : send_add_locks(sender, &diff);
    if (rc == 0 && config->n_resent > 0) {
        rc = add_resent(config, &diff);
    }
    if (rc == 0) {
        SORT(diff.names, diff.n_names, by_target);
    }
    if (rc == 0) {
        rc = number_inodes(sender, &diff);
    }
    for (size_t i = 0; rc == 0 && i < sender->n_inodes; i++) {
        rc = add_node(sender, &diff, sender->inodes[i].ino);
    }
    if (rc == 0) {
        mark_resent(sender);
    }
    diff_close(&diff);
    return rc;
}
