#include "cluster/calls/block_client.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "cluster/calls/damage_reports.h"
#include "cluster/map/cluster_space.h"
#include "cluster/map/topology.h"
#include "cluster/validate/validate.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/memory/slices.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/rpc_distance.h"
#include "common/rpc/rpc_prepare.h"
#include "common/thread/job_local.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"

/* Reads up to this size use the control channel. */
constexpr unsigned CONTROL_GET_MAX = 16u << 10;

/* A put or get that is aborted after this long indicates a hung node, even if
 * its connection is fine; syncs may legitimately take longer. The node then
 * counts as down for as long as it has been unresponsive, up to
 * SILENT_DOWN_MS_MAX. */
constexpr int SILENCE_MS = 1500;
constexpr int SILENT_DOWN_MS_MAX = 15000;

/* A transfer lags if it takes this long, and twice the average of its type. */
constexpr int LAG_MS = 10;

/* The health of a peer. */
struct block_node {
    struct rpc_peer *peer;       /* borrowed */
    struct block_client *client; /* borrowed */
    struct block_node *next;     /* in client->all */
    /* Atomic, in clock_mono_ms(): when it became unresponsive (0 if it is not),
     * and until when it counts as down. */
    int64_t silent_since_ms;
    int64_t down_until_ms;
};

struct block_client {
    struct block_io io;             /* first: the vtable leads back here */
    struct rpc_client *rpc;         /* borrowed */
    uint64_t cluster;               /* its id */
    bool is_background;             /* no application waits for its transfers */
    struct damage_reports *reports; /* owned; NULL: disabled */
    _Atomic int64_t average_us[BLOCK_ROOM + 1]; /* of all nodes, by type */
    struct job_local key;                       /* the thread's block_queue */
    pthread_mutex_t lock;    /* guards what follows, and the queues' links */
    bool is_prepared;        /* see block_client_prepare() */
    struct cluster_map *map; /* counted */
    /* Owned: as map->nodes, each from `all`. In a large cluster, NULL until it
     * is needed. */
    struct block_node **nodes;
    /* Owned: of all maps so far, which transfers in flight may still use. */
    struct block_node *all;
    LIST_HEAD(, block_queue) queues; /* owned: of all threads */
};

struct block_queue {
    struct block_client *client; /* borrowed */
    struct rpc_queue *rpc;       /* borrowed: the thread's */
    /* Borrowed: ops that failed to start, linked by impl, with rc set. */
    struct block_op *failed;
    LIST_ENTRY(block_queue) link; /* in client->queues, under its lock */
};

/* A call in flight. */
struct transfer {
    struct rpc_call call;
    struct block_op *op;     /* borrowed */
    struct block_node *node; /* borrowed */
    int64_t begin_ms;
};

static struct block_client *client_of(struct block_io *io)
{
    return (struct block_client *)(void *)io;
}

/* The state of a node at its address, known already or new. Errors: -EINVAL,
 * -ENOMEM */
static int get_node_locked(struct block_client *client,
                           const struct cluster_node *listed,
                           struct block_node **ret_node)
{
    struct block_node *node = client->all;
    struct rpc_peer *peer;
    int rc = rpc_client_node(client->rpc, listed->id, listed->address, &peer);

    if (rc != 0) {
        return rc;
    }
    while (node != nullptr && node->peer != peer) {
        node = node->next;
    }
    if (node == nullptr) {
        node = calloc(1, sizeof *node);
        if (node == nullptr) {
            return -ENOMEM;
        }
        node->peer = peer;
        node->client = client;
        node->next = client->all;
        client->all = node;
    }
    *ret_node = node;
    return 0;
}

static struct block_node *find_node(struct block_client *client, uint32_t id)
{
    const struct cluster_node *listed;
    struct block_node **node;

    LOCK_GUARD(&client->lock);
    listed = cluster_map_node(client->map, id);
    if (listed == nullptr) {
        return nullptr;
    }
    node = &client->nodes[listed - client->map->nodes];
    return *node != nullptr || get_node_locked(client, listed, node) == 0
               ? *node
               : nullptr;
}

static bool is_silent(const struct block_node *node)
{
    return __atomic_load_n(&node->silent_since_ms, __ATOMIC_RELAXED) != 0 &&
           clock_mono_ms() <
               __atomic_load_n(&node->down_until_ms, __ATOMIC_RELAXED);
}

/* A put or get that began at `begin_ms` has timed out or been cancelled. */
static void note_silence(struct block_node *node, int64_t begin_ms)
{
    int64_t now_ms = clock_mono_ms();
    int64_t since_ms =
        __atomic_load_n(&node->silent_since_ms, __ATOMIC_RELAXED);
    int64_t down_ms;

    if (now_ms - begin_ms < SILENCE_MS + rpc_peer_allowance_ms(node->peer)) {
        return;
    }
    if (since_ms == 0) {
        since_ms = begin_ms;
    }
    down_ms = now_ms - since_ms;
    if (down_ms > SILENT_DOWN_MS_MAX) {
        down_ms = SILENT_DOWN_MS_MAX;
    }
    __atomic_store_n(&node->down_until_ms, now_ms + down_ms, __ATOMIC_RELAXED);
    __atomic_store_n(&node->silent_since_ms, since_ms, __ATOMIC_RELAXED);
}

/* Compare the latency of a transfer with those to all nodes. One that is
 * cancelled has been overtaken. */
static void note_latency(const struct transfer *transfer, int rc)
{
    struct block_client *client = transfer->node->client;
    _Atomic int64_t *average_us = &client->average_us[transfer->op->type];
    int64_t took_ms = clock_mono_ms() - transfer->begin_ms;
    int64_t usual_us = *average_us;

    if (took_ms >= LAG_MS &&
        (rc == -ECANCELED || took_ms * 1000 >= 2 * usual_us)) {
        (void)path_watch_is_slow(client->rpc, transfer->op->node, true);
    }
    *average_us = usual_us + (took_ms * 1000 - usual_us) / 16;
}

/* Update the node's health from the result of a call. */
static void note_call(const struct transfer *transfer, int rc)
{
    struct block_node *node = transfer->node;

    note_latency(transfer, rc);
    if (rc == -ETIMEDOUT || rc == -ECANCELED) {
        if (transfer->op->type == BLOCK_PUT ||
            transfer->op->type == BLOCK_GET) {
            note_silence(node, transfer->begin_ms);
        }
    } else if (rc == 0 &&
               __atomic_load_n(&node->silent_since_ms, __ATOMIC_RELAXED) != 0) {
        __atomic_store_n(&node->silent_since_ms, 0, __ATOMIC_RELAXED);
    }
}

/* The result of an op whose call failed with `rc`. */
static int call_error(int rc)
{
    switch (rc) {
    case -ETIMEDOUT:
    case -EHOSTUNREACH:
    case -ECANCELED:
    case -ENOMEM:
        return rc;
    case -EAGAIN:
        return -EHOSTUNREACH;
    default:
        return -EPROTO;
    }
}

/* The result of an op whose reply contains `error`. */
static int reply_error(const struct block_op *op,
                       int32_t error,
                       const char *detail)
{
    static const int known[] = { ENOENT, EBADMSG, EIO,   ENOSPC,
                                 EEXIST, ESTALE,  ENOMEM };

    if (error == 0) {
        return 0;
    }
    log_debug("block request failed node=%u stripe=%u index=%u error=%s "
              "detail=%.200s",
              op->node, op->key.stripe, op->key.index, err_text(error), detail);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (error == known[i]) {
            return -error;
        }
    }
    return -EPROTO;
}

static int take_put(struct block_op *op, const ProtobufCMessage *message)
{
    const Gabion__PutBlockReply *reply = (const void *)message;

    op->result_instance = reply->instance;
    return reply_error(op, reply->error, reply->detail);
}

static int take_sync(struct block_op *op, const ProtobufCMessage *message)
{
    const Gabion__SyncBlocksReply *reply = (const void *)message;

    op->result_instance = reply->instance;
    return reply_error(op, reply->error, reply->detail);
}

/* A node counts as full unless the largest block would fit. */
static int take_room(struct block_op *op, const ProtobufCMessage *message)
{
    const Gabion__NodeStatsReply *reply = (const void *)message;

    if (reply->error != 0) {
        return reply_error(op, reply->error, reply->detail);
    }
    return reply->available < 2 * CLUSTER_SPACE_FULL_BYTES ? -ENOSPC : 0;
}

/* The payload size of a valid GET reply: the requested range, widened to whole
 * checksum units and cut at the end of the block. 0 if no reply can be
 * valid. */
static size_t expected_size(const struct block_op *op, uint32_t block_length)
{
    size_t wide = checksum_units(op->length) * CHECKSUM_UNIT;

    if (block_length > BLOCK_LENGTH_MAX || block_length <= op->offset) {
        return 0;
    }
    return wide < block_length - op->offset ? wide : block_length - op->offset;
}

/* Copy the payload to `target` and check it there. */
static int copy_and_verify(const struct rpc_call *call,
                           const Gabion__GetBlockReply *reply,
                           uint8_t *target,
                           size_t size)
{
    rpc_call_copy_payload(call, target);
    return checksum_verify(target, size, reply->checksum) < 0 ? 0 : -EBADMSG;
}

static int take_get(struct block_op *op, struct rpc_call *call)
{
    const Gabion__GetBlockReply *reply = (const void *)call->reply;
    size_t size = rpc_call_payload_size(call);
    uint8_t *bounce;
    int rc = reply_error(op, reply->error, reply->detail);

    if (rc != 0) {
        return rc;
    }
    if (size == 0 || reply->offset != op->offset ||
        size != expected_size(op, reply->block_length) ||
        reply->n_checksum != checksum_units(size)) {
        log_debug(
            "invalid block reply node=%u stripe=%u index=%u offset=%u size=%zu",
            op->node, op->key.stripe, op->key.index, reply->offset, size);
        return -EPROTO;
    }
    op->result_block_size = reply->block_length;
    if (size == op->length && op->slices != nullptr && op->n_more == 0 &&
        rpc_call_take_payload(call, BLOCK_SLICES_MAX, op->slices)) {
        if (!slices_verify(op->slices, reply->checksum)) {
            call->reply = nullptr;
            slices_close(op->slices);
            return -EBADMSG;
        }
        op->result_length = op->length;
        return 0;
    }
    if (size <= op->length) {
        rc = copy_and_verify(call, reply, op->target, size);
        op->result_length = rc == 0 ? (uint32_t)size : 0;
        return rc;
    }
    /* The last unit is wanted in part only, but checked as a whole. */
    bounce = malloc(size);
    if (bounce == nullptr) {
        return -ENOMEM;
    }
    rc = copy_and_verify(call, reply, bounce, size);
    if (rc == 0) {
        op->result_length = op->length;
        memcpy(op->target, bounce, op->length);
    }
    free(bounce);
    return rc;
}

static int take_range(struct block_op *op, const Gabion__BlockRangeData *range)
{
    size_t size = range->data.len;
    int rc = reply_error(op, range->error, "");

    if (rc != 0) {
        return rc;
    }
    if (size == 0 || range->offset != op->offset ||
        size != expected_size(op, range->block_length) ||
        range->n_checksum != checksum_units(size)) {
        return -EPROTO;
    }
    if (checksum_verify(range->data.data, size, range->checksum) >= 0) {
        return -EBADMSG;
    }
    op->result_block_size = range->block_length;
    op->result_length = size < op->length ? (uint32_t)size : op->length;
    memcpy(op->target, range->data.data, op->result_length);
    return 0;
}

/* Set the results of the gets that have travelled with `op`, which has its
 * own. `reply` is NULL if there is none. */
static void take_more(const struct block_op *op,
                      const Gabion__GetBlockReply *reply)
{
    for (size_t i = 0; i < op->n_more; i++) {
        struct block_op *other = op->more[i];

        other->result_length = 0;
        if (reply != nullptr && reply->n_more == op->n_more) {
            other->rc = take_range(other, reply->more[i]);
        } else {
            other->rc = reply != nullptr ? -EPROTO : op->rc;
        }
    }
}

static void report_if_damaged(const struct block_node *node,
                              const struct block_op *op)
{
    if (op->type == BLOCK_GET && (op->rc == -EBADMSG || op->rc == -EIO) &&
        node->client->reports != nullptr) {
        damage_reports_add(node->client->reports, node->peer, &op->key);
    }
}

static void transfer_done(struct rpc_call *call)
{
    struct transfer *transfer = call->context;
    struct block_op *op = transfer->op;

    note_call(transfer, call->rc);
    if (call->rc != 0) {
        op->rc = call_error(call->rc);
    } else if (op->type == BLOCK_PUT) {
        op->rc = take_put(op, call->reply);
    } else if (op->type == BLOCK_GET) {
        op->rc = take_get(op, call);
    } else if (op->type == BLOCK_ROOM) {
        op->rc = take_room(op, call->reply);
    } else {
        op->rc = take_sync(op, call->reply);
    }
    take_more(op, call->rc == 0 ? (const void *)call->reply : nullptr);
    report_if_damaged(transfer->node, op);
    for (size_t i = 0; i < op->n_more; i++) {
        report_if_damaged(transfer->node, op->more[i]);
    }
    rpc_call_clear(call);
    free(transfer);
    op->impl = nullptr;
    op->done(op);
}

static void fill_key(Gabion__BlockKey *ret_key,
                     uint8_t ret_object[OBJECT_ID_SIZE],
                     const struct block_key *key)
{
    gabion__block_key__init(ret_key);
    object_id_encode(&key->object, ret_object);
    ret_key->object.data = ret_object;
    ret_key->object.len = OBJECT_ID_SIZE;
    ret_key->stripe = key->stripe;
    ret_key->index = key->index;
}

static void start_put(struct block_queue *queue, struct transfer *transfer)
{
    struct block_op *op = transfer->op;
    struct rpc_call *call = &transfer->call;
    Gabion__BlockKey key;
    Gabion__PutBlockRequest request =
        PUT_BLOCK_REQUEST(.cluster = queue->client->cluster, .key = &key,
                          .length = op->length,
                          .n_checksum = checksum_units(op->length),
                          .keeper = queue->client->is_background,
                          .stream = op->stream, .makes_room = op->makes_room,
                          .is_reserved = op->is_reserved);
    uint8_t object[OBJECT_ID_SIZE];

    fill_key(&key, object, &op->key);
    request.checksum = (uint32_t *)(uintptr_t)op->checksums; /* only read */
    call->method = &rpc_block_put_block;
    call->lane = RPC_DATA;
    call->request = &request.base;
    call->payload = op->buf;
    call->payload_offset = op->buf_offset;
    call->payload_size = op->length;
    rpc_call_start(queue->rpc, transfer->node->peer, call);
}

/* The memory of GetBlockRequest.more. */
struct more_request {
    Gabion__BlockRange *pointers[BLOCK_MORE_MAX];
    Gabion__BlockRange ranges[BLOCK_MORE_MAX];
    Gabion__BlockKey keys[BLOCK_MORE_MAX];
    uint8_t objects[BLOCK_MORE_MAX][OBJECT_ID_SIZE];
};

static void fill_more(struct more_request *more, const struct block_op *op)
{
    assert(op->n_more <= BLOCK_MORE_MAX);
    for (size_t i = 0; i < op->n_more; i++) {
        Gabion__BlockRange *range = &more->ranges[i];

        gabion__block_range__init(range);
        fill_key(&more->keys[i], more->objects[i], &op->more[i]->key);
        range->key = &more->keys[i];
        range->offset = op->more[i]->offset;
        range->length = op->more[i]->length;
        more->pointers[i] = range;
    }
}

static void start_get(struct block_queue *queue, struct transfer *transfer)
{
    struct block_op *op = transfer->op;
    struct rpc_call *call = &transfer->call;
    struct more_request more;
    Gabion__BlockKey key;
    Gabion__GetBlockRequest request =
        GET_BLOCK_REQUEST(.cluster = queue->client->cluster, .key = &key,
                          .offset = op->offset, .length = op->length,
                          .keeper = queue->client->is_background,
                          .n_more = op->n_more, .more = more.pointers);
    uint8_t object[OBJECT_ID_SIZE];

    assert(op->offset % CHECKSUM_UNIT == 0);
    fill_key(&key, object, &op->key);
    fill_more(&more, op);
    call->method = &rpc_block_get_block;
    call->lane = op->length <= CONTROL_GET_MAX ? RPC_CONTROL : RPC_DATA;
    call->request = &request.base;
    rpc_call_start(queue->rpc, transfer->node->peer, call);
}

static void start_sync(struct block_queue *queue, struct transfer *transfer)
{
    struct rpc_call *call = &transfer->call;
    Gabion__SyncBlocksRequest request =
        SYNC_BLOCKS_REQUEST(.cluster = queue->client->cluster,
                            .keeper = queue->client->is_background);

    call->method = &rpc_block_sync_blocks;
    call->lane = RPC_CONTROL;
    call->request = &request.base;
    rpc_call_start(queue->rpc, transfer->node->peer, call);
}

static void start_room(struct block_queue *queue, struct transfer *transfer)
{
    struct rpc_call *call = &transfer->call;
    Gabion__NodeStatsRequest request =
        NODE_STATS_REQUEST(.cluster = queue->client->cluster);

    call->method = &rpc_block_node_stats;
    call->lane = RPC_CONTROL;
    call->request = &request.base;
    rpc_call_start(queue->rpc, transfer->node->peer, call);
}

/* Queue a failed op, so that client_wait() runs its callback. */
static void fail_later(struct block_queue *queue, struct block_op *op, int rc)
{
    op->rc = rc;
    take_more(op, nullptr);
    op->impl = queue->failed;
    queue->failed = op;
}

static void client_start(struct block_io *io,
                         struct block_queue *queue,
                         struct block_op *op)
{
    struct block_node *node = find_node(client_of(io), op->node);
    struct transfer *transfer;

    op->rc = 0;
    op->result_length = 0;
    op->result_instance = 0;
    if (node == nullptr) {
        fail_later(queue, op, -EHOSTUNREACH);
        return;
    }
    transfer = calloc(1, sizeof *transfer);
    if (transfer == nullptr) {
        fail_later(queue, op, -ENOMEM);
        return;
    }
    transfer->op = op;
    transfer->node = node;
    transfer->begin_ms = clock_mono_ms();
    transfer->call.deadline_ms = op->deadline_ms;
    transfer->call.done = transfer_done;
    transfer->call.context = transfer;
    op->impl = transfer;
    switch (op->type) {
    case BLOCK_PUT:
        start_put(queue, transfer);
        break;
    case BLOCK_GET:
        start_get(queue, transfer);
        break;
    case BLOCK_SYNC:
        start_sync(queue, transfer);
        break;
    case BLOCK_ROOM:
        start_room(queue, transfer);
        break;
    }
}

static int client_wait(struct block_io *,
                       struct block_queue *queue,
                       int64_t deadline_ms)
{
    struct block_op *op = queue->failed;

    if (op == nullptr) {
        return rpc_queue_wait(queue->rpc, deadline_ms);
    }
    queue->failed = op->impl;
    op->impl = nullptr;
    op->done(op);
    return 0;
}

static void client_cancel(struct block_io *, struct block_op *op)
{
    if (op->rc == 0) { /* otherwise it is on queue->failed */
        struct transfer *transfer = op->impl;

        rpc_call_cancel(&transfer->call);
    }
}

static bool client_is_up(struct block_io *io, uint32_t node)
{
    const struct block_node *found = find_node(client_of(io), node);

    return found != nullptr && rpc_peer_is_up(found->peer) && !is_silent(found);
}

static bool client_is_slow(struct block_io *io, uint32_t node)
{
    return path_watch_is_slow(client_of(io)->rpc, node, true);
}

static bool client_is_hampered(struct block_io *io, uint32_t node)
{
    return path_watch_is_hampered(client_of(io)->rpc, node);
}

/* Destructor of the thread-specific value. */
static void release_queue(void *value)
{
    struct block_queue *queue = value;
    struct block_client *client = queue->client;

    assert(queue->failed == nullptr);
    (void)pthread_mutex_lock(&client->lock);
    LIST_REMOVE(queue, link);
    (void)pthread_mutex_unlock(&client->lock);
    free(queue);
}

static struct block_queue *make_queue(struct block_client *client)
{
    struct block_queue *queue = calloc(1, sizeof *queue);

    if (queue == nullptr) {
        return nullptr;
    }
    queue->client = client;
    queue->rpc = rpc_client_thread_queue(client->rpc);
    if (queue->rpc == nullptr || job_local_set(&client->key, queue) != 0) {
        free(queue);
        return nullptr;
    }
    LOCK_GUARD(&client->lock);
    LIST_INSERT_HEAD(&client->queues, queue, link);
    return queue;
}

static struct block_queue *client_queue(struct block_io *io)
{
    struct block_client *client = client_of(io);
    struct block_queue *queue = job_local_get(&client->key);

    return queue != nullptr ? queue : make_queue(client);
}

static int set_map_locked(struct block_client *client, struct cluster_map *map)
{
    struct block_node **nodes =
        calloc(map->n_nodes, sizeof(struct block_node *));
    size_t n = map->n_nodes <= TOPOLOGY_SMALL_MAX ? map->n_nodes : 0;
    int rc = nodes != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = get_node_locked(client, &map->nodes[i], &nodes[i]);
    }
    if (rc != 0) {
        free(nodes);
        return rc;
    }
    cluster_map_unref(client->map);
    free(client->nodes);
    client->map = cluster_map_ref(map);
    client->nodes = nodes;
    return 0;
}

int block_client_set_map(struct block_client *client, struct cluster_map *map)
{
    LOCK_GUARD(&client->lock);
    return set_map_locked(client, map);
}

int block_client_new(struct rpc_client *rpc,
                     struct cluster_map *map,
                     struct block_client **ret_client)
{
    struct block_client *client = calloc(1, sizeof *client);
    int rc;

    if (client == nullptr) {
        return -ENOMEM;
    }
    client->io.start = client_start;
    client->io.wait = client_wait;
    client->io.cancel = client_cancel;
    client->io.is_up = client_is_up;
    client->io.is_slow = client_is_slow;
    client->io.is_hampered = client_is_hampered;
    client->io.queue = client_queue;
    client->rpc = rpc;
    client->cluster = map->id;
    if (job_local_init(&client->key, release_queue) != 0) {
        free(client);
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&client->lock, nullptr);
    rc = block_client_set_map(client, map);
    if (rc == 0) {
        rc = damage_reports_new(rpc, map->id, &client->reports);
    }
    if (rc != 0) {
        block_client_free(client);
        return rc;
    }
    *ret_client = client;
    return 0;
}

void block_client_prepare(struct block_client *client)
{
    LOCK_GUARD(&client->lock);
    if (!client->is_prepared && client->map->n_nodes <= TOPOLOGY_SMALL_MAX) {
        client->is_prepared = true;
        for (size_t i = 0; i < client->map->n_nodes; i++) {
            rpc_peer_prepare(client->nodes[i]->peer);
        }
    }
}

void block_client_set_background(struct block_client *client)
{
    client->is_background = true;
}

void block_client_disable_reports(struct block_client *client)
{
    damage_reports_free(client->reports);
    client->reports = nullptr;
}

void block_client_free(struct block_client *client)
{
    if (client == nullptr) {
        return;
    }
    damage_reports_free(client->reports);
    job_local_close(&client->key);
    for (struct block_queue *queue = LIST_FIRST(&client->queues), *next;
         queue != nullptr; queue = next) {
        next = LIST_NEXT(queue, link);
        free(queue);
    }
    while (client->all != nullptr) {
        struct block_node *node = client->all;

        client->all = node->next;
        free(node);
    }
    (void)pthread_mutex_destroy(&client->lock);
    cluster_map_unref(client->map);
    free(client->nodes);
    free(client);
}

struct block_io *block_client_io(struct block_client *client)
{
    return &client->io;
}
