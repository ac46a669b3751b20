/* `gabion mirror switch`: a mirror and its source exchange their roles. The
 * source becomes read-only before the mirror becomes writable, and each step
 * can be repeated (docs/design/mirror.md). */
#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/snapshot_options.h"
#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "common/terminal/path_print.h"

#include "transfer/carry/carry_locks.h"
#include "transfer/mirror/mirror_compare.h"
#include "transfer/mirror/mirror_freeze.h"
#include "transfer/mirror/mirror_schedules.h"
#include "transfer/mirror/mirror_service.h"
#include "transfer/mirror/mirror_work.h"
#include "transfer/replication/stream_command.h"

#define SNAPSHOT_PREFIX  "mirror-switch"
#define SNAPSHOT_PATTERN SNAPSHOT_PREFIX "-[0-9]*"
constexpr int FINAL_TRIES = 3;
constexpr int HOSTS_SIZE = 512;
constexpr unsigned EVERY_S = 3600; /* if neither site has had an interval */

struct exchange {
    struct mirror_work *own;    /* borrowed */
    struct mirror_work other;   /* the source, as its administrator */
    struct errmsg *msg;         /* borrowed */
    Gabion__Snapshot *snapshot; /* owned: the latest that was taken there */
    uint32_t lock_cap;          /* of the new mirror */
};

static const char *option(const struct mirror_work *work, const char *name)
{
    return tree_call_option(work->run->call, name);
}

static int check_options(const struct mirror_work *work)
{
    const char *reverse = option(work, "reverse-identity");

    if (work->existing->mirror->identity[0] != '\0' &&
        option(work, "source-admin") == nullptr) {
        errmsg_set(work->run->msg,
                   "a switch changes the source, so it needs --source-admin "
                   "with an administrator's identity of that cluster");
        return -EINVAL;
    }
    if (reverse != nullptr ? reverse[0] != '/' || strlen(reverse) >= PATH_MAX
                           : work->target.address.identity != nullptr) {
        errmsg_set(work->run->msg,
                   "--reverse-identity needs the absolute path at which the "
                   "other site has its read-only identity for this cluster");
        return -EINVAL;
    }
    return 0;
}

static int open_other(struct exchange *exchange)
{
    struct mirror_work *own = exchange->own;
    struct mirror_work *other = &exchange->other;
    int rc = site_open_source(&own->source, own->existing->mirror,
                              own->run->is_interrupted, exchange->msg);
    struct site_address address = own->source.address;

    address.identity = option(own, "source-admin");
    other->directory.ino = own->source.root;
    memcpy(other->directory.path, own->source.path, PATH_MAX);
    rc = rc != 0 ? rc : mirror_work_open(other, &address);
    memcpy(other->target.path, own->source.path, PATH_MAX);
    return rc;
}

static int check_sites(const struct exchange *exchange)
{
    const struct mirror_work *own = exchange->own;
    const struct mirror_work *other = &exchange->other;
    const Gabion__Mirror *back =
        other->existing != nullptr ? other->existing->mirror : nullptr;

    if (!site_is_volume(&other->target)) {
        errmsg_set(exchange->msg,
                   "the source %s is not a volume, so it cannot refuse "
                   "writers: see gabion volume convert",
                   other->directory.path);
    } else if (back != nullptr &&
               strcmp(back->hold, own->existing->mirror->hold) != 0) {
        errmsg_set(exchange->msg, "the source is itself a mirror, of %s:%s",
                   back->hosts, back->path);
    } else if (back != nullptr ? back->is_ending
                               : own->existing->mirror->is_ending) {
        errmsg_set(exchange->msg,
                   "a promotion is unfinished at %s site: repeat gabion mirror "
                   "promote or add there",
                   back != nullptr ? "the other" : "this");
    } else {
        return mirror_work_check_overlap(other);
    }
    return -EPERM;
}

/* Delete the snapshots of switches, except the one that the mirror holds. */
static void delete_unused(struct site *site)
{
    struct errmsg unused;
    int rc = site_list(site, &unused);

    for (size_t i = 0; rc == 0 && i < site->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = site->list->snapshot[i];

        if (snapshot->directory == site->root && snapshot->origin == 0 &&
            snapshot->n_hold == 0 &&
            fnmatch(SNAPSHOT_PATTERN, snapshot->name, 0) == 0) {
            rc = SNAPSHOT_CHANGE(&site->cluster, SNAPSHOT_DELETE, &unused,
                                 .id = snapshot->id);
        }
    }
}

/* Take a snapshot at the source, and receive it or a later one. */
static int catch_up(struct exchange *exchange)
{
    struct mirror_work *own = exchange->own;
    const struct mirror_service service = { own->target.address,
                                            own->existing->directory, stderr,
                                            false };
    struct command_run there = *own->run;
    int rc;

    there.cluster = exchange->other.target.cluster;
    gabion__snapshot__free_unpacked(exchange->snapshot, nullptr);
    exchange->snapshot = nullptr;
    rc = command_take_snapshot(&there, &exchange->other.directory,
                               SNAPSHOT_PREFIX, &exchange->snapshot);
    if (rc == 0) {
        rc = mirror_service_run_once(&service, own->schedules, exchange->msg);
    }
    return rc;
}

/* A change that a shard had admitted before the volume became read-only may be
 * committed after a snapshot. */
static int fetch_final(struct exchange *exchange)
{
    struct mirror_work *other = &exchange->other;
    int rc = -EAGAIN;

    for (int i = 0; rc == -EAGAIN && i < FINAL_TRIES; i++) {
        char *changed = nullptr;

        rc = catch_up(exchange);
        /* First, because reading the live tree ends a dormant lease holder. */
        if (rc == 0) {
            rc = mirror_freeze_confirm(
                &other->target, exchange->snapshot,
                option(exchange->own, "force") != nullptr, exchange->msg);
        }
        if (rc == 0) {
            rc = site_find_change(&other->target, other->directory.path,
                                  exchange->snapshot, &changed, exchange->msg);
        }
        if (rc == 0 && changed != nullptr) {
            errmsg_set(exchange->msg, "%s keeps changing at the source",
                       changed);
            rc = -EAGAIN;
        }
        free(changed);
    }
    return rc;
}

/* A failure makes the source writable again, unless it is a mirror already. */
static int hand_over(struct exchange *exchange)
{
    struct site *site = &exchange->other.target;
    struct errmsg why = { "" };
    int rc = catch_up(exchange);

    if (rc == 0) {
        rc = mirror_freeze(site, option(exchange->own, "force") != nullptr,
                           exchange->msg);
    }
    if (rc == 0) {
        rc = fetch_final(exchange);
    }
    if (rc != 0 && exchange->other.existing == nullptr &&
        site_set_access(site, SITE_WRITABLE, &why) != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: if the source is read-only, repeat the "
                      "switch, or run gabion mirror promote there: %s\n",
                      why.text);
    }
    delete_unused(site);
    return rc;
}

static void list_hosts(const struct cluster_map *map, char *ret_hosts)
{
    size_t length = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const char *address = map->nodes[i].address;

        if (!map->nodes[i].is_dead &&
            length + strlen(address) + 2 <= HOSTS_SIZE) {
            length += (size_t)snprintf(ret_hosts + length, HOSTS_SIZE - length,
                                       "%s%s", length > 0 ? "," : "", address);
        }
    }
}

/* Make the source a mirror of this site. */
static int reverse(struct exchange *exchange)
{
    struct mirror_work *own = exchange->own;
    const char *given = option(own, "reverse-identity");
    Gabion__SnapshotSchedule schedule;
    Gabion__Mirror mirror;
    char hosts[HOSTS_SIZE] = "";
    char identity[PATH_MAX];

    list_hosts(own->target.map, hosts);
    (void)snprintf(identity, sizeof identity, "%s",
                   given != nullptr ? given : "");
    gabion__mirror__init(&mirror);
    mirror.hosts = hosts;
    mirror.path = own->directory.path;
    mirror.identity = identity;
    mirror.cluster = own->target.map->id;
    mirror.hold = own->existing->mirror->hold;
    mirror.bytes_per_s = own->existing->mirror->bytes_per_s;
    mirror.lock_cap = exchange->lock_cap;
    mirror.allows_plaintext = option(own, "plaintext") != nullptr;
    mirror.max_age_s = own->existing->mirror->max_age_s;
    gabion__snapshot_schedule__init(&schedule);
    schedule.directory = exchange->other.directory.ino;
    schedule.path = exchange->other.directory.path;
    schedule.mirror = &mirror;
    mirror_work_inherit(&exchange->other, &schedule);
    return site_change_schedule(&exchange->other.target,
                                GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE,
                                &schedule, exchange->msg);
}

/* From now on, the users of this site decide when a lock ends. */
static int yield_locks(struct exchange *exchange)
{
    uint32_t lock_cap = exchange->own->existing->mirror->lock_cap;
    struct site *site = &exchange->other.target;
    const Gabion__Snapshot *point;
    int rc = site_list(site, exchange->msg);

    if (rc != 0 || lock_cap == RECEIVE_NO_LOCKS) {
        return rc;
    }
    point = mirror_plan_recovery_point(site->list, site->root);
    if (point != nullptr && (rc = site_connect(site, exchange->msg)) == 0) {
        const struct carry_yield yield = { .root = site->root,
                                           .snapshot = point->number,
                                           .now_ms = site->list->now_ms,
                                           .has_whole_periods = lock_cap == 0 };

        bulk_act_as_mirror(site->client); /* its map may not show that yet */
        rc = carry_locks_yield(site->client, &yield);
        errmsg_set(exchange->msg, "%s", diff_error_text(rc));
    }
    site_disconnect(site);
    return rc;
}

/* Neither site is writable now, so a failure does not stop the switch. */
static void pass_on_protections(struct exchange *exchange)
{
    const struct mirror_work *own = exchange->own;

    if (yield_locks(exchange) != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: the other site may keep locked "
                      "versions that are deleted here: %s\n",
                      exchange->msg->text);
    }
    if (mirror_schedules_copy(&exchange->other.target, &own->target,
                              own->directory.path, exchange->msg) != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: cannot copy the schedules: %s\n",
                      exchange->msg->text);
    }
}

/* The schedule of this site protects as much as those of both sites did. */
static int take_over(const struct exchange *exchange)
{
    const Gabion__SnapshotSchedule *source =
        mirror_work_schedule(&exchange->other);
    Gabion__SnapshotSchedule *own = exchange->own->existing;
    Gabion__SnapshotSchedule schedule;
    struct mirror_ending ending = { .keeps_hold = true,
                                    .successor = &schedule };

    if (source != nullptr && !mirror_schedules_merge(own, source)) {
        (void)mirror_schedules_extend(own, source);
        (void)fprintf(
            stderr,
            "gabion: warning: the schedules of both sites together would keep "
            "or lock too many snapshots; the source had %s\n",
            snapshot_schedule_options(*source).text);
    }
    schedule = *own;
    schedule.mirror = nullptr;
    if (schedule.every_s == 0 && schedule.lock_s == 0) {
        schedule.every_s = source != nullptr && source->every_s != 0
                               ? source->every_s
                               : EVERY_S;
    }
    return mirror_promote_end(exchange->own, &ending);
}

/* mirror_comparison.report */
static void warn(void *,
                 enum mirror_finding,
                 const char *kind,
                 const char *text)
{
    (void)fprintf(stderr, "gabion: warning: %s: ", kind);
    path_print(text, stderr);
    (void)fputc('\n', stderr);
}

static int run_steps(struct exchange *exchange)
{
    int rc = check_options(exchange->own);

    if (rc == 0) {
        rc = command_parse_lock_cap(exchange->own->run->call,
                                    &exchange->lock_cap, exchange->msg);
    }
    if (rc == 0) {
        rc = open_other(exchange);
    }
    if (rc == 0) {
        rc = check_sites(exchange);
    }
    if (rc == 0 && !exchange->own->existing->mirror->is_ending) {
        rc = hand_over(exchange);
        rc = rc != 0 ? rc : reverse(exchange);
        if (rc == 0) {
            pass_on_protections(exchange);
        }
    }
    rc = rc != 0 ? rc : take_over(exchange);
    if (rc == 0) {
        struct mirror_work *own = exchange->own;

        mirror_compare_sites(&(struct mirror_comparison){
            own->existing->mirror, &exchange->other.target, &own->target,
            own->directory.path, warn, nullptr });
    }
    return rc;
}

/* Whether a switch has made the directory writable. */
static bool has_switched(const struct mirror_work *work)
{
    const struct site *site = &work->target;

    for (size_t i = 0; i < site->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = site->list->snapshot[i];

        if (snapshot->directory == site->root && snapshot->origin != 0 &&
            fnmatch(SNAPSHOT_PATTERN, snapshot->name, 0) == 0) {
            return !cluster_map_is_mirrored(site->map, ino_realm(site->root));
        }
    }
    return false;
}

static int switch_sites(struct mirror_work *work)
{
    struct exchange exchange = { .own = work,
                                 .other.run = work->run,
                                 .msg = work->run->msg };
    const char *path = work->directory.path;
    int rc = 0;

    (void)signal(SIGPIPE, SIG_IGN);
    if (work->existing != nullptr) {
        rc = run_steps(&exchange);
    } else if (!has_switched(work)) {
        rc = mirror_work_refuse_missing(work);
    }
    gabion__snapshot__free_unpacked(exchange.snapshot, nullptr);
    mirror_work_close(&exchange.other);
    if (rc == 0 && work->run->call->json) {
        json_print(json_pack("{s:o,s:b}", "path", json_text(path), "switched",
                             work->existing != nullptr),
                   stdout);
    } else if (rc == 0) {
        (void)printf("%s %s\n", path,
                     work->existing == nullptr
                         ? "is writable at this site already"
                         : "is writable, has all changes of the other site, "
                           "and has a schedule\nthat site now mirrors it: run "
                           "gabion-mirror.service there");
    }
    return rc;
}

int command_mirror_switch(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], switch_sites);
}
