#include "client/meta/meta_client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/byte_set.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/op_stamp.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/meta/meta_client_internal.h"

/* Maximum number of attempts of a lookup whose inode is removed before its
 * attributes can be fetched. */
constexpr unsigned LOOKUPS_MAX = 10;

/* The entries in a page of meta_client_list(). */
constexpr unsigned PAGE_ENTRIES = 1024;

/* How long an fsync or close waits for the shard to pack the file. */
constexpr int PACK_MS = 2000;

/* This lets the heartbeats of other shards take their turn. */
constexpr int REPEAT_PAUSE_MS = 20;

/* How long meta_client_await_slots() waits, and how often it polls. */
constexpr int SLOTS_MS = 200;
constexpr int SLOTS_POLL_MS = 10;

/* How long and how often an undo waits for space. Each replica shrinks on its
 * own after a quiet period of 10 s, and the leader may be the first. */
constexpr int SPACE_WAIT_MS = 25000;
constexpr unsigned SPACE_WAITS = 2;
constexpr int SPACE_POLL_MS = 100;

static void note_mirrored(struct meta_client *client,
                          const struct cluster_map *map)
{
    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        client->is_mirrored[realm] = cluster_map_is_mirrored(map, realm);
    }
}

bool meta_client_is_mirrored(const struct meta_client *client, uint64_t ino)
{
    return !client->is_mirror && ino_realm(ino) <= MAP_CLIENTS_MAX &&
           client->is_mirrored[ino_realm(ino)];
}

int meta_client_new(const struct meta_client_config *config,
                    struct meta_client **ret_client)
{
    struct meta_client *client = calloc(1, sizeof *client);
    int rc;

    if (client == nullptr) {
        return -ENOMEM;
    }
    client->cluster = config->map->id;
    note_mirrored(client, config->map);
    client->caller.rpc = config->rpc;
    client->caller.timeout_ms = config->timeout_ms;
    client->caller.hard = config->hard;
    client->caller.is_interrupted = config->is_interrupted;
    rc = shard_routes_new(config->rpc, config->map, &client->caller.routes);
    if (rc != 0) {
        free(client);
        return rc;
    }
    *ret_client = client;
    return 0;
}

void meta_client_free(struct meta_client *client)
{
    if (client != nullptr) {
        shard_routes_free(client->caller.routes);
        free(client);
    }
}

int meta_client_set_map(struct meta_client *client,
                        const struct cluster_map *map)
{
    note_mirrored(client, map);
    return shard_routes_set_map(client->caller.routes, map);
}

void meta_client_set_attach(struct meta_client *client,
                            meta_attach attach,
                            void *context)
{
    client->attach = attach;
    client->context = context;
}

void meta_client_stop_retrying(struct meta_client *client)
{
    client->caller.stopping = true;
}

void meta_client_refuse_calls(struct meta_client *client)
{
    client->caller.refusing = true;
}

int64_t meta_client_deadline_ms(const struct meta_client *client)
{
    return client->caller.hard ? INT64_MAX
                               : clock_mono_ms() + client->caller.timeout_ms;
}

size_t meta_client_round_trip_ms(const struct meta_client *client)
{
    return (size_t)(client->caller.fastest_ms -
                    (client->caller.fastest_ms > 0));
}

bool meta_client_should_repeat(const struct meta_client *client,
                               int *rc,
                               int64_t deadline_ms)
{
    struct backoff pause = { deadline_ms, REPEAT_PAUSE_MS, REPEAT_PAUSE_MS,
                             client->caller.is_interrupted };
    int pause_rc;

    if ((*rc != -ETIMEDOUT && *rc != -EHOSTUNREACH) ||
        client->caller.stopping) {
        return false;
    }
    pause_rc = backoff_wait(&pause);
    *rc = pause_rc == -EINTR ? pause_rc : *rc;
    return pause_rc == 0;
}

bool meta_client_is_interrupted(const struct meta_client *client)
{
    return client->caller.is_interrupted != nullptr &&
           client->caller.is_interrupted();
}

/* ------------------------------------------------------------------ shards */

size_t meta_client_n_shards(const struct meta_client *client)
{
    return shard_routes_count(client->caller.routes);
}

uint32_t meta_client_slot_shard(const struct meta_client *client, unsigned slot)
{
    return shard_routes_of_slot(client->caller.routes, slot);
}

uint32_t meta_client_shard(const struct meta_client *client, uint64_t ino)
{
    return meta_client_slot_shard(client, ino_slot(ino));
}

uint64_t meta_client_slots_version(const struct meta_client *client)
{
    return shard_routes_slots_version(client->caller.routes);
}

int meta_client_await_slots(const struct meta_client *client,
                            uint64_t version,
                            int64_t deadline_ms)
{
    struct backoff backoff = { deadline_ms, SLOTS_POLL_MS, SLOTS_POLL_MS,
                               client->caller.is_interrupted };
    int64_t end_ms;
    int rc = 0;

    if (client->fetch_map != nullptr) {
        client->fetch_map(client->fetch_context);
    }
    end_ms = clock_mono_ms() + SLOTS_MS;
    while (rc == 0 && clock_mono_ms() < end_ms &&
           meta_client_slots_version(client) == version) {
        rc = client->caller.stopping ? -ETIMEDOUT : backoff_wait(&backoff);
    }
    return rc;
}

/* ------------------------------------------------------------------- calls */

/* Run the call and validate its reply. `ret_reply` is the address of a pointer
 * to the reply's type, which is NULL after an error. */
static int run_call(struct meta_client *client,
                    struct meta_call *call,
                    void *ret_reply)
{
    ProtobufCMessage *reply = nullptr;
    int rc = meta_call_run(&client->caller, call, &reply);

    if (rc == 0 && !meta_reply_accept(client, call->request, reply)) {
        protobuf_c_message_free_unpacked(reply, nullptr);
        rc = -EPROTO;
    }
    reply = rc == 0 ? reply : nullptr;
    memcpy(ret_reply, &reply, sizeof(ProtobufCMessage *));
    return rc;
}

/* The address of a field that a request has by this name, or `unused`. */
static void *field_of(ProtobufCMessage *request,
                      const char *name,
                      uint64_t *unused)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor,
                                                        name);

    return field != nullptr ? (char *)request + field->offset : (void *)unused;
}

/* Send a read request to its shard, after attaching the session for `ino`. Sets
 * the request's cluster, shard and, if it has one, session. */
static int read_once(struct meta_client *client,
                     uint64_t ino,
                     struct meta_call call,
                     ProtobufCMessage *request,
                     void *ret_reply)
{
    uint64_t unused;
    int rc = 0;

    memset(ret_reply, 0, sizeof(ProtobufCMessage *));
    call.request = request;
    *(uint64_t *)field_of(request, "cluster", &unused) = client->cluster;
    *(uint32_t *)field_of(request, "shard", &unused) = call.shard;
    if (client->attach != nullptr) {
        rc = client->attach(client->context, call.shard, ino,
                            field_of(request, "session", &unused));
    }
    return rc != 0 ? rc : run_call(client, &call, ret_reply);
}

static int send_to_inode(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    struct meta_client *client = route.context;
    int64_t deadline_ms = meta_client_deadline_ms(client);
    int rc;

    do {
        uint64_t version = meta_client_slots_version(client);
        const struct meta_call call = {
            .shard = meta_client_shard(client, route.target), .method = method
        };

        rc = read_once(client, route.target, call, request, ret_reply);
        if (rc != -ERR_SLOT_MOVED) {
            return rc;
        }
        rc = meta_client_await_slots(client, version, deadline_ms);
    } while (rc == 0);
    return rc;
}

struct stub_route meta_to_inode(struct meta_client *client, uint64_t ino)
{
    return (struct stub_route){ send_to_inode, client, ino };
}

static int send_to_shard(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    const struct meta_call call = { .shard = (uint32_t)route.target,
                                    .method = method };

    return read_once(route.context, 0, call, request, ret_reply);
}

struct stub_route meta_to_shard(struct meta_client *client, uint32_t shard)
{
    return (struct stub_route){ send_to_shard, client, shard };
}

/* ------------------------------------------------------------- attributes */

int meta_client_find_name(struct meta_client *client,
                          const Gabion__LookupRequest *query,
                          Gabion__AttrReply **ret_reply)
{
    Gabion__LookupRequest request = *query;
    uint32_t shard = meta_client_shard(client, request.parent);

    return call_lookup(request.wants_next
                           ? meta_to_shard(client, shard)
                           : meta_to_inode(client, request.parent),
                       &request, ret_reply);
}

bool meta_client_attr_is_partial(const struct meta_client *client,
                                 uint64_t parent,
                                 const Gabion__Attr *attr)
{
    return attr->data_version == 0 || meta_client_shard(client, attr->ino) !=
                                          meta_client_shard(client, parent);
}

int meta_client_lookup(struct meta_client *client,
                       uint64_t parent,
                       const char *name,
                       Gabion__Attr *ret_attr)
{
    for (unsigned i = 0; i < LOOKUPS_MAX; i++) {
        Gabion__Attr attr;
        Gabion__AttrReply *reply;
        int rc = CALL_LOOKUP(meta_to_inode(client, parent), &reply,
                             .parent = parent, .name = wire_text(name));

        if (rc != 0) {
            return rc;
        }
        attr = attr_copy(reply->attr);
        gabion__attr_reply__free_unpacked(reply, nullptr);
        if (meta_client_attr_is_partial(client, parent, &attr)) {
            rc = meta_client_get_attr(client, attr.ino, &attr);
            if (rc == -ENOENT || (rc == 0 && attr.nlink == 0)) {
                continue; /* removed between the two requests */
            }
        }
        if (rc == 0) {
            *ret_attr = attr;
        }
        return rc;
    }
    return -EIO;
}

int meta_client_get_attrs(struct meta_client *client,
                          uint64_t ino,
                          uint64_t *also,
                          size_t n,
                          Gabion__AttrReply **ret_reply)
{
    /* Without this, the shard would also recall the file's directory (L8). */
    Gabion__ByteSet all = byte_set_encode(BYTE_SET_ALL);

    return CALL_GET_ATTR(meta_to_inode(client, ino), ret_reply, .ino = ino,
                         .awaited = &all, .also = also, .n_also = n);
}

int meta_client_get_attr(struct meta_client *client,
                         uint64_t ino,
                         Gabion__Attr *ret_attr)
{
    Gabion__AttrReply *reply;
    int rc = meta_client_get_attrs(client, ino, nullptr, 0, &reply);

    if (rc == 0) {
        *ret_attr = attr_copy(reply->attr);
        gabion__attr_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* ------------------------------------------------------------ other reads */

int meta_client_read_dir(struct meta_client *client,
                         const Gabion__ReadDirRequest *query,
                         Gabion__ReadDirReply **ret_reply)
{
    Gabion__ReadDirRequest request = *query;

    return call_read_dir(meta_to_inode(client, request.ino), &request,
                         ret_reply);
}

int meta_client_list(struct meta_client *client,
                     uint64_t directory,
                     meta_entry_cb *visit,
                     void *context)
{
    Gabion__ReadDirRequest query =
        READ_DIR_REQUEST(.ino = directory, .limit = PAGE_ENTRIES, .plus = true);
    bool is_last = false;
    int rc = 0;

    while (rc == 0 && !is_last) {
        Gabion__ReadDirReply *page;

        rc = meta_client_read_dir(client, &query, &page);
        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        is_last = page->end;
        for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
            query.after = page->entry[i]->cookie;
            rc = visit(context, directory, page->entry[i]);
        }
        gabion__read_dir_reply__free_unpacked(page, nullptr);
    }
    return rc;
}

int meta_client_read_link(struct meta_client *client,
                          uint64_t snapshot,
                          uint64_t ino,
                          char ret_target[PATH_MAX + 1])
{
    Gabion__ReadLinkReply *reply;
    int rc = CALL_READ_LINK(meta_to_inode(client, ino), &reply, .ino = ino,
                            .snapshot = snapshot);

    if (rc == 0) {
        memcpy(ret_target, reply->target.data, reply->target.len);
        ret_target[reply->target.len] = '\0';
    }
    gabion__read_link_reply__free_unpacked(reply, nullptr);
    return rc;
}

int meta_client_get_layout(struct meta_client *client,
                           const Gabion__GetLayoutRequest *query,
                           Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutRequest request = *query;

    request.reads_compressed = true;
    return call_get_layout(meta_to_inode(client, request.ino), &request,
                           ret_reply);
}

int meta_client_inspect(struct meta_client *client,
                        Gabion__InodeQuery **queries,
                        size_t n,
                        Gabion__InspectReply **ret_reply)
{
    Gabion__InspectRequest request =
        INSPECT_REQUEST(.query = queries, .n_query = n);
    uint64_t ino = queries[0]->ino;
    const struct meta_call call = { .shard = meta_client_shard(client, ino),
                                    .method = &rpc_meta_inspect };

    return n > 1
               ? read_once(client, ino, call, &request.base, ret_reply)
               : call_inspect(meta_to_inode(client, ino), &request, ret_reply);
}

int meta_client_renew_leases(struct meta_client *client,
                             const Gabion__RenewSharesRequest *query,
                             Gabion__RenewSharesReply **ret_reply)
{
    Gabion__RenewSharesRequest request = *query;
    struct meta_call call = {
        .shard = query->shard,
        RPC_CALL(rpc_meta_renew_shares, &request),
        .deadline_ms = clock_mono_ms() + SHARED_LEASE_TERM_MS,
        .is_held = query->wait_ms > 0,
    };

    request.cluster = client->cluster;
    return run_call(client, &call, ret_reply);
}

/* ----------------------------------------------------------------- changes */

int meta_client_pack_file(struct meta_client *client,
                          uint64_t ino,
                          uint64_t end)
{
    Gabion__PackFileRequest request =
        PACK_FILE_REQUEST(.cluster = client->cluster,
                          .shard = meta_client_shard(client, ino), .ino = ino,
                          .end = end);
    struct meta_call call = {
        .shard = request.shard,
        RPC_CALL(rpc_meta_pack_file, &request),
        .deadline_ms = clock_mono_ms() + PACK_MS,
    };
    ProtobufCMessage *reply = nullptr;
    int rc = meta_call_run(&client->caller, &call, &reply);

    protobuf_c_message_free_unpacked(reply, nullptr);
    return rc;
}

int64_t meta_client_extend_deadline(const struct meta_client *client,
                                    int64_t deadline_ms)
{
    int64_t end_ms = client->space_wait_end_ms;

    return end_ms != 0 && deadline_ms != 0
               ? MAX(deadline_ms, end_ms + client->caller.timeout_ms)
               : deadline_ms;
}

/* The waits of one submission, since any other has last found space. */
struct space_waits {
    unsigned n;
    unsigned n_resumed; /* as in the client */
};

/* A full shard that is left alone soon returns the space of its logs. Returns
 * whether to submit again. */
static bool await_space(struct meta_client *client, struct space_waits *waits)
{
    int64_t end_ms = clock_mono_ms() + SPACE_WAIT_MS;
    struct backoff backoff = backoff_until(end_ms, SPACE_POLL_MS);

    if (waits->n_resumed != client->n_resumed) {
        *waits = (struct space_waits){ .n_resumed = client->n_resumed };
    }
    if (waits->n++ == SPACE_WAITS) {
        client->stays_full = true;
    }
    if (!client->is_undo || client->stays_full) {
        return false;
    }
    client->space_wait_end_ms = end_ms;
    while (!client->stays_full && !meta_client_is_interrupted(client)) {
        if (backoff_wait(&backoff) != 0) {
            return true;
        }
    }
    return false;
}

int meta_client_submit(struct meta_client *client,
                       struct meta_submission *submission,
                       Gabion__SubmitReply **ret_reply)
{
    Gabion__SubmitRequest request =
        SUBMIT_REQUEST(.cluster = client->cluster, .shard = submission->shard,
                       .op = submission->ops, .n_op = submission->n_ops,
                       .wants_grant = submission->wants_grant,
                       .is_of_mirror = client->is_mirror,
                       .is_undo = client->is_undo);
    struct meta_call call = { .shard = submission->shard,
                              RPC_CALL(rpc_meta_submit, &request),
                              .deadline_ms = submission->deadline_ms };
    struct space_waits waits = { 0 };
    int rc;

    op_stamp_apply(&request, client->stamp);
    for (size_t i = 0; client->ignores_flags && i < request.n_op; i++) {
        request.op[i]->ignores_flags = true;
    }
    submission->attempts = 0;
    do {
        struct meta_call attempt = call;

        attempt.deadline_ms =
            meta_client_extend_deadline(client, call.deadline_ms);
        rc = run_call(client, &attempt, ret_reply);
        submission->attempts += attempt.attempts;
    } while (rc == -ENOSPC && await_space(client, &waits));
    if (rc == 0 && waits.n > 0) {
        client->n_resumed++;
    }
    return rc;
}
