/* Calls to the metadata service: finds the shard that serves an inode and the
 * replica that leads it, retries while none can be reached, checks what comes
 * back.
 *
 * A call that finds nobody, or a replica that does not lead, is repeated,
 * unchanged, until `timeout_ms` has passed, or for ever when `hard`. That is
 * safe: reads change nothing, and ops carry (session, sequence), by which the
 * shard applies them once. A new leader is thus no more than a delay; how it is
 * found says client/meta/meta_call.h. Thread-safe; calls block.
 *
 * Common errors: -ETIMEDOUT, -EHOSTUNREACH  no answer within the timeout
 *                -EINTR   the calling thread's request has been given up
 *                -EPROTO  an answer that makes no sense
 *                -ESTALE  the node is of another cluster
 *                -ENOMEM; and the shard's own: -ENOENT, -EIO, ... */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"

struct meta_client;

struct meta_client_config {
    struct rpc_client *rpc;        /* borrowed for the life of the client */
    const struct cluster_map *map; /* borrowed while the client is made */
    int64_t timeout_ms;            /* a call ends after this, unless hard */
    bool hard;                     /* retry until interrupted */
    /* Whether the request that the calling thread serves has been given up by
     * who asked for it. NULL: never. */
    bool (*is_interrupted)(void);
};

/* Errors: -ENOMEM; -EINVAL an address of the map is not one */
MUST_CHECK int meta_client_new(const struct meta_client_config *config,
                               struct meta_client **ret_client);

/* No call may be running. NULL is allowed. */
void meta_client_free(struct meta_client *client);

/* Follow a newer map of the same cluster, while calls run.
 * Errors: -EINVAL other shards, or an address is not one; -ENOMEM */
MUST_CHECK int meta_client_set_map(struct meta_client *client,
                                   const struct cluster_map *map);

/* Before a read of an inode at its shard call `attach`, whose error is then the
 * read's; it tells the session that reads. While no call runs; NULL: nothing.
 * The context is borrowed. */
typedef int (*meta_attach)(void *context,
                           uint32_t shard,
                           uint64_t ino,
                           uint64_t *ret_session);
void meta_client_set_attach(struct meta_client *client,
                            meta_attach attach,
                            void *context);

/* From now on no call is repeated: what fails ends at once. */
void meta_client_stop_retrying(struct meta_client *client);

/* When a call that begins now gives up (clock_mono_ms()); INT64_MAX: never. And
 * whether it would because it is interrupted. For those who wait for the calls
 * of others. */
int64_t meta_client_give_up_ms(const struct meta_client *client);
bool meta_client_is_interrupted(const struct meta_client *client);

/* The shards are numbered from 0; which one serves a slot or an inode never
 * changes. `slot`: less than METADATA_SLOTS */
size_t meta_client_n_shards(const struct meta_client *client);
uint32_t meta_client_slot_shard(const struct meta_client *client,
                                unsigned slot);
uint32_t meta_client_shard(const struct meta_client *client, uint64_t ino);

/* The answers of all of these but attributes are messages that the caller frees
 * with protobuf_c_message_free_unpacked(&reply->base, NULL). Attributes are
 * copied by value. */

/* The attributes come from the inode's own shard, whichever that is. Errors
 * also: -EIO the name leads to an inode that is not there */
MUST_CHECK int meta_client_lookup(struct meta_client *client,
                                  uint64_t parent,
                                  const char *name,
                                  Gabion__Attr *ret_attr);
MUST_CHECK int meta_client_get_attr(struct meta_client *client,
                                    uint64_t ino,
                                    Gabion__Attr *ret_attr);

/* A lookup at the directory's shard alone. Of an inode at another one, and of a
 * directory that somebody has leased, it knows no more than number and type:
 * that is hearsay. `*ret_shared`: AttrReply.is_shared */
MUST_CHECK int meta_client_find_name(struct meta_client *client,
                                     uint64_t parent,
                                     const char *name,
                                     Gabion__Attr *ret_attr,
                                     bool *ret_shared);
bool meta_client_is_hearsay(const struct meta_client *client,
                            uint64_t parent,
                            const Gabion__Attr *attr);

/* At most `limit` entries whose cookies are above `after`. Of inodes at other
 * shards there are no attributes; older nodes tell none of the directory. */
MUST_CHECK int meta_client_read_dir(struct meta_client *client,
                                    const Gabion__ReadDirRequest *query,
                                    Gabion__ReadDirReply **ret_reply);
MUST_CHECK int meta_client_read_link(struct meta_client *client,
                                     uint64_t ino,
                                     Gabion__ReadLinkReply **ret_reply);

/* `name` NULL: list the names. Errors also: -ENODATA */
MUST_CHECK int meta_client_get_xattr(struct meta_client *client,
                                     uint64_t ino,
                                     const char *name,
                                     Gabion__GetXattrReply **ret_reply);
MUST_CHECK int meta_client_get_layout(struct meta_client *client,
                                      const Gabion__GetLayoutRequest *query,
                                      Gabion__GetLayoutReply **ret_reply);

/* Which lock of another owner than this session's `lock->owner` is in the way
 * of the lock; the reply has none when it could be taken. */
MUST_CHECK int meta_client_find_lock(struct meta_client *client,
                                     const Gabion__LockFile *lock,
                                     Gabion__FindLockReply **ret_reply);

/* Wait, for `wait_ms` at most, until somebody wants to know about a directory
 * that the session has leased from the shard. */
MUST_CHECK int meta_client_await_recall(struct meta_client *client,
                                        uint32_t shard,
                                        uint64_t session,
                                        uint32_t wait_ms,
                                        Gabion__AwaitRecallReply **ret_reply);

/* `query` is filled in but for `cluster`. Gives up after SHARE_TERM_MS. */
MUST_CHECK int meta_client_renew_shares(struct meta_client *client,
                                        const Gabion__RenewSharesRequest *query,
                                        Gabion__RenewSharesReply **ret_reply);

/* The number of inodes of all shards, asked at once, for two seconds at most.
 * On failure `*ret_n` is the sum of those that have answered. */
MUST_CHECK int meta_client_count_inodes(struct meta_client *client,
                                        uint64_t *ret_n);

/* A heartbeat to one shard. */
struct meta_beat {
    Gabion__HeartbeatRequest request; /* filled in but for `cluster` */
    int rc;                           /* result; -ESTALE: session expired */
    Gabion__HeartbeatReply *reply;    /* result, owned: NULL after an error */
};

/* Send the heartbeats to their shards, all at once, until each is answered or
 * `deadline_ms` (clock_mono_ms()) is there. */
void meta_client_heartbeat(struct meta_client *client,
                           struct meta_beat *beats,
                           size_t n,
                           int64_t deadline_ms);

/* Ops of one session for a shard. */
struct meta_submission {
    uint32_t shard;
    Gabion__Op **ops; /* borrowed: applied in their order */
    size_t n_ops;
    int64_t deadline_ms; /* clock_mono_ms(): when to give up; 0: as the
                            configuration says */
    unsigned attempts;   /* result: how often they were sent, also on failure:
                            after the first they may have been applied although
                            the answer says nothing of it */
};

/* Submit ops; they are durable when they are answered. `*ret_reply` has a
 * result for each op; their own errors are not looked at here. Errors also:
 * -ESTALE the session is unknown or expired */
MUST_CHECK int meta_client_submit(struct meta_client *client,
                                  struct meta_submission *submission,
                                  Gabion__SubmitReply **ret_reply);
