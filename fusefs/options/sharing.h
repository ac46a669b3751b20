/* Which options two mounts must have in common to share a client. */
#pragma once

#include "common/memory/arena.h"
#include "fusefs/options/options.h"

/* options.description, followed by the line "labels=" with SELinux's options.
 */
const char *sharing_describe(const struct options *options,
                             struct arena *arena);

/* The name of the first option of the client that differs between two such
 * texts, or NULL. An option that only one of them has is of another release,
 * and does not count. Neither does the identity's path. */
const char *sharing_find_difference(const char *own,
                                    const char *other,
                                    struct arena *arena);

/* Whether the option concerns only one mount or its command. */
bool sharing_ignores(const char *name);
