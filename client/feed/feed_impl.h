/* The parts of a listener (docs/design/feed.md). Records pass from feed_shard.c
 * through feed_merge.c to feed_event.c, which asks feed_paths.c for paths. */
#pragma once

#include "cluster/map/slot_set.h"
#include "cluster/meta/feed_record.h"
#include "common/hash_table.h"
#include "proto/feed.pb-c.h"

#include "client/api/feed.h"
#include "client/meta/meta_client_internal.h"

/* No recording has this epoch, so a position with it gives a gap. */
constexpr unsigned FEED_EPOCH_LOST = 1;

constexpr unsigned FEED_TIES_KEPT = 8192;

struct feed_item {
    Gabion__FeedRecord *record; /* owned; NULL: a gap */
    uint64_t epoch;             /* with `offset`, the position after it */
    uint64_t offset;
    int64_t received_ms;
    int64_t complete_ms; /* that of its shard before this reply */
};

struct feed_shard {
    struct feed_item *items; /* owned: the queue is `first` to before `end` */
    size_t first;
    size_t end;
    size_t capacity;
    Gabion__FeedPosition passed;  /* before the queue */
    Gabion__FeedPosition fetched; /* after it */

    struct meta_scatter_call poll;
    int64_t asked_ms;    /* the first attempt since the last reply; 0: none */
    int64_t answered_ms; /* when the last poll with a reply began */
    int64_t complete_ms; /* when the last one began that fetched all */
    int64_t replied_ms;  /* when the last one ended, if it may have been held */
    int64_t due_ms;      /* of the next poll */
    unsigned n_failures; /* since the last reply */
    bool is_polling;
    bool is_behind; /* the shard may have more, so the poll does not wait */
    bool is_new;    /* it has no position yet, and begins at the present */
};

/* Up to the offset `end`, the shard `source` has the records of these slots. */
struct feed_move {
    uint64_t number;
    uint64_t end;
    uint32_t source;
    struct slot_set slots;
};

struct feed {
    struct feed_config config;
    struct meta_client *meta; /* borrowed */
    struct session *session;  /* borrowed; may be NULL */
    struct rpc_queue *queue;  /* owned */
    struct feed_shard shards[SHARDS_MAX];
    uint32_t n_shards;
    uint64_t map_version;     /* the highest in a reply */
    uint64_t fetched_version; /* `map_version` at `fetched_ms` */
    int64_t fetched_ms;       /* when the feed last fetched the map */
    int64_t polled_ms;        /* the queues have all replies from before this */
    int64_t stalled_until_ms; /* after a path was not available */

    struct hash_table hosts;      /* owned: see feed_shard.c */
    struct hash_table names;      /* owned: see feed_paths.c */
    struct hash_table open_files; /* owned: see feed_open_files.c */
    struct feed_move *moves;      /* owned: see feed_paths.c */
    size_t n_moves;
    struct hash_table ties; /* of the transactions passed lately */
    struct hash_link tie_ring[FEED_TIES_KEPT];
    size_t n_ties; /* ever */
};

/* A record, and the shard that has it. */
struct feed_source {
    const Gabion__FeedRecord *record; /* borrowed */
    uint32_t shard;
};

/* ------------------------------------------------------------ feed_shard.c */

/* Start the polls that are due, wait for a reply until `deadline_ms` at most,
 * and queue the records of all replies. Errors: as for feed_read() */
MUST_CHECK int feed_shards_poll(struct feed *feed, int64_t deadline_ms);

/* The queue must have been freed. */
void feed_shards_close(struct feed *feed);

/* The oldest item, or NULL. */
const struct feed_item *feed_shard_head(const struct feed_shard *shard);
void feed_shard_pop(struct feed_shard *shard);

/* Whether the shard may have a record that precedes one received at that time,
 * and is worth waiting for. */
bool feed_shard_is_awaited(const struct feed *feed,
                           const struct feed_shard *shard,
                           int64_t received_ms);

const char *feed_host(const struct feed *feed, uint64_t client);

/* ------------------------------------------------------------ feed_paths.c */

/* Whether the listener wants the record, should it be below the root. */
bool feed_wants(const struct feed *feed, const Gabion__FeedRecord *record);

/* Find the path of the record's entry or inode, which the caller frees. It is
 * NULL if that is not below the root. The record must not have been passed.
 * Errors: -EAGAIN try later; -ERANGE no shard knows; -ENOMEM */
MUST_CHECK int feed_paths_find(struct feed *feed,
                               struct feed_source source,
                               char **ret_path);

/* Update the cache for the `n` records of one op. */
void feed_paths_pass(struct feed *feed,
                     const struct feed_source *sources,
                     size_t n);
void feed_paths_clear(struct feed *feed);

/* ------------------------------------------------------- feed_open_files.c */

/* Whether feed_config.skips_own applies to the record. */
bool feed_is_own(const struct feed *feed, const Gabion__FeedRecord *record);

/* Update the set for a record that has been passed. */
void feed_open_files_pass(struct feed *feed, const Gabion__FeedRecord *record);
/* Call for each record of a transaction, before its events. */
void feed_open_files_link(struct feed *feed, const Gabion__FeedRecord *record);

void feed_open_files_clear(struct feed *feed);

/* ------------------------------------------------------------ feed_event.c */

struct feed_visitor {
    feed_event_cb *visit;
    void *context; /* borrowed */
    int rc;        /* of the last call */
    bool has_gap;  /* the last event was a gap */
};

/* Pass on the events of the `n` records of one op, or a gap if there are none.
 * Errors: -EAGAIN try later; -ENOMEM; those of the visitor */
MUST_CHECK int feed_emit(struct feed *feed,
                         const struct feed_source *sources,
                         size_t n,
                         struct feed_visitor *visitor);

/* ------------------------------------------------------------ feed_merge.c */

/* Pass on the next op. Errors: -ENODATA none is ready; those of feed_emit() */
MUST_CHECK int feed_merge_next(struct feed *feed, struct feed_visitor *visitor);

/* ----------------------------------------------------------- feed_cursor.c */

/* Set the positions of the shards. Errors: as for fs_open_feed() */
MUST_CHECK int feed_cursor_load(struct feed *feed,
                                const char *text,
                                struct errmsg *msg);

/* ------------------------------------------------------------------ feed.c */

/* As fs_open_feed(). `session` may be NULL. */
MUST_CHECK int feed_open(struct meta_client *meta,
                         struct session *session,
                         const struct feed_config *config,
                         struct feed **ret_feed,
                         struct errmsg *msg);
