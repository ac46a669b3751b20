/* What a mirror pulls next, given the snapshots of both sites. Pure. All
 * results are borrowed from the lists, or NULL. */
#pragma once

#include "transfer/mirror/site.h"
#include "transfer/stream/stream_token.h"

/* With more snapshots to pull, a mirror skips to the newest. */
constexpr unsigned MIRROR_BACKLOG_MAX = 8;

struct mirror_plan {
    const Gabion__Snapshot *base;   /* the source's newest that both have */
    const Gabion__Snapshot *copy;   /* the same one at the target */
    const Gabion__Snapshot *next;   /* of the source */
    const Gabion__Snapshot *newest; /* of those that are waiting */
};

/* A snapshot after the base that has `hold` is that of an interrupted transfer,
 * and comes first. */
struct mirror_plan mirror_plan_make(const struct site *source,
                                    const struct site *target,
                                    const char *hold);

/* Replace `base` and `copy` by the next older snapshot that both sites have. */
void mirror_plan_step_back(struct mirror_plan *plan,
                           const struct site *source,
                           const struct site *target);

/* The name of the hold identifies both directories. It is the same in both
 * directions, so a failback takes the hold over. */
struct mirror_hold {
    char name[32];
};

struct mirror_hold mirror_plan_hold(const struct site *source,
                                    const struct site *target);

/* Check that the mirror can follow its source. Errors, described in `msg`:
 * -ESTALE another directory has taken its path; -ENOENT it has no snapshot */
MUST_CHECK int mirror_plan_check(const struct mirror_plan *plan,
                                 const Gabion__Mirror *mirror,
                                 const struct site *source,
                                 const struct site *target,
                                 struct errmsg *msg);

/* The ways to the next recovery point, in the order in which they are tried. */
enum mirror_way {
    MIRROR_IN_ORDER,
    MIRROR_NEWEST,
    MIRROR_IN_FULL, /* the newest, without a base */
};

/* Zeroed at first. */
struct mirror_retry {
    enum mirror_way way;
    bool has_failed;                 /* in this way */
    struct stream_position position; /* at which it has */
};

/* Record the result of a transfer, and return whether to go on at once. A way
 * is abandoned when it has failed twice at the same position. */
bool mirror_plan_retry(struct mirror_retry *retry,
                       const struct mirror_plan *plan,
                       const struct stream_token *token,
                       int rc);

/* The directory's newest snapshot that was received or that a mirror holds. */
const Gabion__Snapshot *mirror_plan_recovery_point(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root);

/* When the source took it. A source whose clock is ahead cannot hide its age.
 */
int64_t mirror_plan_taken_ms(const Gabion__Snapshot *snapshot);

/* The directory's mirror in a list of schedules. */
Gabion__SnapshotSchedule *mirror_plan_find(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root);
