/* What directories contained at a listener's position in the feed.
 *
 * A listing shows the present. For a name that has changed since the position,
 * the first of the later records has the inode that it referred to before. So
 * list a page, then call feed_later_fetch(), and then correct the page with the
 * names that it has found. All this must happen within one visit of an event.
 */
#pragma once

#include "client/api/feed.h"

struct feed_later;

/* A name that has changed, as it was before. */
struct feed_former_name {
    const char *name;
    uint64_t ino; /* 0: it did not exist */
    mode_t type;
};

/* The feed is borrowed. NULL when out of memory. */
MUST_CHECK struct feed_later *feed_later_new(struct feed *feed);
void feed_later_free(struct feed_later *later); /* NULL is allowed */

/* Read the directory's records up to the present.
 * Errors: -ERANGE some are missing, or will give no events; -ENOMEM; those of a
 * call to a shard */
MUST_CHECK int feed_later_fetch(struct feed_later *later, uint64_t directory);

bool feed_later_has_changed(const struct feed_later *later,
                            uint64_t directory,
                            const char *name);

/* Visit the directory's changed names, until `visit` returns an error. It must
 * not fetch. */
typedef int feed_former_name_cb(void *context,
                                const struct feed_former_name *former);
MUST_CHECK int feed_later_visit(const struct feed_later *later,
                                uint64_t directory,
                                feed_former_name_cb *visit,
                                void *context);
