/* The thread that gives the files of mounts their bucket's default retention.
 *
 * While any bucket has one, a single gateway follows the feed of changes. A
 * file is locked once it has been closed, and then left alone for a second, in
 * which its writer may set its times or rename it. Under a scratch name it has
 * `day_ms` for that, and under an unlikely one some seconds. The place in the
 * feed and the waiting files are stored as for a webhook (progress.h), so a
 * gateway makes up for the time in which none was running. After a gap it scans
 * the buckets. */
#pragma once

#include "gateway/store/bucket.h"

struct default_lock;

/* `store` is borrowed until default_lock_stop(). Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int default_lock_start(struct store *store,
                                  int64_t day_ms,
                                  struct default_lock **ret_lock);

/* Wait for the thread and free it. NULL is allowed. */
void default_lock_stop(struct default_lock *lock);

/* Call before storing the settings of a bucket that had no default retention.
 * If they have one, it spares the files that were closed until now, however
 * far the thread lags behind. The context is not used. */
bucket_edit_cb default_lock_mark;

/* Call after storing a bucket's settings. If they have a default retention, it
 * covers all files that mounts close from now on. Without this call, that takes
 * a running gateway up to half a minute. Errors: those of progress.h */
MUST_CHECK int default_lock_begin(struct store *store,
                                  const Gabion__S3__Bucket *settings);
