#include "client/bulk/tree.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/thread/parallel.h"
#include "proto/stubs.pb-c.h"

#include "client/meta/meta_client.h"

static struct tree_node *find_node(const struct tree *tree, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&tree->nodes, hash_u64(ino)),
                      struct tree_node, link);
}

struct tree_node *tree_find(const struct tree *tree, uint64_t ino)
{
    struct tree_node *node = find_node(tree, ino);

    return node != nullptr && node->place == TREE_INSIDE ? node : nullptr;
}

int tree_want(struct tree *tree, uint64_t ino, struct tree_node **ret_node)
{
    struct tree_node *node = find_node(tree, ino);

    if (node == nullptr) {
        node = calloc(1, sizeof *node);
        if (node == nullptr || ARRAY_GROW(&tree->wanted, tree->n_wanted) != 0) {
            free(node);
            return -ENOMEM;
        }
        node->ino = ino;
        node->place = tree->is_complete ? TREE_OUTSIDE : TREE_UNKNOWN;
        tree->wanted[tree->n_wanted++] = node;
        hash_table_insert(&tree->nodes, &node->link, hash_u64(ino));
    }
    *ret_node = node;
    return 0;
}

int tree_init(struct tree *tree,
              struct meta_client *meta,
              uint64_t snapshot,
              uint64_t root)
{
    int rc;

    *tree = (struct tree){ .meta = meta, .snapshot = snapshot };
    rc = tree_want(tree, root, &tree->root);
    if (rc == 0) {
        tree->root->place = TREE_INSIDE;
    }
    return rc;
}

void tree_close(struct tree *tree)
{
    HASH_TABLE_FOR_EACH (link, &tree->nodes) {
        struct tree_node *node = HASH_ENTRY(link, struct tree_node, link);

        while (node->names != nullptr) {
            struct tree_name *name = node->names;

            node->names = name->next;
            free(name);
        }
        free(node);
    }
    hash_table_close(&tree->nodes);
    free(tree->wanted);
}

int tree_add_name(struct tree_node *node,
                  struct tree_node *parent,
                  ProtobufCBinaryData text,
                  const struct tree_name **ret_name)
{
    struct tree_name *name = node->names;

    while (name != nullptr &&
           (name->parent != parent || strlen(name->text) != text.len ||
            memcmp(name->text, text.data, text.len) != 0)) {
        name = name->next;
    }
    if (name == nullptr) {
        name = calloc(1, sizeof *name + text.len + 1);
        if (name == nullptr) {
            return -ENOMEM;
        }
        memcpy(name->text, text.data, text.len);
        name->parent = parent;
        name->next = node->names;
        node->names = name;
    }
    *ret_name = name;
    return 0;
}

int tree_add(struct tree *tree,
             const struct tree_entry *entry,
             const struct tree_name **ret_name)
{
    struct tree_node *node;
    int rc = tree_want(tree, entry->ino, &node);

    assert(entry->parent->place == TREE_INSIDE);
    if (rc != 0) {
        return rc;
    }
    node->place = TREE_INSIDE;
    node->depth = entry->parent->depth + 1;
    return tree_add_name(node, entry->parent, entry->name, ret_name);
}

char *tree_name_path(const struct tree_name *name, const char *root)
{
    size_t start = name != nullptr && strcmp(root, "/") == 0 ? 0 : strlen(root);
    size_t end = start;
    char *path;

    for (const struct tree_name *n = name; n != nullptr; n = n->parent->names) {
        end += 1 + strlen(n->text);
    }
    path = calloc(1, end + 1);
    if (path == nullptr) {
        return nullptr;
    }
    for (; name != nullptr; name = name->parent->names) {
        size_t length = strlen(name->text);

        end -= length;
        memcpy(path + end, name->text, length);
        path[--end] = '/';
    }
    return memcpy(path, root, start);
}

/* ----------------------------------------------------------------- listing */

struct listing {
    const struct tree *tree;              /* borrowed */
    struct tree_node *const *directories; /* borrowed */
    pthread_mutex_t lock;                 /* held during `visit` */
    tree_visit_cb *visit;
    void *context; /* borrowed */
};

static int list_directory(void *context, size_t index)
{
    struct listing *listing = context;
    struct tree_node *parent = listing->directories[index];
    bool is_end = false;
    Gabion__ReadDirRequest query =
        READ_DIR_REQUEST(.snapshot = listing->tree->snapshot,
                         .ino = parent->ino, .limit = LIST_ENTRIES_MAX);
    int rc = 0;

    while (rc == 0 && !is_end) {
        Gabion__ReadDirReply *page;

        rc = meta_client_is_interrupted(listing->tree->meta)
                 ? -EINTR
                 : meta_client_read_dir(listing->tree->meta, &query, &page);
        if (rc != 0) {
            return rc == -EXDEV ? 0 : rc; /* a volume that is not covered */
        }
        (void)pthread_mutex_lock(&listing->lock);
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            const Gabion__DirEntry *found = page->entry[i];
            const struct tree_entry entry = { parent, found->name, found->ino,
                                              found->mode };

            query.after = found->cookie;
            rc = listing->visit(listing->context, &entry);
        }
        (void)pthread_mutex_unlock(&listing->lock);
        is_end = page->end;
        gabion__read_dir_reply__free_unpacked(page, nullptr);
    }
    return rc;
}

int tree_list(const struct tree *tree,
              struct tree_node *const *directories,
              size_t n,
              tree_visit_cb *visit,
              void *context)
{
    struct listing listing = { tree, directories, PTHREAD_MUTEX_INITIALIZER,
                               visit, context };

    return parallel_for_on(PARALLEL_READS, n, list_directory, &listing);
}
