/* The Controller service: snapshots. */
#include <stdlib.h>
#include <string.h>

#include "common/log.h"

#include "csi/services.h"
#include "csi/store/claim.h"
#include "csi/store/ids.h"
#include "csi/store/parameters.h"
#include "csi/store/snapshots.h"

#define TOKEN_PREFIX "after-"

static Csi__Snapshot *describe(struct call *call,
                               const struct snapshot *snapshot)
{
    Csi__Snapshot *message = CALL_NEW(call, Snapshot, snapshot);

    message->snapshot_id = snapshot->id;
    message->source_volume_id = snapshot->volume;
    message->creation_time = CALL_NEW(call, Time, time);
    message->creation_time->seconds = snapshot->created_ms / 1000;
    message->creation_time->nanos =
        (int32_t)(snapshot->created_ms % 1000) * 1000000;
    message->ready_to_use = true;
    return message;
}

/* A name is locked whatever its volume. No volume's id begins with '@'. */
static int enter_and_lock(struct call *call, const char *name)
{
    int rc = call_enter(call);

    return rc != 0
               ? rc
               : call_lock(call, arena_printf(&call->arena, "@%.255s", name),
                           true);
}

static int parse_creation(struct call *call,
                          const Csi__CreateSnapshot *request,
                          char **ret_name)
{
    int rc = call_require(call, "source_volume_id", request->source_volume_id);

    for (size_t i = 0; rc == 0 && i < request->n_parameters; i++) {
        if (!parameters_is_foreign(request->parameters[i]->key)) {
            rc = CALL_FAIL(call, -EINVAL,
                           "unknown parameter '%.64s': snapshots have none",
                           request->parameters[i]->key);
        }
    }
    return rc != 0 ? rc : id_from_name(call, request->name, ret_name);
}

/* Errors: -ENOENT no volume has a snapshot `name`; -EEXIST only another has */
static int find_earlier(struct call *call,
                        const char *volume,
                        const char *name,
                        struct snapshot *ret_snapshot)
{
    struct snapshot *snapshots;
    size_t n;
    int rc = snapshots_list(call, &snapshots, &n);

    if (rc != 0) {
        return rc;
    }
    rc = -ENOENT;
    for (size_t i = 0; rc != 0 && i < n; i++) {
        if (strcmp(snapshots[i].name, name) == 0) {
            *ret_snapshot = snapshots[i];
            rc = strcmp(snapshots[i].volume, volume) == 0
                     ? 0
                     : CALL_FAIL(call, -EEXIST,
                                 "the snapshot %s exists, of the volume %s",
                                 name, snapshots[i].volume);
        }
    }
    return rc;
}

static int take(struct call *call,
                const char *volume,
                const char *name,
                struct snapshot *ret_snapshot)
{
    int rc = call_lock(call, volume, true);

    if (rc == 0) {
        rc = claim_open_volume(call, volume);
    }
    if (rc < 0) {
        return rc;
    }
    if (strlen(volume) + 1 + strlen(name) > ID_LENGTH_MAX) {
        return CALL_FAIL(call, -EINVAL,
                         "the id %s@%s would have more than %d bytes", volume,
                         name, ID_LENGTH_MAX);
    }
    rc = snapshots_take(call, volume, name, ret_snapshot);
    if (rc == 0) {
        log_info("created a snapshot id=%s", ret_snapshot->id);
    }
    return rc;
}

int controller_create_snapshot(struct call *call, const void *in, void *out)
{
    const Csi__CreateSnapshot *request = in;
    struct snapshot snapshot = { 0 };
    char *name = nullptr;
    int rc = parse_creation(call, request, &name);

    if (rc == 0) {
        rc = enter_and_lock(call, name);
    }
    if (rc != 0) {
        return rc;
    }
    rc = find_earlier(call, request->source_volume_id, name, &snapshot);
    if (rc == -ENOENT) {
        rc = take(call, request->source_volume_id, name, &snapshot);
    }
    if (rc == 0) {
        ((Csi__SnapshotEntry *)out)->snapshot = describe(call, &snapshot);
    }
    return rc;
}

int controller_delete_snapshot(struct call *call, const void *in, void *)
{
    const char *id = ((const Csi__Reference *)in)->id;
    const char *at = strrchr(id, '@');
    int rc = call_require(call, "snapshot_id", id);

    if (rc != 0 || at == nullptr) {
        return rc;
    }
    rc = enter_and_lock(call, at + 1);
    return rc != 0 ? rc : snapshots_delete(call, id);
}

/* A token has the number of the last snapshot of its page, so that deletions
 * between two pages hide no other snapshot. */
static int parse_token(struct call *call, const char *token, int64_t *ret_after)
{
    size_t n = strlen(TOKEN_PREFIX);
    char *end = nullptr;

    *ret_after = -1;
    if (strncmp(token, TOKEN_PREFIX, n) == 0) {
        *ret_after = strtoll(token + n, &end, 10);
    }
    if (token[0] != '\0' &&
        (end == nullptr || end == token + n || *end != '\0')) {
        return CALL_FAIL(call, -EAGAIN, "invalid starting_token '%.64s'",
                         token);
    }
    return 0;
}

static bool is_listed(const struct snapshot *snapshot,
                      const Csi__ListSnapshots *request)
{
    return strlen(snapshot->id) <= ID_LENGTH_MAX &&
           strncmp(snapshot->name, SNAPSHOT_FOR_CLONE,
                   strlen(SNAPSHOT_FOR_CLONE)) != 0 &&
           (request->snapshot_id[0] == '\0' ||
            strcmp(request->snapshot_id, snapshot->id) == 0) &&
           (request->source_volume_id[0] == '\0' ||
            strcmp(request->source_volume_id, snapshot->volume) == 0);
}

int controller_list_snapshots(struct call *call, const void *in, void *out)
{
    const Csi__ListSnapshots *request = in;
    Csi__SnapshotList *reply = out;
    struct snapshot *snapshots = nullptr;
    int64_t after = 0;
    size_t n = 0;
    int rc = request->max_entries < 0
                 ? CALL_FAIL(call, -EINVAL, "max_entries is negative")
                 : parse_token(call, request->starting_token, &after);

    if (rc == 0) {
        rc = call_enter(call);
    }
    if (rc == 0) {
        rc = snapshots_list(call, &snapshots, &n);
    }
    reply->entries = arena_array(&call->arena, n + 1, sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        Csi__SnapshotEntry *entry;

        if (snapshots[i].number <= after ||
            !is_listed(&snapshots[i], request)) {
            continue;
        }
        if (request->max_entries > 0 &&
            reply->n_entries == (size_t)request->max_entries) {
            reply->next_token = arena_printf(&call->arena, TOKEN_PREFIX "%lld",
                                             (long long)after);
            break;
        }
        entry = CALL_NEW(call, SnapshotEntry, snapshot_entry);
        entry->snapshot = describe(call, &snapshots[i]);
        reply->entries[reply->n_entries++] = entry;
        after = snapshots[i].number;
    }
    return rc;
}
