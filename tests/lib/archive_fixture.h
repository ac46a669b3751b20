/* An archive in a temporary working directory, whose streams a test composes.
 */
#pragma once

#include "transfer/archive/archive.h"

extern struct archive archive; /* in the folder "store" */
extern struct errmsg msg;

void archive_fixture_setup(void);
void archive_fixture_teardown(void);
void archive_fixture_reload(void);

/* A node with one name. A list of them starts at node 1, and ends with type 0.
 */
struct sample_node {
    uint32_t type;
    uint32_t parent;  /* on both sides */
    const char *base; /* NULL: it is new */
    const char *goal; /* NULL: it is removed */
    const char *text; /* a link's target, or a file's bytes */
};

/* Store a backup in several parts, on top of the newest unless `is_full`. All
 * inodes get the mode 0751 and the time 1. Errors: those of the store */
int archive_fixture_add(bool is_full, const struct sample_node *nodes);
