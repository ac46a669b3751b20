/* A full stream replaces the whole tree, but this cluster's clients are
 * confined to the inodes of its volumes. So a mirror only empties a volume that
 * the stream has too. It is then a leftover, which the plan adopts. */
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/array.h"

#include "transfer/receive/receive_impl.h"

static bool is_volume(uint64_t ino, const struct tree_name *name)
{
    return ino_realm(ino) != ino_realm(name->parent->ino);
}

/* Whether two directories have the same path, and the same volumes on it. */
static bool is_same_place(const struct tree_node *live,
                          const struct stream_plan *plan,
                          size_t node)
{
    while (node != 0 && live->depth != 0) {
        const struct stream_name *name =
            stream_plan_name(plan, node, STREAM_GOAL);

        if (name == nullptr ||
            strcmp(name->text[STREAM_GOAL], live->names->text) != 0 ||
            plan->nodes[node].is_volume != is_volume(live->ino, live->names)) {
            return false;
        }
        node = name->parent[STREAM_GOAL];
        live = live->names->parent;
    }
    return node == 0 && live->depth == 0;
}

static void keep_if_same(struct diff *diff,
                         uint64_t volume,
                         const struct stream_plan *plan,
                         size_t node)
{
    const struct tree_node *live = tree_find(&diff->trees[DIFF_SOURCE], volume);

    if (is_same_place(live, plan, node)) {
        for (; live->depth != 0; live = live->names->parent) {
            diff_find(diff, live->ino)->is_reused = true;
        }
    }
}

int receive_keep_volumes(const struct receiver *receiver, struct diff *diff)
{
    const struct stream_plan *plan = receiver->feed.plan;
    uint64_t *volumes = nullptr;
    size_t n = 0;
    int rc = 0;

    if (plan == nullptr || receiver->base != nullptr ||
        !receive_is_exclusive(receiver)) {
        return 0;
    }
    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        uint64_t ino = diff->names[i].inode->ino;

        if (S_ISDIR(diff->names[i].inode->type) &&
            is_volume(ino, diff->names[i].in[DIFF_SOURCE]) &&
            (rc = ARRAY_GROW(&volumes, n)) == 0) {
            volumes[n++] = ino;
        }
    }
    for (size_t node = 1; node < plan->n_nodes; node++) {
        for (size_t i = 0; plan->nodes[node].is_volume && i < n; i++) {
            keep_if_same(diff, volumes[i], plan, node);
        }
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        diff->names[i].is_reused = diff->names[i].inode->is_reused;
        receiver->totals->n_leftovers += diff->names[i].is_reused;
    }
    free(volumes);
    return rc;
}
