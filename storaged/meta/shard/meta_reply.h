/* Helpers for the fields common to all messages of the metadata service. A
 * request begins with cluster and shard; a reply begins with error, detail and
 * leader. */
#pragma once

#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/rpc/rpc_server.h"

struct shard;

/* Whether the request is for this cluster. If not, the function consumes it and
 * replies with ESTALE. Such requests are logged, with
 * a rate limit. */
bool meta_request_is_for(struct rpc_request *request, uint64_t cluster);

/* Send a reply that contains only the error (a positive errno) and the detail;
 * NULL selects the error's standard text. Consumes the request. EINVAL, which a
 * Gabion mount never causes, is logged, with a rate limit. */
void meta_reply_error(struct rpc_request *request,
                      int error,
                      const char *detail);

/* Reply with EREMCHG, since this replica is not the leader, and with the
 * presumed leader's node, or 0 if none is known. Consumes the request. */
void meta_reply_not_leader(struct rpc_request *request, uint32_t leader);

/* Reply with `rc`, which is 0 or a negative errno, or redirect the caller if
 * shard_has_stepped_down(). So does -EIO without a `detail`, because another
 * replica soon takes over from one whose disk has failed. `detail` is as for
 * meta_reply_error(). */
void meta_reply_result(struct rpc_request *request,
                       struct shard *shard,
                       int rc,
                       const char *detail);

/* The shard that a request names. */
uint32_t meta_request_shard(const struct rpc_request *request);

/* The error of a reply. */
int meta_reply_get_error(const ProtobufCMessage *reply);
