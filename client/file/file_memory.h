/* Freeing write memory. Private to this folder. No lock may be held. */
#pragma once

#include "client/file/file.h"
#include "client/file/flush_outcome.h"

/* The read cache has this fraction of cache_size, unless it has lent some. */
constexpr int READ_CACHE_PART = 2;

/* Count `length` written bytes. Wakes the background writeback if enough have
 * gathered for file_memory_write_behind(). */
void file_memory_note_write(struct file_store *store, size_t length);

/* For the background writeback: if enough bytes have gathered, make them
 * durable before any writer has to wait for their memory. */
struct flush_result file_memory_write_behind(struct file_store *store);

/* Wait until write memory may be available, and free some if no other thread
 * does. `changes`: from write_memory_changes(), before the allocation failed.
 * Errors: those of a flush that has freed nothing */
MUST_CHECK int file_memory_wait(struct file_store *store, uint64_t changes);

/* For the background writeback: end the read cache's loan if it has expired, or
 * if the mount is idle. Returns false if the loan goes on. */
bool file_memory_repay(struct file_store *store, bool is_idle);
