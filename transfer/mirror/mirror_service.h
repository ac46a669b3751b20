/* Keeps the mirrors of a cluster up to date (docs/design/mirror.md). All of its
 * state is in the two clusters, so it may be killed at any time. */
#pragma once

#include <stdio.h>

#include "transfer/mirror/site.h"

struct mirror_service {
    struct site_address target;
    uint64_t directory; /* of the only mirror to serve; 0: all */
    FILE *file;         /* borrowed; gets a line for each snapshot */
    bool prints_json;
};

/* Serve each mirror on its own thread, until `target.is_interrupted`. Failures
 * are printed to standard error, reported to the cluster, and retried. */
void mirror_service_run(const struct mirror_service *service);

/* Bring the mirrors among `schedules` up to date, one after the other.
 * Errors, described in `msg`: the first of mirror_pull_run() or of site.h */
MUST_CHECK int mirror_service_run_once(
    const struct mirror_service *service,
    const Gabion__ListSnapshotsReply *schedules,
    struct errmsg *msg);
