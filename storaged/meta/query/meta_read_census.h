/* Searches a shard for the policies and realms that it still uses: in its
 * files, its trash, its snapshots, and the objects that it keeps for backups.
 */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* A step reads at most this many rows of one table. */
constexpr unsigned META_CENSUS_ROWS = 8192;

/* Take one step. The caller frees the reply, whose error may be EINVAL or
 * EAGAIN. Errors: -ENOMEM; those of SQLite */
MUST_CHECK int meta_read_census(struct meta_reader *reader,
                                const Gabion__CensusRequest *request,
                                Gabion__CensusReply **ret_reply);

/* A search for *outdated* data, whose coding has fewer parity blocks than both
 * the default policy and that of its file. Removed and retained files are
 * ignored. The weakest codings come first. To begin, zero all but `default_m`.
 */
struct meta_outdated_search {
    uint32_t default_m;
    uint32_t found;        /* the coding of such data; 0: none */
    uint32_t coding_index; /* with `from`, where the search continues */
    struct object_id from;
};

/* A step of that search ends with the first object beyond this many rows. */
constexpr unsigned META_OUTDATED_ROWS = 1024;

/* Take one step. Once data is found, the next step begins with it again.
 * Errors: -EINPROGRESS there is no result yet; those of SQLite */
MUST_CHECK int meta_read_outdated(struct meta_reader *reader,
                                  struct meta_outdated_search *search);
