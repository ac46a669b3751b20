/* Reads for the accounts of space (docs/design/usage.md). All can fail with the
 * errors of SQLite. */
#pragma once

#include "proto/space.pb-c.h"
#include "storaged/meta/query/meta_read.h"

constexpr unsigned META_RESERVED_POLICIES_MAX = 64;

/* The reserved bytes of the files that have one policy. */
struct meta_reserved {
    uint32_t policy;
    uint64_t size;
};

/* List the largest sums. They include the files in the trash, which may be open
 * or be restored. */
MUST_CHECK int meta_read_reserved(
    struct meta_reader *reader,
    struct meta_reserved ret_sums[META_RESERVED_POLICIES_MAX],
    size_t *ret_n);

/* Serve a ReadAccountsRequest, like the functions of meta_read.h. */
MUST_CHECK int meta_read_accounts(struct meta_reader *reader,
                                  const Gabion__ReadAccountsRequest *request,
                                  Gabion__ReadAccountsReply **ret_reply);
