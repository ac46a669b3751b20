/* Admission of ops by disk space, on a shard's leader: what each op needs, and
 * what is granted to mounts in advance (session/space_grants.h). Thread-safe.
 */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard.h"

struct follower_room;
struct meta_admission;

struct meta_admission_config {
    struct shard *shard; /* borrowed */
    const char
        *path; /* of its database; borrowed during meta_admission_new() */
    uint64_t reserve; /* bytes that ops without a grant must leave free */

    /* Called when this node has no space for `bytes` more. Returns whether
     * another node may have space, in which case this node transfers the
     * leadership to it. Must not block. NULL: no other node has space. */
    bool (*resign)(void *context, uint32_t shard, uint64_t bytes);
    void *resign_context; /* borrowed, for resign */

    struct follower_room *followers; /* borrowed; NULL: they have room */
    uint32_t n_shards;               /* of the cluster; 0 counts as 1 */
};

/* Errors: -ENOMEM; those of open(2) and fstatvfs(3) */
MUST_CHECK int meta_admission_new(const struct meta_admission_config *config,
                                  struct meta_admission **ret_admission);
void meta_admission_free(
    struct meta_admission *admission); /* NULL is allowed */

/* Reserve disk space for the ops of a valid request. Errors: -ENOSPC; -EREMCHG
 * this node is full, but one with free space may become the leader, or the
 * shard must first store its backlog or query the followers' room; those of
 * fstatvfs(3) */
MUST_CHECK int meta_admission_take(struct meta_admission *admission,
                                   const Gabion__SubmitRequest *request);

/* Reserve disk space for the rows of moving slots, in the log and in the
 * database. The last chunk is never refused, because its slots are frozen.
 * Errors: -ENOSPC; those of fstatvfs(3) */
MUST_CHECK int meta_admission_take_chunk(struct meta_admission *admission,
                                         const Gabion__TxnRequest *request);

/* Reserve disk space for work of the shard itself that can wait.
 * Errors: -ENOSPC; those of fstatvfs(3) */
MUST_CHECK int meta_admission_take_bytes(struct meta_admission *admission,
                                         uint64_t size);

/* The bytes that the shard's write-ahead log may take, and likewise its Raft
 * log between two snapshots. UINT64_MAX: a quarter of the disk is free. 0: it
 * is nearly full, and only removals and undos are admitted. It holds for
 * followers too. */
uint64_t meta_admission_log_room(struct meta_admission *admission);

/* Renew the session's grant, or end it unless `is_wanted`. Returns its size. */
uint64_t meta_admission_grant(struct meta_admission *admission,
                              uint64_t session,
                              bool is_wanted);

/* The part of `reserve` that even an undo leaves free. A checkpoint of the Raft
 * log can come at any time, so it must fit into this. */
uint64_t meta_admission_spared(uint64_t reserve);
