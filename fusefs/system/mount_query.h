/* Asks the client of another mount about itself, without depending on it. */
#pragma once

#include <stdint.h>

#include "common/config/mountpoint_line.h"

constexpr int MOUNT_QUERY_SIZE = 32768;

struct mount_query_target {
    const struct mountpoint_line *mount; /* borrowed */
    /* Borrowed: the FUSE device, to ask the root of the filesystem without a
     * path. -1: ask the mount at its path. */
    int device;
    const char *flags; /* borrowed, with a device: see subtree_filesystem */
};

struct mount_query_reply {
    char text[MOUNT_QUERY_SIZE];
    bool has_read_only_filesystem;
};

/* Get the extended attribute `name`, such as that of
 * client/api/options_request.h.
 *
 * Errors: -ETIMEDOUT no reply within `timeout_ms`
 *         -ENOTCONN  the client has died, or its filesystem has ended
 *         -ENOENT    the mount is hidden, gone, or out of this user's reach
 *         -ENODATA   the client refuses the request
 *         those of fork(2) */
MUST_CHECK int mount_query(struct mount_query_target target,
                           const char *name,
                           int timeout_ms,
                           struct mount_query_reply *ret_reply);
