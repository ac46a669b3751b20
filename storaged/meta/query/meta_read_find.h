/* Reads for checking all data of a shard: its objects, and the references to
 * them. The conventions of meta_read.h apply; the requests must have been
 * validated.
 *
 * No index maps an object to its extents or an inode to its names. Each call
 * therefore scans a range of the whole table, which takes a few milliseconds,
 * and returns the position at which to resume. */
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

/* meta_read_directories() lists the shard's directories with inode numbers
 * above `after`, in ascending order. Errors: -EIO, -EBADMSG */
struct meta_directory {
    uint64_t ino;
    uint64_t parent; /* 0: it has been removed */
};
MUST_CHECK int meta_read_directories(struct meta_reader *reader,
                                     uint64_t after,
                                     size_t limit,
                                     struct meta_directory *ret_directories,
                                     size_t *ret_n);
