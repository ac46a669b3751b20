#include "client/bulk/path_cache.h"

#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

int path_cache_stat(const struct path_cache *cache, struct path_node *node)
{
    return node->attr.ino != 0 && node->attr.nlink == 0
               ? light_client_look_up(cache->client, node->attr.ino,
                                      wire_text(""), &node->attr)
               : 0;
}

/* Get a child, and return whether it is new to the cache. */
static bool get_child(struct path_cache *cache,
                      struct path_node *parent,
                      const char *name,
                      size_t size,
                      struct path_node **ret_node)
{
    uint64_t hash = hash_buffer((uintptr_t)parent, name, size);
    struct path_node *node;

    HASH_TABLE_FOR_EACH_MATCH (link, &cache->nodes, hash) {
        node = HASH_ENTRY(link, struct path_node, link);
        if (node->parent == parent && strlen(node->name) == size &&
            memcmp(node->name, name, size) == 0) {
            *ret_node = node;
            return false;
        }
    }
    node = ARENA_NEW(cache->arena, struct path_node, 1);
    node->name = arena_copy(cache->arena, name, size);
    node->parent = parent;
    node->sibling = parent->children;
    parent->children = node;
    hash_table_insert(&cache->nodes, &node->link, hash);
    *ret_node = node;
    return true;
}

struct listing {
    struct path_cache *cache;    /* borrowed */
    struct path_node *directory; /* borrowed */
};

static int add_entry(void *context, uint64_t, const Gabion__DirEntry *entry)
{
    const struct listing *listing = context;
    struct path_node *node;

    if (get_child(listing->cache, listing->directory,
                  (const char *)entry->name.data, entry->name.len, &node)) {
        node->attr =
            entry->attr != nullptr
                ? *entry->attr
                : (Gabion__Attr){ .ino = entry->ino, .mode = entry->mode };
    }
    return 0;
}

void path_cache_confine(struct path_cache *cache,
                        const char *path,
                        uint64_t ino)
{
    struct path_node *node = &cache->root;

    assert(node->children == nullptr);
    while (path[0] != '\0') {
        size_t size = strcspn(++path, "/");

        node->is_listed = true;
        (void)get_child(cache, node, path, size, &node);
        path += size;
        node->attr =
            (Gabion__Attr){ .ino = path[0] == '\0' ? ino : FILESYSTEM_ROOT,
                            .mode = S_IFDIR };
    }
}

int path_cache_find(struct path_cache *cache,
                    const char *path,
                    bool lists,
                    struct path_node **ret_node)
{
    struct path_node *node = &cache->root;
    int rc = 0;

    node->attr.ino = FILESYSTEM_ROOT;
    node->attr.mode |= S_IFDIR;
    while (rc == 0 && path[0] != '\0' && path[1] != '\0') {
        struct path_node *parent = node;
        size_t size = strcspn(++path, "/");
        bool is_unknown = S_ISDIR(parent->attr.mode) && !parent->is_listed;

        if (is_unknown && lists && path[size] == '\0') {
            rc = light_client_list(cache->client, parent->attr.ino, true,
                                   add_entry,
                                   &(struct listing){ cache, parent });
            parent->is_listed = true;
            is_unknown = false;
        }
        if (get_child(cache, parent, path, size, &node) && is_unknown) {
            rc = light_client_look_up(cache->client, parent->attr.ino,
                                      wire_text(node->name), &node->attr);
        }
        path += size;
    }
    *ret_node = node;
    return rc;
}

void path_cache_close(struct path_cache *cache)
{
    hash_table_close(&cache->nodes);
}
