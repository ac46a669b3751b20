/* Predicted cookies, with which a leased directory is listed without a flush.
 *
 * A shard numbers the new names of a directory in the order of their ops, so
 * the holder of the lease knows which cookie a deferred op will assign. */
#pragma once

#include "client/name/name_cache.h"

/* An op that adds the name has been deferred, after name_cache_put(). If `name`
 * is NULL, no cookies are predicted until the shard's next listing. */
void name_predict_cookie(struct name_cache *cache,
                         uint64_t parent,
                         const char *name);
