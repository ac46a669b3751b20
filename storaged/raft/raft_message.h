/* Converts Raft messages between libraft's structs and proto/raft.proto, and
 * packs the messages of many groups into frames.
 *
 * All input from a peer is validated before it reaches libraft. Packaged builds
 * of libraft have assertions disabled, so they would not detect a violated
 * assumption. */
#pragma once

#include <raft.h>

#include "proto/raft.pb-c.h"
#include "storaged/raft/entry_list.h"
#include "storaged/raft/log/raft_members.h"
#include "storaged/raft/log/raft_types.h"

constexpr unsigned RAFT_MESSAGE_ENTRIES_MAX = 1024;
constexpr unsigned RAFT_FRAME_MESSAGES_MAX = 4096;
constexpr uint64_t RAFT_NUMBER_MAX = (uint64_t)INT64_MAX; /* terms, indexes */

/* The sending replica, and the sources of the message bodies. */
struct raft_sender {
    uint32_t group;
    uint64_t replica;
    uint32_t node;
    const struct entry_list *log;             /* borrowed */
    const struct raft_snapshot_ref *snapshot; /* borrowed */
};

/* Encode a message that libraft wants to send. libraft omits the entries of
 * APPEND_ENTRIES and the members of INSTALL_SNAPSHOT; they are taken from the
 * sender's log and snapshot. On success `*ret_node` is the destination, and the
 * caller frees `*ret_message` with gabion__raft_message__free_unpacked().
 *
 * Errors: -ENOMEM; -EBADMSG libraft refers to data that the sender does not
 *         have: their states have diverged, and the replica must stop. */
MUST_CHECK int raft_message_encode(const struct raft_sender *sender,
                                   const struct raft_message *message,
                                   Gabion__RaftMessage **ret_message,
                                   uint32_t *ret_node);

/* Validate a peer's message: value ranges, required fields, and consistency
 * between its numbers. Returns 0, or -EINVAL with the reason in `msg`. */
MUST_CHECK int raft_message_validate(const Gabion__RaftMessage *message,
                                     struct errmsg *msg);

/* A message in libraft's form, and what it borrows. */
struct raft_incoming {
    struct raft_message message;
    char address[RAFT_ADDRESS_MAX];
};

/* Decode a message that has passed raft_message_validate(). For APPEND_ENTRIES,
 * only the entries `skip`..skip+n-1 are decoded, with the entry before them as
 * the previous one, so that a message can be delivered in parts. For other
 * types, `skip` and `n` are 0.
 *
 * Ownership follows libraft 0.22. raft_step() takes over the single batch that
 * holds the data of all entries, or the members of a snapshot. The caller keeps
 * the array of entries until the update has been handled, then frees it with
 * raft_incoming_close(). A message that is not passed to raft_step() is freed
 * with raft_incoming_discard() instead.
 * Errors: -ENOMEM */
MUST_CHECK int raft_message_decode(const Gabion__RaftMessage *message,
                                   size_t skip,
                                   size_t n,
                                   struct raft_incoming *ret_incoming);
void raft_incoming_close(struct raft_incoming *incoming);
void raft_incoming_discard(struct raft_incoming *incoming);

/* Convert members to libraft's form. The caller releases `*ret_conf` with
 * raft_configuration_close() unless raft_step() takes it over.
 * Errors: -ENOMEM */
MUST_CHECK int raft_message_members(const struct raft_members *members,
                                    struct raft_configuration *ret_conf);

/* Pack messages (borrowed) into one frame. The caller owns the only reference
 * to `*ret_data`. Errors: -ENOMEM */
MUST_CHECK int raft_frame_pack(uint64_t cluster,
                               Gabion__RaftMessage *const *messages,
                               size_t n,
                               struct buf **ret_data);

/* Unpack and fully validate a frame. The caller frees `*ret_frame` with
 * gabion__raft_frame__free_unpacked().
 * Errors, described in `msg`: -EBADMSG not a frame; -EINVAL a message is
 * malformed; -ESTALE the frame is of another cluster */
MUST_CHECK int raft_frame_unpack(const void *bytes,
                                 size_t size,
                                 uint64_t cluster,
                                 Gabion__RaftFrame **ret_frame,
                                 struct errmsg *msg);

/* The first message of a stream. */
struct raft_opening {
    uint64_t cluster;
    uint32_t from_node;
    uint32_t to_node;
    uint64_t stream; /* its number, raft_peers.c */
};

/* Pack an opening. The caller owns the only reference to `*ret_data`.
 * Errors: -ENOMEM */
MUST_CHECK int raft_opening_pack(const struct raft_opening *opening,
                                 struct buf **ret_data);

/* Unpack an opening and check that it is addressed to `node` of `cluster`.
 * Errors, described in `msg`: -EBADMSG not an opening; -EINVAL it names no
 * node; -ESTALE it is for another cluster or another node */
MUST_CHECK int raft_opening_unpack(const void *bytes,
                                   size_t size,
                                   uint64_t cluster,
                                   uint32_t node,
                                   struct raft_opening *ret_opening,
                                   struct errmsg *msg);
