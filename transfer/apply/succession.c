#include "transfer/apply/succession.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "cli/admin/trash_view.h"
#include "cli/admin/volume.h"
#include "cli/output/usage_text.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/lineage.h"

/* While slots move. */
constexpr int RETRY_MS = 30000;
constexpr int RETRY_PAUSE_MS = 100;

/* All pointers are borrowed. */
struct succession {
    const struct apply_config *applied;
    const struct tree *goal;
    const struct tree_call *call;
    struct lineage *lineage;
    struct errmsg *msg;
};

struct successor {
    uint64_t ino; /* 0: there is none */
    char path[PATH_MAX];
};

/* ----------------------------------------------------------------- finding */

static int check_removed(const struct succession *work,
                         uint64_t directory,
                         bool *ret_is_removed)
{
    struct snapshot_inode live = { .attr.ino = directory };
    int rc = snapshot_find_attr(work->goal->meta, &live);

    *ret_is_removed =
        rc == -ENOENT ||
        (rc == 0 && (live.attr.nlink == 0 ||
                     (live.attr.is_sealed && work->applied->makes_volume)));
    return rc == -ENOENT ? 0 : rc;
}

/* Find the successor of a directory that has a rule, and note it. */
static int find_successor(const struct succession *work,
                          uint64_t directory,
                          struct successor *ret_successor)
{
    const struct diff_inode *inode =
        lineage_find(work->lineage, work->applied->diff, directory);
    bool is_removed = false;
    char *new_path;
    int rc = inode != nullptr ? check_removed(work, directory, &is_removed) : 0;

    ret_successor->ino = 0;
    if (rc != 0 || !is_removed) {
        return rc;
    }
    rc = check_removed(work, inode->copy, &is_removed); /* after a problem */
    if (rc != 0 || is_removed) {
        return rc;
    }
    new_path = tree_name_path(tree_find(work->goal, inode->ino)->names,
                              work->applied->path);
    if (new_path == nullptr) {
        return -ENOMEM;
    }
    ret_successor->ino = inode->copy;
    (void)snprintf(ret_successor->path, PATH_MAX, "%s", new_path);
    free(new_path);
    lineage_add(work->lineage, directory, inode->copy);
    return 0;
}

/* ------------------------------------------------------------------ quotas */

static bool has_quota(const Gabion__ListQuotasReply *list, uint64_t directory)
{
    for (size_t i = 0; i < list->n_quota; i++) {
        if (list->quota[i]->kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY &&
            list->quota[i]->id == directory) {
            return true;
        }
    }
    return false;
}

/* The old quota ends last, so that an interruption loses none. */
static int move_quota(struct usage_client *client,
                      const Gabion__Quota *old,
                      const struct successor *successor,
                      uint32_t *ret_wait_ms)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__ChangeUsageReply reply;
    Gabion__Quota quota;
    int rc;

    gabion__change_usage_reply__init(&reply);
    gabion__quota__init(&quota);
    quota.id = successor->ino;
    quota.path = wire_text(successor->path);
    quota.bytes_max = old->bytes_max;
    quota.files_max = old->files_max;
    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &quota;
    rc = usage_client_change(client, 0, &op, &reply);
    *ret_wait_ms = reply.wait_ms;
    quota.id = old->id;
    quota.bytes_max = quota.files_max = 0;
    return rc != 0 ? rc : usage_client_change(client, 0, &op, nullptr);
}

static int move_quotas(const struct succession *work)
{
    struct usage_client client = { .rpc = work->call->rpc,
                                   .map = work->call->map,
                                   .timeout_ms = USAGE_TIMEOUT_MS };
    Gabion__ListQuotasReply *list = nullptr;
    uint32_t wait_ms = 0;
    int rc = usage_client_list_quotas(&client, false, &list);

    for (size_t i = 0; rc == 0 && i < list->n_quota; i++) {
        Gabion__Quota *quota = list->quota[i];
        struct successor successor;

        if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
            continue;
        }
        rc = find_successor(work, quota->id, &successor);
        if (successor.ino != 0 && !has_quota(list, successor.ino)) {
            rc = move_quota(&client, quota, &successor, &wait_ms);
            quota->id = successor.ino;
        }
    }
    gabion__list_quotas_reply__free_unpacked(list, nullptr);
    (void)poll(nullptr, 0, (int)wait_ms); /* until the mounts obey them */
    return rc;
}

/* ------------------------------------------------- snapshots and schedules */

static int move_in_catalog(const struct succession *work,
                           const struct snapshot_client *client,
                           uint64_t directory)
{
    struct successor successor;
    int rc = find_successor(work, directory, &successor);

    if (successor.ino == 0) {
        return rc;
    }
    return SNAPSHOT_CHANGE(client, SNAPSHOT_SET_SUCCESSOR, work->msg,
                           .directory = directory, .successor = successor.ino,
                           .path = successor.path);
}

static bool is_newest_of_owner(const Gabion__ListSnapshotsReply *list,
                               size_t index)
{
    for (size_t i = index + 1; i < list->n_snapshot; i++) {
        if (snapshot_owner(list->snapshot[i]) ==
            snapshot_owner(list->snapshot[index])) {
            return false;
        }
    }
    return true;
}

static int move_catalog(const struct succession *work,
                        const struct snapshot_client *client)
{
    const Gabion__ListSnapshotsReply *snapshots = work->lineage->list;
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = 0;

    for (size_t i = snapshots->n_snapshot; rc == 0 && i-- > 0;) {
        if (is_newest_of_owner(snapshots, i)) {
            rc = move_in_catalog(work, client,
                                 snapshot_owner(snapshots->snapshot[i]));
        }
    }
    if (rc == 0) {
        rc = snapshot_client_list(client, true, &list, work->msg);
    }
    for (size_t i = 0; rc == 0 && i < list->n_schedule; i++) {
        rc = move_in_catalog(work, client, list->schedule[i]->directory);
    }
    snapshot_list_free(list);
    return rc;
}

/* ------------------------------------------------------------- trash rules */

/* A removed directory that still has a rule is in the trash. It keeps the rule
 * for its contents there. */
static int copy_rule(const struct succession *work,
                     struct trash_view *view,
                     const Gabion__TrashRule *rule)
{
    Gabion__TrashRule own = GABION__TRASH_RULE__INIT;
    struct successor successor = { 0 };
    int rc = rule->is_set && !lineage_has_successor(work->lineage, rule->ino)
                 ? find_successor(work, rule->ino, &successor)
                 : 0;

    if (successor.ino == 0) {
        return rc;
    }
    trash_rules_close(&view->rules); /* earlier copies have outdated them */
    rc = trash_rules_get(&view->rules, successor.ino, &own);
    return rc != 0 || own.is_set ? rc
                                 : trash_put_rule(view, successor.ino, rule);
}

static int copy_rules(const struct succession *work)
{
    struct trash_pages rules = { nullptr, 0 };
    struct trash_view view;
    int rc = trash_view_open(&view, work->call, work->msg);

    if (rc == 0) {
        rc = trash_view_read(&view, true, &rules);
    }
    for (size_t i = 0; i < rules.n; i++) {
        for (size_t j = 0; rc == 0 && j < rules.pages[i]->n_rule; j++) {
            rc = copy_rule(work, &view, rules.pages[i]->rule[j]);
        }
    }
    trash_pages_close(&rules);
    trash_view_close(&view);
    return rc;
}

/* ----------------------------------------------------------------- running */

/* The inode to which a client is confined cannot be changed. */
static int warn_of_clients(const struct succession *work)
{
    const struct cluster_map *map = work->call->map;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];
        struct successor successor = { 0 };

        if (!client->is_removed && client->confines.root != 0) {
            rc = find_successor(work, client->confines.root, &successor);
        }
        if (successor.ino != 0) {
            (void)fprintf(stderr,
                          "gabion: warning: the directory of the client %s had "
                          "been removed: remove that client and add it again\n",
                          client->name);
        }
    }
    return rc;
}

static bool is_volume(const struct succession *work,
                      struct snapshot_inode inode)
{
    return snapshot_find_attr(work->goal->meta, &inode) == 0 &&
           ino_realm(inode.attr.parent) != ino_realm(inode.attr.ino);
}

static void warn_of_root(const struct succession *work)
{
    const struct snapshot_inode live = { .attr.ino = work->applied->root };
    const struct snapshot_inode goal = { work->goal->snapshot,
                                         { .ino = work->goal->root->ino } };

    if (live.attr.ino != 0 && is_volume(work, goal) && !is_volume(work, live)) {
        (void)fputs("gabion: warning: the directory is no longer a volume: see "
                    "gabion volume convert\n",
                    stderr);
    }
}

static int attempt(const struct succession *work)
{
    const struct snapshot_client client = { .rpc = work->call->rpc,
                                            .map = work->call->map };
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&client, false, &list, work->msg);

    work->lineage->list = list;
    if (rc == 0) {
        rc = move_quotas(work);
    }
    if (rc == 0) {
        rc = move_catalog(work, &client);
    }
    if (rc == 0) {
        rc = copy_rules(work);
    }
    if (rc == 0) {
        rc = lineage_save(work->lineage, &client, work->goal->snapshot,
                          work->msg);
    }
    if (rc == 0) {
        volume_remove_leftovers(work->call, work->applied->path);
        warn_of_root(work);
        rc = warn_of_clients(work);
    }
    snapshot_list_free(list);
    return rc;
}

static bool has_new_directory(const struct diff *diff)
{
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (inode->is_new && S_ISDIR(inode->type)) {
            return true;
        }
    }
    return false;
}

int succession_run(const struct apply_config *applied,
                   struct tree_call call,
                   struct errmsg *msg)
{
    struct lineage lineage = { 0 };
    const struct succession work = { applied, &applied->diff->trees[DIFF_GOAL],
                                     &call, &lineage, msg };
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RETRY_MS, RETRY_PAUSE_MS);
    int rc;

    if (!has_new_directory(applied->diff)) {
        return 0;
    }
    call.n_operands = 0; /* for trash_view_open() */
    do {
        msg->text[0] = '\0';
        call.map = fs_whole_map(applied->client);
        rc = attempt(&work);
        cluster_map_unref(call.map);
    } while (rc == -EAGAIN && backoff_wait(&backoff) == 0);
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "%s", diff_error_text(rc));
    }
    return rc;
}
