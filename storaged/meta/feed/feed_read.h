/* The queries of the feed of changes (proto/feed.proto). The replies must be on
 * the heap, and empty.
 *
 * Errors: -EREMCHG the caller has seen a later state than this replica's;
 * -EINVAL; -ENOMEM; those of SQLite */
#pragma once

#include "cluster/map/cluster_map.h"
#include "storaged/meta/db/meta_feed.h"

struct meta_reader;

/* What a listener may see. */
struct feed_scope {
    const struct cluster_map *map; /* borrowed */
    uint32_t realm;                /* as in ReadFeedRequest */
};

bool feed_scope_has(const struct feed_scope *scope, uint64_t ino);

/* Whether older records of the inode's realm may be those of another volume. */
bool feed_scope_is_reused(const struct feed_scope *scope, uint64_t ino);

MUST_CHECK int feed_read_state(struct meta_reader *reader,
                               struct meta_feed_state *ret_state);

/* `from` may be NULL. */
MUST_CHECK int feed_read_page(struct meta_reader *reader,
                              const struct feed_scope *scope,
                              const Gabion__FeedPosition *from,
                              Gabion__ReadFeedReply *reply);

MUST_CHECK int feed_read_names(struct meta_reader *reader,
                               const struct feed_scope *scope,
                               const Gabion__ReadFeedNamesRequest *request,
                               Gabion__ReadFeedNamesReply *reply);
