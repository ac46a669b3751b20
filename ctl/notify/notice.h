/* A message about the condition of a cluster, for its owner. */
#pragma once

#include "ctl/dashboard/sample.h"

/* The condition of a healthy cluster without warnings. */
constexpr unsigned NOTICE_ALL_WELL = 0;

struct notice {
    /* A checksum of the health, the missing nodes and the warnings. It ignores
     * figures, such as ages and the progress of a repair. */
    uint32_t condition;
    /* The only news is that the cluster is checking itself, as after each start
     * of a node. */
    bool is_provisional;
    bool needs_reminder;   /* redundancy or a backup is missing */
    const char *health;    /* static: status_health_name(), or "unreachable" */
    struct errmsg subject; /* without control characters */
    char *details;         /* owned: lines of text; NULL: none, or no memory */
};

/* The caller releases the result of these two with notice_close(). */
struct notice notice_of_sample(const struct sample *sample);
struct notice notice_unreachable(const char *reason);

void notice_close(struct notice *notice);
