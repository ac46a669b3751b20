/* Decides whether a mount allows ID-mapped bind mounts. The kernel then omits
 * the caller's IDs from most requests, so 'auto' allows them only
 * where /proc identifies the callers (fusefs/ops/caller.h). */
#pragma once

struct options;

bool idmap_is_wanted(const struct options *options);
