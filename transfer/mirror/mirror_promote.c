/* `gabion mirror promote` and `remove` (docs/design/mirror.md). */
#include <errno.h>
#include <string.h>

#include "cli/admin/snapshot_options.h"
#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/property_table.h"
#include "cluster/snapshot/snapshot_rules.h"

#include "transfer/carry/carry_locks.h"
#include "transfer/mirror/mirror_work.h"
#include "transfer/replication/stream_command.h"

/* Promotion ends the mirror, and changes nothing else of the recovery point. */
#define CHECK_PROMOTION(id, ...)                                               \
    static_assert((int)PROPERTY_##id##_AT_PROMOTE ==                           \
                      (PROPERTY_##id == PROPERTY_MIRROR ? PROPERTY_RULE_DROP   \
                                                        : PROPERTY_RULE_KEEP), \
                  "promote() does not implement this rule");
PROPERTY_TABLE(CHECK_PROMOTION)

constexpr int LOCK_TRIES = 4; /* to outlast the session of a dead service */

static const Gabion__Snapshot *find_point(const struct mirror_work *work)
{
    return mirror_plan_recovery_point(work->target.list, work->directory.ino);
}

/* A change that a shard refuses is printed, and does not end the rollback. */
static int roll_back(struct mirror_work *work, struct mirror_ending *ending)
{
    const struct receive_config config = { .client = work->target.client,
                                           .cluster = &work->target.cluster,
                                           .root = work->directory.ino,
                                           .path = work->directory.path,
                                           .progress = work->run->progress,
                                           .problems = stderr,
                                           .find_fallback =
                                               mirror_plan_recovery_point };
    struct stream_token token = { 0 };
    struct errmsg why = { "" };
    int rc = receive_get_token(&config, &token);
    int n_tries = 0;

    ending->was_unfinished = token.origin != 0;
    if (rc != 0 && !ending->is_forced) {
        return rc;
    }
    do {
        rc = command_abort_receive(&config, &why);
    } while (rc == -EBUSY && ++n_tries < LOCK_TRIES);
    if (rc != 0 && ending->is_forced && !work->run->is_interrupted()) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
        ending->lacks_rollback = true;
        return 0;
    }
    if (rc != 0) {
        errmsg_set(work->run->msg,
                   "cannot return to the recovery point (repeat the command, "
                   "or skip that with --force): %s",
                   why.text);
    }
    return rc;
}

/* Only a later failback needs the hold. */
static void move_hold(const struct mirror_work *work, bool keeps_hold)
{
    char *hold = work->existing->mirror->hold;
    struct errmsg why = { "" };

    if (site_hold(&work->target, hold, keeps_hold ? find_point(work) : nullptr,
                  nullptr, &why) != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: cannot change the hold %s: %s\n", hold,
                      why.text);
    }
}

/* Copies also bind gateways and mounts, so a failure stops no promotion. */
static void adopt_locks(const struct mirror_work *work)
{
    const Gabion__Snapshot *point = find_point(work);
    int rc = point != nullptr
                 ? carry_locks_adopt(work->target.client, point->number,
                                     work->target.root)
                 : 0;

    if (rc != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: a transfer can still lift the copied "
                      "compliance locks in %s: %s\n",
                      work->directory.path, diff_error_text(rc));
    }
}

int mirror_promote_end(struct mirror_work *work, struct mirror_ending *ending)
{
    Gabion__SnapshotSchedule *schedule = work->existing;
    struct site *target = &work->target;
    struct errmsg *msg = work->run->msg;
    int rc;

    target->root = schedule->directory;
    schedule->mirror->is_ending = true;
    rc = site_change_schedule(
        target, GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE, schedule, msg);
    if (rc == 0) {
        rc = site_connect(target, msg);
    }
    if (rc == 0 && schedule->directory == work->directory.ino) {
        rc = roll_back(work, ending);
    }
    if (rc == 0) {
        rc = site_list(target, msg);
    }
    if (rc == 0) {
        adopt_locks(work);
        move_hold(work, ending->keeps_hold);
        rc = site_is_volume(target)
                 ? site_set_access(target, SITE_WRITABLE, msg)
                 : 0;
    }
    return rc != 0 ? rc
                   : site_change_schedule(
                         target, GABION__SNAPSHOT_ACTION__SNAPSHOT_END_MIRROR,
                         ending->successor != nullptr ? ending->successor
                                                      : schedule,
                         msg);
}

/* The newest snapshot of the source that is known not to have arrived, or NULL.
 */
static const char *find_missing(const struct mirror_work *work)
{
    const Gabion__MirrorReport *report =
        work->existing != nullptr ? work->existing->mirror->report : nullptr;
    const Gabion__Snapshot *point = find_point(work);

    return report != nullptr && report->missing[0] != '\0' &&
                   (point == nullptr ||
                    strcmp(point->name, report->missing) != 0)
               ? report->missing
               : nullptr;
}

static void print_warnings(const struct mirror_work *work,
                           const struct mirror_ending *ending)
{
    const Gabion__Snapshot *point = find_point(work);
    const char *missing = find_missing(work);
    const char *path = work->directory.path;
    bool has_lost;

    if (ending->was_unfinished && ending->lacks_rollback) {
        (void)fprintf(stderr,
                      "gabion: warning: %s has the incomplete files of an "
                      "unfinished transfer: see gabion snapshot rollback\n",
                      path);
    } else if (ending->was_unfinished) {
        (void)fputs("gabion: warning: discarded an unfinished transfer\n",
                    stderr);
    }
    if (missing != nullptr) {
        (void)fprintf(
            stderr,
            "gabion: warning: the source's snapshot %s has not arrived\n",
            missing);
    }
    if (point != nullptr &&
        site_has_lost(&work->target, point, &has_lost) == 0 && has_lost) {
        (void)fprintf(stderr, "gabion: warning: %s %s\n", path, SITE_LOST_TEXT);
    }
}

/* Suggest a schedule that deletes none of the snapshots. */
static void print_schedule(const char *path, Gabion__SnapshotSchedule kept)
{
    if (kept.every_s == 0 && kept.lock_s == 0) {
        kept.every_s = 60;
    }
    (void)printf("it has no schedule; this one keeps its history: gabion "
                 "snapshot schedule %s %s\n",
                 path, snapshot_schedule_options(kept).text);
}

static void print_ended(const struct mirror_work *work,
                        const struct mirror_ending *ending)
{
    const Gabion__Snapshot *point = find_point(work);
    const char *missing = find_missing(work);
    const char *path = work->directory.path;

    if (work->run->call->json) {
        json_print(
            json_pack("{s:o,s:o,s:o,s:b}", "path", json_text(path),
                      "recovery_point",
                      point != nullptr ? json_text(point->name) : json_null(),
                      "missing_snapshot",
                      missing != nullptr ? json_text(missing) : json_null(),
                      "unfinished_transfer", ending->was_unfinished),
            stdout);
    } else if (work->existing == nullptr) {
        (void)printf("%s is writable, and is not a mirror\n", path);
    } else if (point != nullptr) {
        (void)printf("%s is writable; its recovery point was %s, of %s\nit "
                     "lacks all later changes of the source\n",
                     path, point->name,
                     snapshot_time_text(mirror_plan_taken_ms(point)).text);
        print_schedule(path, *work->existing);
    } else {
        (void)printf("%s is no longer a mirror\n", path);
    }
}

static int end(struct mirror_work *work, bool keeps_hold)
{
    struct mirror_ending ending = {
        .keeps_hold = keeps_hold,
        .is_forced = tree_call_option(work->run->call, "force") != nullptr,
    };
    int rc = mirror_promote_end(work, &ending);

    if (rc == 0) {
        print_warnings(work, &ending);
        print_ended(work, &ending);
    }
    return rc;
}

/* The directory may have been promoted already, or be the source of an
 * interrupted switch. */
static int promote_other(const struct mirror_work *work)
{
    const struct site *site = &work->target;
    const Gabion__Snapshot *point = find_point(work);
    int rc = 0;

    if (site->root != 0 && site_is_volume(site) &&
        site->map->is_mirrored[ino_realm(site->root)]) {
        rc = site_set_access(site, SITE_WRITABLE, work->run->msg);
    } else if (point == nullptr ||
               cluster_map_is_mirrored(site->map, ino_realm(site->root)) ||
               !snapshot_has_hold(point, MIRROR_HOLD_PREFIX)) {
        rc = mirror_work_refuse_missing(work);
    }
    if (rc == 0) {
        print_ended(work, &(struct mirror_ending){ 0 });
    }
    return rc;
}

static int promote(struct mirror_work *work)
{
    if (work->existing == nullptr) {
        return promote_other(work);
    }
    if (find_point(work) == nullptr) {
        errmsg_set(work->run->msg,
                   "%s has no recovery point yet: wait for the first transfer, "
                   "or use gabion mirror remove",
                   work->directory.path);
        return -ENOENT;
    }
    return end(work, true);
}

int command_mirror_promote(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], promote);
}

static int remove_mirror(struct mirror_work *work)
{
    const Gabion__Mirror *mirror;
    struct errmsg why = { "" };
    int rc;

    if (work->existing == nullptr) {
        return mirror_work_refuse_missing(work);
    }
    mirror = work->existing->mirror;
    rc = end(work, false);
    if (rc == 0 &&
        (site_open_source(&work->source, mirror, work->run->is_interrupted,
                          &why) != 0 ||
         site_list(&work->source, &why) != 0 ||
         site_hold(&work->source, mirror->hold, nullptr, nullptr, &why) != 0)) {
        (void)fprintf(stderr,
                      "gabion: warning: end the hold %s with gabion snapshot "
                      "release at the source: %s\n",
                      mirror->hold, why.text);
    }
    return rc;
}

int command_mirror_remove(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], remove_mirror);
}
