/* Shards keep privileges out of the files of a confined client
 * (cluster/meta/root_only.h). The client follows the same rules, so that a
 * change that it defers has the result that it has reported. It leaves each op
 * on set-ID bits to the shard, which knows the ids that the client was given.
 */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct client;

bool fs_confined_applies(const struct client *client);

/* Call before the inode is linked, or its mode, owner or xattrs change.
 * Errors: -EPERM it is a device, and the client is confined; those of
 * fs_attr_get() */
MUST_CHECK int fs_confined_check(struct client *client, uint64_t ino);
