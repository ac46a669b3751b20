/* Shards keep privileges out of the files of a confined client
 * (cluster/meta/root_only.h). The client follows the same rules, so that a
 * change that it defers has the result that it has reported. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct client;

bool fs_confined_applies(const struct client *client);

/* The bits that the client cannot set in the mode of an inode of this type. */
uint32_t fs_confined_bits(const struct client *client, uint32_t type);

/* Call before the inode is linked, or its mode, owner or xattrs change.
 * Errors: -EPERM it is a device, and the client is confined; those of
 * fs_attr_get() */
MUST_CHECK int fs_confined_check(struct client *client, uint64_t ino);
