/* What the shards may still hold once the work is over. Both functions wait,
 * and fail the run after a bound. They do nothing unless calm_is_steady(). */
#pragma once

/* The programs have ended, so the background jobs must catch up. */
void remains_await_jobs(void);

/* All files are removed and all clients have left, so each table must become
 * empty, unless it is listed as lasting. */
void remains_await_none(void);
