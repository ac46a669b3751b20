/* Compares the live directory with the base of a stream, and rolls it back.
 * Both take a temporary snapshot, which includes what mounts have deferred. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/temporary_name.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/random.h"

#include "transfer/apply/apply.h"
#include "transfer/carry/carry_locks.h"
#include "transfer/receive/receive_impl.h"
#include "transfer/send/send.h"

#define TEMPORARY_NAME "receive-in-progress"
#define KEPT_NAME      "before-receive"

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
    request->is_undo = request->origin == 0;
    rc = change(receiver, request, ret_snapshot);
    request->path = nullptr;
    return rc;
}

static int delete_snapshot(const struct receiver *receiver,
                           const Gabion__Snapshot *snapshot)
{
    return change(
        receiver,
        &CHANGE_SNAPSHOT_REQUEST(.action =
                                     GABION__SNAPSHOT_ACTION__SNAPSHOT_DELETE,
                                 .id = snapshot->id, .name = snapshot->name),
        nullptr);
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

static int keep_state(const struct receiver *receiver)
{
    int64_t time_ms = receiver->list->now_ms;
    struct snapshot_text name;
    int rc;

    do {
        name = snapshot_time_name(KEPT_NAME, time_ms);
        time_ms += 1000;
    } while (snapshot_list_find(receiver->list, receiver->config->root,
                                name.text) != nullptr);
    rc = receive_create_snapshot(
        receiver, &CHANGE_SNAPSHOT_REQUEST(.name = name.text), nullptr);
    if (rc == 0) {
        (void)snprintf(receiver->totals->previous,
                       sizeof receiver->totals->previous, "%s", name.text);
    }
    return rc;
}

/* The caller closes the zeroed `diff`. */
static int diff_to_base(const struct receiver *receiver,
                        const Gabion__Snapshot *present,
                        struct diff *diff)
{
    const struct receive_config *config = receiver->config;
    struct diff_root roots[DIFF_SIDES] = {
        [DIFF_SOURCE] = { present->number, config->root, S_IFDIR },
    };

    if (receiver->base != nullptr) {
        roots[DIFF_GOAL] =
            (struct diff_root){ receiver->base->number, config->root, S_IFDIR };
    }
    return diff_init(diff, bulk_meta(config->client), roots, config->progress);
}

/* The way from the live directory to the base. Zeroed at first. */
struct comparison {
    Gabion__Snapshot *present; /* owned; temporary */
    struct diff diff;
};

static int begin_comparison(const struct receiver *receiver,
                            struct comparison *comparison)
{
    char name[48];
    int rc;

    (void)snprintf(name, sizeof name, TEMPORARY_NAME "-%08" PRIx32,
                   (uint32_t)random_id());
    rc = receive_create_snapshot(
        receiver, &CHANGE_SNAPSHOT_REQUEST(.name = name), &comparison->present);
    return rc != 0
               ? rc
               : diff_to_base(receiver, comparison->present, &comparison->diff);
}

/* Returns `rc` if that is an error. */
static int end_comparison(const struct receiver *receiver,
                          struct comparison *comparison,
                          int rc)
{
    int delete_rc = comparison->present != nullptr
                        ? delete_snapshot(receiver, comparison->present)
                        : 0;

    gabion__snapshot__free_unpacked(comparison->present, nullptr);
    diff_close(&comparison->diff);
    return rc != 0 ? rc : delete_rc;
}

static int compare_with_nothing(struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    Gabion__Attr root;
    int rc = bulk_get_attr(bulk_meta(config->client), config->root, &root);

    if (rc == 0 && root.size > 0) {
        receiver->foreign = strdup(config->path);
        rc = receiver->foreign != nullptr ? 0 : -ENOMEM;
    }
    return rc;
}

/* The snapshot of receive_config.find_fallback, unless that is the base. */
static const Gabion__Snapshot *find_fallback(const struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    const Gabion__Snapshot *fallback =
        config->find_fallback != nullptr
            ? config->find_fallback(receiver->list, config->root)
            : nullptr;

    return fallback != receiver->base ? fallback : nullptr;
}

/* The snapshot with the state from before the transfer, or NULL. */
static const Gabion__Snapshot *find_kept(const struct receiver *receiver,
                                         const Gabion__ListSnapshotsReply *list,
                                         const Gabion__Snapshot *present)
{
    for (size_t i = list->n_snapshot; i-- > 0;) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (snapshot->directory != receiver->config->root ||
            snapshot->number >= present->number) {
            continue;
        }
        if (snapshot->origin != 0) {
            break;
        }
        if (strncmp(snapshot->name, KEPT_NAME, strlen(KEPT_NAME)) == 0) {
            return snapshot;
        }
    }
    return find_fallback(receiver);
}

/* Clear `foreign` if the unfinished transfer has kept those changes already.
 * They remain after an interrupted rollback, and where files are locked. */
static int excuse_kept(struct receiver *receiver,
                       const Gabion__Snapshot *present)
{
    const struct stream_token *token = &receiver->totals->token;
    struct receiver since = *receiver;
    struct diff diff = { 0 };
    int rc;

    if (receiver->foreign == nullptr || token->origin == 0) {
        return 0;
    }
    rc = snapshot_client_list(receiver->config->cluster, false, &since.list,
                              receiver->msg);
    if (rc != 0) {
        return rc;
    }
    receiver->msg->text[0] = '\0';
    since.base = find_kept(receiver, since.list, present);
    if (since.base != nullptr &&
        (rc = diff_to_base(&since, present, &diff)) == 0) {
        free(receiver->foreign);
        receiver->foreign = nullptr;
        rc = receive_audit(receiver, &diff, token->base_origin, nullptr);
    }
    snapshot_list_free(since.list);
    diff_close(&diff);
    return rc;
}

int receive_compare(struct receiver *receiver, uint64_t base_origin)
{
    struct comparison comparison = { 0 };
    int rc;

    if (receiver->base == nullptr && receiver->totals->token.origin == 0) {
        rc = compare_with_nothing(receiver);
        /* The tally needs the locked files that a forced transfer leaves. */
        if (rc != 0 || receiver->foreign == nullptr || receiver->writer == 0 ||
            !receiver->config->is_forced) {
            return rc;
        }
    }
    rc = begin_comparison(receiver, &comparison);
    if (rc == 0) {
        rc = receive_audit(receiver, &comparison.diff, base_origin, nullptr);
    }
    if (rc == 0) {
        rc = excuse_kept(receiver, comparison.present);
    }
    if (rc == 0) {
        rc = receive_tally_check(receiver, &comparison.diff);
    }
    if (rc == 0) {
        rc = receive_tally_survey(receiver, comparison.present,
                                  &comparison.diff);
    }
    return end_comparison(receiver, &comparison, rc);
}

int receive_find_change(const struct receive_config *config,
                        const Gabion__Snapshot *snapshot,
                        char **ret_path,
                        struct errmsg *msg)
{
    struct receive_totals totals = { 0 };
    struct receiver receiver = {
        .config = config, .totals = &totals, .msg = msg, .base = snapshot
    };
    int rc = receive_load(&receiver);

    if (rc == 0) {
        rc = receive_compare(&receiver, send_origin(snapshot, config->root));
    }
    snapshot_list_free(receiver.list);
    *ret_path = receiver.foreign;
    return rc;
}

int receive_keep_state(const struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    const Gabion__Snapshot *fallback = find_fallback(receiver);
    char *changed = nullptr;
    int rc;

    if (fallback == nullptr) {
        return keep_state(receiver);
    }
    rc = receive_find_change(config, fallback, &changed, receiver->msg);
    if (rc == 0 && changed != nullptr) {
        rc = keep_state(receiver);
    }
    free(changed);
    return rc;
}

/* Leftovers are neither in the plan nor stamped. */
int receive_confirm(struct receiver *receiver, const Gabion__Snapshot *snapshot)
{
    struct diff diff = { 0 };
    bool has_locks = false;
    int rc = diff_to_base(receiver, snapshot, &diff);

    if (rc == 0) {
        rc = receive_has_locks(receiver, &has_locks);
    }
    free(receiver->foreign);
    receiver->foreign = nullptr;
    if (rc == 0) {
        rc = receive_audit(receiver, &diff, receiver->totals->token.base_origin,
                           has_locks ? nullptr : receiver->feed.plan);
    }
    if (rc == 0 && has_locks) {
        rc = excuse_kept(receiver, snapshot);
    }
    rc = rc != 0 ? rc : receive_tally_check(receiver, &diff);
    diff_close(&diff);
    if (rc == 0 && receiver->foreign != nullptr) {
        errmsg_set(receiver->msg,
                   "another client has changed %s during the transfer: stop "
                   "it, and repeat the transfer with --force",
                   receiver->foreign);
        rc = -ENOTEMPTY;
    }
    if (rc != 0) {
        (void)delete_snapshot(receiver, snapshot);
    }
    return rc;
}

int receive_apply_diff(const struct receiver *receiver,
                       struct diff *diff,
                       const struct stream_plan *plan)
{
    char temporary[40];
    struct apply_config config = { .client = receiver->config->client,
                                   .diff = diff,
                                   .operation = PROPERTY_AT_SEND,
                                   .root = receiver->config->root,
                                   .temporary = temporary,
                                   .path = receiver->config->path,
                                   .msg = receiver->msg,
                                   .progress = receiver->config->progress,
                                   .problems = receiver->config->problems,
                                   .keeps_token = true,
                                   .plan = plan };
    struct apply_totals totals = { 0 };
    int rc = receive_has_locks(receiver, &config.has_leftovers);

    config.has_leftovers |= receiver->totals->n_leftovers > 0;
    config.is_refilled = plan == nullptr && receiver->feed.plan != nullptr;
    (void)snprintf(temporary, sizeof temporary,
                   TEMPORARY_OF_RECEIVE "%016" PRIx64, random_id());
    if (rc == 0) {
        rc = receive_make_way(receiver, diff, plan);
    }
    if (rc == 0) {
        rc = apply_diff(&config, &totals);
    }
    receiver->totals->n_leftovers += totals.n_leftovers;
    return rc == 0 && plan != nullptr ? receive_store_leftovers(receiver) : rc;
}

int receive_yield_locks(const struct receiver *receiver)
{
    struct comparison comparison = { 0 };
    bool has_locks = false;
    int rc = receive_has_locks(receiver, &has_locks);

    assert(receiver->base != nullptr);
    if (has_locks && (rc = begin_comparison(receiver, &comparison)) == 0) {
        const struct carry_yield yield = {
            .root = receiver->config->root,
            .snapshot = receiver->base->number,
            .present = comparison.present->number,
            .now_ms = receiver->list->now_ms,
            .numbers_locks = receiver->base->numbers_locks,
        };

        rc = carry_locks_yield(receiver->config->client, &yield);
    }
    return end_comparison(receiver, &comparison, rc);
}

int receive_roll_back(const struct receiver *receiver)
{
    struct comparison comparison = { 0 };
    int rc = begin_comparison(receiver, &comparison);

    if (rc == 0) {
        rc = receive_keep_volumes(receiver, &comparison.diff);
    }
    if (rc == 0) {
        rc = receive_apply_diff(receiver, &comparison.diff, nullptr);
    }
    return end_comparison(receiver, &comparison, rc);
}
