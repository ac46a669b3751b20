/* Checks of a database that this process has open, in addition to those that
 * page_vfs.h makes on each read. They take no SQLite lock and delay no commit.
 *
 * Any thread. Errors of all functions: -ENOENT the database is not open;
 * -EBADMSG it is damaged, and its watch (page_watch.h) has been notified; -EIO,
 * -ENOMEM and errors of open(2): the check was inconclusive. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Pages that one step reads. */
constexpr unsigned PAGE_SCRUB_STEP = 256;

/* The progress of a pass over one database. Zero it to start. */
struct page_scrub {
    uint32_t n_frames; /* log frames checked so far */
    uint32_t n_pages;  /* main file pages checked so far */
    bool is_done;
};

/* Read the next frames or pages from the disk, not from the page cache, and
 * verify them. */
MUST_CHECK int page_scrub_step(const char *path, struct page_scrub *scrub);

/* Take steps until the pass is done, but at most `n_steps`. */
MUST_CHECK int page_scrub_run(const char *path, unsigned n_steps);

/* Verify the seal and all pages of a database that is not open. Errors: -ENOENT
 * means that it does not exist. */
MUST_CHECK int page_scrub_closed(const char *path);

/* Check by a few system calls that neither the main file nor the log has been
 * deleted, truncated or replaced. A damaged seal is written again. */
MUST_CHECK int page_scrub_probe(const char *path);

/* Probe all watched databases below `directory`. Damage is reported only to
 * their watches, and a database that is not open is not an error. */
MUST_CHECK int page_scrub_probe_all(const char *directory);

/* Mark the database as damaged although its pages may be intact. Returns
 * -EBADMSG on success. */
int page_scrub_mark_damaged(const char *path, const char *why);
