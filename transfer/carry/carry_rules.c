#include "transfer/carry/carry_rules.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/trash_view.h"
#include "cli/output/usage_text.h"
#include "cluster/meta/property_table.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "common/text/path.h"
#include "common/thread/backoff.h"
#include "proto/wire.h"

#include "client/api/fs_whole.h"
#include "client/bulk/tree.h"
#include "transfer/apply/properties.h"

PROPERTY_ASSERT(QUOTA, SEND, COPY);
PROPERTY_ASSERT(TRASH_RULE, SEND, COPY);

/* While slots move, or a shard has no leader. */
constexpr int RETRY_MS = 30000;
constexpr int RETRY_PAUSE_MS = 100;

/* FS_XATTR_COPIED_RULES has the keys of the copies, in little-endian order. */
struct rule {
    uint64_t key; /* twice the directory's inode, plus 1 for a trash rule */
    Gabion__CarriedRule value;
};

struct rules {
    struct rule *items; /* owned; ascending once they are complete */
    size_t n;
};

/* One attempt, with one map. */
struct work {
    const struct carry_tree *tree; /* borrowed */
    struct tree_call call;
    struct usage_client usage;
    struct trash_view trash;
    struct rules present; /* of the whole cluster, without paths */
};

DEFINE_ORDER(by_key, struct rule, rule, rule->key);

static int add(struct rules *rules, uint64_t ino, Gabion__CarriedRule value)
{
    int rc = ARRAY_GROW(&rules->items, rules->n);

    if (rc == 0) {
        rules->items[rules->n++] =
            (struct rule){ 2 * ino + (value.is_of_trash != 0), value };
    }
    return rc;
}

static void sort(struct rules *rules)
{
    SORT(rules->items, rules->n, by_key);
}

static const struct rule *find(const struct rules *rules, uint64_t key)
{
    return SEARCH(rules->items, rules->n, by_key, .key = key);
}

/* ------------------------------------------------------ the cluster's rules */

static int list_quotas(struct work *work)
{
    Gabion__ListQuotasReply *list = nullptr;
    Gabion__CarriedRule value;
    int rc = usage_client_list_quotas(&work->usage, false, &list);

    gabion__carried_rule__init(&value);
    for (size_t i = 0; rc == 0 && i < list->n_quota; i++) {
        value.bytes_max = list->quota[i]->bytes_max;
        value.files_max = list->quota[i]->files_max;
        if (list->quota[i]->kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
            rc = add(&work->present, list->quota[i]->id, value);
        }
    }
    gabion__list_quotas_reply__free_unpacked(list, nullptr);
    return rc;
}

static int list_trash_rules(struct work *work)
{
    struct trash_pages list = { nullptr, 0 };
    Gabion__CarriedRule value;
    int rc = trash_view_read(&work->trash, true, &list);

    gabion__carried_rule__init(&value);
    value.is_of_trash = true;
    for (size_t i = 0; i < list.n; i++) {
        for (size_t j = 0; rc == 0 && j < list.pages[i]->n_rule; j++) {
            const Gabion__TrashRule *rule = list.pages[i]->rule[j];

            value.keep_s = rule->keep_s;
            rc = rule->is_set ? add(&work->present, rule->ino, value) : 0;
        }
    }
    trash_pages_close(&list);
    return rc;
}

static bool is_transient(int rc)
{
    return rc == -EAGAIN || rc == -EHOSTUNREACH || rc == -ETIMEDOUT;
}

/* Read the cluster's rules, and run `body`, which may be repeated. */
static int run(const struct carry_tree *tree,
               int (*body)(struct work *work, void *context),
               void *context)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RETRY_MS, RETRY_PAUSE_MS);
    int rc;

    do {
        struct cluster_map *map = fs_whole_map(tree->client);
        struct work work = {
            .tree = tree,
            .call = { .rpc = bulk_rpc(tree->client), .map = map },
            .usage = { .rpc = bulk_rpc(tree->client),
                       .map = map,
                       .timeout_ms = USAGE_TIMEOUT_MS },
        };

        tree->msg->text[0] = '\0';
        trash_view_init(&work.trash, &work.call, tree->msg);
        rc = list_quotas(&work);
        rc = rc != 0 ? rc : list_trash_rules(&work);
        sort(&work.present);
        rc = rc != 0 ? rc : body(&work, context);
        trash_view_close(&work.trash);
        free(work.present.items);
        cluster_map_unref(map);
    } while (is_transient(rc) &&
             !bulk_is_interrupted(bulk_meta(tree->client)) &&
             backoff_wait(&backoff) == 0);
    return rc;
}

/* ------------------------------------------------------------------ reading */

static int take_present(struct work *work, void *rules)
{
    *(struct rules *)rules = work->present;
    work->present = (struct rules){ 0 };
    return 0;
}

static int add_located(struct arena *arena,
                       const struct tree_node *node,
                       const struct rule *rule,
                       Gabion__Carried *carried)
{
    Gabion__CarriedRule *value = ARENA_NEW(arena, Gabion__CarriedRule, 1);
    char *path = tree_name_path(node->names, "/");

    if (path == nullptr) {
        return -ENOMEM;
    }
    *value = rule->value;
    value->path = arena_strdup(arena, path + strspn(path, "/"));
    carried->rule[carried->n_rule++] = value;
    free(path);
    return 0;
}

int carry_rules_read(const struct carry_tree *tree,
                     uint64_t snapshot,
                     Gabion__Carried *carried)
{
    struct rules rules = { 0 };
    struct tree_node *node;
    struct tree goal;
    int rc = tree_init(&goal, bulk_meta(tree->client), snapshot, tree->root);

    rc = rc != 0 ? rc : run(tree, take_present, &rules);
    for (size_t i = 0; rc == 0 && i < rules.n; i++) {
        rc = tree_want(&goal, rules.items[i].key / 2, &node);
    }
    rc = rc != 0 ? rc : tree_locate(&goal);
    carried->rule = ARENA_NEW(tree->arena, Gabion__CarriedRule *, rules.n + 1);
    for (size_t i = 0; rc == 0 && i < rules.n; i++) {
        node = tree_find(&goal, rules.items[i].key / 2);
        rc = node != nullptr
                 ? add_located(tree->arena, node, &rules.items[i], carried)
                 : 0;
    }
    tree_close(&goal);
    free(rules.items);
    return rc;
}

/* ----------------------------------------------------------------- applying */

struct update {
    struct rules wanted;
    ProtobufCBinaryData copied; /* owned: the old value of the xattr */
};

/* `value` is NULL to remove the quota. */
static int put_quota(struct work *work,
                     uint64_t ino,
                     const Gabion__CarriedRule *value)
{
    const char *top = work->tree->path;
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    char path[PATH_MAX] = "";
    Gabion__Quota quota;
    int rc;

    gabion__quota__init(&quota);
    quota.id = ino;
    if (value != nullptr) {
        (void)snprintf(path, sizeof path, "%s%s%s", top,
                       top[1] != '\0' && value->path[0] != '\0' ? "/" : "",
                       value->path);
        quota.path = wire_text(path);
        quota.bytes_max = value->bytes_max;
        quota.files_max = value->files_max;
    }
    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &quota;
    rc = usage_client_change(&work->usage, 0, &op, nullptr);
    if (rc == -EUSERS) {
        (void)fprintf(stderr,
                      "gabion: warning: a quota in %s is not copied: this "
                      "cluster has %u already\n",
                      top, QUOTAS_MAX);
        return 0;
    }
    return rc;
}

/* Set a rule, or with NULL remove it, unless that would change nothing. Entries
 * that are in the trash keep their ends. */
static int put(struct work *work,
               uint64_t key,
               const Gabion__CarriedRule *value)
{
    const struct rule *old = find(&work->present, key);
    Gabion__TrashRule rule = GABION__TRASH_RULE__INIT;

    if (old == nullptr
            ? value == nullptr
            : value != nullptr && value->bytes_max == old->value.bytes_max &&
                  value->files_max == old->value.files_max &&
                  value->keep_s == old->value.keep_s) {
        return 0;
    }
    if (key % 2 == 0) {
        return put_quota(work, key / 2, value);
    }
    rule.is_set = value != nullptr;
    rule.keep_s = value != nullptr ? value->keep_s : 0;
    trash_rules_close(&work->trash.rules); /* earlier changes outdate them */
    return trash_put_rule(&work->trash, key / 2, &rule);
}

/* Root on a mount can write the xattr, so it has no say outside the tree. */
static int end_copy(struct work *work, uint64_t key)
{
    char path[PATH_MAX];
    int rc;

    if (find(&work->present, key) == nullptr) {
        return 0;
    }
    rc = tree_path_of(work->call.rpc, work->call.map, key / 2, nullptr, path,
                      nullptr);
    /* A directory in the trash keeps its rule for its contents. */
    if (rc == 0 ? path_is_within(path, work->tree->path)
                : rc == -ENOENT && key % 2 == 0) {
        return put(work, key, nullptr);
    }
    return rc == -ENOENT || rc == -ENAMETOOLONG ? 0 : rc;
}

static int list_as_copied(const struct carry_tree *tree,
                          const struct rules *rules)
{
    size_t n = MIN(rules->n, XATTR_VALUE_MAX / sizeof(uint64_t));
    uint64_t *keys = ARENA_NEW(tree->arena, uint64_t, n + 1);
    const struct stream_xattr xattr = { wire_text(FS_XATTR_COPIED_RULES),
                                        wire_bytes(keys, n * sizeof *keys) };
    struct op_queue queue = { .client = tree->client };

    for (size_t i = 0; i < n; i++) {
        keys[i] = htole64(rules->items[i].key);
    }
    return op_queue_finish(
        &queue, bulk_set_xattr(&queue, tree->root, xattr.name, xattr.value));
}

/* In this order, an interruption leaves no copy that the xattr lacks. */
static int apply_update(struct work *work, void *context)
{
    const struct update *update = context;
    bool has_trash = false;
    uint64_t key;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < update->copied.len / sizeof key; i++) {
        memcpy(&key, update->copied.data + i * sizeof key, sizeof key);
        key = le64toh(key);
        has_trash |= key % 2 != 0;
        rc = find(&update->wanted, key) == nullptr ? end_copy(work, key) : 0;
    }
    rc = rc != 0 ? rc : list_as_copied(work->tree, &update->wanted);
    for (size_t i = 0; rc == 0 && i < update->wanted.n; i++) {
        const struct rule *rule = &update->wanted.items[i];

        has_trash |= rule->value.is_of_trash != 0;
        rc = put(work, rule->key, &rule->value);
    }
    return rc == 0 && has_trash ? trash_follow_rules(&work->trash) : rc;
}

/* Neither ".." nor a symbolic link is followed, so the path stays in the tree.
 */
static int add_wanted(const struct carry_tree *tree,
                      const Gabion__CarriedRule *value,
                      struct rules *wanted)
{
    char *rest = arena_strdup(tree->arena, value->path);
    struct inspection one = { .n = 1, .inos = { tree->root } };
    int rc = 0;

    while (rc == 0 && rest != nullptr && *rest != '\0') {
        ProtobufCBinaryData name;

        one.names[0] = strsep(&rest, "/");
        name = wire_text(one.names[0]);
        rc = validate_name(&name, nullptr) == 0
                 ? inspect_all(bulk_meta(tree->client), &one)
                 : -EBADMSG;
        if (rc == 0 &&
            (one.infos[0]->error != 0 || !S_ISDIR(one.infos[0]->attr->mode))) {
            rc = -ENOENT;
        } else if (rc == 0) {
            one.inos[0] = one.infos[0]->attr->ino;
        }
        inspect_clear(&one);
    }
    rc = rc != 0 ? rc : add(wanted, one.inos[0], *value);
    return rc == -ENOENT ? 0 : rc;
}

int carry_rules_apply(const struct carry_tree *tree,
                      const Gabion__Carried *carried)
{
    struct update update = { 0 };
    int rc = bulk_get_xattr(bulk_meta(tree->client), 0, tree->root,
                            FS_XATTR_COPIED_RULES, &update.copied);

    rc = rc == -ENODATA ? 0 : rc;
    for (size_t i = 0; rc == 0 && i < carried->n_rule; i++) {
        rc = add_wanted(tree, carried->rule[i], &update.wanted);
    }
    sort(&update.wanted);
    if (rc == 0 && update.wanted.n + update.copied.len > 0) {
        rc = run(tree, apply_update, &update);
    }
    free(update.copied.data);
    free(update.wanted.items);
    return rc;
}
