/* Copying the current file of a key into the history of its bucket. */
#pragma once

#include "client/version/version_key.h"

/* What is about to happen to the file. */
enum version_fate {
    VERSION_EDITED,   /* the copy adds to the usage, so quotas apply */
    VERSION_REPLACED, /* as a whole */
    VERSION_REMOVED,
    /* Removed with a tree. Kept only if the bucket has a history: `rm -r` of
     * the bucket would fail if the history came back after its removal. */
    VERSION_SWEPT,
    /* Its bytes stay under another name, so it is kept only if it has an id
     * from a gateway. Quotas apply. */
    VERSION_MOVED,
};

/* Take the key's mutex, and copy the file of its name. An entry of the history
 * is replaced by its copy. Unless `ino` is 0, nothing is copied if the name has
 * another file. The caller unlocks `*ret_mutex`, also after an error.
 * Errors: those of fs_versions_keep() */
MUST_CHECK int version_copy(struct client *client,
                            const struct version_key *key,
                            uint64_t ino,
                            enum version_fate fate,
                            struct fs_mutex **ret_mutex);
