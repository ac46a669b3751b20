#include "storaged/state/conf_watch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/map/cluster_map_load.h"
#include "cluster/map/cluster_settings.h"
#include "common/checksum.h"
#include "common/log.h"
#include "common/mix64.h"
#include "common/thread/worker.h"

constexpr int POLL_MS = 3000;

/* --------------------------------------------------------------- comparison */

struct comparison {
    const struct cluster_map *conf, *first, *current; /* borrowed */
    conf_warning_cb *report;
    void *context; /* borrowed, for report */
};

static bool is_ignored(uint64_t conf, uint64_t first, uint64_t current)
{
    return conf != first && conf != current;
}

static void compare_settings(const struct comparison *maps)
{
    for (int i = CLUSTER_SETTING_FIRST; i <= CLUSTER_SETTING_LAST; i++) {
        Gabion__Setting setting = (Gabion__Setting)i;
        const char *name = cluster_setting_name(setting);
        uint64_t value = cluster_setting_get(maps->conf, setting);
        uint64_t current = cluster_setting_get(maps->current, setting);
        struct config_text text = cluster_setting_print(setting, value);
        struct errmsg warning;

        if (is_ignored(value, cluster_setting_get(maps->first, setting),
                       current)) {
            errmsg_set(&warning,
                       "%s = %s in cluster.conf has no effect, the cluster "
                       "uses %s: run gabion config set %s %s",
                       name, text.text,
                       cluster_setting_print(setting, current).text, name,
                       text.text);
            maps->report(maps->context, warning.text);
        }
    }
}

/* The defaults of min_write and replicas follow an edit of the policy. */
static void compare_fixed(const struct comparison *maps)
{
    const struct cluster_map *conf = maps->conf;
    const struct cluster_map *first = maps->first;
    const struct cluster_map *current = maps->current;
    bool has_policy =
        conf->policy.k == first->policy.k && conf->policy.m == first->policy.m;
    const struct {
        const char *name;
        uint64_t conf, first, current;
        bool is_compared;
    } keys[] = {
        { "unit", conf->policy.unit, first->policy.unit, current->policy.unit,
          true },
        { "min_write", conf->policy.min_write, first->policy.min_write,
          current->policy.min_write, has_policy },
        { "replicas", conf->n_replicas, first->n_replicas, current->n_replicas,
          has_policy },
    };

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        struct errmsg warning;

        if (keys[i].is_compared &&
            is_ignored(keys[i].conf, keys[i].first, keys[i].current)) {
            errmsg_set(&warning,
                       "%s = %" PRIu64 " in cluster.conf has no effect, the "
                       "cluster uses %" PRIu64 ": it can be set only before "
                       "the cluster is created, so undo the edit",
                       keys[i].name, keys[i].conf, keys[i].current);
            maps->report(maps->context, warning.text);
        }
    }
}

static void compare_shards(const struct comparison *maps)
{
    size_t wanted = maps->conf->n_shards;
    size_t used = maps->current->n_shards;
    struct errmsg advice = { "their number cannot fall, so undo the edit" };
    struct errmsg warning;

    if (!is_ignored(wanted, maps->first->n_shards, used)) {
        return;
    }
    if (wanted > used) {
        errmsg_set(&advice, "run gabion shards grow %zu", wanted);
    }
    errmsg_set(&warning,
               "shards = %zu in cluster.conf has no effect, the cluster uses "
               "%zu: %s",
               wanted, used, advice.text);
    maps->report(maps->context, warning.text);
}

static void report_node(const struct comparison *maps,
                        uint32_t id,
                        const char *key,
                        const char *value)
{
    struct errmsg warning;

    errmsg_set(&warning,
               "%s = %s for node %" PRIu32 " in cluster.conf has no effect: "
               "run gabion node %s %" PRIu32 " %s",
               key, value, id, key, id, value);
    maps->report(maps->context, warning.text);
}

/* The section of a node that has joined later has only an address. */
static void compare_node(const struct comparison *maps,
                         const struct cluster_node *node,
                         const struct cluster_node *current)
{
    static const struct cluster_node added = { .weight =
                                                   CLUSTER_WEIGHT_DEFAULT };
    const struct cluster_node *first = cluster_map_node(maps->first, node->id);
    char text[ZONE_NAME_SIZE];

    first = first != nullptr ? first : &added;
    if (is_ignored(node->zone, first->zone, current->zone)) {
        report_node(maps, node->id, "zone",
                    node->zone != 0
                        ? zone_print(node->zone, node->zone_name, text)
                        : "none");
    }
    if (!node->wants_disk_weight &&
        is_ignored(node->weight, first->weight, current->weight)) {
        (void)snprintf(text, sizeof text, "%" PRIu32, node->weight);
        report_node(maps, node->id, "weight", text);
    }
}

static void compare_nodes(const struct comparison *maps)
{
    struct errmsg warning;

    for (size_t i = 0; i < maps->conf->n_nodes; i++) {
        const struct cluster_node *node = &maps->conf->nodes[i];
        const struct cluster_node *current =
            cluster_map_node(maps->current, node->id);

        if (current != nullptr) {
            compare_node(maps, node, current);
        } else if (node->id > maps->current->last_node) {
            errmsg_set(&warning,
                       "[node %" PRIu32 "] in cluster.conf has no effect: run "
                       "gabion node add %s",
                       node->id, node->address);
            maps->report(maps->context, warning.text);
        }
    }
    for (size_t i = 0; i < maps->first->n_nodes; i++) {
        uint32_t id = maps->first->nodes[i].id;

        if (cluster_map_node(maps->conf, id) == nullptr &&
            cluster_map_node(maps->current, id) != nullptr) {
            errmsg_set(&warning,
                       "deleting [node %" PRIu32 "] from cluster.conf has no "
                       "effect: run gabion node drain %" PRIu32
                       ", then gabion node remove %" PRIu32,
                       id, id, id);
            maps->report(maps->context, warning.text);
        }
    }
}

void conf_watch_compare(const struct cluster_map *conf,
                        const struct cluster_map *first,
                        const struct cluster_map *current,
                        conf_warning_cb *report,
                        void *context)
{
    const struct comparison maps = { conf, first, current, report, context };

    if (conf->id != current->id) {
        report(context, "the id in cluster.conf is not the cluster's, so the "
                        "node cannot start again: undo the edit");
        return;
    }
    compare_settings(&maps);
    compare_nodes(&maps);
    compare_fixed(&maps);
    compare_shards(&maps);
}

/* -------------------------------------------------------------------- watch */

struct conf_watch {
    struct conf_watch_config config; /* its path is the copy below */
    char *path;                      /* owned */
    struct worker worker;

    /* Used by the worker only. */
    struct stat file;         /* when it was loaded last */
    struct cluster_map *conf; /* counted; NULL: see `failure` */
    struct errmsg failure;
    uint64_t version; /* of the map that `conf` was compared with; 0: none */
    uint64_t digest;  /* of the warnings that were logged last; 0: none */
};

struct summary {
    struct errmsg first;
    uint64_t digest;
};

/* conf_warning_cb */
static void summarize(void *context, const char *warning)
{
    struct summary *summary = context;

    if (summary->digest == 0) {
        errmsg_set(&summary->first, "%s", warning);
    }
    summary->digest =
        mix64(summary->digest + checksum_crc32c(warning, strlen(warning))) | 1;
}

/* conf_warning_cb */
static void log_warning(void *context, const char *warning)
{
    const struct conf_watch *watch = context;

    log_warn("%s path=%s", warning, watch->path);
}

static void load_if_changed(struct conf_watch *watch)
{
    struct stat file = { 0 };
    struct errmsg why = { "" };

    if (stat(watch->path, &file) == 0 && file.st_ino == watch->file.st_ino &&
        file.st_size == watch->file.st_size &&
        file.st_ctim.tv_sec == watch->file.st_ctim.tv_sec &&
        file.st_ctim.tv_nsec == watch->file.st_ctim.tv_nsec) {
        return;
    }
    watch->file = file;
    watch->version = 0;
    cluster_map_unref(watch->conf);
    watch->conf = nullptr;
    if (cluster_map_load_unplaced(watch->path, &watch->conf, &why) != 0) {
        errmsg_set(&watch->failure, "the node cannot start again: %s",
                   why.text);
    }
}

/* worker_step */
static int64_t check(void *context)
{
    struct conf_watch *watch = context;
    const struct conf_watch_config *config = &watch->config;
    const struct cluster_map *first = config->first(config->context);
    struct summary summary = { .first = { "" } };
    struct cluster_map *current;

    if (first == nullptr) {
        return POLL_MS;
    }
    load_if_changed(watch);
    current = config->current(config->context);
    if (current->version == watch->version) {
        cluster_map_unref(current);
        return POLL_MS;
    }
    watch->version = current->version;
    if (watch->conf != nullptr) {
        conf_watch_compare(watch->conf, first, current, summarize, &summary);
    } else {
        summarize(&summary, watch->failure.text);
    }
    if (summary.digest != watch->digest) {
        watch->digest = summary.digest;
        if (watch->conf != nullptr) {
            conf_watch_compare(watch->conf, first, current, log_warning, watch);
        } else {
            log_warning(watch, watch->failure.text);
        }
        config->changed(config->context, summary.first.text);
    }
    cluster_map_unref(current);
    return POLL_MS;
}

int conf_watch_start(const struct conf_watch_config *config,
                     struct conf_watch **ret_watch)
{
    struct conf_watch *watch = calloc(1, sizeof *watch);
    int rc = -ENOMEM;

    if (watch != nullptr) {
        watch->config = *config;
        watch->config.path = watch->path = strdup(config->path);
    }
    if (watch != nullptr && watch->path != nullptr) {
        rc = worker_start_shared(&watch->worker, "conf-watch", check, watch, 0);
    }
    if (rc != 0) {
        conf_watch_stop(watch);
        return rc;
    }
    *ret_watch = watch;
    return 0;
}

void conf_watch_stop(struct conf_watch *watch)
{
    if (watch != nullptr) {
        worker_stop(&watch->worker);
        cluster_map_unref(watch->conf);
        free(watch->path);
        free(watch);
    }
}
