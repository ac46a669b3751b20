/* The keys of encrypted files, for gabion extract: from a copy of the file that
 * the nodes had (common/crypto/key_file.h). */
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

/* Read the file, and see whether these are the keys that the cluster had, if
 * its metadata can tell. Errors, told in `msg`: those of key_file_read();
 * -EINVAL they are not; -ENOMEM */
MUST_CHECK int extract_keys_open(struct extract_keys *keys,
                                 const char *path,
                                 const struct shard_copies *shards,
                                 struct errmsg *msg);
void extract_keys_close(struct extract_keys *keys);
