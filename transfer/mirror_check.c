/* `gabion mirror check`: what a failover now would leave missing. */
#include <errno.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/usage/usage_client.h"
#include "common/feature.h"
#include "common/text/path.h"
#include "common/tls/identity.h"
#include "ctl/util/json.h"
#include "ctl/util/mirror_figures.h"
#include "ctl/util/size_text.h"

#include "transfer/mirror_work.h"

/* The free space that work needs after a failover: a part of the directory's
 * size, and at least a minimum. */
#define HEADROOM_DIVISOR 20
#define HEADROOM_MIN     (INT64_C(16) << 20)

struct check {
    struct mirror_work *work;                 /* borrowed */
    const Gabion__SnapshotSchedule *schedule; /* borrowed: the current mirror */
    char path[PATH_MAX];                      /* of that */
    json_t *findings;                         /* owned */
    size_t n_findings;
    int64_t free_size; /* that the mirrors so far have left */
};

PRINTF_LIKE(3, 4)
static void add(struct check *check, const char *kind, const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    check->n_findings++;
    json_append(&check->findings,
                json_pack("{s:o,s:s,s:o}", "path", json_text(check->path),
                          "kind", kind, "detail", json_text(text)));
    if (!check->work->run->call->json) {
        (void)printf("%s: %s: %s\n", check->path, kind, text);
    }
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
    if (point == NULL) {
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
    int rc = site->map != NULL ? usage_client_totals(&client, &total, 1) : 0;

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

static const struct cluster_client_entry *find_client(
    const struct cluster_map *map,
    const char *name)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        if (!map->clients[i].is_removed &&
            strcmp(map->clients[i].name, name) == 0) {
            return &map->clients[i];
        }
    }
    return NULL;
}

/* Get the present path of the directory to which a client is confined, or after
 * an error the recorded one. Errors: those of tree_path_of() */
static int find_top(const struct site *site,
                    const struct cluster_client_entry *client,
                    char ret_path[PATH_MAX])
{
    const char *path = client->confines.path;
    int rc;

    if (path == NULL || path[0] == '\0') {
        (void)snprintf(ret_path, PATH_MAX, "/");
        return 0;
    }
    rc = tree_path_of(site->cluster.rpc, site->map, client->confines.root, path,
                      ret_path, NULL);
    if (rc != 0) {
        (void)snprintf(ret_path, PATH_MAX, "%s", path);
    }
    return rc;
}

/* Compare a client of the source with the one of its name at this site. */
static void check_client(struct check *check,
                         const struct cluster_client_entry *client)
{
    const struct cluster_client_entry *own =
        find_client(check->work->target.map, client->name);
    const char *source = check->work->source.path;
    char source_top[PATH_MAX], own_top[PATH_MAX];
    const char *top = source_top;
    bool is_user = client->s3.access_key[0] != '\0';
    const char *kind = is_user ? "user" : "client";
    char path[2 * PATH_MAX];

    if (find_top(&check->work->source, client, source_top) == -ENOENT) {
        return;
    }
    if (path_is_within(source, top)) {
        top = "";
    } else if (path_is_within(top, source)) {
        top += source[1] != '\0' ? strlen(source) : 0;
    } else {
        return;
    }
    (void)snprintf(path, sizeof path, "%s%s", check->path, top);
    if (own == NULL) {
        add(check, kind,
            "%s, which can use %s, does not exist at this site: see gabion %s "
            "add",
            client->name, path, is_user ? "s3 user" : "client");
    } else if (is_user && own->s3.access_key[0] == '\0') {
        add(check, "key",
            "%s has no S3 key at this site: see gabion s3 user add",
            client->name);
    } else if (find_top(&check->work->target, own, own_top) == -ENOENT) {
        add(check, kind,
            "%s is confined to an earlier %s, which has been removed at this "
            "site: remove the %s, and add it again",
            client->name, own_top, kind);
    } else if (!path_is_within(path, own_top)) {
        add(check, kind, "%s is confined to %s at this site, but needs %s",
            client->name, own_top, path);
    } else if (own->confines.is_read_only && !client->confines.is_read_only) {
        add(check, kind, "%s may only read at this site", client->name);
    } else if (is_user && (own->s3.uid != client->s3.uid ||
                           own->s3.gid != client->s3.gid)) {
        add(check, kind,
            "%s acts as %u:%u at this site, but as %u:%u at the source",
            client->name, own->s3.uid, own->s3.gid, client->s3.uid,
            client->s3.gid);
    }
}

/* The mirror's own identity needs no counterpart. */
static void check_access(struct check *check)
{
    const struct site *source = &check->work->source;
    const struct role *role = NULL;
    struct identity *identity = NULL;
    struct errmsg unused;

    if (source->address.identity != NULL &&
        identity_load(source->address.identity, &identity, &unused) == 0) {
        role = identity_role(identity);
    }
    if (role != NULL && source->map->feature_level < FEATURE_LEVEL_DRAINING) {
        add(check, "source",
            "it lists its users and clients only after an upgrade");
    }
    for (size_t i = 0; i < source->map->n_clients; i++) {
        const struct cluster_client_entry *client = &source->map->clients[i];

        if (!client->is_removed && (role == NULL || client->id != role->id)) {
            check_client(check, client);
        }
    }
    identity_unref(identity);
    if (source->map->n_keys > 0 && check->work->target.map->n_keys == 0 &&
        check->schedule->mirror->allows_plaintext) {
        add(check, "key",
            "the source uses an encryption key and this site none, so "
            "encrypted files are plaintext here");
    }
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
            source->map == NULL ? "users, clients and keys are unchecked: "
                                : "",
            why.text);
    }
    if (source->map != NULL) {
        check_access(check);
    }
    check_space(check);
    site_close(source);
    return check_data(check);
}

static int check_all(struct mirror_work *work)
{
    const struct tree_call *call = work->run->call;
    struct check check = { .work = work, .findings = json_array() };
    struct statvfs space = { 0 };
    size_t n_mirrors = 0;
    int rc = call->operands[0] != NULL && work->existing == NULL
                 ? mirror_work_refuse_missing(work)
                 : site_connect(&work->target, work->run->msg);

    if (rc == 0) {
        rc = fs_statfs(work->target.client, 0, &space);
    }
    check.free_size = (int64_t)(space.f_bavail * space.f_frsize);
    for (size_t i = 0; rc == 0 && i < work->schedules->n_schedule; i++) {
        check.schedule = work->schedules->schedule[i];
        if (check.schedule->mirror != NULL &&
            (work->existing == NULL || work->existing == check.schedule)) {
            rc = check_mirror(&check);
            n_mirrors++;
        }
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{s:O}", "missing", check.findings), stdout);
    }
    json_decref(check.findings);
    if (rc == 0 && (n_mirrors == 0 || check.n_findings > 0)) {
        errmsg_set(work->run->msg, "this site %s",
                   n_mirrors == 0 ? "has no mirrors"
                                  : "is not ready for a failover");
        return -ENOENT;
    }
    if (rc == 0 && !call->json) {
        (void)puts("this site is ready for a failover");
    }
    return rc;
}

int command_mirror_check(const struct command_run *run)
{
    return mirror_work_run(run, run->call->operands[0], check_all);
}
