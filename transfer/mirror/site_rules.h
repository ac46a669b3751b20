/* The *rules* of a site are the properties of its directory in which two sites
 * can differ: those that a stream drops, or copies only from inside the tree
 * (cluster/meta/property_table.h). */
#pragma once

#include "common/memory/arena.h"

#include "transfer/mirror/site.h"

/* The strings are static, or in the arena of the list. */
struct site_rule {
    const char *kind;    /* such as "quota" */
    const char *subject; /* such as "/home/db" or "user 1000" */
    const char *value;
    bool is_harmless; /* it is no difference if only the mirror's site has it */
};

/* The caller zeroes it, and sets the first three members. */
struct site_rules {
    const struct site *site; /* borrowed; has its list and a session */
    const char *path;        /* borrowed: of the site's directory */
    const char *shown_path;  /* borrowed: replaces that in subjects */
    struct site_rule *items; /* owned */
    size_t n;
    struct arena arena;
};

/* The caller closes the rules also after an error.
 * Errors, which may be described in `msg`: those of bulk.h and usage_client.h
 */
MUST_CHECK int site_rules_read(struct site_rules *rules, struct errmsg *msg);
void site_rules_close(struct site_rules *rules);
