#include "cli/admin/snapshot_options.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"

constexpr unsigned N_COUNTS = 5;

static const char *const count_names[N_COUNTS] = { "last", "hourly", "daily",
                                                   "weekly", "monthly" };

static uint32_t *count_at(Gabion__SnapshotSchedule *schedule, size_t index)
{
    uint32_t *const counts[N_COUNTS] = { &schedule->last, &schedule->hourly,
                                         &schedule->daily, &schedule->weekly,
                                         &schedule->monthly };

    return counts[index];
}

int snapshot_option_seconds(const struct tree_call *call,
                            const char *name,
                            uint32_t max_s,
                            uint32_t *seconds,
                            struct errmsg *msg)
{
    const char *text = tree_call_option(call, name);

    if (text != nullptr && config_parse_seconds(text, 1, max_s, seconds) != 0) {
        errmsg_set(msg,
                   "invalid --%s '%s': expected a time from 1s to %s, such as "
                   "5m or 30d",
                   name, text, config_print_seconds(max_s).text);
        return -EINVAL;
    }
    return 0;
}

int snapshot_parse_schedule(const struct tree_call *call,
                            Gabion__SnapshotSchedule *ret_schedule,
                            struct errmsg *msg)
{
    gabion__snapshot_schedule__init(ret_schedule);
    for (size_t i = 0; i < N_COUNTS; i++) {
        const char *text = tree_call_option(call, count_names[i]);
        uint64_t count = 0;

        if (text != nullptr &&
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

void snapshot_schedule_put_counts(Gabion__SnapshotSchedule schedule,
                                  json_t **object)
{
    for (size_t i = 0; i < N_COUNTS; i++) {
        json_put(object, count_names[i], json_uint(*count_at(&schedule, i)));
    }
}
