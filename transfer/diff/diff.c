/* The shards report the changed entries of all directories. Those count whose
 * directory is inside both trees. A directory that is inside only one is listed
 * instead, since all of its entries differ. */
#include "transfer/diff/diff.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/array.h"

#include "client/bulk/changes.h"

/* Adds the names of one side to a diff. */
struct collector {
    struct diff *diff; /* borrowed */
    enum diff_side side;
    bool is_replaced;
    struct progress *progress; /* borrowed; may be NULL */
    size_t n_examined;         /* names, for `progress` */
};

static struct tree *other_tree(struct diff *diff, enum diff_side side)
{
    return &diff->trees[side == DIFF_GOAL ? DIFF_SOURCE : DIFF_GOAL];
}

static bool has_one_root(const struct diff *diff)
{
    return !diff->keeps_nothing && diff->trees[DIFF_SOURCE].root->ino ==
                                       diff->trees[DIFF_GOAL].root->ino;
}

struct diff_inode *diff_find(const struct diff *diff, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&diff->inodes, hash_u64(ino)),
                      struct diff_inode, link);
}

struct diff_inode *diff_get_inode(struct diff *diff,
                                  uint64_t ino,
                                  uint32_t type)
{
    struct diff_inode *inode = diff_find(diff, ino);

    if (inode == nullptr && (inode = calloc(1, sizeof *inode)) != nullptr) {
        inode->ino = ino;
        inode->type = type & S_IFMT;
        hash_table_insert(&diff->inodes, &inode->link, hash_u64(ino));
    }
    return inode;
}

/* A tree_visit_cb. */
static int collect(void *context, const struct tree_entry *entry)
{
    const struct collector *collector = context;
    struct diff *diff = collector->diff;
    enum diff_side side = collector->side;
    struct diff_name name = { .inode =
                                  diff_get_inode(diff, entry->ino, entry->type),
                              .is_replaced = collector->is_replaced };
    struct tree_node *unused;
    int rc = name.inode != nullptr ? ARRAY_GROW(&diff->names, diff->n_names)
                                   : -ENOMEM;

    if (rc == 0) {
        rc = tree_add(&diff->trees[side], entry, &name.in[side]);
    }
    if (rc != 0) {
        return rc;
    }
    diff->names[diff->n_names++] = name;
    if (collector->progress != nullptr) {
        progress_show(collector->progress, collector->n_examined, diff->n_names,
                      "listing directories");
    }
    return has_one_root(diff)
               ? tree_want(other_tree(diff, side), entry->ino, &unused)
               : 0;
}

static int locate(struct diff *diff)
{
    int rc = tree_locate(&diff->trees[DIFF_SOURCE]);

    return rc != 0 ? rc : tree_locate(&diff->trees[DIFF_GOAL]);
}

/* ----------------------------------------------------- the shards' changes */

static enum diff_side older_side(const struct diff *diff)
{
    return diff->trees[DIFF_SOURCE].snapshot < diff->trees[DIFF_GOAL].snapshot
               ? DIFF_SOURCE
               : DIFF_GOAL;
}

static int want_page(struct diff *diff, const Gabion__ChangesReply *page)
{
    struct tree_node *unused;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < page->n_inode; i++) {
        rc = tree_want(&diff->trees[DIFF_GOAL], page->inode[i]->ino, &unused);
    }
    for (size_t i = 0; i < page->n_entry; i++) {
        for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
            rc = tree_want(&diff->trees[side], page->entry[i]->parent, &unused);
        }
    }
    return rc;
}

static int add_inode_change(struct diff *diff,
                            const Gabion__InodeChange *change)
{
    struct diff_inode *inode;

    if (tree_find(&diff->trees[DIFF_GOAL], change->ino) == nullptr) {
        return 0;
    }
    inode = diff_get_inode(diff, change->ino, change->type);
    if (inode == nullptr) {
        return -ENOMEM;
    }
    inode->has_other_data |= change->has_other_data != 0;
    inode->has_other_attr |= change->has_other_attr != 0;
    return 0;
}

static int add_entry_change(struct diff *diff,
                            const Gabion__EntryChange *change)
{
    const Gabion__InodeChange directory = { .ino = change->parent,
                                            .type = S_IFDIR,
                                            .has_other_attr = true };
    int rc;

    if (tree_find(&diff->trees[DIFF_SOURCE], change->parent) == nullptr ||
        tree_find(&diff->trees[DIFF_GOAL], change->parent) == nullptr) {
        return 0;
    }
    rc = add_inode_change(diff, &directory);
    for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        bool is_older = side == older_side(diff);
        struct collector collector = {
            .diff = diff,
            .side = side,
            .is_replaced = change->older_ino != 0 && change->newer_ino != 0,
        };
        const struct tree_entry entry = {
            .parent = tree_find(&diff->trees[side], change->parent),
            .name = change->name,
            .ino = is_older ? change->older_ino : change->newer_ino,
            .type = is_older ? change->older_type : change->newer_type,
        };

        rc = entry.ino != 0 ? collect(&collector, &entry) : 0;
    }
    return rc;
}

static int add_changes(struct diff *diff)
{
    const struct tree *older = &diff->trees[older_side(diff)];
    const struct tree *newer = other_tree(diff, older_side(diff));
    struct changes changes = { 0 };
    int rc = older->snapshot != newer->snapshot
                 ? changes_fetch(older->meta, older->snapshot, newer->snapshot,
                                 GABION__CHANGE_SCOPE__SCOPE_CONTENTS, &changes)
                 : 0;

    for (size_t i = 0; rc == 0 && i < changes.n_pages; i++) {
        rc = want_page(diff, changes.pages[i]);
    }
    if (rc == 0) {
        rc = locate(diff);
    }
    for (size_t i = 0; i < changes.n_pages; i++) {
        const Gabion__ChangesReply *page = changes.pages[i];

        for (size_t j = 0; rc == 0 && j < page->n_inode; j++) {
            rc = add_inode_change(diff, page->inode[j]);
        }
        for (size_t j = 0; rc == 0 && j < page->n_entry; j++) {
            rc = add_entry_change(diff, page->entry[j]);
        }
    }
    changes_clear(&changes);
    return rc;
}

/* ----------------------------------------- directories in only one tree */

static int add_roots(struct diff *diff, const struct diff_root *roots)
{
    struct diff_inode *root =
        diff_get_inode(diff, roots[DIFF_GOAL].ino, roots[DIFF_GOAL].type);
    int rc = 0;

    if (root == nullptr) {
        return -ENOMEM;
    }
    root->is_new = roots[DIFF_GOAL].snapshot != 0;
    for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        const struct tree *tree = &diff->trees[side];
        struct collector collector = { .diff = diff,
                                       .side = side,
                                       .is_replaced = true };

        if (S_ISDIR(roots[side].type)) {
            rc = tree_list(tree, &tree->root, 1, collect, &collector);
        }
    }
    return rc;
}

/* Among the collector's unexamined names below `end`, find the inodes that are
 * not kept, and collect the entries of those that are directories. */
static int expand(struct collector *collector, size_t end)
{
    struct diff *diff = collector->diff;
    enum diff_side side = collector->side;
    struct tree_node **directories = nullptr;
    size_t n = 0;
    int rc = 0;

    for (size_t i = collector->n_examined; rc == 0 && i < end; i++) {
        struct diff_inode *inode = diff->names[i].inode;

        if (diff->names[i].in[side] == nullptr ||
            (has_one_root(diff) &&
             tree_find(other_tree(diff, side), inode->ino) != nullptr)) {
            continue;
        }
        inode->is_new |= side == DIFF_GOAL;
        if (S_ISDIR(inode->type) && (rc = ARRAY_GROW(&directories, n)) == 0) {
            directories[n++] = tree_find(&diff->trees[side], inode->ino);
        }
    }
    if (rc == 0) {
        rc = tree_list(&diff->trees[side], directories, n, collect, collector);
    }
    free(directories);
    return rc;
}

static int expand_all(struct diff *diff, struct progress *progress)
{
    size_t first = 0;
    int rc = 0;

    while (rc == 0 && first < diff->n_names) {
        size_t end = diff->n_names;

        rc = locate(diff);
        for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
            struct collector collector = { .diff = diff,
                                           .side = side,
                                           .progress = progress,
                                           .n_examined = first };

            rc = expand(&collector, end);
        }
        first = end;
    }
    return rc;
}

/* ----------------------------------------------------------------- renames */

/* Merge removed and added names of kept inodes. Each inode has a stack of its
 * removed names, linked by 1 + their indexes. */
static void pair_names(struct diff *diff)
{
    struct diff_name *names = diff->names;
    size_t n = 0;

    for (size_t i = 0; i < diff->n_names; i++) {
        if (names[i].in[DIFF_SOURCE] != nullptr && !names[i].inode->is_new) {
            names[i].next_unpaired = names[i].inode->unpaired;
            names[i].inode->unpaired = i + 1;
        }
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        struct diff_inode *inode = names[i].inode;

        if (names[i].in[DIFF_SOURCE] == nullptr && inode->unpaired != 0) {
            struct diff_name *removed = &names[inode->unpaired - 1];

            removed->in[DIFF_GOAL] = names[i].in[DIFF_GOAL];
            inode->unpaired = removed->next_unpaired;
            names[i].inode = nullptr;
        }
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        if (names[i].inode != nullptr) {
            names[n++] = names[i];
        }
    }
    diff->n_names = n;
}

static int compare(struct diff *diff,
                   struct meta_client *meta,
                   const struct diff_root roots[DIFF_SIDES],
                   struct progress *progress)
{
    int rc = 0;

    for (enum diff_side side = 0; rc == 0 && side < DIFF_SIDES; side++) {
        rc = tree_init(&diff->trees[side], meta, roots[side].snapshot,
                       roots[side].ino);
    }
    if (rc == 0) {
        rc = has_one_root(diff) ? add_changes(diff) : add_roots(diff, roots);
    }
    if (rc == 0) {
        rc = expand_all(diff, progress);
    }
    if (rc == 0) {
        pair_names(diff);
    }
    return rc;
}

int diff_init(struct diff *diff,
              struct meta_client *meta,
              const struct diff_root roots[DIFF_SIDES],
              struct progress *progress)
{
    *diff = (struct diff){ 0 };
    return compare(diff, meta, roots, progress);
}

int diff_keep_nothing(struct diff *diff,
                      const struct diff_root roots[DIFF_SIDES],
                      struct progress *progress)
{
    struct meta_client *meta = diff->trees[DIFF_GOAL].meta;

    diff_close(diff);
    *diff = (struct diff){ .keeps_nothing = true };
    return compare(diff, meta, roots, progress);
}

void diff_close(struct diff *diff)
{
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        free(HASH_ENTRY(link, struct diff_inode, link));
    }
    hash_table_close(&diff->inodes);
    free(diff->names);
    tree_close(&diff->trees[DIFF_SOURCE]);
    tree_close(&diff->trees[DIFF_GOAL]);
}

const char *diff_error_text(int rc)
{
    switch (rc) {
    case -ESTALE:
        return "the snapshot has been deleted";
    case -EINTR:
    case -ECANCELED:
        return "interrupted";
    case -EHOSTUNREACH:
    case -ETIMEDOUT:
        return "a shard does not reply (see gabion status)";
    default:
        return err_text(rc);
    }
}
