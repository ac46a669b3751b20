/* Keeping the versions that a call replaces without naming their keys. Errors
 * are those of version_copy(). */
#pragma once

#include "client/version/version_copy.h"

/* Keep all files below the directory that has this key, and seal the
 * history of each closed directory: see version_seal.h. */
MUST_CHECK int version_search_tree(struct client *client,
                                   const struct version_key *key,
                                   enum version_fate fate);

/* Keep a file with hard links under each of its names but `except`. */
MUST_CHECK int version_search_links(struct client *client,
                                    uint64_t ino,
                                    struct fs_name except,
                                    enum version_fate fate);
