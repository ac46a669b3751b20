/* The bucket and the S3 key of a name on a mount. */
#pragma once

#include "client/annotation/history_name.h"
#include "client/annotation/version_gate.h"
#include "client/api/fs_whole.h"

struct version_key {
    uint64_t bucket;
    bool is_suspended;
    bool has_moved; /* a directory between the bucket and the key */
    struct version_gate gate;
    struct fs_name name; /* at the key's path; borrowed */
    char text[HISTORY_KEY_SIZE_MAX + 1];
};

/* Find the key of a name whose file is `ino`, or 0 if that is unknown.
 *
 * This makes no RPC unless the file or a directory above it had an annotation
 * when the mount last saw it. A bucket above the volume of the mounted
 * directory is not found, because a confined client may not access it.
 *
 * Errors: -ESRCH the name is no key of a bucket with versions */
MUST_CHECK int version_key_find(struct client *client,
                                struct fs_name name,
                                uint64_t ino,
                                struct version_key *ret_key);
