/* A directory is listed only once it is sealed, so one pass finds every inode.
 * Sealing it also recalls the lease through which a mount owns its files. */
#include "transfer/convert/sealed_tree.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"

#include "client/bulk/bulk_change.h"
#include "client/bulk/inspect.h"

/* The inodes of one depth. */
struct level {
    struct sealed_tree *sealed; /* borrowed */
    size_t first;
    bool seals;
};

static int add_inode(struct sealed_tree *sealed, uint64_t ino)
{
    int rc = ARRAY_GROW(&sealed->inodes, sealed->n_inodes);

    if (rc == 0) {
        sealed->inodes[sealed->n_inodes++] =
            (struct sealed_inode){ .node = tree_find(&sealed->tree, ino) };
    }
    return rc;
}

/* A tree_visit_cb. */
static int add_entry(void *context, const struct tree_entry *entry)
{
    struct sealed_tree *sealed = context;
    bool is_known = tree_find(&sealed->tree, entry->ino) != nullptr;
    const struct tree_name *unused;
    int rc = tree_add(&sealed->tree, entry, &unused);

    return rc != 0 || is_known ? rc : add_inode(sealed, entry->ino);
}

static int examine_chunk(void *context, size_t first, size_t n)
{
    const struct level *level = context;
    struct sealed_inode *inodes = &level->sealed->inodes[level->first + first];
    struct op_queue queue = { .client = level->sealed->client };
    struct inspection live = { .n = n };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        live.inos[i] = inodes[i].node->ino;
        if (level->seals) {
            rc = bulk_change_pin(&queue, live.inos[i],
                                 GABION__PIN_CHANGE__PIN_SEAL);
        }
    }
    rc = op_queue_finish(&queue, rc);
    if (rc == 0) {
        rc = inspect_all(bulk_meta(queue.client), &live);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const Gabion__Attr *attr = live.infos[i]->attr;

        rc = -live.infos[i]->error;
        if (rc == 0) {
            inodes[i].n_links = attr->nlink;
            inodes[i].is_directory = S_ISDIR(attr->mode);
            inodes[i].is_sealed = attr->is_sealed;
            level->sealed->size += attr->allocated;
        }
    }
    inspect_clear(&live);
    return rc;
}

/* Examine the level, and replace it by the next one. */
static int descend(struct level *level)
{
    struct sealed_tree *sealed = level->sealed;
    struct tree_node **directories = nullptr;
    size_t n = 0;
    int rc =
        parallel_for_chunks(PARALLEL_THREADS, sealed->n_inodes - level->first,
                            examine_chunk, level);

    for (; rc == 0 && level->first < sealed->n_inodes; level->first++) {
        const struct sealed_inode *inode = &sealed->inodes[level->first];

        if (inode->is_directory && inode->is_sealed &&
            (rc = ARRAY_GROW(&directories, n)) == 0) {
            directories[n++] = inode->node;
        }
    }
    if (rc == 0) {
        rc = tree_list(&sealed->tree, directories, n, add_entry, sealed);
    }
    free(directories);
    return rc;
}

int sealed_tree_walk(struct sealed_tree *sealed,
                     struct client *client,
                     uint64_t root,
                     bool seals)
{
    struct level level = { sealed, 0, seals };
    int rc;

    *sealed = (struct sealed_tree){ .client = client };
    rc = tree_init(&sealed->tree, bulk_meta(client), 0, root);
    if (rc == 0) {
        rc = add_inode(sealed, root);
    }
    while (rc == 0 && level.first < sealed->n_inodes) {
        rc = descend(&level);
    }
    return rc;
}

void sealed_tree_close(struct sealed_tree *sealed)
{
    free(sealed->inodes);
    tree_close(&sealed->tree);
}

bool sealed_tree_is_shared(const struct sealed_inode *inode)
{
    uint32_t n_names = 0;

    for (const struct tree_name *name = inode->node->names; name != nullptr;
         name = name->next) {
        n_names++;
    }
    return !inode->is_directory && inode->n_links > n_names;
}

int sealed_tree_unseal(const struct sealed_tree *sealed)
{
    struct op_queue queue = { .client = sealed->client };
    int rc = 0;

    for (size_t i = sealed->n_inodes; rc == 0 && i-- > 0;) {
        if (sealed->inodes[i].is_sealed) {
            rc = bulk_change_pin(&queue, sealed->inodes[i].node->ino,
                                 GABION__PIN_CHANGE__PIN_UNSEAL);
        }
    }
    return op_queue_finish(&queue, rc);
}

/* The retired root loses no entry, because their inodes are not retired. */
int sealed_tree_exchange(const struct sealed_tree *sealed,
                         uint64_t parent,
                         const char *name,
                         const char *other)
{
    struct op_queue queue = { .client = sealed->client };
    uint64_t root = sealed->tree.root->ino;
    int rc = bulk_change_pin(&queue, root, GABION__PIN_CHANGE__PIN_RETIRE);

    if (rc == 0) {
        rc = bulk_rename(&queue, root, (struct fs_name){ parent, name },
                         (struct fs_name){ parent, other }, RENAME_EXCHANGE);
    }
    return op_queue_finish(&queue, rc);
}

static int add_removal(struct op_queue *queue,
                       const struct sealed_inode *inode,
                       uint64_t parent,
                       const char *name)
{
    return bulk_remove(queue, inode->node->ino,
                       (struct fs_name){ parent, name },
                       inode->is_directory ? BULK_DIRECTORY : 0);
}

/* Remove the files or the directories below the root, from the bottom up. */
static int add_removals(struct op_queue *queue,
                        const struct sealed_tree *sealed,
                        bool of_directories)
{
    int rc = 0;

    for (size_t i = sealed->n_inodes; rc == 0 && i-- > 0;) {
        const struct sealed_inode *inode = &sealed->inodes[i];
        const struct tree_name *name = inode->is_directory == of_directories
                                           ? inode->node->names
                                           : nullptr;

        for (; rc == 0 && name != nullptr; name = name->next) {
            rc = add_removal(queue, inode, name->parent->ino, name->text);
        }
    }
    return rc;
}

/* The whole tree is about to go, so no directory depends on its parent. */
static int mark_replaced(const struct sealed_tree *sealed)
{
    struct op_queue queue = { .client = sealed->client };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < sealed->n_inodes; i++) {
        if (sealed->inodes[i].is_directory) {
            rc = bulk_change_pin(&queue, sealed->inodes[i].node->ino,
                                 GABION__PIN_CHANGE__PIN_REPLACE);
        }
    }
    return op_queue_finish(&queue, rc);
}

int sealed_tree_remove(const struct sealed_tree *sealed,
                       uint64_t parent,
                       const char *name)
{
    struct op_queue queue = { .client = sealed->client };
    int rc = mark_replaced(sealed);

    assert(sealed->inodes[0].is_sealed);
    for (size_t i = 0; rc == 0 && i < sealed->n_inodes; i++) {
        rc = bulk_change_pin(&queue, sealed->inodes[i].node->ino,
                             sealed_tree_is_shared(&sealed->inodes[i])
                                 ? GABION__PIN_CHANGE__PIN_UNSEAL
                                 : GABION__PIN_CHANGE__PIN_RETIRE);
    }
    if (rc == 0) {
        rc = add_removals(&queue, sealed, false);
    }
    if (rc == 0) {
        rc = add_removals(&queue, sealed, true);
    }
    if (rc == 0) {
        rc = add_removal(&queue, sealed->inodes, parent, name);
    }
    return op_queue_finish(&queue, rc);
}
