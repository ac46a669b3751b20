/* Reads an object's blocks ahead of a client that gets them in stripe order.
 *
 * One thread serves such *streams* in turns of several MiB, so that a hard disk
 * seeks once per turn however many clients read. It issues one read at a time,
 * so other requests wait for at most one. Gets that wait for a turn occupy no
 * thread. Blocks are immutable, so what was read ahead is never wrong, but it
 * can outlast a deletion by some seconds. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"

struct read_ahead;

/* The arguments of a get, as for block_store_get(). */
struct ahead_get {
    struct block_key key;
    uint32_t offset;
    uint32_t length;
    void *request; /* borrowed, for the callback */
};

/* Complete a get that has waited; must not block. The callback owns
 * `piece->buf`. If `piece` is NULL, the store must serve the get. */
typedef void read_ahead_cb(void *context,
                           void *request,
                           struct block_piece *piece);

/* Borrows `store`. Errors: -ENOMEM; -EAGAIN no thread could be created. */
MUST_CHECK int read_ahead_new(struct block_store *store,
                              read_ahead_cb *done,
                              void *context,
                              struct read_ahead **ret_ahead);

/* Complete the waiting gets, and free all. NULL is allowed. */
void read_ahead_free(struct read_ahead *ahead);

/* Record a get, and serve it if its block was read ahead. Never waits for the
 * disk. Errors: -EINPROGRESS the callback will complete it; -ENOENT the store
 * must serve it. */
MUST_CHECK int read_ahead_get(struct read_ahead *ahead,
                              const struct ahead_get *get,
                              struct block_piece *ret_piece);

/* Whether a get must count as a miss without trying the page cache. The attempt
 * would start to read its block, and the first turn would then seek back. */
bool read_ahead_would_overtake(struct read_ahead *ahead,
                               const struct ahead_get *get);

/* Report that a recorded get was not in the page cache. Only then is its stream
 * read ahead. Returns whether a turn will complete the get. */
bool read_ahead_note_miss(struct read_ahead *ahead,
                          const struct ahead_get *get);
