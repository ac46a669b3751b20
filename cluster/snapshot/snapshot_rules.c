#include "cluster/snapshot/snapshot_rules.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "cluster/map/id_list.h"
#include "cluster/validate/validate.h"
#include "common/text/time_text.h"

constexpr int64_t HOUR_MS = 3600000;
constexpr int64_t DAY_MS = 24 * HOUR_MS;
constexpr int GRACE_MS = 60000; /* for a scheduled snapshot to be taken */

/* Realms that all snapshots list together. A shard's list must fit a message.
 */
constexpr unsigned COVERED_MAX = 2u << 20;

/* 1970 began on a Thursday. */
constexpr int64_t SINCE_MONDAY_MS = 3 * DAY_MS;

enum period {
    PERIOD_HOUR,
    PERIOD_DAY,
    PERIOD_WEEK,
    PERIOD_MONTH,
    PERIODS
};

int snapshot_check_name(const char *what, const char *name, struct errmsg *msg)
{
    const char *fault = nullptr;

    if (strlen(name) > NAME_LENGTH_MAX) {
        errmsg_set(
            msg,
            "invalid %s name: it is too long, at most %u bytes are allowed",
            what, NAME_LENGTH_MAX);
        return -EINVAL;
    }
    if (*name == '\0' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        fault = "be empty, '.' or '..'";
    }
    for (const char *c = name; *c != '\0'; c++) {
        if (*c == '/' || *c == '@' || (unsigned char)*c < ' ' || *c == 0x7f) {
            fault = "contain '/', '@' or control characters";
        }
    }
    if (fault != nullptr) {
        errmsg_set(msg, "invalid %s name '%s': it may not %s", what, name,
                   fault);
        return -EINVAL;
    }
    return 0;
}

bool snapshot_covers(const Gabion__Snapshot *snapshot, uint32_t realm)
{
    return snapshot->n_realm == 0 ||
           id_list_has32(snapshot->realm, snapshot->n_realm, realm);
}

int snapshot_check_limits(const Gabion__ListSnapshotsReply *list,
                          enum snapshot_rank rank,
                          struct errmsg *msg)
{
    const size_t n_quarters = 4 + (size_t)rank;
    size_t n_covered = 0;

    for (size_t i = 0; i < list->n_snapshot; i++) {
        n_covered += list->snapshot[i]->n_realm;
    }
    if (list->n_snapshot >= SNAPSHOTS_MAX / 4 * n_quarters) {
        errmsg_set(
            msg,
            "the limit of %u snapshots in a cluster is reached: delete some",
            SNAPSHOTS_MAX);
    } else if (n_covered >= COVERED_MAX / 4 * n_quarters) {
        errmsg_set(
            msg,
            "the limit of %u volumes in all snapshots is reached: delete "
            "some snapshots that contain many volumes",
            COVERED_MAX);
    } else {
        return 0;
    }
    return -EDQUOT;
}

bool snapshot_reader_holds(const Gabion__SnapshotReader *reader,
                           int64_t now_ms,
                           bool is_by_schedule)
{
    int64_t period_ms =
        INT64_C(1000) * (is_by_schedule && reader->keep_s > reader->hold_s
                             ? reader->keep_s
                             : reader->hold_s);

    return reader->renewed_ms > now_ms - period_ms &&
           reader->renewed_ms < now_ms + period_ms;
}

int snapshot_check_delete(const Gabion__Snapshot *snapshot,
                          int64_t agreed_ms,
                          struct errmsg *msg)
{
    if (snapshot->locked_until_ms > agreed_ms) {
        errmsg_set(msg, "snapshot '%s' is locked until %s%s", snapshot->name,
                   snapshot_time_text(snapshot->locked_until_ms).text,
                   agreed_ms == 0 ? ", and the nodes do not agree on the time"
                                  : "");
    } else if (snapshot->n_hold > 0) {
        errmsg_set(msg,
                   "snapshot '%s' is held: end the hold '%s' with gabion "
                   "snapshot release",
                   snapshot->name, snapshot->hold[0]);
    } else {
        return 0;
    }
    return -EPERM;
}

/* -------------------------------------------------------------------- times */

static struct tm to_date(int64_t time_ms)
{
    time_t seconds = (time_t)(time_ms / 1000);
    struct tm date = { 0 };

    (void)gmtime_r(&seconds, &date);
    return date;
}

struct snapshot_text snapshot_time_text(int64_t time_ms)
{
    struct tm date = to_date(time_ms);
    struct snapshot_text out = { "" };

    (void)strftime(out.text, sizeof out.text, "%F %T UTC", &date);
    return out;
}

struct snapshot_text snapshot_time_name(const char *prefix, int64_t time_ms)
{
    struct snapshot_text out;

    (void)snprintf(out.text, sizeof out.text, "%s-%s", prefix,
                   time_text("%F-%H%M%S", time_ms / 1000).text);
    return out;
}

static int64_t next_multiple(int64_t value, int64_t unit)
{
    return (value / unit + 1) * unit;
}

/* The end of the period that contains `time_ms`. */
static int64_t period_end(enum period period, int64_t time_ms)
{
    struct tm date;

    switch (period) {
    case PERIOD_HOUR:
        return next_multiple(time_ms, HOUR_MS);
    case PERIOD_DAY:
        return next_multiple(time_ms, DAY_MS);
    case PERIOD_WEEK:
        return next_multiple(time_ms + SINCE_MONDAY_MS, 7 * DAY_MS) -
               SINCE_MONDAY_MS;
    default:
        date = to_date(time_ms);
        date = (struct tm){ .tm_year = date.tm_year,
                            .tm_mon = date.tm_mon + 1,
                            .tm_mday = 1 };
        return (int64_t)timegm(&date) * 1000;
    }
}

/* ---------------------------------------------------------------- schedules */

static uint32_t count_of(const Gabion__SnapshotSchedule *schedule,
                         enum period period)
{
    const uint32_t counts[PERIODS] = { schedule->hourly, schedule->daily,
                                       schedule->weekly, schedule->monthly };

    return counts[period];
}

int64_t snapshot_schedule_next(const Gabion__SnapshotSchedule *schedule,
                               int64_t time_ms)
{
    int64_t next_ms =
        schedule->every_s != 0
            ? next_multiple(time_ms, (int64_t)schedule->every_s * 1000)
            : INT64_MAX;

    for (enum period period = PERIOD_HOUR; period < PERIODS; period++) {
        if (count_of(schedule, period) > 0) {
            next_ms = MIN(next_ms, period_end(period, time_ms));
        }
    }
    return next_ms;
}

/* How many of its snapshots are locked at a time, up to the limit. */
static uint32_t count_locked(const Gabion__SnapshotSchedule *schedule)
{
    uint32_t n = 0;

    for (int64_t time_ms = 0; time_ms < (int64_t)schedule->lock_s * 1000 &&
                              n < SNAPSHOTS_PER_SCHEDULE_MAX;
         n++) {
        time_ms = snapshot_schedule_next(schedule, time_ms);
    }
    return n;
}

static uint64_t count_periods(const Gabion__SnapshotSchedule *schedule)
{
    return (uint64_t)schedule->hourly + schedule->daily + schedule->weekly +
           schedule->monthly;
}

uint64_t snapshot_schedule_capacity(const Gabion__SnapshotSchedule *schedule)
{
    return count_periods(schedule) +
           MAX(MAX(schedule->last, 1), count_locked(schedule));
}

/* More frequent snapshots displace the `last` ones sooner. A mirror gets them
 * at any rate. */
bool snapshot_schedule_shortens(const Gabion__SnapshotSchedule *old,
                                const Gabion__SnapshotSchedule *schedule)
{
    if (old == nullptr || schedule->last < old->last) {
        return true;
    }
    for (enum period period = PERIOD_HOUR; period < PERIODS; period++) {
        if (count_of(schedule, period) < count_of(old, period)) {
            return true;
        }
    }
    if (old->mirror != nullptr || schedule->mirror != nullptr) {
        return old->mirror == nullptr || schedule->mirror == nullptr;
    }
    return snapshot_schedule_next(schedule, 0) < snapshot_schedule_next(old, 0);
}

Gabion__SnapshotSchedule *snapshot_find_schedule(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory)
{
    for (size_t i = 0; i < list->n_schedule; i++) {
        if (list->schedule[i]->directory == directory) {
            return list->schedule[i];
        }
    }
    return nullptr;
}

int snapshot_schedule_check(const Gabion__SnapshotSchedule *schedule,
                            struct errmsg *msg)
{
    if (schedule->every_s > SNAPSHOT_EVERY_S_MAX ||
        schedule->lock_s > SNAPSHOT_LOCK_S_MAX) {
        errmsg_set(msg, "the time of --every or --lock is too long");
    } else if (count_periods(schedule) == 0 &&
               ((schedule->every_s == 0 && schedule->mirror == nullptr) ||
                schedule->last == 0)) {
        errmsg_set(msg, "a schedule needs --every with --last, or --hourly, "
                        "--daily, --weekly or --monthly");
    } else if (snapshot_schedule_capacity(schedule) >=
               SNAPSHOTS_PER_SCHEDULE_MAX) {
        errmsg_set(msg,
                   "this schedule would keep or lock too many snapshots: the "
                   "limit is %u, including the next one",
                   SNAPSHOTS_PER_SCHEDULE_MAX);
    } else {
        return 0;
    }
    return -EINVAL;
}

int64_t snapshot_schedule_deadline(const Gabion__SnapshotSchedule *schedule)
{
    if (schedule->mirror != nullptr) {
        return MIRROR_DEADLINE;
    }
    return schedule->failure[0] != '\0' ? 0 : schedule->due_ms + GRACE_MS;
}

void snapshot_schedule_keep(const Gabion__SnapshotSchedule *schedule,
                            const int64_t *times_ms,
                            size_t n,
                            bool *ret_keeps)
{
    for (size_t i = 0; i < n; i++) {
        ret_keeps[i] = n - i <= MAX(schedule->last, 1);
    }
    for (enum period period = PERIOD_HOUR; period < PERIODS; period++) {
        uint32_t n_left = count_of(schedule, period);

        for (size_t i = n; n_left > 0 && i-- > 0;) {
            if (i == 0 || period_end(period, times_ms[i - 1]) !=
                              period_end(period, times_ms[i])) {
                ret_keeps[i] = true;
                n_left--;
            }
        }
    }
}

/* ------------------------------------------------------------------ mirrors */

bool snapshot_has_hold(const Gabion__Snapshot *snapshot, const char *prefix)
{
    for (size_t i = 0; i < snapshot->n_hold; i++) {
        if (strncmp(snapshot->hold[i], prefix, strlen(prefix)) == 0) {
            return true;
        }
    }
    return false;
}

int64_t snapshot_mirror_age_ms(const Gabion__SnapshotSchedule *schedule,
                               int64_t now_ms)
{
    const Gabion__MirrorReport *report = schedule->mirror->report;
    int64_t since_ms = report != nullptr && report->snapshot_ms > 0
                           ? report->snapshot_ms
                           : schedule->due_ms;

    return MAX(now_ms - since_ms, 0);
}

bool snapshot_mirror_is_late(const Gabion__SnapshotSchedule *schedule,
                             int64_t now_ms)
{
    return snapshot_mirror_age_ms(schedule, now_ms) >
           (int64_t)schedule->mirror->max_age_s * 1000;
}
