/* Opening, reading and closing a listener. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/feed/feed_impl.h"
#include "client/fs/client.h"

/* How soon records are tried again that wait for others, or for their path. */
constexpr int RETRY_MS = 5;
constexpr int STALL_MS = 50;

/* A call passes on events for about this long. */
constexpr int PASS_MS = 100;

constexpr int MAP_MS = 15000;

int feed_open(struct meta_client *meta,
              struct session *session,
              const struct feed_config *config,
              struct feed **ret_feed,
              struct errmsg *msg)
{
    struct feed *feed = calloc(1, sizeof *feed);
    int rc = feed != nullptr ? rpc_queue_new(meta->caller.rpc, &feed->queue)
                             : -ENOMEM;

    if (rc != 0) {
        free(feed);
        errmsg_set(msg, "%s", err_text(rc));
        return rc;
    }
    feed->config = *config;
    feed->config.cursor = nullptr;
    feed->meta = meta;
    feed->session = session;
    feed->n_shards = (uint32_t)meta_client_n_shards(meta);
    /* A shard that is added later is read from its beginning. */
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        struct feed_shard *shard = &feed->shards[i];

        gabion__feed_position__init(&shard->passed);
        shard->is_behind = true;
        shard->is_new = config->cursor == nullptr && i < feed->n_shards;
        shard->passed.epoch = shard->is_new ? FEED_EPOCH_LOST : 0;
        shard->fetched = shard->passed;
    }
    rc = config->cursor != nullptr ? feed_cursor_load(feed, config->cursor, msg)
                                   : 0;
    if (rc != 0) {
        feed_close(feed);
        return rc;
    }
    *ret_feed = feed;
    return 0;
}

int fs_open_feed(struct client *client,
                 const struct feed_config *config,
                 struct feed **ret_feed,
                 struct errmsg *msg)
{
    return feed_open(client->meta, client->session, config, ret_feed, msg);
}

void feed_close(struct feed *feed)
{
    if (feed != nullptr) {
        rpc_queue_free(feed->queue);
        feed_shards_close(feed);
        feed_paths_clear(feed);
        feed_open_files_clear(feed);
        hash_table_close(&feed->ties);
        free(feed);
    }
}

static bool has_records(const struct feed *feed)
{
    bool has = false;

    for (uint32_t i = 0; i < feed->n_shards; i++) {
        has = has || feed_shard_head(&feed->shards[i]) != nullptr;
    }
    return has;
}

/* A light client has no thread that follows the map. A fetch may fail or reach
 * a node that lags, so it is also repeated now and then. */
static void follow_map(struct feed *feed)
{
    const struct meta_client *meta = feed->meta;

    if (meta->fetch_map != nullptr && feed->map_version != 0 &&
        (feed->fetched_version != feed->map_version ||
         clock_mono_ms() >= feed->fetched_ms + MAP_MS)) {
        meta->fetch_map(meta->fetch_context);
        feed->fetched_version = feed->map_version;
        feed->fetched_ms = clock_mono_ms();
    }
}

static int pass_records(struct feed *feed,
                        struct feed_visitor *visitor,
                        bool *ret_has_passed)
{
    int64_t end_ms = clock_mono_ms() + PASS_MS;
    int rc = 0;

    while (clock_mono_ms() < end_ms &&
           (rc = feed_merge_next(feed, visitor)) == 0) {
        *ret_has_passed = true;
    }
    if (rc == -EAGAIN) {
        feed->stalled_until_ms = clock_mono_ms() + STALL_MS;
    }
    return rc == -EAGAIN || rc == -ENODATA ? visitor->rc : rc;
}

int feed_read(struct feed *feed,
              int64_t deadline_ms,
              feed_event_cb *visit,
              void *context)
{
    const bool was_started = feed_is_started(feed);
    const bool was_drained = feed_is_drained(feed);
    bool has_passed = false;
    int64_t wake_ms = 0;
    int rc;

    do {
        struct feed_visitor visitor = { .visit = visit, .context = context };

        rc = feed_shards_poll(feed, MIN(wake_ms, deadline_ms));
        follow_map(feed);
        if (rc == 0 && clock_mono_ms() >= feed->stalled_until_ms) {
            rc = pass_records(feed, &visitor, &has_passed);
        }
        wake_ms = has_records(feed) ? clock_mono_ms() + RETRY_MS : deadline_ms;
    } while (rc == 0 && !has_passed && clock_mono_ms() < deadline_ms &&
             was_started == feed_is_started(feed) &&
             (was_drained || !feed_is_drained(feed)));
    return rc;
}

bool feed_is_started(const struct feed *feed)
{
    bool is_started = true;

    for (uint32_t i = 0; i < feed->n_shards; i++) {
        is_started = is_started && !feed->shards[i].is_new;
    }
    return is_started;
}

bool feed_is_drained(const struct feed *feed)
{
    bool is_drained = !has_records(feed) &&
                      feed->n_shards == meta_client_n_shards(feed->meta);

    for (uint32_t i = 0; i < feed->n_shards; i++) {
        is_drained = is_drained && !feed->shards[i].is_behind;
    }
    return is_drained;
}

bool feed_has_reached(const struct feed *feed, int64_t time_ms)
{
    bool has_reached = feed->n_shards == meta_client_n_shards(feed->meta);

    for (uint32_t i = 0; has_reached && i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];
        const struct feed_item *head = feed_shard_head(shard);

        has_reached = head != nullptr
                          ? head->complete_ms >= time_ms
                          : !shard->is_behind || shard->complete_ms >= time_ms;
    }
    return has_reached;
}
