#include "ctl/dashboard/history.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/fd_io.h"
#include "ctl/status/activity.h"

constexpr int DAY_S = 86400;

constexpr int CAPACITY_STEP_S_MIN = 10;

/* The bounds of the period from which the growth is computed. */
constexpr int GROWTH_S_MIN = 3600;
constexpr int GROWTH_S_MAX = 7 * DAY_S;

/* The key that identifies a history file. Its value is the cluster's id. */
#define FILE_KEY "gabion_dashboard_history"

int history_init(struct history *history)
{
    *history = (struct history){ json_array(), json_array(), json_array() };
    return history->activity != nullptr && history->capacity != nullptr &&
                   history->events != nullptr
               ? 0
               : -ENOMEM;
}

void history_close(struct history *history)
{
    json_decref(history->activity);
    json_decref(history->capacity);
    json_decref(history->events);
}

/* ------------------------------------------------------------------- charts */

/* Column `column` of row `i`; 0 if there is none. Column 0 is the time. */
static double cell(const json_t *rows, size_t i, size_t column)
{
    return json_number_value(json_array_get(json_array_get(rows, i), column));
}

/* Remove the rows that are older than `age_s`, and those that are not older
 * than `time_s`, which exist if the clock was set back. */
static void trim(json_t *rows, double time_s, double age_s)
{
    while (json_array_size(rows) > 0 && cell(rows, 0, 0) < time_s - age_s) {
        (void)json_array_remove(rows, 0);
    }
    while (json_array_size(rows) > 0 &&
           cell(rows, json_array_size(rows) - 1, 0) >= time_s) {
        (void)json_array_remove(rows, json_array_size(rows) - 1);
    }
}

/* A number with at most three decimals, or null if `value` is negative. */
static json_t *measurement(double value)
{
    return value >= 0 && value < 1e15
               ? json_real((double)(int64_t)(value * 1000 + 0.5) / 1000)
               : json_null();
}

static void add_activity(json_t *rows,
                         const struct sample *before,
                         const struct sample *now)
{
    struct activity sum = activity_of_cluster(&before->status, &now->status);
    double seconds = (double)MAX(now->mono_ms - before->mono_ms, 1) / 1000;
    const uint64_t counts[] = { sum.put_bytes, sum.get_bytes, sum.n_commits };
    json_t *row = json_pack("[I]", (json_int_t)now->time_s);

    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        json_append(&row, measurement(before->n_up > 0 && now->n_up > 0
                                          ? (double)counts[i] / seconds
                                          : -1));
    }
    for (enum latency_kind kind = 0; kind < LATENCY_KINDS; kind++) {
        json_append(&row, measurement(activity_latency_ms(&sum, kind)));
    }
    trim(rows, (double)now->time_s, HISTORY_ACTIVITY_S);
    (void)json_array_append_new(rows, row);
}

/* Remove the row whose neighbours are closest in time, which keeps the
 * intervals about equal. The first and the last row remain. */
static void thin_out(json_t *rows)
{
    size_t best = 1;

    for (size_t i = 2; i + 1 < json_array_size(rows); i++) {
        if (cell(rows, i + 1, 0) - cell(rows, i - 1, 0) <
            cell(rows, best + 1, 0) - cell(rows, best - 1, 0)) {
            best = i;
        }
    }
    (void)json_array_remove(rows, best);
}

static void add_capacity(json_t *rows, const struct sample *now)
{
    double time_s = (double)now->time_s;

    trim(rows, time_s + 1, HISTORY_CAPACITY_S);
    if (json_array_size(rows) > 0 &&
        time_s - cell(rows, json_array_size(rows) - 1, 0) <
            CAPACITY_STEP_S_MIN) {
        return;
    }
    (void)json_array_append_new(
        rows, json_pack("[I, o, o]", (json_int_t)now->time_s,
                        json_uint(now->total - now->available),
                        json_uint(now->total)));
    while (json_array_size(rows) > HISTORY_CAPACITY_MAX) {
        thin_out(rows);
    }
}

void history_add_sample(struct history *history,
                        const struct sample *before,
                        const struct sample *now)
{
    if (before != nullptr) {
        add_activity(history->activity, before, now);
    }
    if (now->total > 0 && now->n_up > 0 && !now->status.lacks_time) {
        add_capacity(history->capacity, now);
    }
}

bool history_get_growth(const struct history *history, double *ret_per_day)
{
    const json_t *rows = history->capacity;
    size_t end = json_array_size(rows);
    double last_s = cell(rows, end - 1, 0);
    double sum_x = 0;
    double sum_y = 0;
    double sum_xx = 0;
    double sum_xy = 0;
    size_t first = 0;
    double n;

    while (first < end && cell(rows, first, 0) < last_s - GROWTH_S_MAX) {
        first++;
    }
    if (first == end || last_s - cell(rows, first, 0) < GROWTH_S_MIN) {
        return false;
    }
    for (size_t i = first; i < end; i++) {
        double x = (cell(rows, i, 0) - last_s) / DAY_S;
        double y = cell(rows, i, 1) - cell(rows, first, 1);

        sum_x += x;
        sum_y += y;
        sum_xx += x * x;
        sum_xy += x * y;
    }
    n = (double)(end - first);
    *ret_per_day = (n * sum_xy - sum_x * sum_y) / (n * sum_xx - sum_x * sum_x);
    return true;
}

/* ------------------------------------------------------------------- events */

void history_add_event(struct history *history,
                       int64_t time_s,
                       enum severity severity,
                       const char *text)
{
    (void)json_array_append_new(
        history->events,
        json_pack("{s:I, s:s, s:o}", "time", (json_int_t)time_s, "severity",
                  severity_name(severity), "text", json_text(text)));
    while (json_array_size(history->events) > HISTORY_EVENTS_MAX) {
        (void)json_array_remove(history->events, 0);
    }
}

/* ----------------------------------------------------------------- the file */

/* Append the valid elements of a file's arrays to the history. */
static void take_file(struct history *history,
                      const json_t *capacity,
                      const json_t *events)
{
    double last_s = 0;

    for (size_t i = 0; i < json_array_size(capacity); i++) {
        json_t *row = json_array_get(capacity, i);
        json_int_t time_s;
        json_int_t used;
        json_int_t total;

        if (json_unpack(row, "[III!]", &time_s, &used, &total) == 0 &&
            (double)time_s > last_s) {
            (void)json_array_append(history->capacity, row);
            last_s = (double)time_s;
        }
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_t *event = json_array_get(events, i);

        if (json_unpack_ex(event, nullptr, JSON_VALIDATE_ONLY,
                           "{s:I, s:s, s:s!}", "time", "severity",
                           "text") == 0) {
            (void)json_array_append(history->events, event);
        }
    }
}

int history_read(struct history *history,
                 const char *path,
                 uint64_t *ret_cluster,
                 struct errmsg *msg)
{
    FILE *file = fopen(path, "re");
    int rc = file != nullptr || errno == ENOENT ? 0 : -errno;
    const json_t *capacity;
    const json_t *events;
    const char *cluster;
    struct stat st;
    json_t *root;

    *ret_cluster = 0;
    if (file == nullptr) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    root = json_loadf(file, JSON_ALLOW_NUL, nullptr);
    if (json_unpack(root, "{s:s, s:o, s:o}", FILE_KEY, &cluster, "capacity",
                    &capacity, "events", &events) == 0) {
        *ret_cluster = strtoull(cluster, nullptr, 16);
        take_file(history, capacity, events);
    } else if (fstat(fileno(file), &st) != 0 || !S_ISREG(st.st_mode) ||
               st.st_size > 0) {
        errmsg_set(msg,
                   "%s is not a history file of gabion dashboard: give "
                   "--history another path, or remove the file",
                   path);
        rc = -EBADMSG;
    }
    json_decref(root);
    (void)fclose(file);
    return rc;
}

int history_save(const struct history *history,
                 const char *path,
                 uint64_t cluster,
                 struct errmsg *msg)
{
    json_t *root = json_pack("{s:o, s:O, s:O}", FILE_KEY,
                             json_sprintf("%016" PRIx64, cluster), "capacity",
                             history->capacity, "events", history->events);
    char *text = json_dumps(root, JSON_COMPACT);
    int rc = text != nullptr
                 ? fd_replace_file(AT_FDCWD, path, text, strlen(text))
                 : -ENOMEM;

    if (rc != 0) {
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    free(text);
    json_decref(root);
    return rc;
}
