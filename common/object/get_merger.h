/* Sends the small gets that several threads have for one node in one RPC, which
 * costs the client and the node about as much as a single get. Thread-safe.
 *
 * A get for a node that has no RPC in flight is sent immediately. Otherwise its
 * thread becomes the *leader* of a batch and waits, briefly, for that RPC to
 * end. Gets that arrive meanwhile join the batch, and their threads sleep until
 * the leader has the reply. This trades latency for processor time.
 *
 * While many gets are in progress, a get for an idle node leads a batch too,
 * and yields the processor once before it is sent. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object/block_io.h"

struct get_merger;

/* `io` is borrowed. A batch waits until the RPC before it is `hold_ms` old at
 * most. Errors: -ENOMEM */
MUST_CHECK int get_merger_new(struct block_io *io,
                              int64_t hold_ms,
                              struct get_merger **ret_merger);

/* No get may be in progress. NULL is allowed. */
void get_merger_free(struct get_merger *merger);

/* Run a BLOCK_GET of at most BLOCK_MORE_LENGTH_MAX bytes and wait for it. The
 * merger sets the op's `done` and `context`. The deadline of a batch is that of
 * its leader. There is no retry.
 *
 * Errors: those of struct block_op; -ENOMEM */
MUST_CHECK int get_merger_run(struct get_merger *merger, struct block_op *op);

/* The number of gets that wait for their batch to be sent. */
unsigned get_merger_n_held(struct get_merger *merger);
