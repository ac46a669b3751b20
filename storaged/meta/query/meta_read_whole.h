/* The reads of whole-file clients. Requests must be valid
 * (cluster/validate/validate.h). Replies and errors are as in meta_read.h. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* A reply ends once it has this many bytes of annotations and extents. */
constexpr unsigned META_WHOLE_REPLY_SIZE = 1u << 20;

MUST_CHECK int meta_read_inspect(struct meta_reader *reader,
                                 const Gabion__InspectRequest *request,
                                 Gabion__InspectReply **ret_reply);
MUST_CHECK int meta_read_list_by_name(struct meta_reader *reader,
                                      const Gabion__ListByNameRequest *request,
                                      Gabion__ListByNameReply **ret_reply);
