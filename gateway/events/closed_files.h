/* The files that mounts have closed in buckets with a default retention, until
 * they are locked. Private to default_lock.c. Paths begin with the bucket.
 * Errors are those of client/api/feed.h and client/api/fs_whole.h. */
#pragma once

#include "common/thread/worker.h"

#include "client/api/feed.h"
#include "gateway/events/open_changes.h"
#include "gateway/store/store.h"

struct closed_files {
    struct store *store;         /* borrowed */
    const struct worker *worker; /* borrowed: long work ends when it stops */
    struct feed *feed;           /* owned */
    int64_t day_ms;
    /* Each is an OPEN_WRITE, with an `old_path` if a rename has brought it, and
     * `is_of_command` until its close. Its `time_ns` is when it was added. */
    struct open_changes waiting;
    bool has_gap;  /* the caller scans the buckets, and clears this */
    bool is_dirty; /* the caller stores the progress, and clears this */
};

/* Continue from `stored`. Call closed_files_close() also after an error. */
MUST_CHECK int closed_files_init(struct closed_files *files,
                                 struct store *store,
                                 const struct worker *worker,
                                 int64_t day_ms,
                                 const Gabion__S3__Progress *stored);
void closed_files_close(struct closed_files *files);

/* Whether the bucket of a path exists, and has a default retention. */
MUST_CHECK int closed_files_covers(struct store *store,
                                   const char *path,
                                   bool *ret_covers);

/* Follow the feed, as feed_read() does. */
MUST_CHECK int closed_files_read(struct closed_files *files,
                                 int64_t deadline_ms);

/* Add the files below the directory at `path` that have changed since a time,
 * or with INT64_MIN, all of them as renamed ones. Errors: -ECANCELED */
MUST_CHECK int closed_files_scan(struct closed_files *files,
                                 const char *path,
                                 uint64_t directory,
                                 int64_t since_ns);

/* Lock some of the files that have been left alone for long enough. A file that
 * cannot be locked now waits again. */
MUST_CHECK int closed_files_lock_due(struct closed_files *files);
