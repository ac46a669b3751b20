/* The "RenewShares" requests that a node holds until it has recalls to send.
 *
 * A session has one held request per node, its *recall channel*. It belongs to
 * the shard that the session has asked last, and its reply has that shard's
 * recalls, of shared and exclusive leases. The node's other shards only put
 * their numbers in the reply, and the session then asks them.
 *
 * The channel only makes recalls prompt. Each renewal of a term lists the
 * shard's pending recalls, whatever happens to the channel.
 *
 * Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/lease_queue.h"
#include "storaged/meta/session/shared_leases.h"

struct recall_channels; /* of one node */

/* Errors: -ENOMEM */
MUST_CHECK int recall_channels_new(struct recall_channels **ret_channels);

/* No request may be held. NULL is allowed. */
void recall_channels_free(struct recall_channels *channels);

/* A shard that sends recalls. All pointers are borrowed. */
struct recall_source {
    struct recall_channels *channels;
    uint32_t shard;
    struct shared_leases *shared_leases;
    struct lease_queue *queue;
    LIST_HEAD(, recall_channel) held; /* private; initially zero */
};

/* Consume a request, whose term has been renewed or not. It is held until
 * `until_ms` at most. */
void recall_channel_hold(struct recall_source *source,
                         struct rpc_request *rpc,
                         bool is_renewed,
                         int64_t until_ms);

/* Report that the shard has recalls for the session, or has closed it. */
void recall_channel_notify(struct recall_source *source, uint64_t session);

/* Report that the replica has lost the leadership. */
void recall_channel_notify_all(struct recall_source *source);

/* Reply to the shard's requests that have timed out. Returns whether it holds
 * others. */
bool recall_channel_expire(struct recall_source *source);

/* Reply with an error of shared_leases.h. */
void recall_channel_refuse(struct rpc_request *rpc, int rc);
