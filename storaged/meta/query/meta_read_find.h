/* What those read of a shard who check all data: its objects, and what refers
 * to them. Conventions as in meta_read.h; the requests have been validated.
 *
 * No index leads from an object to its extents or from an inode to its names:
 * a call looks through a stretch of all there are, which takes some
 * milliseconds, and says where to go on. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

MUST_CHECK int meta_read_objects_list(struct meta_reader *reader,
                                      const Gabion__ListObjectsRequest *request,
                                      Gabion__ListObjectsReply **ret_reply);
MUST_CHECK int meta_read_find_extents(struct meta_reader *reader,
                                      const Gabion__FindExtentsRequest *request,
                                      Gabion__FindExtentsReply **ret_reply);
MUST_CHECK int meta_read_find_names(struct meta_reader *reader,
                                    const Gabion__FindNamesRequest *request,
                                    Gabion__FindNamesReply **ret_reply);

/* Directories of the shard with numbers above `after`, ascending. Errors: -EIO,
 * -EBADMSG */
struct meta_directory {
    uint64_t ino;
    uint64_t parent; /* 0: it has been removed */
};
MUST_CHECK int meta_read_directories(struct meta_reader *reader,
                                     uint64_t after,
                                     size_t limit,
                                     struct meta_directory *ret_directories,
                                     size_t *ret_n);
