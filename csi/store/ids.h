/* The ids of volumes and snapshots, and the paths that they stand for.
 *
 *   id               what                     path in the driver's directory
 *   pvc-1            a claim                  claims/pvc-1/data
 *   /films/raw       an existing directory    films/raw
 *   pvc-1@monday     a snapshot of a volume
 *
 * Kubernetes stores ids, so these forms must never change. */
#pragma once

#include "csi/call/call.h"

constexpr int ID_LENGTH_MAX = 128; /* the specification's limit on strings */
#define CLAIM_DATA "data"

/* Turn a name that the orchestrator has chosen into the id of a claim, or the
 * name of a snapshot. Up to 63 letters, digits and inner hyphens stay as they
 * are. Any other name becomes '_' and a hash. The result is in the arena.
 *
 * Errors: -EINVAL the specification forbids the name; -ENOMEM */
MUST_CHECK int id_from_name(struct call *call, const char *name, char **ret_id);

bool id_is_claim(const char *id);

/* The path of a volume, in the arena. NULL: no volume can have this id. */
const char *id_to_path(struct call *call, const char *id);

/* The inverse of id_to_path(), for a path that begins with '/'. */
char *id_from_path(struct call *call, const char *path);
