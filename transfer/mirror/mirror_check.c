/* `gabion mirror check`: what a failover now would leave missing or change. */
#include <errno.h>
#include <stdarg.h>
#include <sys/param.h>

#include "cli/admin/tree_path.h"
#include "cli/output/json.h"
#include "cli/output/mirror_figures.h"
#include "cluster/usage/usage_client.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "transfer/mirror/mirror_compare.h"
#include "transfer/mirror/mirror_work.h"

/* The free space that work needs after a failover: a part of the directory's
 * size, and at least a minimum. */
constexpr int HEADROOM_DIVISOR = 20;
constexpr int64_t HEADROOM_MIN = INT64_C(16) << 20;

struct check {
    struct mirror_work *work;                 /* borrowed */
    const Gabion__SnapshotSchedule *schedule; /* borrowed: the current mirror */
    char path[PATH_MAX];                      /* of that */
    json_t *findings[MIRROR_FINDINGS];        /* owned */
    size_t n_findings[MIRROR_FINDINGS];
    int64_t free_size; /* that the mirrors so far have left */
};

/* mirror_comparison.report */
static void report(void *context,
                   enum mirror_finding finding,
                   const char *kind,
                   const char *text)
{
    struct check *check = context;

    check->n_findings[finding]++;
    json_append(&check->findings[finding],
                json_pack("{s:o,s:s,s:o}", "path", json_text(check->path),
                          "kind", kind, "detail", json_text(text)));
    if (!check->work->run->call->json) {
        (void)printf("%s: %s%s: ", check->path,
                     finding == MIRROR_DIFFERENT ? "different " : "", kind);
        path_print(text, stdout);
        (void)putchar('\n');
    }
}

PRINTF_LIKE(3, 4)
static void add(struct check *check, const char *kind, const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    report(check, MIRROR_MISSING, kind, text);
}

static int check_data(struct check *check)
{
    const struct site *target = &check->work->target;
    const Gabion__Snapshot *point =
        mirror_plan_recovery_point(target->list, target->root);
    bool has_lost = false;
    int64_t age_ms;
    int rc;

    if (check->schedule->failure[0] != '\0') {
        add(check, "data", "the last transfer failed: %s",
            check->schedule->failure);
    }
    if (point == nullptr) {
        add(check, "data", "there is no recovery point yet");
        return 0;
    }
    age_ms = target->list->now_ms - mirror_plan_taken_ms(point);
    if (age_ms > INT64_C(1000) * check->schedule->mirror->max_age_s) {
        add(check, "data",
            "the recovery point %s is %s old, which exceeds --max-age",
            point->name, mirror_age_text((uint64_t)age_ms).text);
    }
    rc = site_has_lost(target, point, &has_lost);
    if (has_lost) {
        add(check, "data", "the recovery point %s", SITE_LOST_TEXT);
    }
    return rc;
}

/* The size of the site's directory; 0 if that is unknown. */
static int64_t measure(struct check *check, const struct site *site)
{
    struct usage_client client = { .rpc = site->cluster.rpc,
                                   .map = site->map,
                                   .timeout_ms = COMMAND_TIMEOUT_MS };
    struct usage_total total = { .ino = site->root };
    int rc = site->map != nullptr ? tree_path_measure(&client, &total) : 0;

    if (rc != 0) {
        add(check, "space", "cannot measure the %s: %s",
            site->is_source ? "source" : "mirror", err_text(rc));
    }
    return (int64_t)MIN(total.used.bytes, INT64_MAX / 2);
}

static void check_space(struct check *check)
{
    int64_t own = measure(check, &check->work->target);
    int64_t source = measure(check, &check->work->source);
    int64_t size = MAX(own, source);
    int64_t needed = size - own + MAX(size / HEADROOM_DIVISOR, HEADROOM_MIN);

    if (needed > check->free_size) {
        add(check, "space", "%s is free, but catching up and working need %s",
            size_text((uint64_t)check->free_size).text,
            size_text((uint64_t)needed).text);
    }
    check->free_size -= MIN(needed, check->free_size);
}

static int open_source(const struct check *check, struct errmsg *msg)
{
    const Gabion__Mirror *mirror = check->schedule->mirror;
    struct site *source = &check->work->source;
    const struct site *target = &check->work->target;
    struct mirror_plan plan;
    int rc =
        site_open_source(source, mirror, target->address.is_interrupted, msg);

    if (rc == 0) {
        rc = site_list(source, msg);
    }
    if (rc != 0) {
        site_close(source);
        return rc;
    }
    plan = mirror_plan_make(source, target, mirror->hold);
    return mirror_plan_check(&plan, mirror, source, target, msg);
}

static int check_mirror(struct check *check)
{
    struct site *target = &check->work->target;
    struct site *source = &check->work->source;
    struct errmsg why = { "" };

    target->root = check->schedule->directory;
    if (tree_path_of(target->cluster.rpc, target->map, target->root,
                     check->schedule->path, check->path, &why) != 0) {
        (void)snprintf(check->path, sizeof check->path, "%s",
                       check->schedule->path);
        add(check, "data", "cannot find the directory: %s", why.text);
        return 0;
    }
    if (open_source(check, &why) != 0) {
        add(check, "source", "%s%s",
            source->map == nullptr
                ? "users, clients, keys and rules are unchecked: "
                : "",
            why.text);
    }
    if (source->map != nullptr) {
        mirror_compare_sites(
            &(struct mirror_comparison){ check->schedule->mirror, source,
                                         target, check->path, report, check });
    }
    check_space(check);
    site_close(source);
    return check_data(check);
}

static int check_all(struct mirror_work *work)
{
    const struct tree_call *call = work->run->call;
    struct check check = { .work = work,
                           .findings = { json_array(), json_array() } };
    struct statvfs space = { 0 };
    size_t n_mirrors = 0;
    int rc = call->operands[0] != nullptr && work->existing == nullptr
                 ? mirror_work_refuse_missing(work)
                 : site_connect(&work->target, work->run->msg);

    if (rc == 0) {
        rc = fs_statfs(work->target.client, 0, &space);
    }
    check.free_size = (int64_t)(space.f_bavail * space.f_frsize);
    for (size_t i = 0; rc == 0 && i < work->schedules->n_schedule; i++) {
        check.schedule = work->schedules->schedule[i];
        if (check.schedule->mirror != nullptr &&
            (work->existing == nullptr || work->existing == check.schedule)) {
            rc = check_mirror(&check);
            n_mirrors++;
        }
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{s:O,s:O}", "missing",
                             check.findings[MIRROR_MISSING], "different",
                             check.findings[MIRROR_DIFFERENT]),
                   stdout);
    }
    json_decref(check.findings[MIRROR_MISSING]);
    json_decref(check.findings[MIRROR_DIFFERENT]);
    if (rc == 0 && (n_mirrors == 0 || check.n_findings[MIRROR_MISSING] > 0)) {
        errmsg_set(work->run->msg, "this site %s",
                   n_mirrors == 0 ? "has no mirrors"
                                  : "is not ready for a failover");
        return -ENOENT;
    }
    if (rc == 0 && !call->json) {
        (void)printf("this site is ready for a failover%s\n",
                     check.n_findings[MIRROR_DIFFERENT] > 0
                         ? ", with these differences"
                         : "");
    }
    return rc;
}

int command_mirror_check(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], check_all);
}
