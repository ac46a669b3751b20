/* The list of mounts, and the refusal of those that have been evicted.
 *
 * The cluster map lists the evicted sessions. Every replica refuses their
 * requests with EACCES, before it checks whether the session exists. A mount
 * opens a new session only after ESTALE, so an evicted one never gets another,
 * whichever release it runs and however long it was paused.
 *
 * The session is not closed early, because its mount may rely on its leases and
 * locks until the session can have expired. It expires when its heartbeats are
 * refused, unless the mount sees the map and closes it first. It does not
 * become dormant. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

/* Record the report and the caller of a heartbeat with its session. Out
 * of memory, the previous ones stay. */
void meta_mounts_record(struct sessions *sessions,
                        const struct rpc_request *rpc,
                        const Gabion__HeartbeatRequest *request);

/* Set `reply->shared_mapping`, which the caller frees. `report` may be NULL. */
void meta_mounts_find_shared(struct sessions *sessions,
                             const Gabion__MountReport *report,
                             Gabion__HeartbeatReply *reply);

/* The session on whose behalf a request of any method is made; 0 if it has none
 * or only closes it. */
uint64_t meta_mounts_session(const struct rpc_request *rpc);

/* Serve and consume a Meta.ListMounts request, on the leader. `view`
 * may be NULL. */
void meta_mounts_serve(struct shard *shard,
                       struct sessions *sessions,
                       const struct cluster_view *view,
                       struct rpc_request *rpc);

/* Whether to serve a request of any method. If not, it has been consumed: it
 * belongs to an evicted session, or opens one for a program that is too old.
 * `view` may be NULL. */
bool meta_mounts_admit(const struct cluster_view *view,
                       struct rpc_request *rpc);
