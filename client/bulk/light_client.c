#include "client/bulk/light_client.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "common/clock.h"

#include "client/feed/feed_impl.h"
#include "client/fs/client.h"
#include "client/meta/meta_client_internal.h"

constexpr int PROBE_MS = 1000;

/* Longer than the session of a dead mount lasts. */
constexpr int LEASE_MS = 30000;

/* How long the map may take to show a move that a shard has reported. */
constexpr int FOLLOW_MS = 30000;

/* Of a listing with attributes. */
constexpr unsigned PAGE_ENTRIES = 1024;

/* meta_client.fetch_map. After a failure, the call comes here again. */
static void fetch_map(void *context)
{
    struct light_client *light = context;
    const struct cluster_query query = {
        .nodes = light->map->nodes,
        .n_seeds = light->map->n_nodes,
        .cluster = light->map->id,
        .deadline_ms = meta_client_deadline_ms(light->meta),
    };
    struct cluster_map *map = nullptr;

    if (cluster_client_get_map(light->rpc, &query, &map, nullptr) == 0 &&
        map->version > light->map->version &&
        meta_client_set_map(light->meta, map) == 0) {
        cluster_map_unref(light->newer);
        light->map = light->newer = cluster_map_ref(map);
    }
    cluster_map_unref(map);
}

static int prepare(struct light_client *light)
{
    const struct meta_client_config config = { .rpc = light->rpc,
                                               .map = light->map,
                                               .timeout_ms = ROUTE_COMMAND_MS };
    int rc =
        light->meta != nullptr ? 0 : meta_client_new(&config, &light->meta);

    if (rc == 0) {
        light->meta->fetch_map = fetch_map;
        light->meta->fetch_context = light;
        light->meta->is_undo = light->is_undo;
        light->meta->stays_full = true;
    }
    return rc;
}

void light_client_close(struct light_client *light)
{
    meta_client_free(light->meta);
    cluster_map_unref(light->newer);
}

int light_client_open_feed(struct light_client *light,
                           const struct feed_config *config,
                           struct feed **ret_feed,
                           struct errmsg *msg)
{
    int rc = prepare(light);

    if (rc != 0) {
        errmsg_set(msg, "%s", err_text(rc));
        return rc;
    }
    return feed_open(light->meta, nullptr, config, ret_feed, msg);
}

bool light_client_follows(struct light_client *light, int rc)
{
    int64_t until_ms = light->follow_until_ms != 0
                           ? light->follow_until_ms
                           : clock_mono_ms() + FOLLOW_MS;
    bool follows =
        rc == -ERR_SLOT_MOVED && prepare(light) == 0 &&
        meta_client_await_slots(
            light->meta, meta_client_slots_version(light->meta), until_ms) == 0;

    light->follow_until_ms = follows ? until_ms : 0;
    return follows;
}

static uint32_t shard_of(const struct light_client *light, uint64_t ino)
{
    return light->map->slot_shard[ino_slot(ino)];
}

int light_client_send(struct light_client *light,
                      uint64_t ino,
                      struct stub_route by_shard,
                      const struct rpc_method *method,
                      ProtobufCMessage *request,
                      ProtobufCMessage **ret_reply)
{
    int rc;

    do {
        by_shard.target = shard_of(light, ino);
        rc = by_shard.send(by_shard, method, request, ret_reply);
    } while (light_client_follows(light, rc));
    return rc;
}

static bool lacks_reply(int rc)
{
    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH;
}

static int fail_at_shard(const struct light_client *light, uint64_t ino, int rc)
{
    errmsg_set(light->msg, "shard %" PRIu32 ": %s", shard_of(light, ino),
               lacks_reply(rc) ? "no leader is reachable" : err_text(rc));
    return lacks_reply(rc) ? -EHOSTUNREACH : rc;
}

/* ------------------------------------------------------------------- reads */

/* Whether the inode's shard replies to a read that no lease can block. */
static bool has_leader(const struct light_client *light, uint64_t ino)
{
    uint32_t replier = 0;
    struct stub_route leader =
        TO_LEADER(light->rpc, light->map, .shard = shard_of(light, ino),
                  .timeout_ms = PROBE_MS, .replier = &replier);

    return CALL_LIST_SNAPSHOTS(leader, nullptr, .after = INT64_MAX) == 0 ||
           replier != 0;
}

static int send_read(struct stub_route route,
                     const struct rpc_method *method,
                     ProtobufCMessage *request,
                     ProtobufCMessage **ret_reply)
{
    struct light_client *light = route.context;
    int64_t deadline_ms = clock_mono_ms() + LEASE_MS;
    int rc = prepare(light);

    if (rc != 0) {
        return fail_at_shard(light, route.target, rc);
    }
    route = meta_to_inode(light->meta, route.target);
    do {
        rc = route.send(route, method, request, ret_reply);
        if (!lacks_reply(rc) || !has_leader(light, route.target)) {
            return rc != 0 ? fail_at_shard(light, route.target, rc) : 0;
        }
    } while (clock_mono_ms() < deadline_ms);
    errmsg_set(light->msg,
               "a mount does not return its lease: see gabion mounts");
    return -ETIMEDOUT;
}

struct stub_route light_to_inode(struct light_client *light, uint64_t ino)
{
    return (struct stub_route){ send_read, light, ino };
}

int light_client_look_up(struct light_client *light,
                         uint64_t ino,
                         ProtobufCBinaryData name,
                         Gabion__Attr *ret_attr)
{
    struct stub_route route = light_to_inode(light, ino);
    Gabion__AttrReply *reply;
    int rc = name.len > 0
                 ? CALL_LOOKUP(route, &reply, .parent = ino, .name = name)
                 : CALL_GET_ATTR(route, &reply, .ino = ino);

    *ret_attr =
        rc == 0 ? attr_copy(reply->attr) : (Gabion__Attr)GABION__ATTR__INIT;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc == -ENOENT ? 0 : rc;
}

int light_client_list(struct light_client *light,
                      uint64_t directory,
                      bool wants_attrs,
                      light_visit_cb *visit,
                      void *context)
{
    Gabion__ReadDirRequest request =
        READ_DIR_REQUEST(.ino = directory, .plus = wants_attrs,
                         .limit =
                             wants_attrs ? PAGE_ENTRIES : LIST_ENTRIES_MAX);
    bool is_end = false;
    int rc = 0;

    while (rc == 0 && !is_end) {
        Gabion__ReadDirReply *page;

        rc = call_read_dir(light_to_inode(light, directory), &request, &page);
        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            request.after = page->entry[i]->cookie;
            rc = visit(context, directory, page->entry[i]);
        }
        is_end = page->end;
        gabion__read_dir_reply__free_unpacked(page, nullptr);
    }
    return rc;
}

/* ----------------------------------------------------------------- changes */

/* session_config.is_open */
static bool is_open(void *, uint64_t)
{
    return false;
}

/* session_config.report. A node of 0.6.0 moves no slots while a session has
 * none. */
static Gabion__MountReport *report(void *context, uint64_t number)
{
    struct client *client = context;

    return mount_report_update(&client->report, number, &(struct expiry){ 0 },
                               0);
}

/* The client gets only the components through which a queue submits. */
int light_client_begin(struct light_client *light, struct op_queue *queue)
{
    struct client *client = calloc(1, sizeof *client);
    struct session_config config = { .host = "gabion",
                                     .is_open = is_open,
                                     .report = report,
                                     .context = client };
    int rc = client != nullptr ? prepare(light) : -ENOMEM;

    assert(queue->client == nullptr && queue->series == 0);
    queue->client = client;
    if (rc == 0) {
        assert(light->meta->attach == nullptr); /* one session at a time */
        client->config.whole_files_only = true;
        client->meta = config.meta = light->meta;
        mount_report_init(&client->report, &client->config.description, 0);
        rc = inode_table_new(0, 0, &client->inodes);
    }
    return rc != 0 ? rc : session_open(&config, &client->session, nullptr);
}

int light_client_end(struct light_client *light,
                     struct op_queue *queue,
                     int rc,
                     const char *purpose)
{
    struct client *client = queue->client;

    rc = op_queue_finish(queue, rc);
    if (client != nullptr) {
        (void)session_end(client->session); /* or else it expires */
        session_free(client->session);
        inode_table_free(client->inodes);
        free(client);
        queue->client = nullptr;
    }
    if (lacks_reply(rc) && has_leader(light, queue->ino)) {
        errmsg_set(light->msg, "cannot %s in time: run the command again",
                   purpose);
        return -EHOSTUNREACH;
    }
    if (lacks_reply(rc) || rc == -ENOSPC || rc == -EACCES) {
        return fail_at_shard(light, queue->ino, rc);
    }
    if (rc != 0) {
        errmsg_set(light->msg, "cannot %s: %s", purpose, err_text(rc));
    }
    return rc;
}

int light_client_mkdir(struct light_client *light,
                       struct fs_name name,
                       uint32_t realm,
                       const struct bulk_owner *owner,
                       uint64_t *ret_ino)
{
    const struct bulk_new_inode inode = { .type = S_IFDIR,
                                          .realm = realm,
                                          .slot = ino_slot(name.parent),
                                          .target = "",
                                          .owner = owner };
    struct op_queue queue = { 0 };
    uint64_t ino = 0;
    int rc = light_client_begin(light, &queue);

    if (rc == 0) {
        queue.ino = name.parent; /* its shard also provides the number */
        rc = bulk_create(&queue, name, &inode, &ino);
    }
    rc = light_client_end(light, &queue, rc, "create the directory");
    *ret_ino = rc == 0 ? ino : 0;
    return rc;
}
