/* Finds what differs between the two sites of a mirror, apart from the files.
 */
#pragma once

#include "transfer/mirror/site.h"

enum mirror_finding {
    MIRROR_MISSING,   /* the site is not ready for a failover */
    MIRROR_DIFFERENT, /* a setting that each site chooses for itself */
    MIRROR_FINDINGS,
};

/* All pointers are borrowed. */
struct mirror_comparison {
    const Gabion__Mirror *mirror;
    struct site *source; /* open, and without a session */
    struct site *target; /* has a session */
    const char *path;    /* of the target's directory */
    void (*report)(void *context,
                   enum mirror_finding finding,
                   const char *kind,
                   const char *text);
    void *context;
};

/* Compare clients, S3 users, keys and rules (site_rules.h). What cannot be read
 * is a finding too. */
void mirror_compare_sites(const struct mirror_comparison *comparison);
