/* Adds the properties that snapshots lack. Their values are the present ones,
 * but the nodes depend only on the snapshots, so that a transfer can resume. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/rpc/rpc_client_role.h"
#include "common/sorted.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/bulk.h"
#include "client/bulk/changes.h"
#include "transfer/carry/carry_access.h"
#include "transfer/carry/carry_identities.h"
#include "transfer/carry/carry_rules.h"
#include "transfer/carry/carry_users.h"
#include "transfer/diff/diff.h"
#include "transfer/send/send_impl.h"

/* ------------------------------------------------------------------- nodes */

/* When the direction changes, this cluster may have locks that it set after its
 * last transfer, and before it received the base. */
static Gabion__ChangeScope choose_scope(const struct send_config *config)
{
    return config->sends_all_locks || !config->base->has_locks ||
                   (config->base->origin != 0 && config->snapshot->origin == 0)
               ? GABION__CHANGE_SCOPE__SCOPE_ALL_LOCKS
               : GABION__CHANGE_SCOPE__SCOPE_CHANGED_LOCKS;
}

DEFINE_ORDER(by_goal, struct diff_name, name, (uintptr_t)name->in[DIFF_GOAL]);

/* Add a name that stays, unless it is among the first `n_changed`, which are
 * sorted. */
static int add_name(struct diff *diff,
                    size_t n_changed,
                    struct diff_inode *inode,
                    const struct tree_name *found)
{
    struct tree *goal = &diff->trees[DIFF_GOAL];
    struct diff_name name = { .inode = inode };
    struct tree_node *parent = nullptr;
    struct tree_node *file = nullptr;
    int rc = tree_want(goal, found->parent->ino, &parent);

    rc = rc != 0 ? rc : tree_want(goal, inode->ino, &file);
    rc = rc != 0 ? rc
                 : tree_add_name(file, parent, wire_text(found->text),
                                 &name.in[DIFF_GOAL]);
    if (rc != 0 || SEARCH(diff->names, n_changed, by_goal,
                          .in[DIFF_GOAL] = name.in[DIFF_GOAL]) != nullptr) {
        return rc;
    }
    if (diff_get_inode(diff, parent->ino, S_IFDIR) == nullptr ||
        ARRAY_GROW(&diff->names, diff->n_names) != 0) {
        return -ENOMEM;
    }
    name.in[DIFF_SOURCE] = name.in[DIFF_GOAL];
    diff->names[diff->n_names++] = name;
    return 0;
}

/* The receiver pins the directories of all names, and one is the anchor. */
static int add_file(struct diff *diff,
                    size_t n_changed,
                    const struct tree_node *file)
{
    struct diff_inode *inode = diff_get_inode(diff, file->ino, S_IFREG);
    int rc = 0;

    if (inode == nullptr) {
        return -ENOMEM;
    }
    inode->has_other_attr = true;
    for (const struct tree_name *name = file->names; rc == 0 && name != nullptr;
         name = name->next) {
        rc = add_name(diff, n_changed, inode, name);
    }
    return rc;
}

/* `located` is a tree of its own, since the diff's may know only some names. */
static int add_files(struct diff *diff, struct tree *located)
{
    size_t n = located->n_wanted - 1; /* the first is the root */
    size_t n_changed = diff->n_names;
    struct tree_node **files = calloc(n, sizeof(void *));
    int rc;

    if (files == nullptr) {
        return -ENOMEM;
    }
    memcpy(files, located->wanted + 1, n * sizeof(void *));
    SORT(diff->names, n_changed, by_goal);
    rc = tree_locate(located);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = files[i]->place == TREE_INSIDE
                 ? add_file(diff, n_changed, files[i])
                 : 0;
    }
    free(files);
    return rc != 0 ? rc : tree_locate(&diff->trees[DIFF_GOAL]);
}

/* A file that replaces its placeholder gets its lock anew. */
static int want_resent(const struct send_config *config, struct tree *located)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < config->n_resent; i++) {
        struct snapshot_inode file = { located->snapshot,
                                       { .ino = config->resent[i] } };
        struct tree_node *unused;

        rc = snapshot_find_attr(located->meta, &file);
        if (rc == 0 && S_ISREG(file.attr.mode)) {
            rc = tree_want(located, file.attr.ino, &unused);
        } else if (rc == -ENOENT || rc == -EXDEV) {
            rc = 0;
        }
    }
    return rc;
}

int send_add_locks(const struct sender *sender, struct diff *diff)
{
    const struct send_config *config = sender->config;
    struct changes locks = { 0 };
    struct tree_node *unused;
    struct tree located;
    int rc;

    if (config->base == nullptr || !config->snapshot->has_locks) {
        return 0;
    }
    rc = tree_init(&located, bulk_meta(config->client),
                   config->snapshot->number, config->root);
    if (rc == 0) {
        rc = changes_fetch(located.meta, config->base->number, located.snapshot,
                           choose_scope(config), &locks);
    }
    for (size_t i = 0; i < locks.n_pages; i++) {
        for (size_t j = 0; rc == 0 && j < locks.pages[i]->n_inode; j++) {
            rc = tree_want(&located, locks.pages[i]->inode[j]->ino, &unused);
        }
    }
    changes_clear(&locks);
    rc = rc != 0 ? rc : want_resent(config, &located);
    if (rc == 0 && located.n_wanted > 1) {
        rc = add_files(diff, &located);
    }
    tree_close(&located);
    return rc;
}

/* ------------------------------------------------------------------ values */

static int pack(const Gabion__Carried *carried, ProtobufCBinaryData *bytes)
{
    size_t size = gabion__carried__get_packed_size(carried);

    if (size > STREAM_CARRIED_MAX) {
        return -E2BIG;
    }
    bytes->data = malloc(size);
    if (bytes->data == nullptr) {
        return -ENOMEM;
    }
    bytes->len = gabion__carried__pack(carried, bytes->data);
    return 0;
}

/* The map of any other client omits the users, and a receiver would take them
 * for removed. */
static bool sees_all_users(struct client *client, const struct cluster_map *map)
{
    const struct cluster_client_entry *entry;
    struct role role;

    if (!rpc_client_role(bulk_rpc(client), &role) || role.kind != ROLE_CLIENT) {
        return true;
    }
    entry = cluster_map_client(map, role.id);
    return entry != nullptr && entry->confines.is_read_only &&
           entry->confines.path[0] == '\0' &&
           entry->confines.squash == GABION__SQUASH__SQUASH_NONE;
}

static int pack_root(const struct send_config *config,
                     ProtobufCBinaryData *bytes)
{
    struct cluster_map *map = fs_whole_map(config->client);
    Gabion__Carried carried = GABION__CARRIED__INIT;
    struct arena arena = { 0 };
    struct errmsg unused;
    const struct carry_tree tree = { config->client, config->root, config->path,
                                     &arena, &unused };
    int rc = sees_all_users(config->client, map)
                 ? carry_rules_read(&tree, config->snapshot->number, &carried)
                 : -EACCES;

    carried.is_of_root = true;
    carried.has_locks_of_base = config->base != nullptr &&
                                config->base->origin != 0 &&
                                config->base->has_locks;
    carry_users_read(map, &arena, &carried);
    if (carried.n_user > 0) {
        carried.identities = carry_identities_read(map, &arena);
    }
    if (config->authority != 0) {
        carried.access = carry_access_read(map, config->authority, &arena);
    }
    if (rc == 0) {
        rc = pack(&carried, bytes);
    } else if (rc == -EACCES || rc == -EPERM) {
        /* Without the record, the receiver keeps its rules and users. */
        (void)fputs("gabion: warning: quotas, trash rules and the names of S3 "
                    "users are not sent: they need an administrator's or a "
                    "read-only identity\n",
                    stderr);
        rc = 0;
    }
    cluster_map_unref(map);
    arena_close(&arena);
    return rc;
}

int send_carried(const struct sender *sender,
                 const Gabion__InodeInfo *info,
                 ProtobufCBinaryData *bytes)
{
    bool is_root = info->attr->ino == sender->config->root;
    Gabion__Carried carried = GABION__CARRIED__INIT;
    Gabion__Retention lock;
    uint32_t anchor;

    if (!is_root && info->retention == nullptr) {
        return 0;
    }
    if (is_root) {
        return pack_root(sender->config, bytes);
    }
    lock = *info->retention;
    anchor = send_node_of(sender, lock.anchor);
    lock.anchor = anchor != UINT32_MAX ? anchor + 1 : 0;
    carried.lock = &lock;
    return pack(&carried, bytes);
}
