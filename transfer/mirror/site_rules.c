#include "transfer/mirror/site_rules.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cli/admin/snapshot_options.h"
#include "cli/admin/trash_view.h"
#include "cli/output/usage_text.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/property_table.h"
#include "common/array.h"
#include "common/config.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/text/path.h"

#include "client/api/fs_whole.h"
#include "client/bulk/inspect.h"
#include "client/bulk/tree.h"
#include "transfer/mirror/mirror_plan.h"

#define CHECK_READ(id, ...)                                             \
    static_assert((int)PROPERTY_##id##_AT_SEND != PROPERTY_RULE_DROP || \
                      (1u << PROPERTY_##id & DROPPED) != 0,             \
                  "site_rules_read() must read what a stream drops");
#define DROPPED                                                               \
    (1u << PROPERTY_POLICY | 1u << PROPERTY_TIERS | 1u << PROPERTY_SCHEDULE | \
     1u << PROPERTY_MIRROR)
PROPERTY_TABLE(CHECK_READ)

static int add(struct site_rules *rules, struct site_rule rule)
{
    int rc = ARRAY_GROW(&rules->items, rules->n);

    if (rc == 0) {
        rule.subject = arena_strdup(&rules->arena, rule.subject);
        rule.value = arena_strdup(&rules->arena, rule.value);
        rules->items[rules->n++] = rule;
    }
    return rc;
}

/* Add a rule of a directory, if that is in the tree or above it. */
static int add_at_path(struct site_rules *rules,
                       const char *path,
                       struct site_rule rule)
{
    char subject[2 * PATH_MAX];

    if (path_is_within(path, rules->path)) {
        site_translate(path, rules->path, rules->shown_path, subject);
    } else if (path_is_within(rules->path, path)) {
        (void)snprintf(subject, sizeof subject, "a directory above %s",
                       rules->shown_path);
    } else {
        return 0;
    }
    rule.subject = subject;
    return add(rules, rule);
}

/* `hint` is as for tree_path_of(). */
static int add_at(struct site_rules *rules,
                  uint64_t directory,
                  const char *hint,
                  struct site_rule rule)
{
    const struct site *site = rules->site;
    char path[PATH_MAX];
    int rc = tree_path_of(site->cluster.rpc, site->map, directory, hint, path,
                          nullptr);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return add_at_path(rules, path, rule);
}

/* ------------------------------------------------------ the cluster's lists */

/* The row of a mirror takes no snapshots, so it counts as no schedule. */
static int read_catalog(struct site_rules *rules, struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&rules->site->cluster, true, &list, msg);

    for (size_t i = 0; rc == 0 && i < list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = list->schedule[i];
        const struct snapshot_options options =
            snapshot_schedule_options(*schedule);
        const struct site_rule rule = { .kind =
                                            property_name(PROPERTY_SCHEDULE),
                                        .value = options.text,
                                        .is_harmless = true };

        if (schedule->mirror == nullptr) {
            rc = add_at(rules, schedule->directory, schedule->path, rule);
        }
    }
    for (size_t i = 0; rc == 0 && i < list->n_backup; i++) {
        const struct site_rule rule = { .kind = "backup",
                                        .value = "stored backups",
                                        .is_harmless = true };

        rc = add_at_path(rules, list->backup[i]->path, rule);
    }
    snapshot_list_free(list);
    return rc;
}

static int add_quota(struct site_rules *rules, const Gabion__Quota *quota)
{
    const struct config_text bytes = config_print_size(quota->bytes_max);
    char subject[PATH_MAX], value[128], files[24] = "none";
    const struct site_rule rule = { property_name(PROPERTY_QUOTA), subject,
                                    value, false };

    if (quota->files_max != 0) {
        (void)snprintf(files, sizeof files, "%" PRIu64, quota->files_max);
    }
    (void)snprintf(value, sizeof value, "--bytes %s --files %s",
                   quota->bytes_max != 0 ? bytes.text : "none", files);
    if (quota->kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
        (void)snprintf(subject, sizeof subject, "%.*s", (int)quota->path.len,
                       quota->path.len > 0 ? (const char *)quota->path.data
                                           : "");
        return add_at(rules, quota->id, subject[0] != '\0' ? subject : nullptr,
                      rule);
    }
    (void)snprintf(subject, sizeof subject, "%s %" PRIu64,
                   quota->kind == GABION__QUOTA_KIND__QUOTA_USER ? "user"
                                                                 : "group",
                   quota->id);
    return add(rules, rule);
}

static int read_quotas(struct site_rules *rules)
{
    struct usage_client client = { .rpc = rules->site->cluster.rpc,
                                   .map = rules->site->map,
                                   .timeout_ms = USAGE_TIMEOUT_MS };
    Gabion__ListQuotasReply *list = nullptr;
    int rc = usage_client_list_quotas(&client, false, &list);

    for (size_t i = 0; rc == 0 && i < list->n_quota; i++) {
        rc = add_quota(rules, list->quota[i]);
    }
    gabion__list_quotas_reply__free_unpacked(list, nullptr);
    return rc;
}

static int read_trash_rules(struct site_rules *rules, struct errmsg *msg)
{
    const struct tree_call call = { .rpc = rules->site->cluster.rpc,
                                    .map = rules->site->map };
    struct trash_pages list = { nullptr, 0 };
    struct trash_view view;
    int rc;

    trash_view_init(&view, &call, msg);
    rc = trash_view_read(&view, true, &list);
    for (size_t i = 0; i < list.n; i++) {
        for (size_t j = 0; rc == 0 && j < list.pages[i]->n_rule; j++) {
            const Gabion__TrashRule *found = list.pages[i]->rule[j];
            char value[128];
            const struct site_rule rule = {
                .kind = property_name(PROPERTY_TRASH_RULE), .value = value
            };

            (void)snprintf(value, sizeof value, "--keep %s",
                           config_print_seconds(found->keep_s).text);
            rc = found->is_set ? add_at(rules, found->ino, nullptr, rule) : 0;
        }
    }
    trash_pages_close(&list);
    trash_view_close(&view);
    return rc;
}

/* -------------------------------------------------------------- directories */

struct directory {
    uint64_t ino;
    uint64_t parent;
    uint32_t policy;
    bool has_subdirectories;
};

/* The directories of one depth. */
struct level {
    struct tree *tree;       /* borrowed */
    struct directory *items; /* owned */
    size_t n;
};

/* Streams carry the encryption. */
static uint32_t coding_of(const struct site_rules *rules, uint32_t policy)
{
    return fs_whole_encrypted_policy(rules->site->client, policy) &
           ~POLICY_ENCRYPTED;
}

/* Add what the directory does not have from its parent, which may be NULL. */
static int add_directory(struct site_rules *rules,
                         const struct directory *directory,
                         const struct directory *parent,
                         const struct tree_name *name)
{
    uint32_t coding = coding_of(rules, directory->policy);
    char *path = tree_name_path(name, rules->shown_path);
    int rc = path != nullptr ? 0 : -ENOMEM;

    if (rc == 0 &&
        (parent == nullptr || coding != coding_of(rules, parent->policy))) {
        char text[POLICY_TEXT_SIZE];

        policy_print_full(coding, text);
        rc = add(rules, (struct site_rule){ property_name(PROPERTY_POLICY),
                                            path, text, false });
    }
    if (rc == 0 && ino_realm(directory->ino) != ino_realm(directory->parent)) {
        rc = add(rules, (struct site_rule){ property_name(PROPERTY_VOLUME),
                                            path, "its own volume", true });
    }
    free(path);
    return rc;
}

/* A tree_visit_cb. */
static int note_entry(void *context, const struct tree_entry *entry)
{
    struct level *level = context;
    const struct tree_name *unused;

    if (!S_ISDIR(entry->type)) {
        return 0;
    }
    if (ARRAY_GROW(&level->items, level->n) != 0) {
        return -ENOMEM;
    }
    level->items[level->n++] =
        (struct directory){ .ino = entry->ino, .parent = entry->parent->ino };
    return tree_add(level->tree, entry, &unused);
}

static int examine_chunk(void *context, size_t first, size_t n)
{
    const struct level *level = context;
    struct directory *items = &level->items[first];
    struct inspection all = { .snapshot = level->tree->snapshot, .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        all.inos[i] = items[i].ino;
    }
    rc = inspect_all(level->tree->meta, &all);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = -all.infos[i]->error;
        if (rc == 0) {
            items[i].policy = all.infos[i]->attr->policy;
            items[i].has_subdirectories = all.infos[i]->attr->nlink != 2;
        }
    }
    inspect_clear(&all);
    return rc;
}

DEFINE_ORDER(by_ino, struct directory, directory, directory->ino);

/* Replace an ascending level by the next one, and add the rules of that. */
static int descend(struct site_rules *rules, struct level *level)
{
    struct level next = { .tree = level->tree };
    struct tree_node **parents = calloc(level->n, sizeof(void *));
    size_t n = 0;
    int rc;

    if (parents == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < level->n; i++) {
        if (level->items[i].has_subdirectories) {
            parents[n++] = tree_find(level->tree, level->items[i].ino);
        }
    }
    rc = tree_list(level->tree, parents, n, note_entry, &next);
    if (rc == 0 && next.n > 0) {
        SORT(next.items, next.n, by_ino);
        rc =
            parallel_for_chunks(PARALLEL_THREADS, next.n, examine_chunk, &next);
    }
    for (size_t i = 0; rc == 0 && i < next.n; i++) {
        const struct directory *item = &next.items[i];

        rc = add_directory(
            rules, item,
            SEARCH(level->items, level->n, by_ino, .ino = item->parent),
            tree_find(level->tree, item->ino)->names);
    }
    free(parents);
    free(level->items);
    *level = next;
    return rc;
}

/* Subdirectories are read in the common snapshot, which disturbs no mount. */
static int read_directories(struct site_rules *rules)
{
    const struct site *site = rules->site;
    const Gabion__Snapshot *point =
        mirror_plan_recovery_point(site->list, site->root);
    struct tree tree;
    struct level level = { .tree = &tree };
    Gabion__Attr top;
    int rc = tree_init(&tree, bulk_meta(site->client),
                       point != nullptr ? point->number : 0, site->root);

    rc = rc != 0 ? rc : bulk_get_attr(tree.meta, site->root, &top);
    rc = rc != 0 ? rc : ARRAY_GROW(&level.items, level.n);
    if (rc == 0) {
        level.items[level.n++] =
            (struct directory){ top.ino, top.parent, top.policy,
                                point != nullptr };
        rc = add_directory(rules, level.items, nullptr, nullptr);
    }
    while (rc == 0 && level.n > 0) {
        rc = descend(rules, &level);
    }
    free(level.items);
    tree_close(&tree);
    return rc;
}

int site_rules_read(struct site_rules *rules, struct errmsg *msg)
{
    int rc = read_catalog(rules, msg);

    if (rc == 0) {
        msg->text[0] = '\0';
        rc = read_quotas(rules);
    }
    rc = rc != 0 ? rc : read_trash_rules(rules, msg);
    return rc != 0 ? rc : read_directories(rules);
}

void site_rules_close(struct site_rules *rules)
{
    free(rules->items);
    arena_close(&rules->arena);
}
