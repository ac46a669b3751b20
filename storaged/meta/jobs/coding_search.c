#include "storaged/meta/jobs/coding_search.h"

#include <errno.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/query/meta_read_census.h"

constexpr int PORTION_MS = 50;
constexpr int PAUSE_MS = 200;

/* Of data that was found, and after an error. */
constexpr int RECHECK_MS = 2000;

constexpr int PERIOD_MS = 600000;

struct coding_search {
    struct shard_job job;
    struct meta_outdated_search position; /* only for the job's thread */

    /* Guarded by the job's lock. */
    bool must_restart;
    bool has_result;
    struct meta_outdated_search result;
};

static struct meta_outdated_search first_position(
    const struct coding_search *search)
{
    struct cluster_map *map = shard_job_map(&search->job);
    const struct meta_outdated_search first = { .default_m = map->policy.m };

    cluster_map_unref(map);
    return first;
}

void coding_search_restart(struct coding_search *search)
{
    LOCK_GUARD(&search->job.lock);
    search->has_result = false;
    search->must_restart = true;
    worker_wake(&search->job.worker);
}

int coding_search_report(struct coding_search *search,
                         struct meta_reader *reader,
                         Gabion__ShardStatsReply *reply)
{
    struct meta_outdated_search first = first_position(search);
    int rc = meta_read_outdated(reader, &first);

    if (rc != -EINPROGRESS) {
        reply->outdated_policy = first.found;
        return rc;
    }
    LOCK_GUARD(&search->job.lock);
    if (search->has_result && search->result.default_m == first.default_m) {
        reply->outdated_policy = search->result.found;
    } else {
        reply->searches_outdated = true;
        worker_wake(&search->job.worker);
    }
    return 0;
}

static void restart_if_due(struct coding_search *search)
{
    const struct meta_outdated_search first = first_position(search);

    LOCK_GUARD(&search->job.lock);
    if (search->must_restart || search->position.default_m != first.default_m) {
        search->position = first;
        search->must_restart = search->has_result = false;
    }
}

static void publish(struct coding_search *search)
{
    LOCK_GUARD(&search->job.lock);
    search->result = search->position;
    search->has_result = !search->must_restart;
}

static int64_t search_step(void *context)
{
    static struct log_limit limit;
    struct coding_search *search = context;
    int64_t until_ms = clock_mono_ms() + PORTION_MS;
    int rc;

    restart_if_due(search);
    do {
        rc = SHARD_QUERY(search->job.shard, meta_read_outdated,
                         &search->position);
    } while (rc == -EINPROGRESS && clock_mono_ms() < until_ms);
    if (rc == -EINPROGRESS) {
        return PAUSE_MS;
    }
    if (rc != 0) {
        shard_job_report(search->job.shard, &limit,
                         "cannot search for outdated codings", rc);
        return RECHECK_MS;
    }
    publish(search);
    if (search->position.found != 0) {
        return RECHECK_MS;
    }
    search->position =
        (struct meta_outdated_search){ .default_m =
                                           search->position.default_m };
    return PERIOD_MS;
}

const struct shard_job_type coding_search_job = {
    .name = "codings",
    .size = sizeof(struct coding_search),
    .pause_ms = PAUSE_MS,
    .lead = search_step,
};
