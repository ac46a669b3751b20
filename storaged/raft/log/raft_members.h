/* The members of a Raft group, and their encoding in ENTRY_CHANGE entries.
 *
 * libraft parses these entries itself, so the encoding is libraft's version 1:
 * a byte 1, the number of servers, then the id, address and role of each.
 * Integers are 64-bit little-endian, addresses are NUL-terminated, and the
 * whole is zero-padded to a multiple of 8 bytes. libraft parses without bounds
 * checks, so data from a disk or a peer must pass raft_members_decode() first.
 * The address is "NODE/ID", because libraft requires unique addresses. */
#pragma once

#include "storaged/raft/log/raft_types.h"

/* Maximum size of an address, including its NUL. */
constexpr unsigned RAFT_ADDRESS_MAX = 32;

/* Decode and validate a membership.
 * Errors: -EBADMSG wrong encoding, no members or too many, an invalid id or
 *         address, no voter, or trailing data. */
MUST_CHECK int raft_members_decode(const void *bytes,
                                   size_t size,
                                   struct raft_members *ret_members);

/* Encode a membership. The caller owns the only reference to `*ret_data`.
 * Errors: -ENOMEM */
MUST_CHECK int raft_members_encode(const struct raft_members *members,
                                   struct buf **ret_data);

/* Return the member with this id, borrowed, or NULL. */
const struct raft_member *raft_members_find(const struct raft_members *members,
                                            uint64_t id);

/* Return the number of voters. */
size_t raft_members_voters(const struct raft_members *members);

void raft_members_address(uint64_t id,
                          uint32_t node,
                          char ret_address[RAFT_ADDRESS_MAX]);
