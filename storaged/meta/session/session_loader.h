/* Fills the tables of a new leader with the sessions in its database. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/session/shared_leases.h"
#include "storaged/meta/shard/shard.h"

/* Replace the contents of both tables, on the apply thread of the leader of
 * `raft_term`. Every session starts with a fresh timeout.
 * Errors, after which the replica must not serve requests: -ENOMEM; those of
 * shard_reader_take() and meta_read_sessions() */
MUST_CHECK int session_loader_run(struct shard *shard,
                                  uint64_t raft_term,
                                  struct sessions *sessions,
                                  struct shared_leases *shared_leases);

/* Make the replies that `shared_leases` learns of add to the known inodes of
 * `sessions`, which is borrowed. Call it once, before either is used. */
void session_loader_connect(struct sessions *sessions,
                            struct shared_leases *shared_leases);
