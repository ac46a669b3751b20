#include "ctl/server/server_welcome.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cli/local_cluster.h"
#include "common/object/ec.h"
#include "common/object/policy.h"
#include "ctl/cluster/create.h"
#include "ctl/host/host_mounts.h"
#include "ctl/server/server_keys.h"
#include "ctl/server/server_tasks.h"
#include "ctl/status/forecast.h"

constexpr unsigned SEEDS_MAX = 3; /* in the printed mount command */

static bool share_disk(const struct server_disk *a, const struct server_disk *b)
{
    return a->lock >= 0 && b->lock >= 0 &&
           host_mounts_share_disk(a->path, b->path);
}

/* Name all directories on the disk of `first`, unless it is alone there or an
 * earlier one is among them. Returns whether it has. */
static bool warn_of_group(const struct server_disks *disks, size_t first)
{
    const char *last = nullptr;

    for (size_t i = 0; i < disks->n; i++) {
        if (i == first || !share_disk(&disks->list[first], &disks->list[i])) {
            continue;
        }
        if (i < first) {
            return false;
        }
        if (last == nullptr) {
            (void)printf("warning:  %s", disks->list[first].path);
        } else {
            (void)printf(", %s", last);
        }
        last = disks->list[i].path;
    }
    if (last != nullptr) {
        (void)printf(" and %s share one disk, so they fail together\n", last);
    }
    return last != nullptr;
}

/* Returns whether any of the directories share a disk. */
static bool warn_of_sharing(const struct server_disks *disks)
{
    bool is_shared = false;

    for (size_t i = 0; i < disks->n; i++) {
        is_shared |= warn_of_group(disks, i);
    }
    return is_shared;
}

/* The number of disks that may be lost. */
static uint32_t count_losable(const struct cluster_map *conf)
{
    return MIN(conf->policy.m, conf->n_nodes == 2
                                   ? 1
                                   : (uint32_t)conf->shards[0].n_replicas / 2);
}

static void print_tolerance(const struct cluster_map *conf)
{
    uint32_t n = count_losable(conf);

    if (n == 0) {
        (void)puts("survives: NO failure: the loss of a disk loses data");
    } else if (conf->n_nodes == 2) {
        (void)puts("survives: the loss of either disk; the server then "
                   "continues on the other");
    } else {
        (void)printf("survives: the loss of any %" PRIu32 " disk%s%s\n", n,
                     n > 1 ? "s" : "",
                     conf->strict_policy &&
                             conf->policy.min_write == conf->n_nodes
                         ? ", but writes stop while it is down"
                         : "");
    }
}

/* Suggest the widest code that survives as much. With one parity block it needs
 * all disks for a write under strict_policy. */
static void suggest_policy(const struct cluster_map *conf)
{
    const struct objio_policy *policy = &conf->policy;
    uint32_t n = (uint32_t)conf->n_nodes;
    uint32_t m = n > policy->k + policy->m ? policy->m : count_losable(conf);
    uint32_t k = MIN(n - m, EC_K_MAX);
    char text[POLICY_TEXT_SIZE];

    assert(policy->k > 0);
    if (m == 0 || k <= policy->k) {
        return;
    }
    policy_print(k, m, text);
    (void)printf(
        "hint:     'gabion config set policy %s' gives %" PRIu32
        " %% more space with the same tolerance, but fewer nines%s\n",
        text, 100 * k * (policy->k + policy->m) / ((k + m) * policy->k) - 100,
        conf->strict_policy && k + 1 == n
            ? ",\n          and writes then stop while a disk is down"
            : "");
}

void server_welcome_print_created(struct server_disks *disks,
                                  const struct cluster_map *conf)
{
    const struct local_server *former =
        local_server_find((struct local_server_query){ 0 }, &disks->arena);
    struct node_space spaces[HOST_DISKS_MAX];
    char policy[POLICY_TEXT_SIZE];

    (void)printf("Created a NEW, EMPTY cluster. Back up its keys in %s.\n",
                 disks->is_sealed ? disks->record->dir : disks->list[0].config);
    if (former != nullptr && former->n_disks > 0) {
        (void)printf("This machine has served another one from %s.\n",
                     former->disks[0].path);
    }
    policy_print(conf->policy.k, conf->policy.m, policy);
    (void)printf("\npolicy:   %s\n", policy);
    for (size_t i = 0; i < disks->n; i++) {
        spaces[i] = create_measure(disks->list[i].path);
    }
    forecast_print_capacity(conf, spaces, disks->n, stdout);
    if (!warn_of_sharing(disks)) {
        print_tolerance(conf);
    }
    if (disks->metadata != nullptr) {
        (void)printf("warning:  the loss of %s alone loses all files: put it "
                     "on mirrored disks\n",
                     disks->metadata);
    }
    if (disks->options->policy == nullptr && disks->options->nines == 0) {
        suggest_policy(conf);
    }
}

void server_welcome_print_ready(struct server_disks *disks)
{
    const struct server_options *options = disks->options;
    const char *scheme =
        options->dashboard.tls_key != nullptr ? "https" : "http";
    const char *seeds = server_disks_list_seeds(disks, SEEDS_MAX);
    const char *dir = disks->record->dir;
    struct errmsg why = { "" };

    if (!disks->is_new) {
        (void)warn_of_sharing(disks);
    }
    if (server_keys_check_apart(disks, &why) != 0) {
        (void)printf("warning:  %s\n", why.text);
    }
    (void)printf(
        "\nGabion is ready.\n\n"
        "mount:     gabion-fusefs %s:/ MOUNTPOINT -o identity=%s/admin.pem\n",
        seeds != nullptr ? seeds : disks->seeds, disks->files);
    if (dir != nullptr && strcmp(local_cluster_dir(&disks->arena), dir) == 0) {
        (void)puts("commands:  gabion status");
    } else {
        (void)printf("commands:  export GABION_CONFIG_DIR=%s; gabion status\n",
                     disks->files);
    }
    if (options->s3 != nullptr) {
        (void)printf("S3:        %s://%s\n"
                     "S3 keys:   gabion s3 user show " SERVER_S3_USER "\n",
                     scheme, options->s3);
    }
    if (options->dashboard.listen != nullptr) {
        bool has_login = options->dashboard.login != nullptr;

        (void)printf("dashboard: %s://%s/%s%s\n", scheme,
                     options->dashboard.listen, has_login ? "" : "?token=",
                     has_login ? "" : options->dashboard.token);
    }
    (void)fflush(stdout);
}
