#include "client/file/flush_outcome.h"

#include <errno.h>
#include <stdlib.h>

#include "client/file/file.h"

/* docs/design/write-back.md summarizes this table. */
struct flush_rule flush_rule_of(enum flush_outcome outcome)
{
    switch (outcome) {
    case FLUSH_OK:
        return (struct flush_rule){ .retry = RETRY_NEVER };
    case FLUSH_RESTART:
        return (struct flush_rule){ .retry = RETRY_AT_ONCE,
                                    .splits_batch = true,
                                    .keeps_hold = true };
    case FLUSH_NOT_READY:
        return (struct flush_rule){ .retry = RETRY_AFTER_PAUSE,
                                    .late = LATE_IF_UNLEASED,
                                    .splits_batch = true,
                                    .is_failing = true };
    case FLUSH_POSTPONED: /* the caller flushes the earlier promises first */
        return (struct flush_rule){ .late = LATE_IF_UNLEASED,
                                    .stops = STOPS_LATER,
                                    .splits_batch = true,
                                    .is_failing = true };
    case FLUSH_STALLED: /* a brief outage must not fail a shared file's writers
                         */
        return (struct flush_rule){ .late = LATE_IF_TIMED_OUT,
                                    .is_failing = true,
                                    .may_stick = true };
    case FLUSH_UNREACHABLE:
        return (struct flush_rule){ .retry = RETRY_IF_HARD,
                                    .late = LATE_IF_UNLEASED,
                                    .stops = STOPS_SHARD,
                                    .is_failing = true,
                                    .is_reported = true,
                                    .keeps_hold = true };
    case FLUSH_INTERRUPTED:
        return (struct flush_rule){ .late = LATE_IF_UNLEASED,
                                    .stops = STOPS_SHARD,
                                    .is_failing = true,
                                    .keeps_hold = true };
    case FLUSH_NO_SPACE: /* this may last for any length of time */
        return (struct flush_rule){ .late = LATE_ALWAYS,
                                    .is_failing = true,
                                    .is_refusal = true,
                                    .is_reported = true,
                                    .may_stick = true };
    case FLUSH_FAILED:
        return (struct flush_rule){ .late = LATE_IF_UNLEASED,
                                    .is_failing = true,
                                    .is_refusal = true,
                                    .is_reported = true };
    case FLUSH_LOST: /* the error of a batch does not identify the file */
        return (struct flush_rule){ .late = LATE_IF_UNLEASED,
                                    .splits_batch = true,
                                    .is_reported = true };
    }
    abort();
}

struct flush_result flush_result_of(int rc)
{
    switch (rc) {
    case 0:
        return (struct flush_result){ FLUSH_OK, 0, nullptr };
    case -ETIMEDOUT:
    case -EHOSTUNREACH:
        return (struct flush_result){ FLUSH_UNREACHABLE, rc, nullptr };
    case -EINTR:
        return (struct flush_result){ FLUSH_INTERRUPTED, rc, nullptr };
    case -ENOSPC:
        return (struct flush_result){ FLUSH_NO_SPACE, rc, nullptr };
    case -ENOENT:
        return (struct flush_result){ FLUSH_LOST, rc, nullptr };
    case -ESTALE:
        return flush_result_lost("the shard rejected the commit as stale");
    case -EUCLEAN:
        return flush_result_lost(
            "another client has changed or removed the file since");
    case -ENODATA:
        return flush_result_lost(
            "nodes lost the blocks before they were synced");
    default:
        return (struct flush_result){ FLUSH_FAILED, rc, nullptr };
    }
}

struct flush_result flush_result_for(enum flush_outcome outcome)
{
    return (struct flush_result){ outcome, -EIO, nullptr };
}

struct flush_result flush_result_lost(const char *reason)
{
    return (struct flush_result){ FLUSH_LOST, -EIO, reason };
}

struct flush_result flush_result_combine(struct flush_result first,
                                         struct flush_result next)
{
    enum flush_stops stops = flush_rule_of(next.outcome).stops;
    bool stops_more =
        stops != STOPS_NONE && stops >= flush_rule_of(first.outcome).stops;

    return first.outcome == FLUSH_OK || stops_more ? next : first;
}

bool file_error_is_transient(int rc)
{
    return rc != 0 &&
           flush_rule_of(flush_result_of(rc).outcome).stops == STOPS_SHARD;
}
