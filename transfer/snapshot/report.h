/* A diff as a list of changed paths. */
#pragma once

#include "transfer/diff/diff.h"

/* In the order of the lines for one path. */
enum report_change {
    REPORT_REMOVED,
    REPORT_ADDED,
    REPORT_RENAMED,
    REPORT_MODIFIED,
    REPORT_CHANGES
};

extern const char *const report_change_names[REPORT_CHANGES];

struct report_counts {
    uint64_t n[REPORT_CHANGES];
};

/* Count the lines that report_diff() would print. */
struct report_counts report_count(const struct diff *diff);

/* Print the changes in the order of their paths, which start with `roots`.
 * Errors: -ENOMEM */
MUST_CHECK int report_diff(const struct diff *diff,
                           const char *const roots[DIFF_SIDES],
                           bool json,
                           FILE *file);
