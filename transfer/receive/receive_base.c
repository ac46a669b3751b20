/* Compares the live directory with the base of a stream, and rolls it back.
 * Both take a temporary snapshot, which includes what mounts have deferred. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "proto/snapshot/snapshot_rules.h"

#include "transfer/apply/apply.h"
#include "transfer/receive/receive_impl.h"

#define TEMPORARY_NAME "receive-in-progress"

static int change(const struct receiver *receiver,
                  Gabion__ChangeSnapshotRequest *request,
                  Gabion__Snapshot **ret_snapshot)
{
    struct errmsg why;
    int rc = snapshot_client_change(receiver->config->cluster, request,
                                    ret_snapshot, &why);

    if (rc != 0 && receiver->msg->text[0] == '\0') {
        errmsg_set(receiver->msg, "cannot %s the snapshot %s@%s: %s",
                   request->directory != 0 ? "take" : "delete",
                   receiver->config->path, request->name, why.text);
    }
    return rc;
}

int receive_create_snapshot(const struct receiver *receiver,
                            Gabion__ChangeSnapshotRequest *request,
                            Gabion__Snapshot **ret_snapshot)
{
    char path[PATH_MAX];
    int rc;

    (void)snprintf(path, sizeof path, "%s", receiver->config->path);
    request->action = GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE;
    request->directory = receiver->config->root;
    request->path = path;
    rc = change(receiver, request, ret_snapshot);
    request->path = NULL;
    return rc;
}

static int delete_snapshot(const struct receiver *receiver,
                           const Gabion__Snapshot *snapshot)
{
    Gabion__ChangeSnapshotRequest request;

    gabion__change_snapshot_request__init(&request);
    request.action = GABION__SNAPSHOT_ACTION__SNAPSHOT_DELETE;
    request.id = snapshot->id;
    request.name = snapshot->name;
    return change(receiver, &request, NULL);
}

/* The name has a random end: the request of a killed receiver may yet arrive.
 */
int receive_clean_up(const struct receiver *receiver)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < receiver->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = receiver->list->snapshot[i];

        if (snapshot->directory == receiver->config->root &&
            snapshot->origin == 0 &&
            strncmp(snapshot->name, TEMPORARY_NAME, strlen(TEMPORARY_NAME)) ==
                0) {
            rc = delete_snapshot(receiver, snapshot);
        }
    }
    return rc;
}

int receive_keep_state(const struct receiver *receiver)
{
    int64_t time_ms = receiver->list->now_ms;
    Gabion__ChangeSnapshotRequest request;
    struct snapshot_text name;
    int rc;

    do {
        name = snapshot_time_name("before-receive", time_ms);
        time_ms += 1000;
    } while (snapshot_list_find(receiver->list, receiver->config->root, NULL,
                                name.text) != NULL);
    gabion__change_snapshot_request__init(&request);
    request.name = name.text;
    rc = receive_create_snapshot(receiver, &request, NULL);
    if (rc == 0) {
        (void)snprintf(receiver->totals->previous,
                       sizeof receiver->totals->previous, "%s", name.text);
    }
    return rc;
}

/* Find the way from the present state to the base. The caller closes the zeroed
 * `diff`. Applying it reads only the base. */
static int diff_to_base(const struct receiver *receiver, struct diff *diff)
{
    const struct receive_config *config = receiver->config;
    struct diff_root roots[DIFF_SIDES] = { 0 };
    Gabion__ChangeSnapshotRequest request;
    Gabion__Snapshot *now;
    char name[48];
    int delete_rc;
    int rc;

    (void)snprintf(name, sizeof name, TEMPORARY_NAME "-%08" PRIx32,
                   (uint32_t)snapshot_new_id());
    gabion__change_snapshot_request__init(&request);
    request.name = name;
    rc = receive_create_snapshot(receiver, &request, &now);
    if (rc != 0) {
        return rc;
    }
    roots[DIFF_SOURCE] =
        (struct diff_root){ now->number, config->root, S_IFDIR };
    if (receiver->base != NULL) {
        roots[DIFF_GOAL] =
            (struct diff_root){ receiver->base->number, config->root, S_IFDIR };
    }
    rc = diff_init(diff, config->client->meta, roots, config->progress);
    delete_rc = delete_snapshot(receiver, now);
    gabion__snapshot__free_unpacked(now, NULL);
    return rc != 0 ? rc : delete_rc;
}

int receive_compare(const struct receiver *receiver, bool *ret_differs)
{
    const struct receive_config *config = receiver->config;
    Gabion__Attr root = GABION__ATTR__INIT;
    struct diff diff = { 0 };
    int rc = receiver->base != NULL ? diff_to_base(receiver, &diff)
                                    : meta_client_get_attr(config->client->meta,
                                                           config->root, &root);

    *ret_differs =
        root.size > 0 || diff.inodes.n_entries >
                             (diff_find(&diff, config->root) != NULL ? 1u : 0u);
    diff_close(&diff);
    return rc;
}

int receive_apply_diff(const struct receiver *receiver,
                       struct diff *diff,
                       const struct stream_plan *plan)
{
    char temporary[40];
    const struct apply_config config = { .client = receiver->config->client,
                                         .diff = diff,
                                         .root = receiver->config->root,
                                         .temporary = temporary,
                                         .path = receiver->config->path,
                                         .msg = receiver->msg,
                                         .progress = receiver->config->progress,
                                         .keeps_token = true,
                                         .plan = plan };
    struct apply_totals unused;

    (void)snprintf(temporary, sizeof temporary, ".gabion-receive-%016" PRIx64,
                   snapshot_new_id());
    return apply_diff(&config, &unused);
}

int receive_roll_back(const struct receiver *receiver)
{
    struct diff diff = { 0 };
    int rc = diff_to_base(receiver, &diff);

    if (rc == 0) {
        rc = receive_apply_diff(receiver, &diff, NULL);
    }
    diff_close(&diff);
    return rc;
}
