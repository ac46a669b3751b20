#include "transfer/mirror/mirror_service.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/tree_path.h"
#include "cli/output/json.h"
#include "cli/output/mirror_figures.h"
#include "common/clock.h"
#include "common/text/size_text.h"

#include "transfer/mirror/mirror_pull.h"

constexpr int TICK_MS = 200;
constexpr int SCAN_MS = 1000; /* for changed mirrors */
constexpr int POLL_MS = 3000; /* for new snapshots */
constexpr int RETRY_MS_MAX = 30000;
constexpr int PROGRESS_MS = 3000;

/* Serves one mirror, with one version of its settings. */
struct puller {
    const struct mirror_service *service; /* borrowed */
    Gabion__SnapshotSchedule *schedule;   /* owned */
    struct site source;
    struct site target;
    Gabion__MirrorReport report; /* only its figures of the last transfer */
    struct errmsg failure;       /* of the last round */
    struct errmsg loss;          /* of the snapshot `loss_id` */
    uint64_t loss_id;
    int64_t reported_ms;        /* 0: there is news */
    char missing[NAME_MAX + 1]; /* as in MirrorReport */
    struct stream_token token;  /* after the last transfer */

    pthread_t thread;
    atomic_bool must_stop;
    struct puller *next; /* owned */
};

static bool is_stopping(const struct puller *puller)
{
    return puller->must_stop || puller->service->target.is_interrupted();
}

/* A report that fails is replaced by the next one. */
static void report(struct puller *puller,
                   int64_t period_ms,
                   const char *activity)
{
    Gabion__SnapshotSchedule schedule = *puller->schedule;
    Gabion__Mirror mirror = *schedule.mirror;
    Gabion__MirrorReport news = puller->report;
    const Gabion__Snapshot *point;
    struct errmsg unused;
    struct errmsg text;

    if (puller->target.list == nullptr || puller->must_stop ||
        (puller->reported_ms != 0 &&
         clock_mono_ms() - puller->reported_ms < period_ms)) {
        return;
    }
    point = mirror_plan_recovery_point(puller->target.list, schedule.directory);
    if (point != nullptr) {
        news.snapshot = point->name;
        news.snapshot_ms = mirror_plan_taken_ms(point);
    }
    errmsg_set(&text, "%s", activity);
    news.missing = puller->missing;
    news.activity = text.text;
    mirror.report = &news;
    schedule.mirror = &mirror;
    schedule.failure = puller->failure.text;
    if (SNAPSHOT_CHANGE(&puller->target.cluster, SNAPSHOT_REPORT_MIRROR,
                        &unused, .schedule = &schedule) == 0) {
        puller->reported_ms = clock_mono_ms();
    }
}

/* mirror_pull.watch */
static bool watch(void *context, const char *progress)
{
    report(context, PROGRESS_MS, progress);
    return !is_stopping(context);
}

static void print_received(const struct puller *puller, const char *name)
{
    FILE *file = puller->service->file;

    flockfile(file);
    if (puller->service->prints_json) {
        json_print(json_pack("{s:o,s:o,s:o}", "path",
                             json_text(puller->schedule->path), "snapshot",
                             json_text(name), "data_bytes",
                             json_uint(puller->report.data_size)),
                   file);
    } else {
        (void)fprintf(file, "received %s@%s: %s in %s\n",
                      puller->schedule->path, name,
                      size_text(puller->report.data_size).text,
                      mirror_age_text(puller->report.transfer_ms).text);
    }
    (void)fflush(file);
    funlockfile(file);
}

static int transfer(struct puller *puller,
                    struct mirror_plan plan,
                    struct errmsg *msg)
{
    struct mirror_pull pull = {
        puller->schedule, &puller->source, &puller->target, plan, watch, puller
    };
    struct receive_totals totals = { 0 };
    int64_t start_ms = clock_mono_ms();
    int rc = site_connect(&puller->source, msg);

    if (rc == 0) {
        rc = site_connect(&puller->target, msg);
    }
    if (rc == 0) {
        rc = mirror_pull_run(&pull, &totals, msg);
    }
    puller->token = totals.token;
    if (rc == 0 && totals.n_leftovers > 0) {
        (void)fprintf(stderr, "gabion: warning: %s %s\n",
                      puller->schedule->path, RECEIVE_LEFTOVERS_TEXT);
    }
    if (totals.previous[0] != '\0') {
        (void)fprintf(
            stderr, "gabion: changes that the source lacks are kept in %s@%s\n",
            puller->schedule->path, totals.previous);
    }
    if (rc == 0) {
        puller->report.data_size = totals.contents.size;
        puller->report.transfer_ms = (uint64_t)(clock_mono_ms() - start_ms);
        puller->loss = totals.loss;
        puller->loss_id = totals.snapshot_id;
        print_received(puller, plan.next->name);
    }
    puller->reported_ms = 0;
    site_disconnect(&puller->target);
    site_disconnect(&puller->source);
    return rc;
}

static bool has_source_moved(const struct puller *puller)
{
    const struct site *source = &puller->source;
    char path[PATH_MAX];

    return tree_path_of(source->cluster.rpc, source->map, source->root,
                        source->path, path, nullptr) != 0 ||
           strcmp(path, source->path) != 0;
}

static int list_sites(struct puller *puller, struct errmsg *msg)
{
    const struct site_address *address = &puller->service->target;
    int rc = puller->target.map == nullptr
                 ? site_open(&puller->target, address,
                             puller->schedule->directory, msg)
                 : 0;

    if (rc == 0) {
        rc = site_list(&puller->target, msg);
    }
    if (rc == 0 && puller->source.map != nullptr && has_source_moved(puller)) {
        site_close(&puller->source);
    }
    if (rc == 0 && puller->source.map == nullptr) {
        rc = site_open_source(&puller->source, puller->schedule->mirror,
                              address->is_interrupted, msg);
    }
    return rc != 0 ? rc : site_list(&puller->source, msg);
}

static int make_plan(struct puller *puller,
                     struct mirror_plan *ret_plan,
                     struct errmsg *msg)
{
    const Gabion__Mirror *mirror = puller->schedule->mirror;
    int rc = list_sites(puller, msg);

    if (rc != 0) {
        return rc;
    }
    if (is_stopping(puller)) {
        errmsg_set(msg, "interrupted");
        return -ECANCELED;
    }
    *ret_plan =
        mirror_plan_make(&puller->source, &puller->target, mirror->hold);
    return mirror_plan_check(ret_plan, mirror, &puller->source, &puller->target,
                             msg);
}

/* The next transfer also rolls back, but not on a full cluster. So a failure
 * here is left to that. */
static void discard(struct puller *puller)
{
    const struct mirror_pull pull = { .schedule = puller->schedule,
                                      .target = &puller->target };
    struct errmsg why = { "" };

    if (site_connect(&puller->target, &why) != 0 ||
        mirror_pull_discard(&pull, &why) != 0) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
    }
    site_disconnect(&puller->target);
}

/* Returns 0 also if there is another attempt to make. */
static int pull_next(struct puller *puller,
                     struct mirror_retry *retry,
                     bool *ret_is_current,
                     struct errmsg *msg)
{
    char *hold = puller->schedule->mirror->hold;
    enum mirror_way way = retry->way;
    struct mirror_plan plan;
    int rc = make_plan(puller, &plan, msg);

    if (rc == 0 && plan.copy != nullptr) {
        rc = site_hold(&puller->target, hold, plan.copy, nullptr, msg);
    }
    if (rc != 0) {
        return rc;
    }
    (void)snprintf(puller->missing, sizeof puller->missing, "%s",
                   plan.newest != nullptr ? plan.newest->name : "");
    plan.next = way == MIRROR_IN_ORDER ? plan.next : plan.newest;
    rc = site_hold(&puller->source, hold, plan.base, plan.next, msg);
    *ret_is_current = plan.next == nullptr;
    if (plan.next == nullptr) {
        return rc;
    }
    if (rc == 0) {
        plan.base = way == MIRROR_IN_FULL ? nullptr : plan.base;
        report(puller, 0, "comparing");
        rc = transfer(puller, plan, msg);
    }
    if (!mirror_plan_retry(retry, &plan, &puller->token, rc)) {
        return rc;
    }
    if (retry->way > way) {
        (void)fprintf(stderr,
                      "gabion: warning: cannot receive %s@%s, trying %s: %s\n",
                      puller->schedule->path, plan.next->name,
                      retry->way == MIRROR_IN_FULL ? "a full transfer"
                                                   : "the newest snapshot",
                      msg->text);
        discard(puller);
    }
    return 0;
}

/* Another process may have received the recovery point. */
static int learn_loss(struct puller *puller, struct errmsg *msg)
{
    struct site *site = &puller->target;
    const Gabion__Snapshot *point =
        mirror_plan_recovery_point(site->list, site->root);
    bool has_lost = false;
    int rc;

    if (point == nullptr || point->id == puller->loss_id) {
        return 0;
    }
    rc = site_connect(site, msg);
    rc = rc != 0 ? rc : site_has_lost(site, point, &has_lost);
    site_disconnect(site);
    if (rc == 0) {
        puller->loss_id = point->id;
        errmsg_set(&puller->loss, "%s",
                   has_lost ? "the recovery point " SITE_LOST_TEXT : "");
    }
    return rc;
}

/* After a failure, the next round reads the maps and identities again. */
static int run_round(struct puller *puller, struct errmsg *msg)
{
    struct mirror_retry retry = { 0 };
    bool is_current = false;
    int rc = 0;

    msg->text[0] = '\0';
    while (rc == 0 && !is_current) {
        rc = pull_next(puller, &retry, &is_current, msg);
    }
    rc = rc != 0 ? rc : learn_loss(puller, msg);
    if (rc == 0 && puller->loss.text[0] != '\0') {
        *msg = puller->loss;
        rc = -EIO;
    }
    if (rc == 0 || msg->text[0] == '\0') {
        errmsg_set(msg, "%s", rc == 0 ? "" : err_text(rc));
    }
    if (strcmp(msg->text, puller->failure.text) != 0) {
        puller->failure = *msg;
        puller->reported_ms = 0;
    }
    report(puller, MIRROR_REPORT_MS, "");
    if (rc != 0) {
        site_close(&puller->source);
        site_close(&puller->target);
    }
    return rc;
}

static void *run_puller(void *context)
{
    struct puller *puller = context;
    int pause_ms = POLL_MS;

    while (!is_stopping(puller)) {
        struct errmsg msg;
        int rc = run_round(puller, &msg);

        if (rc != 0 && !is_stopping(puller)) {
            (void)fprintf(stderr, "gabion: mirror %s: %s\n",
                          puller->schedule->path, msg.text);
        }
        pause_ms = rc == 0 ? POLL_MS : MIN(pause_ms * 3 / 2, RETRY_MS_MAX);
        for (int ms = 0; ms < pause_ms && !is_stopping(puller); ms += TICK_MS) {
            (void)poll(nullptr, 0, TICK_MS);
        }
    }
    return nullptr;
}

/* NULL when out of memory. */
static struct puller *puller_new(const struct mirror_service *service,
                                 const Gabion__SnapshotSchedule *schedule)
{
    uint8_t *bytes =
        malloc(gabion__snapshot_schedule__get_packed_size(schedule));
    struct puller *puller = calloc(1, sizeof *puller);

    if (bytes != nullptr && puller != nullptr) {
        puller->schedule = gabion__snapshot_schedule__unpack(
            nullptr, gabion__snapshot_schedule__pack(schedule, bytes), bytes);
    }
    free(bytes);
    if (puller == nullptr || puller->schedule == nullptr) {
        free(puller);
        return nullptr;
    }
    puller->service = service;
    gabion__mirror_report__init(&puller->report);
    if (schedule->mirror->report != nullptr) {
        puller->report.data_size = schedule->mirror->report->data_size;
        puller->report.transfer_ms = schedule->mirror->report->transfer_ms;
        (void)snprintf(puller->missing, sizeof puller->missing, "%s",
                       schedule->mirror->report->missing);
    }
    return puller;
}

static void puller_free(struct puller *puller)
{
    if (puller != nullptr) {
        site_close(&puller->source);
        site_close(&puller->target);
        gabion__snapshot_schedule__free_unpacked(puller->schedule, nullptr);
        free(puller);
    }
}

/* -------------------------------------------------------------- all mirrors */

static bool serves(const struct mirror_service *service,
                   const Gabion__SnapshotSchedule *schedule)
{
    return schedule->mirror != nullptr && !schedule->mirror->is_ending &&
           (service->directory == 0 ||
            service->directory == schedule->directory);
}

/* Each change of a mirror's settings changes `due_ms`. A puller may take long
 * to stop if its source is down, so this does not wait. */
static void stop_outdated(struct puller **link,
                          const Gabion__ListSnapshotsReply *list)
{
    while (*link != nullptr) {
        struct puller *puller = *link;
        const Gabion__SnapshotSchedule *now =
            mirror_plan_find(list, puller->schedule->directory);

        if (now == nullptr || now->due_ms != puller->schedule->due_ms) {
            puller->must_stop = true;
        }
        if (puller->must_stop &&
            pthread_tryjoin_np(puller->thread, nullptr) == 0) {
            *link = puller->next;
            puller_free(puller);
        } else {
            link = &puller->next;
        }
    }
}

/* After a failure, the next scan tries again. */
static void start_missing(const struct mirror_service *service,
                          struct puller **pullers,
                          const Gabion__ListSnapshotsReply *list)
{
    for (size_t i = 0; i < list->n_schedule; i++) {
        struct puller *puller = *pullers;

        while (puller != nullptr &&
               puller->schedule->directory != list->schedule[i]->directory) {
            puller = puller->next;
        }
        if (puller != nullptr || !serves(service, list->schedule[i])) {
            continue;
        }
        puller = puller_new(service, list->schedule[i]);
        if (puller != nullptr &&
            pthread_create(&puller->thread, nullptr, run_puller, puller) == 0) {
            puller->next = *pullers;
            *pullers = puller;
        } else {
            puller_free(puller);
        }
    }
}

void mirror_service_run(const struct mirror_service *service)
{
    struct puller *pullers = nullptr;
    struct site site = { 0 };

    while (!service->target.is_interrupted()) {
        Gabion__ListSnapshotsReply *list = nullptr;
        struct errmsg msg = { "" };
        int rc = site.map == nullptr
                     ? site_open(&site, &service->target, 0, &msg)
                     : 0;

        if (rc == 0) {
            rc = snapshot_client_list(&site.cluster, true, &list, &msg);
        }
        if (rc == 0) {
            stop_outdated(&pullers, list);
            start_missing(service, &pullers, list);
            snapshot_list_free(list);
        } else {
            (void)fprintf(stderr, "gabion: cannot list the mirrors: %s\n",
                          msg.text);
            site_close(&site);
        }
        (void)poll(nullptr, 0, SCAN_MS);
    }
    while (pullers != nullptr) {
        struct puller *puller = pullers;

        pullers = puller->next;
        (void)pthread_join(puller->thread, nullptr);
        puller_free(puller);
    }
    site_close(&site);
}

int mirror_service_run_once(const struct mirror_service *service,
                            const Gabion__ListSnapshotsReply *schedules,
                            struct errmsg *msg)
{
    int first_rc = 0;

    for (size_t i = 0; i < schedules->n_schedule; i++) {
        if (serves(service, schedules->schedule[i])) {
            struct puller *puller = puller_new(service, schedules->schedule[i]);
            struct errmsg why = { "out of memory" };
            int rc = puller != nullptr ? run_round(puller, &why) : -ENOMEM;

            if (rc != 0 && first_rc == 0) {
                errmsg_set(msg, "mirror %s: %s", schedules->schedule[i]->path,
                           why.text);
                first_rc = rc;
            }
            puller_free(puller);
        }
    }
    return first_rc;
}
