#include "transfer/mirror/site.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/admin/tree_path.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/text/path.h"

#include "client/api/mount_source.h"
#include "client/bulk/bulk.h"
#include "transfer/receive/receive.h"
#include "transfer/receive/receive_lost.h"

constexpr int MAP_TIMEOUT_MS = 8000;
constexpr int TIMEOUT_MS = 30000;
constexpr uint64_t CACHE_SIZE = UINT64_C(128) << 20;
constexpr int WRITEBACK_MS = 1000;

static int fetch_map(struct site *site, struct errmsg *msg)
{
    struct cluster_query query = {
        .seeds = (const char *const *)site->address.seeds,
        .n_seeds = site->address.n_seeds,
        .deadline_ms = clock_mono_ms() + MAP_TIMEOUT_MS,
    };
    int rc =
        cluster_client_new(site->address.identity, &site->cluster.rpc, msg);

    if (rc == 0) {
        rc = cluster_client_get_map(site->cluster.rpc, &query, &site->map, msg);
    }
    site->cluster.map = site->map;
    return rc == 0 ? 0 : -EHOSTUNREACH;
}

int site_open(struct site *site,
              const struct site_address *address,
              uint64_t root,
              struct errmsg *msg)
{
    *site = (struct site){ .address = *address, .root = root };
    return fetch_map(site, msg);
}

int site_open_source(struct site *site,
                     const Gabion__Mirror *mirror,
                     bool (*is_interrupted)(void),
                     struct errmsg *msg)
{
    struct tree_path directory = { .ino = 0 };
    struct errmsg why = { "" };
    int rc;

    *site = (struct site){ .is_source = true };
    site->address.identity =
        mirror->identity[0] != '\0' ? mirror->identity : nullptr;
    site->address.is_interrupted = is_interrupted;
    rc = config_parse_addresses(mirror->hosts, &site->address.seeds,
                                &site->address.n_seeds, &why);
    if (rc == 0) {
        rc = fetch_map(site, &why);
    }
    if (rc == 0 && mirror->cluster != 0 && mirror->cluster != site->map->id) {
        errmsg_set(&why, "it has been replaced by another cluster");
        rc = -ESTALE;
    }
    if (rc == 0) {
        rc = tree_path_resolve(site->cluster.rpc, site->map, mirror->path,
                               &directory, &why);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot use the source%s: %s",
                   rc == -EHOSTUNREACH && site->address.identity == nullptr
                       ? " (TLS needs --source-identity)"
                       : "",
                   why.text);
    }
    site->root = directory.ino;
    memcpy(site->path, directory.path, sizeof site->path);
    return rc;
}

void site_close(struct site *site)
{
    site_disconnect(site);
    snapshot_list_free(site->list);
    cluster_map_unref(site->map);
    rpc_client_free(site->cluster.rpc);
    if (site->is_source) {
        mount_source_free_seeds(site->address.seeds, site->address.n_seeds);
    }
    *site = (struct site){ 0 };
}

int site_list(struct site *site, struct errmsg *msg)
{
    snapshot_list_free(site->list);
    site->list = nullptr;
    return snapshot_client_list(&site->cluster, false, &site->list, msg);
}

int site_connect(struct site *site, struct errmsg *msg)
{
    const struct client_config config = { .seeds = site->address.seeds,
                                          .n_seeds = site->address.n_seeds,
                                          .subdir = "",
                                          .is_command = true,
                                          .identity = site->address.identity,
                                          .timeout_ms = TIMEOUT_MS,
                                          .writeback_ms = WRITEBACK_MS,
                                          .cache_size = CACHE_SIZE,
                                          .atime = ATIME_NONE,
                                          .read_only = site->is_source };
    int rc;

    msg->text[0] = '\0';
    rc = fs_connect(&config, site->address.is_interrupted, &site->client, msg);
    if (rc == 0 && !site->is_source &&
        bulk_is_mirrored(bulk_meta(site->client), site->root)) {
        bulk_act_as_mirror(site->client);
    }
    return rc;
}

void site_disconnect(struct site *site)
{
    (void)fs_disconnect(site->client);
    site->client = nullptr;
}

int site_hold(const struct site *site,
              char *hold,
              const Gabion__Snapshot *first,
              const Gabion__Snapshot *second,
              struct errmsg *msg)
{
    size_t n = site->list->n_snapshot;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < 2 * n; i++) {
        const Gabion__Snapshot *snapshot =
            site->list->snapshot[i < n ? i : i - n];
        bool is_wanted = snapshot == first || snapshot == second;
        bool is_adding = i < n;

        if (is_wanted != is_adding ||
            is_wanted == snapshot_has_hold(snapshot, hold)) {
            continue;
        }
        rc = snapshot_client_change(
            &site->cluster,
            &CHANGE_SNAPSHOT_REQUEST(
                    .action = is_adding
                                  ? GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD
                                  : GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE,
                    .id = snapshot->id, .name = hold),
            nullptr, msg);
    }
    return rc;
}

void site_translate(const char *path,
                    const char *from,
                    const char *to,
                    char ret_path[2 * PATH_MAX])
{
    const char *rest = path + strlen(from);

    assert(path_is_within(path, from));
    rest += *rest == '/';
    (void)snprintf(ret_path, (size_t)2 * PATH_MAX, "%s%s%s", to,
                   to[1] != '\0' && *rest != '\0' ? "/" : "", rest);
}

bool site_is_volume(const struct site *site)
{
    for (size_t i = 0; i < site->map->n_clients; i++) {
        if (site->map->clients[i].confines.root == site->root) {
            return true;
        }
    }
    return false;
}

int site_set_access(const struct site *site,
                    enum site_access access,
                    struct errmsg *msg)
{
    return CALL_CHANGE_CLIENT(TO_PLANNER(site->cluster.rpc, site->map, msg),
                              nullptr, .realm = ino_realm(site->root),
                              .is_mirrored = access != SITE_WRITABLE,
                              .is_draining = access == SITE_DRAINING);
}

int site_change_schedule(const struct site *site,
                         Gabion__SnapshotAction action,
                         Gabion__SnapshotSchedule *schedule,
                         struct errmsg *msg)
{
    return snapshot_client_change(
        &site->cluster,
        &CHANGE_SNAPSHOT_REQUEST(.action = action,
                                 .directory = schedule->directory,
                                 .schedule = schedule),
        nullptr, msg);
}

int site_find_change(struct site *site,
                     const char *path,
                     const Gabion__Snapshot *snapshot,
                     char **ret_changed,
                     struct errmsg *msg)
{
    int rc = site_connect(site, msg);
    const struct receive_config config = { .client = site->client,
                                           .cluster = &site->cluster,
                                           .root = site->root,
                                           .path = path };

    *ret_changed = nullptr;
    if (rc == 0) {
        rc = receive_find_change(&config, snapshot, ret_changed, msg);
    }
    site_disconnect(site);
    return rc;
}

int site_has_lost(const struct site *site,
                  const Gabion__Snapshot *snapshot,
                  bool *ret_has)
{
    int rc = bulk_get_xattr(bulk_meta(site->client), snapshot->number,
                            site->root, RECEIVE_LOST_XATTR, nullptr);

    *ret_has = rc == 0 && snapshot->origin != 0;
    return rc == -ENODATA ? 0 : rc;
}
