#include "storaged/meta/service/recall_channel.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/shard/meta_reply.h"

struct renewal {
    struct rpc_request *rpc;      /* owned; NULL: none */
    struct recall_source *source; /* borrowed */
    int64_t until_ms;
    bool is_renewed;
};

/* It outlives its request by a term, to collect the news until the next. */
struct recall_channel {
    struct hash_link link;
    LIST_ENTRY(recall_channel) of_source; /* while it holds a request */
    TAILQ_ENTRY(recall_channel) by_age;
    uint64_t session;
    int64_t used_ms;
    struct renewal held;
    bool has_news[SHARDS_MAX];
};

struct recall_channels {
    pthread_mutex_t lock;    /* guards all; before the locks of the sources */
    struct hash_table table; /* owned, by session */
    TAILQ_HEAD(, recall_channel) by_age; /* the same, oldest first */
};

/* ----------------------------------------------------------------- replying */

void recall_channel_refuse(struct rpc_request *rpc, int rc)
{
    if (rc == -ESTALE) {
        meta_reply_error(rpc, ESTALE,
                         "the session is unknown to this shard's leader");
    } else { /* the client retries */
        meta_reply_not_leader(rpc, 0);
    }
}

static size_t take_other_shards(struct recall_channel *channel,
                                uint32_t own,
                                uint32_t ret_shards[SHARDS_MAX])
{
    size_t n = 0;

    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        if (channel->has_news[i] && i != own) {
            ret_shards[n++] = i;
        }
    }
    memset(channel->has_news, 0, sizeof channel->has_news);
    return n;
}

/* Reply to the request if it is due. Returns whether it was. */
static bool try_reply_locked(struct recall_channel *channel,
                             const struct renewal *renewal,
                             bool is_replaced)
{
    const struct recall_source *source = renewal->source;
    Gabion__RenewSharesReply reply;
    struct shared_leases_recalled shared;
    struct lease_recalls exclusive;
    uint32_t others[SHARDS_MAX];
    int rc = shared_leases_list_recalled(source->shared_leases,
                                         channel->session, &shared);

    gabion__renew_shares_reply__init(&reply);
    if (rc != 0) {
        recall_channel_refuse(renewal->rpc, rc);
        return true;
    }
    lease_queue_take_recalls(source->queue, channel->session, &exclusive);
    reply.exclusive = exclusive.inos;
    reply.n_exclusive = exclusive.n_inos;
    reply.turn_ms = exclusive.turn_ms;
    reply.other_shard = others;
    reply.n_other_shard = take_other_shards(channel, source->shard, others);
    reply.is_replaced = is_replaced;
    if (!is_replaced && !shared.is_all &&
        shared.n_inos + reply.n_exclusive + reply.n_other_shard == 0 &&
        clock_mono_ms() < renewal->until_ms) {
        return false;
    }
    reply.number = shared.number;
    reply.is_all = shared.is_all;
    reply.ino = shared.inos;
    reply.n_ino = shared.n_inos;
    reply.is_renewed = renewal->is_renewed;
    rpc_reply(renewal->rpc, &reply.base, nullptr, 0, 0);
    return true;
}

static void try_held_locked(struct recall_channel *channel, bool is_replaced)
{
    if (channel->held.rpc != nullptr &&
        try_reply_locked(channel, &channel->held, is_replaced)) {
        channel->held.rpc = nullptr;
        LIST_REMOVE(channel, of_source);
    }
}

/* ----------------------------------------------------------------- channels */

static struct recall_channel *find_locked(struct recall_channels *channels,
                                          uint64_t session)
{
    return HASH_ENTRY(hash_table_find(&channels->table, hash_u64(session)),
                      struct recall_channel, link);
}

static void drop_old_locked(struct recall_channels *channels, int64_t before_ms)
{
    struct recall_channel *oldest = TAILQ_FIRST(&channels->by_age);

    while (oldest != nullptr && oldest->used_ms < before_ms &&
           oldest->held.rpc == nullptr) {
        struct recall_channel *next = TAILQ_NEXT(oldest, by_age);

        TAILQ_REMOVE(&channels->by_age, oldest, by_age);
        hash_table_remove(&channels->table, &oldest->link);
        free(oldest);
        oldest = next;
    }
}

/* Find or add the request's channel. Returns NULL when out of memory. */
static struct recall_channel *use_locked(
    struct recall_source *source,
    const Gabion__RenewSharesRequest *request)
{
    struct recall_channels *channels = source->channels;
    struct recall_channel *channel = find_locked(channels, request->session);

    if (channel != nullptr) {
        TAILQ_REMOVE(&channels->by_age, channel, by_age);
    } else {
        channel = calloc(1, sizeof *channel);
        if (channel == nullptr) {
            return nullptr;
        }
        channel->session = request->session;
        hash_table_insert(&channels->table, &channel->link,
                          hash_u64(channel->session));
    }
    channel->used_ms = clock_mono_ms();
    drop_old_locked(channels, channel->used_ms - SHARED_LEASE_TERM_MS);
    TAILQ_INSERT_TAIL(&channels->by_age, channel, by_age);
    return channel;
}

void recall_channel_hold(struct recall_source *source,
                         struct rpc_request *rpc,
                         bool is_renewed,
                         int64_t until_ms)
{
    const struct renewal renewal = { rpc, source, until_ms, is_renewed };
    struct recall_channel *channel;

    LOCK_GUARD(&source->channels->lock);
    channel = use_locked(source, (const void *)rpc_request_message(rpc));
    if (channel == nullptr) {
        recall_channel_refuse(rpc, -ENOMEM);
    } else if (!try_reply_locked(channel, &renewal, false)) {
        try_held_locked(channel, true);
        assert(channel->held.rpc == nullptr); /* L7 */
        channel->held = renewal;
        LIST_INSERT_HEAD(&source->held, channel, of_source);
    }
}

/* `channel` may be NULL. */
static void notify_locked(struct recall_channel *channel, uint32_t shard)
{
    assert(shard < SHARDS_MAX);
    if (channel != nullptr) {
        channel->has_news[shard] = true;
        try_held_locked(channel, false);
    }
}

void recall_channel_notify(struct recall_source *source, uint64_t session)
{
    struct recall_channels *channels = source->channels;

    LOCK_GUARD(&channels->lock);
    notify_locked(find_locked(channels, session), source->shard);
}

void recall_channel_notify_all(struct recall_source *source)
{
    struct recall_channel *channel;

    LOCK_GUARD(&source->channels->lock);
    TAILQ_FOREACH (channel, &source->channels->by_age, by_age) {
        notify_locked(channel, source->shard);
    }
}

bool recall_channel_expire(struct recall_source *source)
{
    int64_t now_ms = clock_mono_ms();
    struct recall_channel *next;

    LOCK_GUARD(&source->channels->lock);
    next = LIST_FIRST(&source->held);
    while (next != nullptr) {
        struct recall_channel *channel = next;

        next = LIST_NEXT(channel, of_source);
        if (now_ms >= channel->held.until_ms) {
            try_held_locked(channel, false);
        }
    }
    return !LIST_EMPTY(&source->held);
}

/* ---------------------------------------------------------------- lifecycle */

int recall_channels_new(struct recall_channels **ret_channels)
{
    struct recall_channels *channels = calloc(1, sizeof *channels);

    if (channels == nullptr) {
        return -ENOMEM;
    }
    TAILQ_INIT(&channels->by_age);
    (void)pthread_mutex_init(&channels->lock, nullptr);
    *ret_channels = channels;
    return 0;
}

void recall_channels_free(struct recall_channels *channels)
{
    if (channels != nullptr) {
        drop_old_locked(channels, INT64_MAX);
        assert(channels->table.n_entries == 0);
        hash_table_close(&channels->table);
        (void)pthread_mutex_destroy(&channels->lock);
        free(channels);
    }
}
