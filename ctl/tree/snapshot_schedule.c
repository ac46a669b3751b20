/* `gabion snapshot schedule` */
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "ctl/tree/snapshot.h"
#include "ctl/tree/tree_path.h"

#define N_COUNTS 5u

static const char *const count_names[N_COUNTS] = { "last", "hourly", "daily",
                                                   "weekly", "monthly" };

static uint32_t *count_at(Gabion__SnapshotSchedule *schedule, size_t index)
{
    uint32_t *const counts[N_COUNTS] = { &schedule->last, &schedule->hourly,
                                         &schedule->daily, &schedule->weekly,
                                         &schedule->monthly };

    return counts[index];
}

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
    for (size_t i = 0; i < N_COUNTS; i++) {
        json_put(&object, count_names[i], json_uint(*count_at(schedule, i)));
    }
    json_put(&object, "lock_s", json_uint(schedule->lock_s));
    json_put(&object, "due_ms", json_integer(schedule->due_ms));
    json_put(&object, "spared_until_ms",
             json_integer(schedule->spared_until_ms));
    json_put(&object, "missed", json_boolean(is_missed));
    json_put(&object, "failure", json_text(schedule->failure));
    return object;
}

static void add_option(struct snapshot_options *options,
                       const char *name,
                       const char *value)
{
    size_t length = strlen(options->text);

    (void)snprintf(options->text + length, sizeof options->text - length,
                   "%s--%s %s", length > 0 ? " " : "", name, value);
}

struct snapshot_options snapshot_schedule_options(
    Gabion__SnapshotSchedule schedule)
{
    struct snapshot_options options = { "" };

    if (schedule.every_s != 0) {
        add_option(&options, "every",
                   config_print_seconds(schedule.every_s).text);
    }
    for (size_t i = 0; i < N_COUNTS; i++) {
        if (*count_at(&schedule, i) != 0) {
            char count[16];

            (void)snprintf(count, sizeof count, "%" PRIu32,
                           *count_at(&schedule, i));
            add_option(&options, count_names[i], count);
        }
    }
    if (schedule.lock_s != 0) {
        add_option(&options, "lock",
                   config_print_seconds(schedule.lock_s).text);
    }
    return options;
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
    array = call->json ? json_array() : NULL;
    for (size_t i = 0; i < all->n_schedule; i++) {
        Gabion__SnapshotSchedule *schedule = all->schedule[i];
        bool is_missed = snapshot_schedule_deadline(schedule) <= all->now_ms;
        char current[PATH_MAX];
        const char *path;

        if (schedule->mirror != NULL) {
            continue;
        }
        if (schedule->spared_until_ms <= all->now_ms) {
            schedule->spared_until_ms = 0;
        }
        if (rc != -EHOSTUNREACH) {
            rc = tree_path_of(call->rpc, call->map, schedule->directory,
                              schedule->path, current, NULL);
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
    Gabion__ChangeSnapshotRequest request;

    gabion__change_snapshot_request__init(&request);
    request.action = schedule != NULL
                         ? GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE
                         : GABION__SNAPSHOT_ACTION__SNAPSHOT_UNSCHEDULE;
    request.directory = directory;
    request.schedule = schedule;
    return snapshot_client_change(&client, &request, NULL, msg);
}

/* End the schedule of `directory`, which may be 0, and that of a removed
 * directory with this path. Errors: -ENOENT there is neither */
static int end(const struct tree_call *call,
               uint64_t directory,
               const char *path,
               struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *all = NULL;
    bool is_found = false;
    int rc = list(call, &all, msg);

    for (size_t i = 0; rc == 0 && i < all->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = all->schedule[i];
        char current[PATH_MAX];

        if (schedule->directory == directory ||
            (strcmp(schedule->path, path) == 0 &&
             tree_path_of(call->rpc, call->map, schedule->directory, path,
                          current, NULL) == -ENOENT)) {
            is_found = true;
            rc = send_change(call, schedule->directory, NULL, msg);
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

int snapshot_parse_schedule(const struct tree_call *call,
                            Gabion__SnapshotSchedule *ret_schedule,
                            struct errmsg *msg)
{
    gabion__snapshot_schedule__init(ret_schedule);
    for (size_t i = 0; i < N_COUNTS; i++) {
        const char *text = tree_call_option(call, count_names[i]);
        uint64_t count = 0;

        if (text != NULL &&
            config_parse_uint(text, 0, SNAPSHOTS_PER_SCHEDULE_MAX - 1,
                              &count) != 0) {
            errmsg_set(msg,
                       "invalid --%s '%s': expected a number of snapshots "
                       "below the limit of %u",
                       count_names[i], text, SNAPSHOTS_PER_SCHEDULE_MAX);
            return -EINVAL;
        }
        *count_at(ret_schedule, i) = (uint32_t)count;
    }
    if (snapshot_option_seconds(call, "every", SNAPSHOT_EVERY_S_MAX,
                                &ret_schedule->every_s, msg) != 0 ||
        snapshot_option_seconds(call, "lock", SNAPSHOT_LOCK_S_MAX,
                                &ret_schedule->lock_s, msg) != 0) {
        return -EINVAL;
    }
    return 0;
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
    bool is_off = tree_call_option(call, "off") != NULL;
    struct tree_path directory = { .path = "/" };
    size_t n_options = 0;
    int rc = 0;

    for (size_t i = 0; i < TREE_OPTIONS_MAX; i++) {
        n_options += call->values[i] != NULL;
    }
    n_options -= tree_call_option(call, "yes") != NULL;
    if (n_options > 0 && call->operands[0] == NULL) {
        errmsg_set(msg, "missing argument: the directory");
        return -EINVAL;
    }
    if (is_off && n_options > 1) {
        errmsg_set(msg, "--off cannot be combined with a schedule");
        return -EINVAL;
    }
    if (n_options > 0 && !is_off) {
        rc = set(call, &directory, msg);
    } else if (call->operands[0] != NULL) {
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
