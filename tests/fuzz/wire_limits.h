/* The limits that the .proto files document, written down a second time, apart
 * from cluster/validate: what its checkers accept must lie within them. Each
 * answers whether the message does. */
#pragma once

#include "proto/block.pb-c.h"
#include "proto/cluster.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/raft.pb-c.h"

bool wire_is_key(const Gabion__BlockKey *key);
bool wire_is_object_id(const ProtobufCBinaryData *id);
bool wire_is_name(const ProtobufCBinaryData *name);
bool wire_is_submit(const Gabion__SubmitRequest *request);
bool wire_is_layout(const Gabion__GetLayoutReply *reply);
bool wire_is_term_check(const Gabion__TermCheckRequest *request);
bool wire_is_term_check_reply(const Gabion__TermCheckReply *reply, size_t n);
/* As the page after `after`. */
bool wire_is_crossings(const Gabion__ListCrossingsReply *reply, uint64_t after);
bool wire_is_find_extents(const Gabion__FindExtentsRequest *request);
bool wire_is_find_names(const Gabion__FindNamesRequest *request);
bool wire_is_map(const Gabion__ClusterMap *map);

/* A reply to a request for `limit` names with the prefix "n". */
bool wire_is_listing(const Gabion__ListByNameReply *reply, size_t limit);
