/* What all messages of the metadata service have in common: a request's first
 * fields are cluster and shard, a reply's are error, detail and leader. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/rpc/rpc_server.h"

/* A method of the service. */
struct meta_method {
    const char *path; /* "/gabion.Meta/Lookup" */
    const ProtobufCMessageDescriptor *request_type;
    const ProtobufCMessageDescriptor *reply_type;
};

/* Whether the request is for this cluster. If not, it has been answered with
 * ESTALE in a reply of type `reply_type`, and is gone; now and then one is
 * logged. */
bool meta_request_is_for(struct rpc_request *request,
                         uint64_t cluster,
                         const ProtobufCMessageDescriptor *reply_type);

/* Answer with a reply that has nothing but the error (positive errno) and the
 * detail; NULL: its usual text. Consumes the request. EINVAL, which no mount of
 * ours gets, is logged now and then. */
void meta_reply_error(struct rpc_request *request,
                      const ProtobufCMessageDescriptor *reply_type,
                      int error,
                      const char *detail);

/* Answer that this replica does not lead: EREMCHG, with the node that is
 * believed to, 0 when none is known. Consumes the request. */
void meta_reply_not_leader(struct rpc_request *request,
                           const ProtobufCMessageDescriptor *reply_type,
                           uint32_t leader);

/* The shard that a request names. */
uint32_t meta_request_shard(const struct rpc_request *request);

/* The error of a reply. */
int meta_reply_get_error(const ProtobufCMessage *reply);

/* A copy of a reply, or of a part of one, that the caller frees with
 * protobuf_c_message_free_unpacked(). NULL when out of memory. */
void *meta_reply_copy(const ProtobufCMessage *message);
