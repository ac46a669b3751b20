/* The data encryption keys for gabion extract, read from a copy of the nodes'
 * key file (common/crypto/key_file.h). */
#pragma once

#include "common/crypto/key_file.h"
#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "storaged/extract/shard_copies.h"

/* Zero-initialise. */
struct extract_keys {
    uint64_t cluster; /* id */
    struct key_file file;
    struct key_ring *ring; /* owned; NULL: there are no keys */
};

/* Read the key file. If the metadata allows it, verify that these are the
 * cluster's keys.
 * Errors, described in `msg`: those of key_file_read(); -EINVAL the keys are
 * not the cluster's; -ENOMEM */
MUST_CHECK int extract_keys_open(struct extract_keys *keys,
                                 const char *path,
                                 const struct shard_copies *shards,
                                 struct errmsg *msg);
void extract_keys_close(struct extract_keys *keys);
