#include "cluster/snapshot/snapshot_client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cluster/calls/leader_call.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/feature.h"
#include "proto/services.pb-c.h"

#define LEADER_MS 8000

/* After this time a change is repeated, at whichever node leads by then. */
#define ATTEMPT_MS 15000
#define ATTEMPTS   6

/* Complete the call and run it. On success the reply reports no error. */
static int run(const struct snapshot_client *client,
               struct leader_call *call,
               ProtobufCMessage **ret_reply,
               struct errmsg *msg)
{
    const char *detail;
    int rc;

    call->rpc = client->rpc;
    call->map = client->map;
    call->should_abort = client->should_abort;
    call->context = client->context;
    call->deadline_ms =
        clock_mono_ms() + (call->attempt_ms != 0     ? call->attempt_ms
                           : client->timeout_ms != 0 ? client->timeout_ms
                                                     : LEADER_MS);
    rc = leader_call_run(call, ret_reply);
    if (rc != 0) {
        errmsg_set(msg, "%s",
                   rc == -EHOSTUNREACH
                       ? "shard 0 has no leader: a quorum of its replicas must "
                         "be up, see gabion status"
                   : rc == -EACCES ? "the cluster refuses this identity: only "
                                     "administrators may manage snapshots"
                                   : err_text(rc));
        return rc;
    }
    rc = -leader_call_error(*ret_reply, &detail);
    if (rc != 0) {
        errmsg_set(msg, "%s", *detail != '\0' ? detail : err_text(rc));
        protobuf_c_message_free_unpacked(*ret_reply, NULL);
    }
    return rc;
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
        page->snapshot[i] = NULL;
    }
    for (size_t i = 0; i < page->n_schedule; i++) {
        if (ARRAY_GROW(&list->schedule, list->n_schedule) != 0) {
            return -ENOMEM;
        }
        list->schedule[list->n_schedule++] = page->schedule[i];
        page->schedule[i] = NULL;
    }
    for (size_t i = 0; i < page->n_backup; i++) {
        if (page->backup[i]->stored == NULL ||
            page->backup[i]->verified == NULL) {
            return -EIO;
        }
        if (ARRAY_GROW(&list->backup, list->n_backup) != 0) {
            return -ENOMEM;
        }
        list->backup[list->n_backup++] = page->backup[i];
        page->backup[i] = NULL;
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
    Gabion__ListSnapshotsRequest request = GABION__LIST_SNAPSHOTS_REQUEST__INIT;
    struct leader_call call = { RPC_CALL(rpc_meta_list_snapshots, &request),
                                .first_node = list->leader };
    ProtobufCMessage *page = NULL;
    int rc;

    request.cluster = client->map->id;
    request.after = list->next;
    request.lists_schedules = lists_schedules;
    rc = run(client, &call, &page, msg);
    if (rc == 0) {
        rc = take_page(list, (Gabion__ListSnapshotsReply *)page);
        protobuf_c_message_free_unpacked(page, NULL);
    }
    return rc;
}

static int list_after(const struct snapshot_client *client,
                      bool lists_schedules,
                      uint64_t after,
                      Gabion__ListSnapshotsReply **ret_list,
                      struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = malloc(sizeof *list);
    bool has_more = client->map->feature_level >= FEATURE_LEVEL_HISTORY;

    if (list == NULL) {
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
    gabion__list_snapshots_reply__free_unpacked(list, NULL);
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
    return NULL;
}

uint64_t snapshot_new_id(void)
{
    uint64_t id = 0;

    while (getrandom(&id, sizeof id, 0) != sizeof id || id == 0) {
    }
    return id;
}

/* A change may take long, so an empty page identifies the leader first. */
static int send_change(const struct snapshot_client *client,
                       const Gabion__ChangeSnapshotRequest *request,
                       ProtobufCMessage **ret_reply,
                       struct errmsg *msg)
{
    struct leader_call call = { RPC_CALL(rpc_meta_change_snapshot, request),
                                .attempt_ms = ATTEMPT_MS };

    for (int i = 0; i < ATTEMPTS; i++) {
        Gabion__ListSnapshotsReply *empty;
        int rc = list_after(client, false, INT64_MAX, &empty, msg);

        if (rc != 0) {
            return rc;
        }
        call.first_node = empty->leader;
        snapshot_list_free(empty);
        rc = run(client, &call, ret_reply, msg);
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
    ProtobufCMessage *message = NULL;
    Gabion__ChangeSnapshotReply *reply;
    int rc;

    if (client->map->feature_level < FEATURE_LEVEL_HISTORY) {
        errmsg_set(msg,
                   "snapshots need feature level %u: upgrade all nodes, see "
                   "gabion status",
                   FEATURE_LEVEL_HISTORY);
        return -EOPNOTSUPP;
    }
    request->cluster = client->map->id;
    if (request->action == GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE) {
        request->id = snapshot_new_id();
    }
    rc = send_change(client, request, &message, msg);
    if (rc != 0) {
        return rc;
    }
    reply = (Gabion__ChangeSnapshotReply *)message;
    if (ret_snapshot != NULL && reply->snapshot == NULL) {
        errmsg_set(msg, "the snapshot has been deleted");
        rc = -ENOENT;
    } else if (ret_snapshot != NULL) {
        *ret_snapshot = reply->snapshot;
        reply->snapshot = NULL;
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return rc;
}
