/* A bounded pool of buffers for data that is written but not yet durable.
 * Thread-safe.
 *
 * Memory is handed out as struct buf and accounted from allocation to the
 * buffer's last unref, wherever that happens: gRPC may hold a buffer after its
 * put has completed. Stripe buffers are recycled through a free list, because
 * fresh pages cost more than encoding a stripe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"

struct ledger;
struct write_memory;

/* Create a pool of at most `limit` bytes, and a third of that for free buffers
 * of `stripe_size` or more that await reuse. Errors: -ENOMEM */
MUST_CHECK int write_memory_new(uint64_t limit,
                                size_t stripe_size,
                                struct write_memory **ret_memory);

/* The pool is freed once its last buffer is released. NULL is allowed. */
void write_memory_free(struct write_memory *memory);

/* Allocate a buffer of `size` bytes. A single buffer always fits. `force`
 * allows exceeding the limit, for work that will free memory.
 * Errors: -EAGAIN  limit reached: see write_memory_wait()
 *         -ENOMEM */
MUST_CHECK int write_memory_take(struct write_memory *memory,
                                 size_t size,
                                 bool force,
                                 struct buf **ret_buf);

/* The same from the journal of `ledger`, if that is not NULL and has room
 * (ledger_take_stripe()). Such a buffer has only `data_size` bytes. The rest of
 * `size` is counted for the parity, which needs no journal. */
MUST_CHECK int write_memory_take_journaled(struct write_memory *memory,
                                           struct ledger *ledger,
                                           size_t size,
                                           size_t data_size,
                                           bool force,
                                           struct buf **ret_buf);

/* The same for the data of a small file, which needs no storage node. Stripes
 * that cannot be stored do not keep it from getting memory. */
MUST_CHECK int write_memory_take_small(struct write_memory *memory,
                                       size_t size,
                                       bool force,
                                       struct buf **ret_buf);

/* Count a log that fills large stripe buffers of `size` bytes. Returns false if
 * such buffers could then take more than half of the limit while they fill. */
MUST_CHECK bool write_memory_add_stream(struct write_memory *memory,
                                        size_t size);
void write_memory_remove_stream(struct write_memory *memory, size_t size);

/* Set how many stripes are stored at a time. Only a few more may be between
 * write_memory_queued() and write_memory_done(). */
void write_memory_set_window(struct write_memory *memory, unsigned window);

/* Count a stripe as in flight (queued), and as stored or failed (done). */
void write_memory_queued(struct write_memory *memory);
void write_memory_done(struct write_memory *memory);

/* A counter of the events that may allow write_memory_take() to succeed. */
uint64_t write_memory_changes(struct write_memory *memory);

/* Wait until write_memory_changes() differs from `changes`, and return true.
 * Returns false if no stripe is in flight and no other thread is freeing
 * memory. The caller must then free memory by storing data, and call
 * write_memory_made_room(). */
bool write_memory_wait(struct write_memory *memory, uint64_t changes);

/* Take the role of the thread that frees memory, unless another has it. Writers
 * then wait for write_memory_made_room(), and free none themselves. */
bool write_memory_begin_room(struct write_memory *memory);
void write_memory_made_room(struct write_memory *memory);

/* Wait until a buffer is released, at most `timeout_ms`. */
void write_memory_wait_release(struct write_memory *memory, int64_t timeout_ms);

/* When a buffer was last taken, by clock_mono_ms(); 0: never. */
int64_t write_memory_taken_ms(struct write_memory *memory);

/* Free the buffers that await reuse. */
void write_memory_trim(struct write_memory *memory);

/* Bytes currently allocated. */
uint64_t write_memory_used(struct write_memory *memory);

/* Whether more than half of the limit is in use. */
bool write_memory_is_scarce(struct write_memory *memory);

/* Allow `size` bytes beyond the limit. Unless that is 0, the room of the free
 * buffers can be used too. Returns false if the old loan is still in use. */
MUST_CHECK bool write_memory_set_loan(struct write_memory *memory,
                                      uint64_t size);

/* How often write_memory_take() has found the memory full. */
uint64_t write_memory_overflows(struct write_memory *memory);
