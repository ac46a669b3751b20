/* The directories always form a tree: a plan lists all ancestors of its nodes,
 * these form a tree in its goal, and no two nodes may be the same inode. */
#include "transfer/extract/merged_tree.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/array.h"

#include "transfer/receive/receive_lost.h"
#include "transfer/stream/stream_plan.h"

struct merged_entry {
    struct hash_link link;
    LIST_ENTRY(merged_entry) sibling;
    struct merged_inode *parent;        /* borrowed */
    struct merged_inode *inode;         /* borrowed */
    struct merged_entry *next_selected; /* borrowed: of the same inode */
    char name[];
};

/* The application of one plan. All pointers are borrowed. */
struct merge {
    struct merged_tree *tree;
    const struct stream_plan *plan;
    struct merged_inode **inodes;
    uint32_t pass;
    struct errmsg *msg;
};

static struct merged_entry *find_entry(const struct merged_tree *tree,
                                       const struct merged_inode *parent,
                                       const char *name,
                                       size_t length)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &tree->entries,
                               hash_buffer((uintptr_t)parent, name, length)) {
        struct merged_entry *entry =
            HASH_ENTRY(link, struct merged_entry, link);

        if (entry->parent == parent &&
            strncmp(entry->name, name, length) == 0 &&
            entry->name[length] == '\0') {
            return entry;
        }
    }
    return nullptr;
}

static struct merged_entry *find_name(const struct merge *merge,
                                      const struct stream_name *name,
                                      enum stream_side side)
{
    return find_entry(merge->tree, merge->inodes[name->parent[side]],
                      name->text[side], strlen(name->text[side]));
}

static int refuse(const struct merge *merge,
                  size_t index,
                  enum stream_side side,
                  const char *why)
{
    errmsg_set(merge->msg, "the stream does not fit its base: %s %s",
               stream_plan_path(merge->plan, index, side).text, why);
    return -EBADMSG;
}

static int create_inode(struct merge *merge, size_t index)
{
    const struct stream_node *node = &merge->plan->nodes[index];
    const char *target = node->target != nullptr ? node->target : "";
    struct merged_inode *inode = calloc(1, sizeof *inode + strlen(target) + 1);

    if (inode == nullptr) {
        return -ENOMEM;
    }
    inode->type = node->type;
    inode->rdev = node->rdev;
    inode->slot = node->slot;
    inode->older = merge->tree->newest;
    memcpy(inode->target, target, strlen(target) + 1);
    merge->inodes[index] = merge->tree->newest = inode;
    return 0;
}

/* A cluster that has restored a damaged chain has symbolic links in place of
 * files (receive_lost.h), and may continue the chain. */
static bool is_placeholder(const struct stream_node *node,
                           const struct merged_inode *inode)
{
    return S_ISLNK(node->type) && S_ISREG(inode->type);
}

/* Find or create the inode of a node. Recurses up to STREAM_DEPTH_MAX times. */
static int resolve(struct merge *merge, size_t index)
{
    const struct stream_name *name;
    const struct merged_entry *entry;
    int rc;

    if (merge->inodes[index] != nullptr) {
        return 0;
    }
    name = stream_plan_name(merge->plan, index, STREAM_BASE);
    if (name == nullptr) {
        return create_inode(merge, index);
    }
    rc = resolve(merge, name->parent[STREAM_BASE]);
    if (rc != 0) {
        return rc;
    }
    entry = find_name(merge, name, STREAM_BASE);
    if (entry == nullptr ||
        (entry->inode->type != merge->plan->nodes[index].type &&
         !is_placeholder(&merge->plan->nodes[index], entry->inode))) {
        return refuse(merge, index, STREAM_BASE,
                      "is missing or has another type");
    }
    if (entry->inode->seen_pass == merge->pass) {
        return refuse(merge, index, STREAM_BASE, "is listed twice");
    }
    entry->inode->seen_pass = merge->pass;
    merge->inodes[index] = entry->inode;
    return 0;
}

/* A name that stays is also detached, and attached again. */
static int detach(struct merge *merge, size_t index)
{
    const struct stream_node *node = &merge->plan->nodes[index];

    for (size_t i = 0; i < node->n_names; i++) {
        const struct stream_name *name =
            &merge->plan->names[node->first_name + i];
        struct merged_entry *entry;

        if (name->text[STREAM_BASE] == nullptr) {
            continue;
        }
        entry = find_name(merge, name, STREAM_BASE);
        if (entry == nullptr || entry->inode != merge->inodes[index]) {
            return refuse(merge, index, STREAM_BASE, "lacks a hard link");
        }
        hash_table_remove(&merge->tree->entries, &entry->link);
        LIST_REMOVE(entry, sibling);
        free(entry);
    }
    return 0;
}

static int add_entry(struct merge *merge,
                     size_t index,
                     const struct stream_name *name)
{
    size_t length = strlen(name->text[STREAM_GOAL]);
    struct merged_entry *entry;

    if (find_name(merge, name, STREAM_GOAL) != nullptr) {
        return refuse(merge, index, STREAM_GOAL, "already exists");
    }
    entry = calloc(1, sizeof *entry + length + 1);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    entry->parent = merge->inodes[name->parent[STREAM_GOAL]];
    entry->inode = merge->inodes[index];
    entry->inode->name = entry;
    memcpy(entry->name, name->text[STREAM_GOAL], length + 1);
    LIST_INSERT_HEAD(&entry->parent->entries, entry, sibling);
    hash_table_insert(
        &merge->tree->entries, &entry->link,
        hash_buffer((uintptr_t)entry->parent, entry->name, length));
    return 0;
}

static int attach(struct merge *merge, size_t index)
{
    const struct stream_node *node = &merge->plan->nodes[index];
    struct merged_inode *inode = merge->inodes[index];
    int rc = 0;

    if (index > 0 && !LIST_EMPTY(&inode->entries) &&
        stream_plan_name(merge->plan, index, STREAM_GOAL) == nullptr) {
        return refuse(merge, index, STREAM_BASE, "is removed, but not empty");
    }
    if (node->has_contents && !is_placeholder(node, inode)) {
        if (node->is_whole || !S_ISREG(node->type)) {
            inode->first_pass = merge->pass;
            inode->is_lost = false;
        }
        inode->last_pass = merge->pass;
        inode->is_encrypted = node->is_encrypted;
    }
    for (size_t i = 0; rc == 0 && i < node->n_names; i++) {
        const struct stream_name *name =
            &merge->plan->names[node->first_name + i];

        rc = name->text[STREAM_GOAL] != nullptr ? add_entry(merge, index, name)
                                                : 0;
    }
    /* The contents of a placeholder go to an inode without a name. */
    return rc == 0 && is_placeholder(node, inode) ? create_inode(merge, index)
                                                  : rc;
}

int merged_tree_add(struct merged_tree *tree,
                    const struct stream_plan *plan,
                    struct errmsg *msg)
{
    static int (*const steps[])(struct merge *, size_t) = { resolve, detach,
                                                            attach };
    struct merge merge = { .tree = tree,
                           .plan = plan,
                           .inodes = calloc(plan->n_nodes,
                                            sizeof(struct merged_inode *)),
                           .pass = (uint32_t)tree->n_passes,
                           .msg = msg };
    int rc = 0;

    if (merge.inodes == nullptr ||
        ARRAY_GROW(&tree->passes, tree->n_passes) != 0) {
        free(merge.inodes);
        return -ENOMEM;
    }
    tree->passes[tree->n_passes++] =
        (struct merged_pass){ merge.inodes, plan->n_nodes, plan->numbering };
    merge.inodes[0] = tree->passes[0].inodes[0];
    for (size_t step = 0; step < sizeof steps / sizeof *steps; step++) {
        for (size_t i = 0; rc == 0 && i < plan->n_nodes; i++) {
            rc = steps[step](&merge, i);
        }
    }
    return rc;
}

struct merged_inode *merged_tree_find(const struct merged_tree *tree,
                                      const char *path)
{
    struct merged_inode *inode;

    assert(tree->n_passes > 0);
    inode = tree->passes[0].inodes[0];
    while (inode != nullptr && *path != '\0') {
        size_t length = strcspn(path, "/");

        if (length > 1 || (length == 1 && *path != '.')) {
            const struct merged_entry *entry =
                find_entry(tree, inode, path, length);

            inode = entry != nullptr ? entry->inode : nullptr;
        }
        path += length + (path[length] == '/');
    }
    return inode;
}

/* Returns NULL when out of memory. */
static char *path_of(const struct merged_entry *entry)
{
    size_t end = strlen(entry->name);
    char *path;

    for (const struct merged_entry *up = entry->parent->name; up != nullptr;
         up = up->parent->name) {
        end += strlen(up->name) + 1;
    }
    path = calloc(1, end + 1);
    for (; path != nullptr && entry != nullptr; entry = entry->parent->name) {
        size_t length = strlen(entry->name);

        end -= length;
        memcpy(path + end, entry->name, length);
        if (end > 0) {
            path[--end] = '/';
        }
    }
    return path;
}

int merged_tree_visit_lost(const struct merged_tree *tree,
                           merged_lost_cb *visit,
                           void *context)
{
    if (tree->passes[0].inodes[0]->is_lost) {
        visit(context, ".", false);
    }
    HASH_TABLE_FOR_EACH (link, &tree->entries) {
        const struct merged_entry *entry =
            HASH_ENTRY(link, struct merged_entry, link);
        bool was_lost = entry->inode->is_selected &&
                        strcmp(entry->inode->target, RECEIVE_LOST_TARGET) == 0;

        if (entry->inode->is_lost || was_lost) {
            char *path = path_of(entry);

            if (path == nullptr) {
                return -ENOMEM;
            }
            visit(context, path, S_ISREG(entry->inode->type) || was_lost);
            free(path);
        }
    }
    return 0;
}

/* The selected inodes, in the order of their nodes. */
struct selection {
    struct merged_inode **inodes; /* owned array */
    size_t n_inodes;
    uint32_t first_node;
};

static int select_inode(struct selection *selection, struct merged_inode *inode)
{
    int rc = ARRAY_GROW(&selection->inodes, selection->n_inodes);

    if (rc == 0 && !inode->is_selected) {
        inode->is_selected = true;
        inode->node = selection->first_node + (uint32_t)selection->n_inodes;
        selection->inodes[selection->n_inodes++] = inode;
    }
    return rc;
}

static int plan_name(struct stream_plan *plan,
                     uint32_t parent,
                     const char *text)
{
    const struct stream_name name = { .text = { nullptr, text },
                                      .parent = { 0, parent } };

    return stream_plan_add_name(plan, name);
}

static int plan_inode(struct stream_plan *plan,
                      const struct merged_inode *inode)
{
    const struct stream_node node = {
        .target = S_ISLNK(inode->type) ? inode->target : nullptr,
        .rdev = inode->rdev,
        .type = inode->type,
        .slot = inode->slot,
        .is_new = inode->node > 0,
        .has_contents = true,
        .is_encrypted = inode->is_encrypted,
    };
    int rc = stream_plan_add_node(plan, node);

    plan->has_encrypted_files |= inode->is_encrypted && S_ISREG(inode->type);
    for (const struct merged_entry *entry = inode->selected;
         rc == 0 && entry != nullptr; entry = entry->next_selected) {
        rc = plan_name(plan, entry->parent->node, entry->name);
    }
    return rc == 0 && node.is_new && inode->selected == nullptr
               ? plan_name(plan, 0, MERGED_FILE_NAME)
               : rc;
}

int merged_tree_select(struct merged_inode *top,
                       struct stream_plan *plan,
                       struct errmsg *msg)
{
    const struct stream_node root = { .type = S_IFDIR, .has_contents = true };
    struct selection selection = { .first_node = S_ISDIR(top->type) ? 0 : 1 };
    const char *fault;
    int rc;

    assert(!top->is_selected);
    rc = select_inode(&selection, top);
    for (size_t i = 0; i < selection.n_inodes; i++) {
        for (struct merged_entry *entry =
                 LIST_FIRST(&selection.inodes[i]->entries);
             rc == 0 && entry != nullptr; entry = LIST_NEXT(entry, sibling)) {
            entry->next_selected = entry->inode->selected;
            entry->inode->selected = entry;
            rc = select_inode(&selection, entry->inode);
        }
    }
    if (rc == 0 && selection.first_node > 0) {
        rc = stream_plan_add_node(plan, root);
    }
    for (size_t i = 0; rc == 0 && i < selection.n_inodes; i++) {
        rc = plan_inode(plan, selection.inodes[i]);
    }
    free(selection.inodes);
    fault = rc == 0 ? stream_plan_check(plan) : nullptr;
    if (fault != nullptr) {
        errmsg_set(msg, "cannot restore this tree at once: %s", fault);
        return -E2BIG;
    }
    return rc;
}

void merged_tree_close(struct merged_tree *tree)
{
    HASH_TABLE_FOR_EACH (link, &tree->entries) {
        free(HASH_ENTRY(link, struct merged_entry, link));
    }
    hash_table_close(&tree->entries);
    while (tree->newest != nullptr) {
        struct merged_inode *inode = tree->newest;

        tree->newest = inode->older;
        free(inode);
    }
    for (size_t i = 0; i < tree->n_passes; i++) {
        free(tree->passes[i].inodes);
    }
    free(tree->passes);
    *tree = (struct merged_tree){ 0 };
}
