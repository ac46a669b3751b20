#include "ctl/tree/trash/live_tree.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "ctl/util/shard_call.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"

#define PAGE_ENTRIES 1024u

int live_tree_list(const struct tree_call *call,
                   uint64_t directory,
                   int (*visit)(void *context,
                                uint64_t directory,
                                const Gabion__DirEntry *entry),
                   void *context,
                   struct errmsg *msg)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    const struct inode_spec spec = { directory,
                                     RPC_CALL(rpc_meta_read_dir, &request) };
    bool is_last = false;
    int rc = 0;

    request.ino = directory;
    request.limit = PAGE_ENTRIES;
    request.plus = true;
    while (rc == 0 && !is_last) {
        ProtobufCMessage *reply = NULL;
        const Gabion__ReadDirReply *page;

        rc = inode_call(call->rpc, call->map, &spec, &reply, msg);
        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        page = (const Gabion__ReadDirReply *)reply;
        is_last = page->end || page->n_entry == 0;
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            request.after = page->entry[i]->cookie;
            rc = visit(context, directory, page->entry[i]);
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

int live_tree_look_up(const struct tree_call *call,
                      uint64_t ino,
                      ProtobufCBinaryData name,
                      Gabion__Attr *ret_attr,
                      struct errmsg *msg)
{
    Gabion__LookupRequest child = GABION__LOOKUP_REQUEST__INIT;
    Gabion__GetAttrRequest own = GABION__GET_ATTR_REQUEST__INIT;
    const struct inode_spec spec = { ino,
                                     name.len > 0 ? &rpc_meta_lookup
                                                  : &rpc_meta_get_attr,
                                     name.len > 0 ? &child.base : &own.base };
    ProtobufCMessage *reply = NULL;
    const Gabion__Attr *attr;
    int rc;

    child.parent = own.ino = ino;
    child.name = name;
    rc = inode_call(call->rpc, call->map, &spec, &reply, msg);
    gabion__attr__init(ret_attr);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    attr = ((const Gabion__AttrReply *)reply)->attr;
    if (attr != NULL) {
        *ret_attr = *attr;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return 0;
}

int live_tree_stat(const struct live_tree *tree, struct live_node *node)
{
    return node->attr.ino != 0 && node->attr.nlink == 0
               ? live_tree_look_up(tree->call, node->attr.ino, wire_text(""),
                                   &node->attr, tree->msg)
               : 0;
}

/* Get a child, and return whether it is new to the cache. */
static bool get_child(struct live_tree *tree,
                      struct live_node *parent,
                      const char *name,
                      size_t size,
                      struct live_node **ret_node)
{
    uint64_t hash = hash_buffer((uintptr_t)parent, name, size);
    struct live_node *node;

    HASH_TABLE_FOR_EACH_MATCH (link, &tree->nodes, hash) {
        node = HASH_ENTRY(link, struct live_node, link);
        if (node->parent == parent && strlen(node->name) == size &&
            memcmp(node->name, name, size) == 0) {
            *ret_node = node;
            return false;
        }
    }
    node = ARENA_NEW(tree->arena, struct live_node, 1);
    node->name = arena_copy(tree->arena, name, size);
    node->parent = parent;
    node->sibling = parent->children;
    parent->children = node;
    hash_table_insert(&tree->nodes, &node->link, hash);
    *ret_node = node;
    return true;
}

struct listing {
    struct live_tree *tree;      /* borrowed */
    struct live_node *directory; /* borrowed */
};

static int add_entry(void *context,
                     uint64_t directory,
                     const Gabion__DirEntry *entry)
{
    const struct listing *listing = context;
    struct live_node *node;

    (void)directory;
    if (get_child(listing->tree, listing->directory,
                  (const char *)entry->name.data, entry->name.len, &node)) {
        node->attr =
            entry->attr != NULL
                ? *entry->attr
                : (Gabion__Attr){ .ino = entry->ino, .mode = entry->mode };
    }
    return 0;
}

int live_tree_find(struct live_tree *tree,
                   const char *path,
                   bool lists,
                   struct live_node **ret_node)
{
    struct live_node *node = &tree->root;
    int rc = 0;

    node->attr.ino = FILESYSTEM_ROOT;
    node->attr.mode |= S_IFDIR;
    while (rc == 0 && path[0] != '\0' && path[1] != '\0') {
        struct live_node *parent = node;
        size_t size = strcspn(++path, "/");
        bool is_unknown = S_ISDIR(parent->attr.mode) && !parent->is_listed;

        if (is_unknown && lists && path[size] == '\0') {
            rc = live_tree_list(tree->call, parent->attr.ino, add_entry,
                                &(struct listing){ tree, parent }, tree->msg);
            parent->is_listed = true;
            is_unknown = false;
        }
        if (get_child(tree, parent, path, size, &node) && is_unknown) {
            rc = live_tree_look_up(tree->call, parent->attr.ino,
                                   wire_text(node->name), &node->attr,
                                   tree->msg);
        }
        path += size;
    }
    *ret_node = node;
    return rc;
}

void live_tree_close(struct live_tree *tree)
{
    hash_table_close(&tree->nodes);
}
