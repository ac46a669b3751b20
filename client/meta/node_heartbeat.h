/* Sends the heartbeats for all shards that one node leads in a single RPC.
 * Private to meta_client.c. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/meta/meta_call.h"
#include "client/meta/meta_client.h"

/* Send each of at most SHARDS_MAX heartbeats once, to the presumed leader of
 * its shard, and wait for the replies until `deadline_ms` (clock_mono_ms()).
 * Sets `rc` and `reply` of each. -EAGAIN means that no leader has replied, and
 * that the caller must send the heartbeat alone. */
void node_heartbeat_send(struct meta_caller *caller,
                         struct meta_heartbeat *beats,
                         size_t n,
                         int64_t deadline_ms);
