#include "cluster/snapshot/snapshot_client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/random.h"

constexpr int LEADER_MS = 8000;

/* After this time a change is repeated, at whichever node leads by then. */
constexpr int ATTEMPT_MS = 15000;
constexpr int ATTEMPTS = 6;

/* A call to the leader of shard 0, which is presumed to be `leader`. */
static struct leader_call call_of(const struct snapshot_client *client,
                                  uint32_t leader,
                                  struct errmsg *msg)
{
    return (struct leader_call){
        .rpc = client->rpc,
        .map = client->map,
        .timeout_ms = client->timeout_ms != 0 ? client->timeout_ms : LEADER_MS,
        .first_node = leader,
        .should_abort = client->should_abort,
        .context = client->context,
        .msg = msg,
        .unreachable_text = "shard 0 has no leader: a quorum of its replicas "
                            "must be up, see gabion status",
        .denied_text = "the cluster refuses this identity: only administrators "
                       "may manage snapshots",
    };
}

/* Move the entries of a page to the list. Errors: -ENOMEM, -EIO */
static int take_page(Gabion__ListSnapshotsReply *list,
                     Gabion__ListSnapshotsReply *page)
{
    for (size_t i = 0; i < page->n_snapshot; i++) {
        if (ARRAY_GROW(&list->snapshot, list->n_snapshot) != 0) {
            return -ENOMEM;
        }
        list->snapshot[list->n_snapshot++] = page->snapshot[i];
        page->snapshot[i] = nullptr;
    }
    for (size_t i = 0; i < page->n_schedule; i++) {
        if (ARRAY_GROW(&list->schedule, list->n_schedule) != 0) {
            return -ENOMEM;
        }
        list->schedule[list->n_schedule++] = page->schedule[i];
        page->schedule[i] = nullptr;
    }
    for (size_t i = 0; i < page->n_backup; i++) {
        if (page->backup[i]->stored == nullptr ||
            page->backup[i]->verified == nullptr) {
            return -EIO;
        }
        if (ARRAY_GROW(&list->backup, list->n_backup) != 0) {
            return -ENOMEM;
        }
        list->backup[list->n_backup++] = page->backup[i];
        page->backup[i] = nullptr;
    }
    list->leader = page->leader;
    list->next = page->next > list->next ? page->next : 0;
    list->version = page->version;
    list->now_ms = page->now_ms;
    return 0;
}

static int fetch_page(const struct snapshot_client *client,
                      bool lists_schedules,
                      Gabion__ListSnapshotsReply *list,
                      struct errmsg *msg)
{
    struct leader_call call = call_of(client, list->leader, msg);
    Gabion__ListSnapshotsReply *page;
    int rc = CALL_LIST_SNAPSHOTS(to_leader(&call), &page, .after = list->next,
                                 .lists_schedules = lists_schedules);

    if (rc == 0) {
        rc = take_page(list, page);
    }
    snapshot_list_free(page);
    return rc;
}

static int list_after(const struct snapshot_client *client,
                      bool lists_schedules,
                      uint64_t after,
                      Gabion__ListSnapshotsReply **ret_list,
                      struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = malloc(sizeof *list);
    bool has_more = true;

    if (list == nullptr) {
        return -ENOMEM;
    }
    gabion__list_snapshots_reply__init(list);
    for (list->next = after; has_more; has_more = list->next != 0) {
        int rc = fetch_page(client, lists_schedules, list, msg);

        if (rc != 0) {
            snapshot_list_free(list);
            return rc;
        }
    }
    *ret_list = list;
    return 0;
}

int snapshot_client_list(const struct snapshot_client *client,
                         bool lists_schedules,
                         Gabion__ListSnapshotsReply **ret_list,
                         struct errmsg *msg)
{
    return list_after(client, lists_schedules, 0, ret_list, msg);
}

void snapshot_list_free(Gabion__ListSnapshotsReply *list)
{
    gabion__list_snapshots_reply__free_unpacked(list, nullptr);
}

const Gabion__Snapshot *snapshot_list_find(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory,
    const char *name)
{
    for (size_t i = 0; i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (strcmp(snapshot->name, name) == 0 &&
            snapshot_owner(snapshot) == directory) {
            return snapshot;
        }
    }
    return nullptr;
}

/* A change may take long, so an empty page identifies the leader first. */
static int send_change(const struct snapshot_client *client,
                       Gabion__ChangeSnapshotRequest *request,
                       Gabion__ChangeSnapshotReply **ret_reply,
                       struct errmsg *msg)
{
    struct leader_call call = call_of(client, 0, msg);

    for (int i = 0; i < ATTEMPTS; i++) {
        Gabion__ListSnapshotsReply *empty;
        int rc = list_after(client, false, INT64_MAX, &empty, msg);

        if (rc != 0) {
            return rc;
        }
        call.first_node = empty->leader;
        call.attempt_ms = ATTEMPT_MS;
        call.deadline_ms = clock_mono_ms() + ATTEMPT_MS;
        snapshot_list_free(empty);
        rc = call_change_snapshot(to_leader(&call), request, ret_reply);
        if (rc != -EHOSTUNREACH || clock_mono_ms() < call.deadline_ms) {
            return rc;
        }
    }
    errmsg_set(msg, "the leader of shard 0 has not replied in time: gabion "
                    "snapshot list shows whether the change was made");
    return -ETIMEDOUT;
}

int snapshot_client_change(const struct snapshot_client *client,
                           Gabion__ChangeSnapshotRequest *request,
                           Gabion__Snapshot **ret_snapshot,
                           struct errmsg *msg)
{
    Gabion__ChangeSnapshotReply *reply;
    int rc;

    if (request->action == GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE) {
        request->id = random_id();
    }
    rc = send_change(client, request, &reply, msg);
    if (rc != 0) {
        return rc;
    }
    if (ret_snapshot != nullptr && reply->snapshot == nullptr) {
        errmsg_set(msg, "the snapshot has been deleted");
        rc = -ENOENT;
    } else if (ret_snapshot != nullptr) {
        *ret_snapshot = reply->snapshot;
        reply->snapshot = nullptr;
    }
    gabion__change_snapshot_reply__free_unpacked(reply, nullptr);
    return rc;
}
