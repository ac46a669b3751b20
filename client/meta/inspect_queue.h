/* Combines the Inspect queries of concurrent threads into one RPC per shard.
 *
 * A query is sent at once if no RPC to its shard is in flight. Otherwise it
 * waits for that RPC, and is then sent with all queries that have arrived
 * meanwhile. Every query is thus sent after its call began, and sees all
 * earlier changes. A slow RPC delays other queries by a few milliseconds only.
 *
 * All functions are thread-safe. */
#pragma once

#include "client/meta/meta_client.h"

struct inspect_queue;

/* `meta` is borrowed. Errors: -ENOMEM */
MUST_CHECK int inspect_queue_new(struct meta_client *meta,
                                 struct inspect_queue **ret_queue);
void inspect_queue_free(struct inspect_queue *queue); /* NULL is allowed */

/* As meta_client_inspect() with this one query, whose error is returned too.
 * The caller frees `*ret_info`, which is NULL after an error. */
MUST_CHECK int inspect_queue_run(struct inspect_queue *queue,
                                 Gabion__InodeQuery *query,
                                 Gabion__InodeInfo **ret_info);
