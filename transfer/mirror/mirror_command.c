/* `gabion mirror add` and `run`. Like all commands on mirrors, they can be
 * repeated after an interruption. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/snapshot_consent.h"
#include "cli/admin/snapshot_options.h"
#include "cli/admin/volume.h"
#include "cli/output/json.h"
#include "cluster/snapshot/mirror_hold.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"

#include "transfer/apply/properties.h"
#include "transfer/mirror/mirror_plan.h"
#include "transfer/mirror/mirror_schedules.h"
#include "transfer/mirror/mirror_service.h"
#include "transfer/mirror/mirror_work.h"
#include "transfer/replication/stream_command.h"

constexpr unsigned MAX_AGE_S = 7200;

/* ---------------------------------------------------------------------- add */

/* A new row of the catalog, and its strings. */
struct settings {
    Gabion__SnapshotSchedule schedule;
    Gabion__Mirror mirror;
    char source[PATH_MAX];
    char identity[PATH_MAX];
    struct mirror_hold hold;
    bool has_retention; /* from the options */
};

static int parse_source(const struct tree_call *call,
                        struct settings *settings,
                        struct errmsg *msg)
{
    const char *identity = tree_call_option(call, "source-identity");
    int length = snprintf(settings->source, PATH_MAX, "%s", call->operands[0]);
    char *colon = strstr(settings->source, ":/");

    if (length >= PATH_MAX || colon == nullptr || colon == settings->source) {
        errmsg_set(msg,
                   "invalid source '%s': write HOST:DIR, such as node1:/home",
                   call->operands[0]);
        return -EINVAL;
    }
    if (identity != nullptr &&
        realpath(identity, settings->identity) == nullptr) {
        errmsg_set(msg, "invalid --source-identity '%s': %s", identity,
                   strerrordesc_np(errno));
        return -EINVAL;
    }
    *colon = '\0';
    settings->mirror.hosts = settings->source;
    settings->mirror.path = colon + 1;
    settings->mirror.identity = settings->identity;
    return 0;
}

static int parse(const struct mirror_work *work,
                 struct settings *settings,
                 struct errmsg *msg)
{
    const struct tree_call *call = work->run->call;
    const char *rate = tree_call_option(call, "bandwidth");
    Gabion__SnapshotSchedule *schedule = &settings->schedule;
    Gabion__Mirror *mirror = &settings->mirror;

    gabion__mirror__init(mirror);
    if (parse_source(call, settings, msg) != 0 ||
        command_parse_lock_cap(call, &mirror->lock_cap, msg) != 0 ||
        snapshot_parse_schedule(call, schedule, msg) != 0 ||
        snapshot_option_seconds(call, "max-age", SNAPSHOT_EVERY_S_MAX,
                                &mirror->max_age_s, msg) != 0) {
        return -EINVAL;
    }
    if (rate != nullptr && config_parse_rate(rate, &mirror->bytes_per_s) != 0) {
        errmsg_set(
            msg,
            "invalid --bandwidth '%s': expected bytes per second, such as 50M",
            rate);
        return -EINVAL;
    }
    settings->has_retention = mirror_work_has_retention(schedule);
    mirror_work_inherit(work, schedule);
    mirror->max_age_s = mirror->max_age_s != 0 ? mirror->max_age_s : MAX_AGE_S;
    mirror->allows_plaintext = tree_call_option(call, "plaintext") != nullptr;
    mirror->hold = settings->hold.name;
    schedule->mirror = mirror;
    return snapshot_schedule_check(schedule, msg);
}

/* Releasing a hold of no snapshot tests the identity, and changes nothing. */
static int check_source(struct mirror_work *work)
{
    struct errmsg *msg = work->run->msg;
    char hold[] = MIRROR_HOLD_PREFIX;

    if (work->source.map->id == work->target.map->id) {
        errmsg_set(
            msg,
            "the source is this cluster: run the command at the second site");
        return -EINVAL;
    }
    if (SNAPSHOT_CHANGE(&work->source.cluster, SNAPSHOT_RELEASE, msg,
                        .name = hold) == -EACCES) {
        errmsg_set(
            msg,
            "the source refuses this identity for a mirror: create one there "
            "with gabion client add NAME --mode ro, and no other restriction");
        return -EACCES;
    }
    return site_list(&work->source, msg);
}

/* By default, the mirror also keeps as many snapshots as its source. */
static int follow_retention(const struct mirror_work *work,
                            Gabion__SnapshotSchedule *schedule)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&work->source.cluster, true, &list,
                                  work->run->msg);
    const Gabion__SnapshotSchedule *original =
        rc == 0 ? snapshot_find_schedule(list, work->source.root) : nullptr;

    if (original != nullptr && !mirror_schedules_extend(schedule, original)) {
        (void)fprintf(stderr,
                      "gabion: warning: the mirror keeps fewer snapshots than "
                      "its source, which has %s\n",
                      snapshot_schedule_options(*original).text);
    }
    snapshot_list_free(list);
    return rc;
}

static int create_volume(struct mirror_work *work)
{
    struct tree_call call = *work->run->call;

    call.rpc = work->target.cluster.rpc;
    call.map = work->target.map;
    return volume_create(&call, &work->directory, 0755, work->run->msg);
}

/* Only a volume can refuse writers, so an unused directory becomes one. */
static int convert_if_unused(struct mirror_work *work)
{
    int rc = work->directory.ino != 0 && S_ISDIR(work->directory.type) &&
                     work->existing == nullptr
                 ? command_convert_unused(work->run, &work->directory)
                 : 0;

    return rc == -ENOTEMPTY ? 0 : rc;
}

/* Changes after a received snapshot are those of a promoted mirror. In a
 * failback, the common snapshot is the directory's own. */
static int check_changes(struct mirror_work *work,
                         const Gabion__Snapshot *common)
{
    const char *path = work->directory.path;
    char *changed = nullptr;
    int rc = work->existing == nullptr || work->existing->mirror->is_ending
                 ? site_find_change(&work->target, path, common, &changed,
                                    work->run->msg)
                 : 0;

    if (rc == 0 && changed != nullptr && common->origin != 0) {
        errmsg_set(work->run->msg,
                   "%s has changed since %s received the snapshot %s: to fail "
                   "back, run gabion mirror add at the other site; --force "
                   "rolls the changes back, and keeps them in a snapshot",
                   changed, path, common->name);
        rc = -ENOTEMPTY;
    } else if (rc == 0 && changed != nullptr) {
        (void)fprintf(stderr,
                      "gabion: warning: the first transfer rolls back the "
                      "changes since %s@%s, and keeps them in a snapshot\n",
                      path, common->name);
    }
    free(changed);
    return rc;
}

/* Create the directory, or check that its contents may be replaced. */
static int prepare_target(struct mirror_work *work)
{
    const Gabion__Mirror *old =
        work->existing != nullptr ? work->existing->mirror : nullptr;
    const Gabion__Snapshot *common;
    Gabion__Attr attr;
    int rc;

    if (work->directory.ino == 0) {
        return create_volume(work);
    }
    if (!S_ISDIR(work->directory.type)) {
        errmsg_set(work->run->msg, "%s is not a directory",
                   work->directory.path);
        return -ENOTDIR;
    }
    if (tree_call_option(work->run->call, "force") != nullptr) {
        return 0;
    }
    common =
        mirror_plan_make(&work->source, &work->target, MIRROR_HOLD_PREFIX).copy;
    if (common != nullptr) {
        return check_changes(work, common);
    }
    if (old != nullptr &&
        strcmp(old->hold,
               mirror_plan_hold(&work->source, &work->target).name) == 0) {
        return 0;
    }
    rc = bulk_get_attr(work->run->meta, work->directory.ino, &attr);
    if (rc == 0 && attr.size > 0) {
        errmsg_set(
            work->run->msg,
            "%s is not empty, and shares no snapshot with the source: --force "
            "replaces its contents, and keeps them in a snapshot",
            work->directory.path);
        return -ENOTEMPTY;
    }
    return rc;
}

/* The mirror has a new source, and so its hold a new name. */
static int rename_hold(struct mirror_work *work, char *old, char *hold)
{
    struct errmsg *msg = work->run->msg;
    const struct site *target = &work->target;
    int rc = site_hold(target, hold,
                       mirror_plan_recovery_point(target->list, target->root),
                       nullptr, msg);

    if (rc == 0) {
        rc = site_hold(target, old, nullptr, nullptr, msg);
    }
    return rc != 0 ? rc : site_hold(&work->source, old, nullptr, nullptr, msg);
}

static int store(struct mirror_work *work, struct settings *settings)
{
    char *old =
        work->existing != nullptr ? work->existing->mirror->hold : nullptr;
    int rc;

    settings->hold = mirror_plan_hold(&work->source, &work->target);
    settings->schedule.directory = work->directory.ino;
    settings->schedule.path = work->directory.path;
    if (work->existing != nullptr) {
        settings->mirror.report = work->existing->mirror->report;
    }
    rc = site_change_schedule(&work->target,
                              GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE,
                              &settings->schedule, work->run->msg);
    return rc == 0 && old != nullptr && strcmp(old, settings->hold.name) != 0
               ? rename_hold(work, old, settings->hold.name)
               : rc;
}

static void print_added(const struct mirror_work *work, bool is_read_only)
{
    const struct tree_call *call = work->run->call;
    const char *path = work->directory.path;

    if (!is_read_only) {
        (void)fprintf(
            stderr,
            "gabion: warning: %s is not a volume, so it stays writable; each "
            "transfer moves local changes into a snapshot (see gabion volume "
            "convert)\n",
            path);
    }
    if (call->json) {
        json_print(json_pack("{s:o,s:b}", "path", json_text(path), "read_only",
                             is_read_only),
                   stdout);
    } else {
        (void)printf("%s mirrors %s\nto pull its snapshots: systemctl enable "
                     "--now gabion-mirror\nto list what differs between the "
                     "sites: gabion mirror check\n",
                     path, call->operands[0]);
    }
}

/* This mirror may replace one whose site was lost, and whose hold remains. */
static void name_other_holds(struct site *source, const char *own)
{
    struct errmsg why = { "" };

    if (site_list(source, &why) != 0) {
        (void)fprintf(
            stderr, "gabion: warning: cannot list the source's snapshots: %s\n",
            why.text);
        return;
    }
    for (size_t i = 0; i < source->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = source->list->snapshot[i];

        for (size_t j = 0; j < snapshot->n_hold; j++) {
            const char *hold = snapshot->hold[j];

            if (snapshot->directory == source->root &&
                mirror_hold_is_of_mirror(hold) && strcmp(hold, own) != 0) {
                (void)fprintf(stderr, "gabion: warning: at the source, %s\n",
                              mirror_hold_describe(source->path, snapshot->name,
                                                   hold, "another mirror")
                                  .text);
            }
        }
    }
}

static int confirm_retention(const struct mirror_work *work,
                             Gabion__SnapshotSchedule schedule)
{
    struct tree_call call = *work->run->call;

    call.rpc = work->target.cluster.rpc;
    call.map = work->target.map;
    schedule.directory = work->directory.ino;
    return snapshot_confirm_schedule(&call, &schedule, work->run->msg);
}

static int add(struct mirror_work *work)
{
    const struct command_run *run = work->run;
    bool is_read_only;
    struct settings settings = { .identity = "" };
    int rc = parse(work, &settings, run->msg);

    if (rc == 0) {
        rc = mirror_work_check_overlap(work);
    }
    if (rc == 0) {
        rc = site_open_source(&work->source, &settings.mirror,
                              run->is_interrupted, run->msg);
    }
    if (rc == 0) {
        settings.mirror.cluster = work->source.map->id;
        rc = check_source(work);
    }
    if (rc == 0 && !settings.has_retention) {
        rc = follow_retention(work, &settings.schedule);
    }
    if (rc == 0) {
        rc = convert_if_unused(work);
    }
    is_read_only = work->directory.ino == 0 ||
                   work->directory.ino != work->target.root ||
                   site_is_volume(&work->target);
    if (rc == 0) {
        rc = prepare_target(work);
        work->target.root = work->directory.ino;
    }
    /* A directory with snapshots has only been checked so far. */
    if (rc == 0) {
        rc = confirm_retention(work, settings.schedule);
    }
    if (rc == 0) {
        rc = store(work, &settings);
    }
    if (rc == 0 && is_read_only) {
        rc = site_set_access(&work->target, SITE_MIRRORED, run->msg);
    }
    if (rc == 0) {
        name_other_holds(&work->source, settings.hold.name);
        print_added(work, is_read_only);
    }
    site_close(&work->source);
    return rc;
}

int command_mirror_add(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[1], add);
}

/* ---------------------------------------------------------------------- run */

static int serve(struct mirror_work *work)
{
    const struct tree_call *call = work->run->call;
    const struct mirror_service service = { work->target.address,
                                            work->existing != nullptr
                                                ? work->existing->directory
                                                : 0,
                                            stdout, call->json };

    if (call->operands[0] != nullptr && work->existing == nullptr) {
        return mirror_work_refuse_missing(work);
    }
    (void)signal(SIGPIPE, SIG_IGN);
    if (tree_call_option(call, "once") != nullptr) {
        return mirror_service_run_once(&service, work->schedules,
                                       work->run->msg);
    }
    mirror_service_run(&service);
    return 0;
}

int command_mirror_run(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], serve);
}
