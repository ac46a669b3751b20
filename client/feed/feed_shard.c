/* Keeps a poll open to each shard, and queues the records of the replies.
 *
 *     passed ─► the queued items ─► fetched ─► the poll in flight
 *
 * A cursor has the position `passed`, and a poll continues from `fetched`. The
 * two are equal whenever the queue is empty, so the cursor also moves past
 * records that the shard has withheld. A shard has one poll at a time. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/feed/feed_impl.h"

constexpr int WAIT_MS = 3000;  /* for which a shard holds a poll */
constexpr int CALL_MS = 15000; /* the deadline of a poll */
constexpr int LOOK_MS = 500;   /* between checks for a new leader */

constexpr int PERIOD_MS = 30; /* between the polls of a busy shard */
constexpr int RETRY_MS = 25;  /* grows with the failures */
constexpr int RETRY_MS_MAX = 250;
constexpr int REFUSED_MS = 1000;

/* The time in which a shard replies if it has news, besides the round trips. */
constexpr int NEWS_MS = 5;

/* How long others wait for a shard that is behind, and when it counts as down.
 */
constexpr int BEHIND_MS = 2000;
constexpr int DOWN_MS = 5000;

constexpr unsigned QUEUED_MAX = 2048; /* a longer queue is not polled */
constexpr unsigned HOSTS_MAX = 4096;

struct feed_host {
    struct hash_link link;
    char text[] CACHED;
};

/* ------------------------------------------------------------------- hosts */

const char *feed_host(const struct feed *feed, uint64_t client)
{
    const struct feed_host *host =
        HASH_ENTRY(hash_table_find(&feed->hosts, hash_u64(client)),
                   struct feed_host, link);

    return host != nullptr ? host->text : "";
}

static void clear_hosts(struct feed *feed)
{
    HASH_TABLE_FOR_EACH (link, &feed->hosts) {
        free(HASH_ENTRY(link, struct feed_host, link));
    }
    hash_table_close(&feed->hosts);
}

static void add_host(struct feed *feed, const Gabion__FeedClient *client)
{
    size_t size = strlen(client->host) + 1;
    struct feed_host *host =
        hash_table_find(&feed->hosts, hash_u64(client->id)) == nullptr
            ? malloc(sizeof *host + size)
            : nullptr;

    if (host != nullptr) {
        memcpy(host->text, client->host, size);
        hash_table_insert(&feed->hosts, &host->link, hash_u64(client->id));
    }
}

/* ------------------------------------------------------------------ queues */

const struct feed_item *feed_shard_head(const struct feed_shard *shard)
{
    return shard->first < shard->end ? &shard->items[shard->first] : nullptr;
}

void feed_shard_pop(struct feed_shard *shard)
{
    const struct feed_item *item = &shard->items[shard->first++];

    assert(shard->first <= shard->end);
    shard->passed.epoch = item->epoch;
    shard->passed.offset = item->offset;
    gabion__feed_record__free_unpacked(item->record, nullptr);
    if (shard->first == shard->end) {
        shard->passed = shard->fetched;
    }
}

void feed_shards_close(struct feed *feed)
{
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        struct feed_shard *shard = &feed->shards[i];

        if (shard->is_polling) {
            rpc_call_clear(&shard->poll.rpc);
        }
        while (feed_shard_head(shard) != nullptr) {
            feed_shard_pop(shard);
        }
        free(shard->items);
    }
    clear_hosts(feed);
}

static void check_queue(const struct feed_shard *shard)
{
    assert(shard->first <= shard->end && shard->end <= shard->capacity);
    assert(shard->first < shard->end ||
           (shard->passed.epoch == shard->fetched.epoch &&
            shard->passed.offset == shard->fetched.offset));
    assert(!shard->is_new || (shard->is_behind && shard->end == 0));
}

static bool is_valid(const Gabion__FeedRecord *record)
{
    if (record->kind == GABION__RECORD_KIND__RECORD_SLOTS) {
        return record->source < SHARDS_MAX &&
               record->source_position != nullptr;
    }
    return (record->kind != GABION__RECORD_KIND__RECORD_ENTRY &&
            record->name.len == 0) ||
           validate_name(&record->name, nullptr) == 0;
}

/* Take the reply's records. Errors: -EPROTO, -ENOMEM */
static int enqueue(struct feed_shard *shard, Gabion__ReadFeedReply *reply)
{
    const Gabion__FeedPosition *next = reply->next;
    const int64_t now_ms = clock_mono_ms();
    size_t n = shard->end - shard->first;
    bool is_sound = next != nullptr && next->epoch > FEED_EPOCH_LOST;

    for (size_t i = 0; i < reply->n_record; i++) {
        is_sound = is_sound && is_valid(reply->record[i]);
    }
    if (!is_sound || ARRAY_RESERVE(&shard->items, &shard->capacity,
                                   n + reply->n_record + 1) != 0) {
        return is_sound ? -ENOMEM : -EPROTO;
    }
    memmove(shard->items, &shard->items[shard->first],
            n * sizeof *shard->items);
    if (reply->has_gap) {
        shard->items[n++] =
            (struct feed_item){ nullptr, next->epoch, next->offset, now_ms,
                                shard->complete_ms };
    }
    for (size_t i = 0; !reply->has_gap && i < reply->n_record; i++) {
        shard->items[n++] = (struct feed_item){ reply->record[i], next->epoch,
                                                reply->record[i]->next, now_ms,
                                                shard->complete_ms };
        reply->record[i] = nullptr;
    }
    shard->first = 0;
    shard->end = n;
    shard->fetched.epoch = next->epoch;
    shard->fetched.offset = next->offset;
    shard->passed = n == 0 ? shard->fetched : shard->passed;
    return 0;
}

/* ------------------------------------------------------------------- polls */

static bool is_silent_for(const struct feed *feed,
                          const struct feed_shard *shard,
                          int64_t duration_ms)
{
    return shard->asked_ms != 0 &&
           feed->polled_ms - shard->asked_ms >= duration_ms;
}

size_t feed_n_unreachable(const struct feed *feed)
{
    size_t n = 0;

    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        n += shard->n_failures > 0 && is_silent_for(feed, shard, DOWN_MS);
    }
    return n;
}

bool feed_shard_is_awaited(const struct feed *feed,
                           const struct feed_shard *shard,
                           int64_t received_ms)
{
    int64_t news_ms;

    if (shard->is_behind) {
        /* A shard holds its page until the recalled leases have ended. */
        const int64_t held_ms =
            shard->n_failures == 0 ? SHARED_LEASE_TERM_MS : 0;

        return !is_silent_for(feed, shard, held_ms + BEHIND_MS);
    }
    if (shard->answered_ms > received_ms) {
        return false;
    }
    news_ms = NEWS_MS + 2 * (int64_t)meta_client_round_trip_ms(feed->meta);
    return !is_silent_for(feed, shard, news_ms) ||
           feed->polled_ms < received_ms + news_ms;
}

static void start_poll(struct feed *feed, uint32_t number)
{
    struct feed_shard *shard = &feed->shards[number];
    const Gabion__ReadFeedRequest request =
        READ_FEED_REQUEST(.cluster = feed->meta->cluster, .shard = number,
                          .from = shard->is_new ? nullptr : &shard->fetched,
                          .wait_ms = shard->is_behind || shard->n_failures > 0
                                         ? 0
                                         : WAIT_MS,
                          .keep_s = feed->config.keep_s);

    assert(!shard->is_polling);
    check_queue(shard);
    shard->poll = (struct meta_scatter_call){
        .call = { .shard = number, RPC_CALL(rpc_meta_read_feed, &request) }
    };
    meta_call_start(&feed->meta->caller, feed->queue, &shard->poll,
                    clock_mono_ms() + CALL_MS);
    shard->poll.call.request = nullptr;
    shard->is_polling = true;
    shard->asked_ms = shard->asked_ms != 0 ? shard->asked_ms : clock_mono_ms();
}

static int take_reply(struct feed *feed,
                      struct feed_shard *shard,
                      Gabion__ReadFeedReply *reply)
{
    int rc;

    /* The poll may have been sent before the shard counted as down. */
    reply->has_gap |= !shard->is_new && shard->fetched.epoch == FEED_EPOCH_LOST;
    rc = enqueue(shard, reply);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < reply->n_client; i++) {
        add_host(feed, reply->client[i]);
    }
    shard->is_new = false;
    shard->replied_ms = shard->is_behind ? clock_mono_ms() : 0;
    shard->is_behind = reply->has_more;
    shard->n_failures = 0;
    shard->asked_ms = 0;
    shard->answered_ms = shard->poll.target.picked_ms;
    shard->complete_ms =
        reply->has_more ? shard->complete_ms : shard->answered_ms;
    shard->due_ms = reply->has_more ? 0 : shard->answered_ms + PERIOD_MS;
    feed->map_version = MAX(feed->map_version, reply->map_version);
    check_queue(shard);
    return 0;
}

static int end_poll(struct feed *feed, struct feed_shard *shard)
{
    bool at_once = meta_call_conclude(feed->meta->caller.routes, &shard->poll);
    Gabion__ReadFeedReply *reply = (void *)shard->poll.reply;
    int rc = reply != nullptr ? take_reply(feed, shard, reply) : shard->poll.rc;
    int64_t pause_ms;

    assert(shard->is_polling);
    shard->is_polling = false;
    gabion__read_feed_reply__free_unpacked(reply, nullptr);
    if (rc == 0) {
        return 0;
    }
    if (shard->n_failures++ == 0 && !shard->is_behind) {
        shard->asked_ms = clock_mono_ms(); /* it was held until now */
    }
    if (rc == -EACCES || rc == -ESTALE || rc == -EPROTO) {
        shard->due_ms = clock_mono_ms() + REFUSED_MS;
        return rc;
    }
    pause_ms = RETRY_MS * (int64_t)(shard->n_failures - at_once);
    shard->due_ms = clock_mono_ms() + MIN(pause_ms, RETRY_MS_MAX);
    return 0;
}

/* Returns when this is to be called again. */
static int64_t start_polls(struct feed *feed)
{
    const uint32_t n_shards = (uint32_t)meta_client_n_shards(feed->meta);
    const int64_t now_ms = clock_mono_ms();
    int64_t next_ms = now_ms + LOOK_MS;

    assert(n_shards >= feed->n_shards); /* shards are only added */
    feed->n_shards = n_shards;
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        const struct feed_shard *shard = &feed->shards[i];

        if (shard->is_polling || shard->end - shard->first >= QUEUED_MAX) {
            continue;
        }
        if (shard->due_ms <= now_ms) {
            start_poll(feed, i);
        } else {
            next_ms = MIN(next_ms, shard->due_ms);
        }
    }
    return next_ms;
}

static int check_poll(struct feed *feed, struct feed_shard *shard)
{
    if (shard->is_polling && shard->poll.rpc.is_finished) {
        return end_poll(feed, shard);
    }
    if (shard->is_polling &&
        shard_routes_is_stuck(feed->meta->caller.routes, &shard->poll.target,
                              WAIT_MS + META_PATIENCE_MS)) {
        rpc_call_cancel(&shard->poll.rpc);
    }
    shard->is_new = shard->is_new && !is_silent_for(feed, shard, DOWN_MS);
    return 0;
}

int feed_shards_poll(struct feed *feed, int64_t deadline_ms)
{
    int64_t next_ms = start_polls(feed);
    int64_t wake_ms = MIN(next_ms, deadline_ms);
    int rc = 0;

    if (feed->hosts.n_entries > HOSTS_MAX && feed_is_drained(feed)) {
        clear_hosts(feed);
    }
    while (rpc_queue_wait(feed->queue, MAX(wake_ms, clock_mono_ms())) == 0) {
        wake_ms = 0;
    }
    feed->polled_ms = clock_mono_ms();
    for (uint32_t i = 0; i < feed->n_shards; i++) {
        int shard_rc = check_poll(feed, &feed->shards[i]);

        rc = rc != 0 ? rc : shard_rc;
    }
    return rc;
}
