/* The report about itself that a client sends with its heartbeats to shard 0.
 * Not thread-safe. */
#pragma once

#include <stdint.h>

#include "cluster/map/link_faults.h"
#include "common/tls/expiry.h"
#include "proto/metadata.pb-c.h"

#include "client/api/client_config.h"

/* Rates are measured over at least this long. */
constexpr int MOUNT_REPORT_PERIOD_MS = 1000;

struct mount_report {
    Gabion__MountReport message HINT;
    const struct client_load *load HINT; /* borrowed; may be NULL */
    int64_t measured_ms HINT;            /* when the message got its totals */
    struct link_faults faults HINT;
    char version[64] HINT;
    char location[256] HINT;
};

/* The report points to itself, so it must not be moved. `now_ms` is from a
 * monotonic clock. */
void mount_report_init(struct mount_report *report,
                       const struct client_description *description,
                       int64_t now_ms);

/* Update the totals and rates, and return the message, which is borrowed. The
 * first `session` becomes the mount's id. */
Gabion__MountReport *mount_report_update(struct mount_report *report,
                                         uint64_t session,
                                         const struct expiry *expiry,
                                         int64_t now_ms);
