/* When a program's certificates expire, for status and metrics. Thread-safe. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/tls/identity.h"

/* Zero it. Times are in seconds since the epoch; 0: there is no identity. */
struct expiry {
    _Atomic int64_t certificate_ends_s;
    _Atomic int64_t authority_ends_s;
    _Atomic bool
        renewal_fails; /* renewal is due, and its last attempt failed */
};

/* Take the times from `identity`. */
void expiry_set(struct expiry *expiry, const struct identity *identity);

/* Write the metrics to `page` (common/metrics.h). `https_ends_s` is the expiry
 * of the program's HTTPS certificate, or 0. */
void expiry_write_metrics(const struct expiry *expiry,
                          int64_t https_ends_s,
                          FILE *page);
