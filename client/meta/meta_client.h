/* Client of the metadata service. Finds the shard that serves an inode and its
 * leader, retries while no leader is reachable, and validates replies.
 *
 * A call that reaches no node, or a replica that is not the leader, is retried
 * unchanged until `timeout_ms` has passed, or indefinitely with `hard`. Retries
 * are safe: reads change nothing, and ops carry (session, sequence), so the
 * shard applies each only once. A leader change therefore only causes a delay.
 * client/meta/meta_call.h describes how the leader is found. Thread-safe; calls
 * block.
 *
 * Common errors: -ETIMEDOUT, -EHOSTUNREACH  no reply within the timeout
 *                -EINTR   the calling thread's request was interrupted
 *                -EPROTO  invalid reply
 *                -ESTALE  the node belongs to another cluster
 *                -ENOMEM; and the shard's own: -ENOENT, -EIO, ... */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/meta/attr_copy.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/metadata.pb-c.h"
#include "proto/route.h"

struct meta_client;

struct meta_client_config {
    struct rpc_client *rpc;        /* borrowed for the life of the client */
    const struct cluster_map *map; /* borrowed during meta_client_new() */
    int64_t timeout_ms;            /* per call, unless hard */
    bool hard;                     /* retry until interrupted */
    /* Whether the request that the calling thread serves has been interrupted.
     * NULL: never. */
    bool (*is_interrupted)(void);
};

/* Errors: -ENOMEM; -EINVAL the map contains an invalid address */
MUST_CHECK int meta_client_new(const struct meta_client_config *config,
                               struct meta_client **ret_client);

/* No call may be running. NULL is allowed. */
void meta_client_free(struct meta_client *client);

/* Switch to a newer map of the same cluster. Calls may be in progress.
 * Errors: -EINVAL the shards differ, or an address is invalid; -ENOMEM */
MUST_CHECK int meta_client_set_map(struct meta_client *client,
                                   const struct cluster_map *map);

/* Whether the shards refuse this client's changes of the inode, because it
 * belongs to a mirror. */
bool meta_client_is_mirrored(const struct meta_client *client, uint64_t ino);

/* Set a callback that runs before each read of an inode from its shard. It
 * returns the reading session in `*ret_session`; if it fails, the read fails
 * with its error. `ino` is 0 if the read need not see deferred ops. No call may
 * be in progress while it is set. `attach` may be NULL; `context` is borrowed.
 */
typedef int (*meta_attach)(void *context,
                           uint32_t shard,
                           uint64_t ino,
                           uint64_t *ret_session);
void meta_client_set_attach(struct meta_client *client,
                            meta_attach attach,
                            void *context);

/* Disable retries: from now on a call returns at its first failure. */
void meta_client_stop_retrying(struct meta_client *client);

/* From now on fail all calls with -EIO, except one that closes the session. */
void meta_client_refuse_calls(struct meta_client *client);

/* The deadline of a call that starts now (clock_mono_ms(); INT64_MAX: none),
 * and whether such a call would be interrupted. For threads that wait for
 * another thread's call. */
int64_t meta_client_deadline_ms(const struct meta_client *client);
bool meta_client_is_interrupted(const struct meta_client *client);

/* Whether to repeat a call whose own short deadline has ended it with `*rc`.
 * If so, this pauses briefly. An interruption changes `*rc` to -EINTR. */
bool meta_client_should_repeat(const struct meta_client *client,
                               int *rc,
                               int64_t deadline_ms);

/* Postpone a deadline if an undo has waited for space. The shard has replied,
 * so the timeout begins again after that wait. */
int64_t meta_client_extend_deadline(const struct meta_client *client,
                                    int64_t deadline_ms);

/* The duration of the fastest call so far, but at most 200 ms. */
size_t meta_client_round_trip_ms(const struct meta_client *client);

/* From this round trip on, the nodes count as far. */
constexpr unsigned META_FAR_MS = 4;

/* Shards are numbered from 0. A newer map may add shards, and may assign a slot
 * and its inodes to another one. `slot` must be less than METADATA_SLOTS. */
size_t meta_client_n_shards(const struct meta_client *client);
uint32_t meta_client_slot_shard(const struct meta_client *client,
                                unsigned slot);
uint32_t meta_client_shard(const struct meta_client *client, uint64_t ino);

/* Rises whenever slots change shards; see shard_routes_slots_version(). */
uint64_t meta_client_slots_version(const struct meta_client *client);

/* Wait after a shard has replied ERR_SLOT_MOVED to a request that was routed
 * under `version`: until that has risen, but only briefly, because it may be a
 * node's map that is out of date. Errors: -ETIMEDOUT at `deadline_ms`; -EINTR
 */
MUST_CHECK int meta_client_await_slots(const struct meta_client *client,
                                       uint64_t version,
                                       int64_t deadline_ms);

/* The functions below return attributes by value. All other replies are
 * messages that the caller frees with
 * protobuf_c_message_free_unpacked(&reply->base, NULL). */

/* The routes of reads (proto/route.h): to the shard of an inode, or to a given
 * shard, which may fail with -ERR_SLOT_MOVED. They also set the request's
 * session. The caller validates the reply, unless the method is ListByName,
 * FindLock, GetXattr or one that a function below sends. */
struct stub_route meta_to_inode(struct meta_client *client, uint64_t ino);
struct stub_route meta_to_shard(struct meta_client *client, uint32_t shard);

/* Look up a name. The attributes come from the inode's own shard, which may
 * differ from the parent's. Additional error: -EIO the name refers to an inode
 * that does not exist */
MUST_CHECK int meta_client_lookup(struct meta_client *client,
                                  uint64_t parent,
                                  const char *name,
                                  Gabion__Attr *ret_attr);
MUST_CHECK int meta_client_get_attr(struct meta_client *client,
                                    uint64_t ino,
                                    Gabion__Attr *ret_attr);

/* Get the attributes of `ino`, and in AttrReply.also those of the `n` inodes in
 * `also` that are available at once. These must be ascending, in the same
 * shard, and at most ATTRS_ALSO_MAX. */
MUST_CHECK int meta_client_get_attrs(struct meta_client *client,
                                     uint64_t ino,
                                     uint64_t *also,
                                     size_t n,
                                     Gabion__AttrReply **ret_reply);

/* Look up a name at the directory's shard only. For an inode in another shard,
 * or a leased directory, that shard knows only the number and type.
 * meta_client_attr_is_partial() detects such partial attributes. The caller
 * frees the reply.
 *
 * A query with `wants_next` is for a directory that the session has leased. It
 * does not wait for deferred ops, and can also fail with -ERR_SLOT_MOVED. */
MUST_CHECK int meta_client_find_name(struct meta_client *client,
                                     const Gabion__LookupRequest *query,
                                     Gabion__AttrReply **ret_reply);
bool meta_client_attr_is_partial(const struct meta_client *client,
                                 uint64_t parent,
                                 const Gabion__Attr *attr);

/* Read at most `limit` entries whose cookies are above `after`. Entries for
 * inodes in other shards have no attributes. */
MUST_CHECK int meta_client_read_dir(struct meta_client *client,
                                    const Gabion__ReadDirRequest *query,
                                    Gabion__ReadDirReply **ret_reply);

/* Pass all entries of a directory to `visit`, until that returns a value other
 * than 0, which is then the result. A removed directory has no entries. */
typedef int meta_entry_cb(void *context,
                          uint64_t directory,
                          const Gabion__DirEntry *entry);
MUST_CHECK int meta_client_list(struct meta_client *client,
                                uint64_t directory,
                                meta_entry_cb *visit,
                                void *context);

/* Get the NUL-terminated target of a symbolic link. `snapshot` may be 0. */
MUST_CHECK int meta_client_read_link(struct meta_client *client,
                                     uint64_t snapshot,
                                     uint64_t ino,
                                     char ret_target[PATH_MAX + 1]);

MUST_CHECK int meta_client_get_layout(struct meta_client *client,
                                      const Gabion__GetLayoutRequest *query,
                                      Gabion__GetLayoutReply **ret_reply);

/* Run `n` queries, 1..INSPECT_QUERIES_MAX, whose inodes are all in one shard.
 * The caller must check each result for an error. Several queries fail with
 * -ERR_SLOT_MOVED if a slot has moved meanwhile. */
MUST_CHECK int meta_client_inspect(struct meta_client *client,
                                   Gabion__InodeQuery **queries,
                                   size_t n,
                                   Gabion__InspectReply **ret_reply);

/* Run `n` queries in any shards concurrently, for five seconds at most. The
 * caller frees each of `ret_infos`, also after an error, and repeats alone the
 * queries whose result is NULL. Errors: -ENOMEM; those of attaching to a shard
 */
MUST_CHECK int meta_client_inspect_all(struct meta_client *client,
                                       Gabion__InodeQuery *queries,
                                       size_t n,
                                       Gabion__InodeInfo **ret_infos);

/* Read `n` pages concurrently, for five seconds at most. This sets the cluster,
 * shard and session of each request. The caller frees each of `ret_replies`,
 * which is NULL after any error. */
void meta_client_list_all(struct meta_client *client,
                          Gabion__ListByNameRequest *requests,
                          size_t n,
                          Gabion__ListByNameReply **ret_replies);

/* Renew the shared leases. The caller fills in `query`, except `cluster`. Times
 * out after SHARED_LEASE_TERM_MS. */
MUST_CHECK int meta_client_renew_leases(struct meta_client *client,
                                        const Gabion__RenewSharesRequest *query,
                                        Gabion__RenewSharesReply **ret_reply);

/* Count the inodes of all shards, which are queried concurrently for at most
 * two seconds. On failure `*ret_n` is the sum over the shards that replied. */
MUST_CHECK int meta_client_count_inodes(struct meta_client *client,
                                        uint64_t *ret_n);

/* Count the inodes of each of `n` shards from `first` on. A shard that has not
 * replied by `deadline_ms` (clock_mono_ms()) gets META_COUNT_UNKNOWN. Returns
 * the first error. */
constexpr uint64_t META_COUNT_UNKNOWN = UINT64_MAX;
int meta_client_count_shards(struct meta_client *client,
                             uint32_t first,
                             size_t n,
                             int64_t deadline_ms,
                             uint64_t *ret_counts);

/* A heartbeat to one shard. */
struct meta_heartbeat {
    Gabion__HeartbeatRequest request; /* filled in, except `cluster` */
    bool may_combine; /* the shard's presumed leader has replied last time */
    int rc;           /* result; -ESTALE: session expired */
    Gabion__HeartbeatReply *reply; /* result, owned: NULL after an error */
};

/* Send the heartbeats concurrently, in one RPC per node if all may be combined,
 * and wait until each has a reply or
 * `deadline_ms` (clock_mono_ms()) is reached. */
void meta_client_heartbeat(struct meta_client *client,
                           struct meta_heartbeat *beats,
                           size_t n,
                           int64_t deadline_ms);

/* Send a PackFileRequest, and wait a few seconds at most. Additional errors:
 * -EBUSY, -ERR_SLOT_MOVED */
MUST_CHECK int meta_client_pack_file(struct meta_client *client,
                                     uint64_t ino,
                                     uint64_t end);

/* Ops of one session for a shard. */
struct meta_submission {
    uint32_t shard;
    Gabion__Op **ops; /* borrowed: applied in their order */
    size_t n_ops;
    int64_t deadline_ms; /* clock_mono_ms(); 0: use the configured timeout */
    bool wants_grant;    /* as in SubmitRequest */
    uint64_t first_ino;  /* result: OpResult.ino of the first op */
    unsigned attempts;   /* result, also on failure: number of times sent; after
                            the first, the ops may have been applied even if the
                            reply does not indicate it */
};

/* Submit ops. They are durable once the shard has replied. `*ret_reply` has a
 * result for each op; the caller must check these for errors. Additional error:
 * -ESTALE the session is unknown or expired */
MUST_CHECK int meta_client_submit(struct meta_client *client,
                                  struct meta_submission *submission,
                                  Gabion__SubmitReply **ret_reply);
