/* Finds what is not encrypted in a tree. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"

struct meta_client;

/* Whether the inode has data or passes on a policy, and is not encrypted. */
bool plaintext_search_matches(const Gabion__Attr *attr);

/* Pass each such inode to `visit`: `top`, and all below it if it is a
 * directory. Only what the shards have committed is found. Errors: the first of
 * `visit`; -ENOMEM; those of a query to a shard */
typedef int plaintext_search_cb(void *context, const Gabion__Attr *attr);
MUST_CHECK int plaintext_search(struct meta_client *meta,
                                const Gabion__Attr *top,
                                plaintext_search_cb *visit,
                                void *context);
