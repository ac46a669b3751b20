/* `gabion snapshot schedule` */
#include <errno.h>
#include <string.h>

#include "cli/admin/snapshot_consent.h"
#include "cli/admin/snapshot_options.h"
#include "cli/admin/tree_path.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "ctl/tree/snapshot.h"
#include "proto/stubs.pb-c.h"

static int list(const struct tree_call *call,
                Gabion__ListSnapshotsReply **ret_list,
                struct errmsg *msg)
{
    const struct snapshot_client client = { .rpc = call->rpc,
                                            .map = call->map };

    return snapshot_client_list(&client, true, ret_list, msg);
}

/* ------------------------------------------------------------------ showing */

static json_t *to_json(Gabion__SnapshotSchedule *schedule,
                       const char *path,
                       bool is_missed)
{
    json_t *object = json_object();

    json_put(&object, "path", json_text(path));
    json_put(&object, "every_s", json_uint(schedule->every_s));
    snapshot_schedule_put_counts(*schedule, &object);
    json_put(&object, "lock_s", json_uint(schedule->lock_s));
    json_put(&object, "due_ms", json_integer(schedule->due_ms));
    json_put(&object, "spared_until_ms",
             json_integer(schedule->spared_until_ms));
    json_put(&object, "missed", json_boolean(is_missed));
    json_put(&object, "failure", json_text(schedule->failure));
    return object;
}

static void print(Gabion__SnapshotSchedule *schedule,
                  const char *path,
                  bool is_missed,
                  FILE *file)
{
    path_print(path, file);
    (void)fprintf(file, " %s", snapshot_schedule_options(*schedule).text);
    (void)fprintf(file, "\n  %s %s%s%s\n",
                  is_missed ? "missed since" : "next at",
                  snapshot_time_text(schedule->due_ms).text,
                  schedule->failure[0] != '\0' ? ": " : "", schedule->failure);
    if (schedule->spared_until_ms != 0) {
        (void)fprintf(file,
                      "  keeps the snapshots from before its last change at "
                      "least until %s\n",
                      snapshot_time_text(schedule->spared_until_ms).text);
    }
}

/* Show the schedules of `top` and below. */
static int show(const struct tree_call *call,
                const char *top,
                struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *all;
    json_t *array;
    size_t n_shown = 0;
    int rc = list(call, &all, msg);

    if (rc != 0) {
        return rc;
    }
    array = call->json ? json_array() : nullptr;
    for (size_t i = 0; i < all->n_schedule; i++) {
        Gabion__SnapshotSchedule *schedule = all->schedule[i];
        bool is_missed = snapshot_schedule_deadline(schedule) <= all->now_ms;
        char current[PATH_MAX];
        const char *path;

        if (schedule->mirror != nullptr) {
            continue;
        }
        if (schedule->spared_until_ms <= all->now_ms) {
            schedule->spared_until_ms = 0;
        }
        if (rc != -EHOSTUNREACH) {
            rc = tree_path_of(call->rpc, call->map, schedule->directory,
                              schedule->path, current, nullptr);
        }
        path = rc == 0 ? current : schedule->path;
        if (path_is_within(path, top) && call->json) {
            json_append(&array, to_json(schedule, path, is_missed));
        } else if (path_is_within(path, top)) {
            print(schedule, path, is_missed, call->file);
            n_shown++;
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "schedules", array), call->file);
    } else if (n_shown == 0) {
        (void)fputs("no schedules at or below ", call->file);
        path_print(top, call->file);
        (void)fputc('\n', call->file);
    }
    snapshot_list_free(all);
    return 0;
}

/* ----------------------------------------------------------------- changing */

/* Set the schedule of a directory or, with NULL, end it. */
static int send_change(const struct tree_call *call,
                       uint64_t directory,
                       Gabion__SnapshotSchedule *schedule,
                       struct errmsg *msg)
{
    const struct snapshot_client client = { .rpc = call->rpc,
                                            .map = call->map };
    Gabion__ChangeSnapshotRequest request =
        CHANGE_SNAPSHOT_REQUEST(.directory = directory, .schedule = schedule);

    request.action = schedule != nullptr
                         ? GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE
                         : GABION__SNAPSHOT_ACTION__SNAPSHOT_UNSCHEDULE;
    return snapshot_client_change(&client, &request, nullptr, msg);
}

/* End the schedule of `directory`, which may be 0, and that of a removed
 * directory with this path. Errors: -ENOENT there is neither */
static int end(const struct tree_call *call,
               uint64_t directory,
               const char *path,
               struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *all = nullptr;
    bool is_found = false;
    int rc = list(call, &all, msg);

    for (size_t i = 0; rc == 0 && i < all->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = all->schedule[i];
        char current[PATH_MAX];

        if (schedule->directory == directory ||
            (strcmp(schedule->path, path) == 0 &&
             tree_path_of(call->rpc, call->map, schedule->directory, path,
                          current, nullptr) == -ENOENT)) {
            is_found = true;
            rc = send_change(call, schedule->directory, nullptr, msg);
        }
    }
    snapshot_list_free(all);
    if (rc == 0 && !is_found) {
        errmsg_set(msg, "%s has no schedule: see gabion snapshot schedule",
                   path);
        rc = -ENOENT;
    }
    return rc;
}

static int set(const struct tree_call *call,
               struct tree_path *ret_directory,
               struct errmsg *msg)
{
    Gabion__SnapshotSchedule schedule;
    int rc = snapshot_parse_schedule(call, &schedule, msg);

    if (rc == 0) {
        rc = snapshot_schedule_check(&schedule, msg);
    }
    if (rc == 0) {
        rc = tree_path_resolve(call->rpc, call->map, call->operands[0],
                               ret_directory, msg);
    }
    if (rc != 0) {
        return rc;
    }
    schedule.directory = ret_directory->ino;
    schedule.path = ret_directory->path;
    rc = snapshot_confirm_scope(call, schedule.directory, schedule.lock_s != 0,
                                msg);
    if (rc == 0) {
        rc = snapshot_confirm_schedule(call, &schedule, msg);
    }
    if (rc != 0) {
        return rc;
    }
    rc = end(call, 0, schedule.path, msg);
    return rc != 0 && rc != -ENOENT
               ? rc
               : send_change(call, schedule.directory, &schedule, msg);
}

int snapshot_run_schedule(const struct tree_call *call, struct errmsg *msg)
{
    bool is_off = tree_call_option(call, "off") != nullptr;
    struct tree_path directory = { .path = "/" };
    size_t n_options = 0;
    int rc = 0;

    for (size_t i = 0; i < TREE_OPTIONS_MAX; i++) {
        n_options += call->values[i] != nullptr;
    }
    n_options -= tree_call_option(call, "yes") != nullptr;
    if (n_options > 0 && call->operands[0] == nullptr) {
        errmsg_set(msg, "missing argument: the directory");
        return -EINVAL;
    }
    if (is_off && n_options > 1) {
        errmsg_set(msg, "--off cannot be combined with a schedule");
        return -EINVAL;
    }
    if (n_options > 0 && !is_off) {
        rc = set(call, &directory, msg);
    } else if (call->operands[0] != nullptr) {
        rc = tree_path_find(call->rpc, call->map, call->operands[0], &directory,
                            msg);
    }
    if (rc == 0 && is_off) {
        rc = end(call, directory.ino, directory.path, msg);
    }
    if (rc == 0 && is_off && !call->json) {
        (void)fputs("ended the schedule; its snapshots remain\n", call->file);
    }
    return rc != 0 ? rc : show(call, directory.path, msg);
}
