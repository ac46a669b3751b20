/* From inode numbers to paths. An inode's shard knows the directories that have
 * its names, and a directory's shard finds the name. Those directories are then
 * located in turn, up to the root of the tree or of the filesystem. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/sorted.h"
#include "common/thread/parallel.h"
#include "proto/stubs.pb-c.h"

#include "client/bulk/tree.h"
#include "client/meta/meta_client.h"

constexpr unsigned QUERIES_MAX = 1024;

struct query {
    struct tree_node *node; /* borrowed */
    uint64_t parent;        /* the directory to search; 0: ask for those */
    /* Borrowed: the node's newest name before the search. */
    const struct tree_name *known;
    uint32_t shard;
    bool is_done;
};

struct queries {
    struct query *items; /* owned */
    size_t n;
};

/* The work on one level of the tree. */
struct level {
    struct queries *current; /* borrowed: one of the next two */
    struct queries inodes;
    pthread_mutex_t lock; /* guards what follows */
    struct queries searches;
    struct tree *tree; /* borrowed */
    bool lacks_names;
};

static int add_query(struct queries *queries,
                     struct tree_node *node,
                     uint64_t parent)
{
    int rc = ARRAY_GROW(&queries->items, queries->n);

    if (rc == 0) {
        queries->items[queries->n++] =
            (struct query){ .node = node, .parent = parent };
    }
    return rc;
}

static int add_location(struct level *level, const Gabion__Location *location)
{
    const struct tree_name *name;
    struct tree_node *parent;
    struct tree_node *node;
    int rc = tree_want(level->tree, location->ino, &node);

    if (rc != 0 || location->parent == 0) {
        level->lacks_names = true;
        return rc;
    }
    if (location->name.len == 0 && level->current == &level->inodes) {
        return add_query(&level->searches, node, location->parent);
    }
    rc = validate_name(&location->name, nullptr) == 0
             ? tree_want(level->tree, location->parent, &parent)
             : -EPROTO;
    return rc != 0 ? rc : tree_add_name(node, parent, location->name, &name);
}

/* Send `n` queries of one shard, and mark those that the reply covers. */
static int send_queries(struct level *level, struct query **queries, size_t n)
{
    uint64_t inos[QUERIES_MAX];
    uint64_t parents[QUERIES_MAX];
    Gabion__LocateReply *reply;
    int rc;

    for (size_t i = 0; i < n; i++) {
        inos[i] = queries[i]->node->ino;
        parents[i] = queries[i]->parent;
    }
    rc = CALL_LOCATE(meta_to_shard(level->tree->meta, queries[0]->shard),
                     &reply, .snapshot = level->tree->snapshot, .ino = inos,
                     .n_ino = n, .parent = parents,
                     .n_parent = level->current == &level->searches ? n : 0);
    if (rc != 0) {
        return rc;
    }
    rc = reply->n_done > 0 && reply->n_done <= n ? 0 : -EPROTO;
    (void)pthread_mutex_lock(&level->lock);
    for (size_t i = 0; rc == 0 && i < reply->n_location; i++) {
        rc = add_location(level, reply->location[i]);
    }
    (void)pthread_mutex_unlock(&level->lock);
    for (size_t i = 0; rc == 0 && i < reply->n_done; i++) {
        queries[i]->is_done = true;
    }
    gabion__locate_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int query_shard(void *context, size_t shard)
{
    struct level *level = context;
    struct query *next = level->current->items;
    const struct query *end = next + level->current->n;
    int rc = 0;

    while (rc == 0) {
        struct query *batch[QUERIES_MAX];
        size_t n = 0;

        for (; next < end && n < QUERIES_MAX; next++) {
            if (next->shard == shard && !next->is_done) {
                batch[n++] = next;
            }
        }
        if (n == 0) {
            break;
        }
        next = batch[0];
        rc = send_queries(level, batch, n);
    }
    return rc;
}

DEFINE_ORDER(by_parent, struct query, query, query->parent, query->node->ino);

static int run_queries(struct level *level, struct queries *queries)
{
    struct meta_client *meta = level->tree->meta;
    int64_t deadline_ms = meta_client_deadline_ms(meta);
    int rc = 0;

    if (queries->n == 0) {
        return 0;
    }
    level->current = queries;
    SORT(queries->items, queries->n, by_parent);
    while (rc == 0) {
        uint64_t version = meta_client_slots_version(meta);

        for (size_t i = 0; i < queries->n; i++) {
            struct query *query = &queries->items[i];

            query->shard = meta_client_shard(
                meta, query->parent != 0 ? query->parent : query->node->ino);
        }
        rc = parallel_for(meta_client_n_shards(meta), query_shard, level);
        if (rc != -ERR_SLOT_MOVED) {
            break;
        }
        rc = meta_client_await_slots(meta, version, deadline_ms);
    }
    return rc;
}

/* Find the names of the wanted nodes from `first` on. The name of a volume may
 * be in a realm that the snapshot does not cover. */
static int locate_level(struct tree *tree, size_t first, bool *lacks_names)
{
    struct level level = { .tree = tree, .lock = PTHREAD_MUTEX_INITIALIZER };
    int rc = 0;

    for (size_t i = first; rc == 0 && i < tree->n_wanted; i++) {
        if (tree->wanted[i]->place == TREE_UNKNOWN) {
            rc = add_query(&level.inodes, tree->wanted[i], 0);
        }
    }
    if (rc == 0) {
        rc = run_queries(&level, &level.inodes);
    }
    for (size_t i = 0; i < level.searches.n; i++) {
        level.searches.items[i].known = level.searches.items[i].node->names;
    }
    if (rc == 0) {
        rc = run_queries(&level, &level.searches);
    }
    for (size_t i = 0; i < level.searches.n; i++) {
        const struct query *query = &level.searches.items[i];

        level.lacks_names |=
            query->node->names == query->known &&
            ino_realm(query->parent) == ino_realm(query->node->ino);
    }
    *lacks_names |= level.lacks_names;
    free(level.inodes.items);
    free(level.searches.items);
    return rc;
}

/* ------------------------------------------------------------------ places */

/* Decide the place of a directory and its ancestors. Errors: -EPROTO a cycle */
static int place_directory(const struct tree *tree, struct tree_node *node)
{
    struct tree_node *top = node;
    uint32_t distance = 0;

    for (; top->place == TREE_UNKNOWN && top->names != nullptr; distance++) {
        if (distance > tree->nodes.n_entries) {
            return -EPROTO;
        }
        top = top->names->parent;
    }
    if (top->place == TREE_UNKNOWN) {
        top->place = TREE_OUTSIDE;
    }
    for (; node != top; node = node->names->parent) {
        node->place = top->place;
        node->depth = top->depth + distance--;
    }
    return 0;
}

/* Drop the node's names outside the tree, and decide its place. */
static int place_node(const struct tree *tree, struct tree_node *node)
{
    struct tree_name **link = &node->names;

    while (*link != nullptr) {
        struct tree_name *name = *link;
        int rc = place_directory(tree, name->parent);

        if (rc != 0) {
            return rc;
        }
        if (name->parent->place == TREE_INSIDE) {
            link = &name->next;
        } else {
            *link = name->next;
            free(name);
        }
    }
    return place_directory(tree, node);
}

/* ----------------------------------------------------------------- walking */

struct walk {
    struct tree *tree;              /* borrowed */
    struct tree_node **directories; /* owned array: the next level */
    size_t n;
};

static int add_entry(void *context, const struct tree_entry *entry)
{
    struct walk *walk = context;
    const struct tree_name *name;
    int rc = ARRAY_GROW(&walk->directories, walk->n);

    if (rc == 0) {
        rc = tree_add(walk->tree, entry, &name);
    }
    if (rc == 0 && S_ISDIR(entry->type)) {
        walk->directories[walk->n++] = tree_find(walk->tree, entry->ino);
    }
    return rc;
}

/* For a snapshot that was taken before an upgrade had recorded all parents. */
static int list_everything(struct tree *tree)
{
    struct walk next = { .tree = tree };
    int rc = tree_list(tree, &tree->root, 1, add_entry, &next);

    while (rc == 0 && next.n > 0) {
        struct walk level = next;

        next = (struct walk){ .tree = tree };
        rc = tree_list(tree, level.directories, level.n, add_entry, &next);
        free(level.directories);
    }
    free(next.directories);
    tree->is_complete = true;
    return rc;
}

int tree_locate(struct tree *tree)
{
    bool lacks_names = false;
    size_t first = 0;
    int rc = 0;

    while (rc == 0 && first < tree->n_wanted) {
        size_t end = tree->n_wanted;

        rc = locate_level(tree, first, &lacks_names);
        first = end;
    }
    for (size_t i = 0; rc == 0 && i < tree->n_wanted; i++) {
        rc = place_node(tree, tree->wanted[i]);
    }
    if (rc == 0 && lacks_names) {
        rc = list_everything(tree);
    }
    tree->n_wanted = 0;
    return rc;
}
