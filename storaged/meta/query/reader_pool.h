/* Idle readers of a shard's database, so that a request need not open one.
 * Thread-safe. */
#pragma once

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

struct reader_pool;

/* `db` is borrowed for the pool's life. Errors: -ENOMEM */
MUST_CHECK int reader_pool_new(struct meta_db *db,
                               struct reader_pool **ret_pool);

/* All readers must have been returned. NULL is allowed. */
void reader_pool_free(struct reader_pool *pool);

/* Take a reader for exclusive use; return it with reader_pool_release(). If all
 * readers are in use a new one is opened, so the pool grows to the number of
 * reading threads. Errors: -EIO, -ENOMEM */
MUST_CHECK int reader_pool_take(struct reader_pool *pool,
                                struct meta_reader **ret_reader);
void reader_pool_release(struct reader_pool *pool, struct meta_reader *reader);
