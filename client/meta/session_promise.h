/* *Promises*: changes for which a call has returned success before the shard
 * has them. These are the deferred ops, and the pending data of closed files.
 * This module keeps two invariants of docs/design/write-back.md:
 *
 * W1. A promise is made only within the space that its shard has granted.
 * W2. When a promise is broken, no later change destroys data.
 *
 * Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* How long calls that destroy data fail after promised data was refused. The
 * program that has written it may be about to remove its source. */
constexpr int SESSION_PROTECT_MS = 10000;

/* The granted space that a change needs beyond its bytes. */
constexpr unsigned SESSION_PROMISE_BYTES = 512;

struct session;

/* Promise a change that adds `size` bytes to the shard, and possibly `destroys`
 * data. Returns false if the change must be made synchronously. */
MUST_CHECK bool session_promise(struct session *session,
                                uint32_t shard,
                                uint64_t size,
                                bool destroys);

/* Return the space of a promise that has been kept or given up. */
void session_promise_end(struct session *session,
                         uint32_t shard,
                         uint64_t size);

/* Whether promises that add to the shard are outstanding. */
bool session_has_promises(struct session *session, uint32_t shard);

/* Promised data, which was written after the deferred op `position`, has been
 * refused with `rc`. It will be tried again unless it `is_lost`. */
void session_promise_broken(struct session *session,
                            uint64_t position,
                            int rc,
                            bool is_lost);

/* How often promised data or a promised name has been lost. */
uint64_t session_n_data_losses(struct session *session);

/* The inode that loses a name by the op; 0: none. */
uint64_t session_op_victim(const Gabion__Op *op);

/* Whether a call may destroy data, once all promises have been flushed.
 * Errors: -ENOSPC, -EIO promised data has recently been refused */
MUST_CHECK int session_check_destroy(struct session *session);
