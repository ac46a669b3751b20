/* Closing the old versions below a closed directory, before it loses its path.
 *
 * A directory protects the history of its keys only while it exists. One that
 * was closed after the entries were made has left no trace in them. */
#pragma once

#include "client/version/version_key.h"

/* Whether chmod may have closed this directory. */
bool version_seal_is_needed(const struct fs_info *directory);

/* Pass all entries below the directory's key through its gate, and end their
 * grants. Errors: -EPERM such an entry is locked, or the client is squashed */
MUST_CHECK int version_seal(struct client *client,
                            const struct version_key *key,
                            const struct fs_info *directory);
