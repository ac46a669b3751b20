/* The commands that create, delete, hold and lock one snapshot. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/admin/snapshot_consent.h"
#include "cli/admin/snapshot_options.h"
#include "cli/admin/tree_path.h"
#include "cli/argument_values.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"
#include "common/text/size_text.h"
#include "ctl/tree/snapshot.h"
#include "proto/stubs.pb-c.h"

/* One command. Release it with finish(). */
struct edit {
    const struct tree_call *call; /* borrowed */
    struct snapshot_client client;
    Gabion__ChangeSnapshotRequest request;
    char name[NAME_MAX + 1]; /* of the request */
    struct tree_path directory;
    Gabion__ListSnapshotsReply *list; /* owned */
    const Gabion__Snapshot *found;    /* in `list` */
    Gabion__Snapshot *result;         /* owned */
};

static void begin(struct edit *edit,
                  const struct tree_call *call,
                  Gabion__SnapshotAction action)
{
    *edit = (struct edit){ .call = call,
                           .client = { .rpc = call->rpc, .map = call->map } };
    edit->request =
        CHANGE_SNAPSHOT_REQUEST(.action = action, .name = edit->name);
}

static int finish(struct edit *edit, int rc)
{
    snapshot_list_free(edit->list);
    gabion__snapshot__free_unpacked(edit->result, nullptr);
    return rc;
}

/* Take the second operand, if there is one. */
static int take_name(struct edit *edit, const char *what, struct errmsg *msg)
{
    const char *name = edit->call->operands[1];

    if (name == nullptr) {
        return 0;
    }
    (void)snprintf(edit->name, sizeof edit->name, "%s", name);
    return snapshot_check_name(what, name, msg);
}

/* Check that it is of the directory, or of a removed one with that path. One
 * whose directory was only renamed must not be deleted under its old path.
 * Errors: -ESRCH it is not; those of tree_path_of() */
static int check_owner(const struct edit *edit,
                       const Gabion__Snapshot *snapshot,
                       struct errmsg *msg)
{
    uint64_t owner = snapshot_owner(snapshot);
    struct errmsg why = { "" };
    char current[PATH_MAX];
    int rc = 0;

    if (owner == edit->directory.ino) {
        return 0;
    }
    if (strcmp(snapshot->path, edit->directory.path) == 0) {
        rc = tree_path_of(edit->call->rpc, edit->call->map, owner, nullptr,
                          current, &why);
    }
    if (rc == 0 || rc == -ENAMETOOLONG) {
        return -ESRCH;
    }
    if (rc == -ENOENT) {
        return 0;
    }
    errmsg_set(msg, "%s", why.text);
    return rc;
}

/* A rename can give a directory the path of a removed one, and both may have a
 * snapshot `name`. Then the user chooses. */
static int choose(struct edit *edit, const char *name, struct errmsg *msg)
{
    const char *text = tree_call_option(edit->call, "number");
    uint64_t number = 0;

    if (text != nullptr &&
        config_parse_uint(text, 1, INT64_MAX, &number) != 0) {
        errmsg_set(msg, "invalid --number '%s': expected a positive number",
                   text);
        return -EINVAL;
    }
    for (size_t i = 0; i < edit->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = edit->list->snapshot[i];
        int rc = (number == 0 || snapshot->number == number) &&
                         strcmp(snapshot->name, name) == 0
                     ? check_owner(edit, snapshot, msg)
                     : -ESRCH;

        if (rc == -ESRCH) {
            continue;
        }
        if (rc != 0) {
            return rc;
        }
        if (edit->found != nullptr) {
            errmsg_set(msg,
                       "several directories have had this path and such a "
                       "snapshot: add --number %" PRIu64 " for that of %s, or "
                       "--number %" PRIu64 " for that of %s",
                       edit->found->number,
                       snapshot_time_text(edit->found->created_ms).text,
                       snapshot->number,
                       snapshot_time_text(snapshot->created_ms).text);
            return -ENOTUNIQ;
        }
        edit->found = snapshot;
    }
    if (edit->found == nullptr) {
        errmsg_set(
            msg, "snapshot '%s' of %s does not exist: see gabion snapshot list",
            name, edit->directory.path);
        return -ENOENT;
    }
    edit->request.id = edit->found->id;
    return 0;
}

/* Find the snapshot that the first operand names. */
static int find(struct edit *edit, struct errmsg *msg)
{
    const char *operand = edit->call->operands[0];
    const char *at = strrchr(operand, '@');
    char path[PATH_MAX];
    int rc;

    if (at == nullptr || at == operand || at - operand >= PATH_MAX) {
        errmsg_set(msg, "invalid snapshot '%s': expected DIR@NAME", operand);
        return -EINVAL;
    }
    (void)snprintf(path, sizeof path, "%.*s", (int)(at - operand), operand);
    rc = snapshot_client_list(&edit->client, false, &edit->list, msg);
    if (rc == 0) {
        rc = tree_path_find(edit->call->rpc, edit->call->map, path,
                            &edit->directory, msg);
    }
    if (rc != 0 && rc != -ENOTDIR) { /* a file may have replaced an ancestor */
        return rc;
    }
    return choose(edit, at + 1, msg);
}

/* Send the request, and print its result after `verb`. */
static int send_and_print(struct edit *edit,
                          const char *verb,
                          struct errmsg *msg)
{
    FILE *file = edit->call->file;
    int rc = snapshot_client_change(&edit->client, &edit->request,
                                    &edit->result, msg);

    if (rc == 0 && edit->call->json) {
        json_print(snapshot_json(edit->result, edit->directory.path, nullptr),
                   file);
    } else if (rc == 0) {
        (void)fprintf(file, "%s ", verb);
        snapshot_print_name(edit->result, edit->directory.path, file);
        if (edit->request.lock_s != 0 || edit->request.until_ms != 0) {
            (void)fprintf(
                file, ": it cannot be deleted before %s",
                snapshot_time_text(edit->result->locked_until_ms).text);
        }
        (void)fputc('\n', file);
    }
    return rc;
}

/* The cluster itself only compares the names of one inode's snapshots. */
static int check_unused(struct edit *edit, struct errmsg *msg)
{
    int rc = snapshot_client_list(&edit->client, false, &edit->list, msg);

    for (size_t i = 0; rc == 0 && i < edit->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = edit->list->snapshot[i];

        if (snapshot_owner(snapshot) == edit->directory.ino ||
            strcmp(snapshot->name, edit->name) != 0) {
            continue;
        }
        rc = check_owner(edit, snapshot, msg);
        if (rc == -ESRCH) {
            rc = 0;
        } else if (rc == 0) {
            errmsg_set(msg,
                       "snapshot '%s' of %s already exists, from before the "
                       "directory was removed",
                       edit->name, edit->directory.path);
            rc = -EEXIST;
        }
    }
    return rc;
}

int snapshot_run_create(const struct tree_call *call, struct errmsg *msg)
{
    struct edit edit;
    int rc;

    begin(&edit, call, GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE);
    rc = take_name(&edit, "snapshot", msg);
    if (rc == 0) {
        rc = snapshot_option_seconds(call, "lock", SNAPSHOT_LOCK_S_MAX,
                                     &edit.request.lock_s, msg);
    }
    if (rc == 0) {
        rc = tree_path_resolve(call->rpc, call->map, call->operands[0],
                               &edit.directory, msg);
    }
    if (rc == 0 && edit.name[0] != '\0') {
        rc = check_unused(&edit, msg);
    }
    /* A note from each run of a cron job would only be noise. */
    if (rc == 0 && (edit.request.lock_s != 0 || isatty(STDERR_FILENO) == 1)) {
        rc = snapshot_confirm_scope(call, edit.directory.ino,
                                    edit.request.lock_s != 0, msg);
    }
    if (rc == 0) {
        edit.request.directory = edit.directory.ino;
        edit.request.path = edit.directory.path;
        rc = send_and_print(&edit, "created", msg);
    }
    if (rc == 0 && edit.result->n_late_session > 0) {
        (void)fputs(
            "gabion: warning: a mount did not reply, so the snapshot may lack "
            "changes that it had not synced: see gabion mounts\n",
            stderr);
    }
    return finish(&edit, rc);
}

static void print_deleted(const struct edit *edit,
                          const struct snapshot_space *space)
{
    FILE *file = edit->call->file;

    if (edit->call->json) {
        json_t *object =
            snapshot_json(edit->found, edit->directory.path, space);

        json_put(&object, "deleted", json_boolean(space == nullptr));
        json_print(object, file);
        return;
    }
    (void)fputs(space != nullptr ? "deleting " : "deleted ", file);
    snapshot_print_name(edit->found, edit->directory.path, file);
    if (space != nullptr) {
        (void)fprintf(file, " would free %s, or %s with parity",
                      size_text(space->size).text,
                      size_text(space->raw_size).text);
    }
    (void)fputc('\n', file);
}

static int predict(const struct edit *edit, struct errmsg *msg)
{
    struct shard_calls calls;
    int rc = snapshot_space_read(edit->call, &calls, msg);

    if (rc == 0) {
        struct snapshot_space space =
            snapshot_space_sum(&calls, edit->found->number);

        print_deleted(edit, &space);
    }
    shard_calls_close(&calls);
    return rc;
}

int snapshot_run_delete(const struct tree_call *call, struct errmsg *msg)
{
    bool is_dry = tree_call_option(call, "dry-run") != nullptr;
    struct edit edit;
    int rc;

    begin(&edit, call,
          is_dry ? GABION__SNAPSHOT_ACTION__SNAPSHOT_CHECK_DELETE
                 : GABION__SNAPSHOT_ACTION__SNAPSHOT_DELETE);
    rc = find(&edit, msg);
    if (rc == 0) {
        rc = snapshot_client_change(&edit.client, &edit.request, nullptr, msg);
    }
    if (rc == 0 && is_dry) {
        rc = predict(&edit, msg);
    } else if (rc == 0) {
        print_deleted(&edit, nullptr);
    }
    return finish(&edit, rc);
}

static int check_hold(const struct edit *edit, struct errmsg *msg)
{
    for (size_t i = 0; i < edit->found->n_hold; i++) {
        if (strcmp(edit->found->hold[i], edit->name) == 0) {
            return 0;
        }
    }
    errmsg_set(msg, "snapshot '%s' has no hold '%s': see gabion snapshot list",
               edit->found->name, edit->name);
    return -ENOENT;
}

static int set_hold(const struct tree_call *call,
                    bool holds,
                    struct errmsg *msg)
{
    struct edit edit;
    int rc;

    begin(&edit, call,
          holds ? GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD
                : GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE);
    rc = take_name(&edit, "hold", msg);
    if (rc == 0) {
        rc = find(&edit, msg);
    }
    if (rc == 0 && !holds) {
        rc = check_hold(&edit, msg);
    }
    if (rc == 0) {
        rc = send_and_print(&edit, holds ? "held" : "released", msg);
    }
    if (rc == 0 && holds) {
        rc = snapshot_confirm_scope(call, edit.found->directory, false, msg);
    }
    return finish(&edit, rc);
}

int snapshot_run_hold(const struct tree_call *call, struct errmsg *msg)
{
    return set_hold(call, true, msg);
}

int snapshot_run_release(const struct tree_call *call, struct errmsg *msg)
{
    return set_hold(call, false, msg);
}

static int parse_date(const char *text, int64_t *ret_ms, struct errmsg *msg)
{
    int64_t time_s;

    if (argument_is_date(text, &time_s)) {
        *ret_ms = time_s * 1000;
        return 0;
    }
    errmsg_set(msg,
               "invalid --until '%s': expected a date such as 2031-12-31 or "
               "2031-12-31T18:00:00",
               text);
    return -EINVAL;
}

int snapshot_run_lock(const struct tree_call *call, struct errmsg *msg)
{
    const char *until = tree_call_option(call, "until");
    struct edit edit;
    int rc;

    if ((until == nullptr) == (tree_call_option(call, "for") == nullptr)) {
        errmsg_set(msg, "a lock needs either --for TIME or --until DATE");
        return -EINVAL;
    }
    begin(&edit, call, GABION__SNAPSHOT_ACTION__SNAPSHOT_LOCK);
    rc = until != nullptr
             ? parse_date(until, &edit.request.until_ms, msg)
             : snapshot_option_seconds(call, "for", SNAPSHOT_LOCK_S_MAX,
                                       &edit.request.lock_s, msg);
    if (rc == 0) {
        rc = find(&edit, msg);
    }
    if (rc == 0) {
        rc = snapshot_confirm_scope(call, edit.found->directory, true, msg);
    }
    return finish(&edit, rc != 0 ? rc : send_and_print(&edit, "locked", msg));
}
