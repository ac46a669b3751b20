/* The reads of proto/changes.proto, with the conventions of
 * storaged/meta/query/meta_read.h. They validate their requests. */
#pragma once

#include "proto/changes.pb-c.h"
#include "storaged/meta/query/meta_read.h"

MUST_CHECK int changes_list(struct meta_reader *reader,
                            const Gabion__ChangesRequest *request,
                            Gabion__ChangesReply **ret_reply);
MUST_CHECK int changes_locate(struct meta_reader *reader,
                              const Gabion__LocateRequest *request,
                              Gabion__LocateReply **ret_reply);
MUST_CHECK int changes_ranges(struct meta_reader *reader,
                              const Gabion__ChangedRangesRequest *request,
                              Gabion__ChangedRangesReply **ret_reply);
