#include "transfer/apply/succession.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/trash_view.h"
#include "ctl/util/usage_text.h"
#include "proto/snapshot/snapshot_client.h"
#include "proto/snapshot/snapshot_rules.h"
#include "proto/wire.h"

#include "client/client.h"
#include "client/cluster/map_watch.h"
#include "client/snapshot/snapshot_find.h"

/* While slots move. */
#define RETRY_MS       30000
#define RETRY_PAUSE_MS 100

/* All pointers are borrowed. */
struct succession {
    const struct apply_config *applied;
    const struct tree *goal;
    const struct tree_call *call;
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

    *ret_is_removed = rc == -ENOENT || (rc == 0 && live.attr.nlink == 0);
    return rc == -ENOENT ? 0 : rc;
}

/* The inode of the goal that has this path from the filesystem's root, or 0. */
static int find_in_goal(const struct succession *work,
                        const char *path,
                        uint64_t *ret_ino)
{
    struct snapshot_inode found = { work->goal->snapshot,
                                    { .ino = work->goal->root->ino } };
    int rc = tree_path_contains(work->applied->path, path) ? 0 : -ENOENT;

    for (size_t at = strlen(work->applied->path);
         rc == 0 && path[at] != '\0';) {
        size_t length;

        at += path[at] == '/';
        length = strcspn(path + at, "/");
        rc = snapshot_find_child(work->goal->meta,
                                 wire_bytes(path + at, length), &found);
        at += length;
    }
    *ret_ino = rc == 0 ? found.attr.ino : 0;
    return rc == -ENOENT || rc == -ENOTDIR ? 0 : rc;
}

static bool is_new_directory(const struct diff_inode *inode)
{
    return inode != NULL && inode->is_new && S_ISDIR(inode->type);
}

/* A directory that the goal does not have, such as the successor from an
 * earlier rollback, is recognized by its last known `path`. */
static int find_successor(const struct succession *work,
                          uint64_t directory,
                          const char *path,
                          struct successor *ret_successor)
{
    const struct diff_inode *inode = diff_find(work->applied->diff, directory);
    bool is_removed = false;
    char *new_path;
    int rc = 0;

    ret_successor->ino = 0;
    if (!is_new_directory(inode)) {
        uint64_t ino;

        rc = find_in_goal(work, path, &ino);
        inode = diff_find(work->applied->diff, ino);
    }
    if (rc == 0 && is_new_directory(inode)) {
        rc = check_removed(work, directory, &is_removed);
    }
    if (rc != 0 || !is_removed) {
        return rc;
    }
    rc = check_removed(work, inode->copy, &is_removed); /* after a problem */
    if (rc != 0 || is_removed) {
        return rc;
    }
    new_path = tree_name_path(tree_find(work->goal, inode->ino)->names,
                              work->applied->path);
    if (new_path == NULL) {
        return -ENOMEM;
    }
    ret_successor->ino = inode->copy;
    (void)snprintf(ret_successor->path, PATH_MAX, "%s", new_path);
    free(new_path);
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
    return rc != 0 ? rc : usage_client_change(client, 0, &op, NULL);
}

static int move_quotas(const struct succession *work)
{
    struct usage_client client = { .rpc = work->call->rpc,
                                   .map = work->call->map,
                                   .timeout_ms = USAGE_TIMEOUT_MS };
    Gabion__ListQuotasReply *list = NULL;
    uint32_t wait_ms = 0;
    int rc = usage_client_list_quotas(&client, false, &list);

    for (size_t i = 0; rc == 0 && i < list->n_quota; i++) {
        Gabion__Quota *quota = list->quota[i];
        struct successor successor;

        if (quota->kind != GABION__QUOTA_KIND__QUOTA_DIRECTORY) {
            continue;
        }
        rc = find_successor(work, quota->id, usage_quota_name(quota).text,
                            &successor);
        if (successor.ino != 0 && !has_quota(list, successor.ino)) {
            rc = move_quota(&client, quota, &successor, &wait_ms);
            quota->id = successor.ino;
        }
    }
    gabion__list_quotas_reply__free_unpacked(list, NULL);
    (void)poll(NULL, 0, (int)wait_ms); /* until the mounts obey them */
    return rc;
}

/* ------------------------------------------------- snapshots and schedules */

static int move_in_catalog(const struct succession *work,
                           const struct snapshot_client *client,
                           uint64_t directory,
                           const char *path)
{
    Gabion__ChangeSnapshotRequest request;
    struct successor successor;
    int rc = find_successor(work, directory, path, &successor);

    if (successor.ino == 0) {
        return rc;
    }
    gabion__change_snapshot_request__init(&request);
    request.action = GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_SUCCESSOR;
    request.directory = directory;
    request.successor = successor.ino;
    request.path = successor.path;
    return snapshot_client_change(client, &request, NULL, work->msg);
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

static int move_catalog(const struct succession *work, bool lists_schedules)
{
    const struct snapshot_client client = { .rpc = work->call->rpc,
                                            .map = work->call->map };
    Gabion__ListSnapshotsReply *list = NULL;
    int rc = snapshot_client_list(&client, lists_schedules, &list, work->msg);

    for (size_t i = rc == 0 ? list->n_snapshot : 0; rc == 0 && i-- > 0;) {
        if (is_newest_of_owner(list, i)) {
            rc = move_in_catalog(work, &client,
                                 snapshot_owner(list->snapshot[i]),
                                 list->snapshot[i]->path);
        }
    }
    for (size_t i = 0; rc == 0 && i < list->n_schedule; i++) {
        rc = move_in_catalog(work, &client, list->schedule[i]->directory,
                             list->schedule[i]->path);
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
    int rc = view->entries.n == 0 ? trash_view_load(view) : 0;

    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        if (view->items[i].entry->ino == rule->ino) {
            rc = find_successor(work, rule->ino, view->items[i].path,
                                &successor);
        }
    }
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
    struct trash_pages rules = { NULL, 0 };
    struct trash_view view;
    int rc = trash_view_open(&view, work->call, work->msg);

    if (rc == 0) {
        rc = trash_view_read(&view, true, &rules);
    }
    for (size_t i = 0; i < rules.n; i++) {
        for (size_t j = 0; rc == 0 && j < rules.pages[i]->n_rule; j++) {
            const Gabion__TrashRule *rule = rules.pages[i]->rule[j];
            bool is_removed = false;

            rc = rule->is_set ? check_removed(work, rule->ino, &is_removed) : 0;
            rc = is_removed ? copy_rule(work, &view, rule) : rc;
        }
    }
    trash_pages_close(&rules);
    trash_view_close(&view);
    return rc;
}

/* ----------------------------------------------------------------- running */

/* A certificate is confined to one inode for good. */
static int warn_of_clients(const struct succession *work)
{
    const struct cluster_map *map = work->call->map;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];
        struct successor successor = { 0 };

        if (!client->is_removed && client->confines.root != 0) {
            rc = find_successor(work, client->confines.root,
                                client->confines.path, &successor);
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

static int attempt(const struct succession *work)
{
    int rc = move_quotas(work);

    if (rc == 0) {
        rc = move_catalog(work, false);
    }
    if (rc == 0) {
        rc = move_catalog(work, true);
    }
    if (rc == 0) {
        rc = copy_rules(work);
    }
    return rc != 0 ? rc : warn_of_clients(work);
}

static bool has_new_directory(const struct diff *diff)
{
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        if (is_new_directory(HASH_ENTRY(link, struct diff_inode, link))) {
            return true;
        }
    }
    return false;
}

int succession_run(const struct apply_config *applied,
                   struct tree_call call,
                   struct errmsg *msg)
{
    const struct succession work = { applied, &applied->diff->trees[DIFF_GOAL],
                                     &call, msg };
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RETRY_MS, RETRY_PAUSE_MS);
    int rc;

    if (!has_new_directory(applied->diff)) {
        return 0;
    }
    call.operands[0] = NULL; /* a view of the whole trash */
    do {
        msg->text[0] = '\0';
        call.map = map_watch_newest(applied->client->watch);
        rc = attempt(&work);
        cluster_map_unref(call.map);
    } while ((rc == -EBADSLT || rc == -EAGAIN) && backoff_wait(&backoff) == 0);
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "%s", diff_error_text(rc));
    }
    return rc;
}
