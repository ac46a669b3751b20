#include "tests/lib/meta_fake.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"

#include "client/meta/meta_client_internal.h"

#define CLUSTER UINT64_C(0x1122334455667788)

/* In one request. */
#define OPS_MAX 512u

/* What every request begins with, and every reply. */
struct request_head {
    ProtobufCMessage base;
    uint64_t cluster;
    uint32_t shard;
};

struct reply_head {
    ProtobufCMessage base;
    int32_t error;
    char *detail;
    uint32_t leader;
};

_Static_assert(offsetof(Gabion__SubmitRequest, shard) ==
                       offsetof(struct request_head, shard) &&
                   offsetof(Gabion__HeartbeatRequest, shard) ==
                       offsetof(struct request_head, shard) &&
                   offsetof(Gabion__LookupRequest, shard) ==
                       offsetof(struct request_head, shard),
               "every request begins with cluster and shard");

/* ------------------------------------------------------------ who answers
 *
 * No Check in here: requests may come when no test runs. */

/* Not to be answered, for now. The lock is held. */
static void hold_locked(struct meta_fake *fake,
                        uint32_t node,
                        struct rpc_request *request)
{
    assert(fake->n_held < META_FAKE_HELD_MAX);
    fake->held_by[fake->n_held] = node;
    fake->held[fake->n_held++] = request;
    (void)pthread_cond_broadcast(&fake->changed);
}

/* Let go of what the node has held; whoever asked has given up, or will. */
static void drop_held(struct meta_fake *fake, uint32_t node)
{
    Gabion__SubmitReply reply;
    size_t n = 0;

    gabion__submit_reply__init(&reply);
    reply.error = EREMCHG;
    (void)pthread_mutex_lock(&fake->lock);
    for (size_t i = 0; i < fake->n_held; i++) {
        if (fake->held_by[i] == node) {
            rpc_reply(fake->held[i], &reply.base, NULL, 0, 0);
        } else {
            fake->held_by[n] = fake->held_by[i];
            fake->held[n++] = fake->held[i];
        }
    }
    fake->n_held = n;
    (void)pthread_mutex_unlock(&fake->lock);
}

/* Who leads, as the replica says. */
static uint32_t hint(const struct meta_fake_shard *shard, uint32_t node)
{
    if (shard->is_coy) {
        return 0;
    }
    if (shard->lie != 0) {
        return shard->lie != node ? shard->lie : 1;
    }
    return shard->leader;
}

/* The shard that is meant, when the node leads it; else NULL and the request
 * has been seen to. With the lock held, then. */
static struct meta_fake_shard *enter(struct meta_fake_node *node,
                                     struct rpc_request *request)
{
    struct meta_fake *fake = node->fake;
    const struct request_head *head =
        (const struct request_head *)rpc_request_message(request);
    struct meta_fake_shard *shard = &fake->shards[head->shard];
    Gabion__SubmitReply reply;

    assert(head->cluster == CLUSTER);
    assert(head->shard < fake->n_shards);
    (void)pthread_mutex_lock(&fake->lock);
    node->n_asked++;
    if (node->is_unresponsive) {
        hold_locked(fake, node->id, request);
        (void)pthread_mutex_unlock(&fake->lock);
        return NULL;
    }
    if (fake->n_busy > 0) {
        fake->n_busy--;
        (void)pthread_mutex_unlock(&fake->lock);
        rpc_reject(request, -EAGAIN, "busy");
        return NULL;
    }
    if (shard->leader == node->id) {
        return shard;
    }
    shard->n_refused++;
    gabion__submit_reply__init(&reply);
    reply.error = EREMCHG;
    reply.leader = hint(shard, node->id);
    (void)pthread_cond_broadcast(&fake->changed);
    (void)pthread_mutex_unlock(&fake->lock);
    rpc_reply(request, &reply.base, NULL, 0, 0);
    return NULL;
}

static void leave(struct meta_fake_node *node,
                  struct rpc_request *request,
                  const ProtobufCMessage *reply)
{
    (void)pthread_cond_broadcast(&node->fake->changed);
    (void)pthread_mutex_unlock(&node->fake->lock);
    rpc_reply(request, reply, NULL, 0, 0);
}

/* ---------------------------------------------------------------- handlers */

/* Shard 0 gives out the numbers, the others are told of them. */
static int open_session(struct meta_fake *fake,
                        struct meta_fake_shard *shard,
                        const Gabion__Op *op,
                        Gabion__OpResult *result)
{
    assert(op->sequence == 1);
    if (shard == &fake->shards[0]) {
        assert(op->session == 0);
        shard->attached = UINT64_C(101) + shard->n_attached++;
        result->ino = shard->attached;
        return 0;
    }
    assert(op->session != 0);
    if (op->session <= shard->lost_session) {
        return ESTALE;
    }
    if (op->session == shard->attached) {
        shard->n_repeated++;
        return fake->says_exists ? EEXIST : 0;
    }
    shard->attached = op->session;
    shard->n_attached++;
    return 0;
}

/* Whether the op is a probe for an op of a lost session. */
static bool is_answered_by_receipt(const struct meta_fake_shard *shard,
                                   const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_GIVE_LEASES &&
           op->give_leases->n_ino == 0 && op->session <= shard->lost_session;
}

static bool was_applied(const struct meta_fake_shard *shard,
                        const Gabion__Op *op)
{
    for (size_t i = 0; i < shard->n_ops; i++) {
        if (shard->ops[i].session == op->session &&
            shard->ops[i].sequence == op->sequence) {
            return true;
        }
    }
    return false;
}

static uint64_t ino_of(const Gabion__Op *op)
{
    switch (op->body_case) {
    case GABION__OP__BODY_LINK:
        return op->link->ino;
    case GABION__OP__BODY_CREATE:
        return op->create->ino;
    case GABION__OP__BODY_COMMIT_WRITES:
        return op->commit_writes->file[0]->ino;
    case GABION__OP__BODY_TAKE_LEASE:
        return op->take_lease->ino;
    case GABION__OP__BODY_GIVE_LEASES:
        return op->give_leases->n_ino > 0 ? op->give_leases->ino[0] : 0;
    default:
        return 0;
    }
}

static int apply_op(struct meta_fake *fake,
                    struct meta_fake_shard *shard,
                    const Gabion__Op *op,
                    Gabion__OpResult *result)
{
    struct meta_fake_op *noted;

    if (op->body_case == GABION__OP__BODY_OPEN_SESSION) {
        return fake->expires_at != 0 ? ENOSPC
                                     : open_session(fake, shard, op, result);
    }
    if (fake->expires_at != 0 && ino_of(op) == fake->expires_at) {
        shard->lost_session = op->session;
    }
    if (is_answered_by_receipt(shard, op)) {
        return 0;
    }
    if (op->session <= shard->lost_session || op->session > shard->attached) {
        return ESTALE;
    }
    assert(op->sequence > 1);
    for (size_t i = 0; i < shard->n_ops; i++) {
        noted = &shard->ops[i];
        if (noted->session == op->session && noted->sequence == op->sequence) {
            noted->times++;
            noted->given_up = op->n_given_up > 0 ? op->given_up[0] : 0;
            return fake->op_error;
        }
    }
    assert(shard->n_ops < META_FAKE_OPS_MAX);
    shard->ops[shard->n_ops++] =
        (struct meta_fake_op){ op->session,
                               op->sequence,
                               op->acked,
                               op->n_given_up > 0 ? op->given_up[0] : 0,
                               ino_of(op),
                               1,
                               op->body_case == GABION__OP__BODY_GIVE_LEASES
                                   ? op->give_leases->kinds
                                   : 0 };
    if (op->body_case == GABION__OP__BODY_RESERVE_INODES) {
        result->ino = shard->next_sequence;
        shard->next_sequence += op->reserve_inodes->count;
        return 0;
    }
    if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        shard->n_closed++;
        return 0;
    }
    if (op->body_case == GABION__OP__BODY_CREATE && fake->says_created) {
        result->ino = op->create->ino;
    }
    if (op->body_case == GABION__OP__BODY_LINK && fake->says_created) {
        result->ino = op->link->ino;
    }
    return fake->op_error;
}

/* Directories that are leased can be told by their attributes. The probe for an
 * applied op gets attributes too. */
static void describe(const struct meta_fake *fake,
                     const struct meta_fake_shard *shard,
                     const Gabion__Op *op,
                     Gabion__Attr *attr,
                     Gabion__Attr **list,
                     Gabion__OpResult *result)
{
    gabion__attr__init(attr);
    if (op->body_case == GABION__OP__BODY_TAKE_LEASE && result->error == 0) {
        attr->ino = op->take_lease->ino;
        attr->mode = S_IFDIR | 0755;
        attr->nlink = 2;
        attr->size = fake->leased_size;
    } else if (!is_answered_by_receipt(shard, op) || !was_applied(shard, op)) {
        return;
    }
    *list = attr;
    result->attr = list;
    result->n_attr = 1;
}

static bool has_room(const struct meta_fake *fake,
                     const Gabion__SubmitRequest *submit)
{
    for (size_t i = 0; i < submit->n_op; i++) {
        if (fake->too_big != 0 && ino_of(submit->op[i]) == fake->too_big) {
            return false;
        }
    }
    return true;
}

static void handle_submit(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    struct meta_fake *fake = node->fake;
    const Gabion__SubmitRequest *submit =
        (const Gabion__SubmitRequest *)rpc_request_message(request);
    struct meta_fake_shard *shard = enter(node, request);
    Gabion__OpResult results[OPS_MAX];
    Gabion__OpResult *list[OPS_MAX];
    Gabion__Attr attrs[OPS_MAX];
    Gabion__Attr *attr_lists[OPS_MAX];
    Gabion__SubmitReply reply;

    if (shard == NULL) {
        return;
    }
    gabion__submit_reply__init(&reply);
    assert(submit->n_op > 0 && submit->n_op <= OPS_MAX);
    if (!has_room(fake, submit)) {
        reply.error = fake->too_big_error != 0 ? fake->too_big_error : ENOSPC;
        leave(node, request, &reply.base);
        return;
    }
    for (size_t i = 0; i < submit->n_op; i++) {
        gabion__op_result__init(&results[i]);
        results[i].error =
            i > 0 && submit->op[i]->depends_on != 0 && results[i - 1].error != 0
                ? ECANCELED
                : apply_op(fake, shard, submit->op[i], &results[i]);
        list[i] = &results[i];
        describe(fake, shard, submit->op[i], &attrs[i], &attr_lists[i],
                 &results[i]);
    }
    reply.result = list;
    reply.grant = fake->grant;
    reply.n_result = submit->n_op;
    if (fake->holds_answers) {
        hold_locked(fake, node->id, request);
        (void)pthread_mutex_unlock(&fake->lock);
        return;
    }
    leave(node, request, &reply.base);
}

static void handle_heartbeat(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    const Gabion__HeartbeatRequest *beat =
        (const Gabion__HeartbeatRequest *)rpc_request_message(request);
    struct meta_fake_shard *shard = enter(node, request);
    Gabion__Orphan orphan;
    Gabion__Orphan *orphans[1] = { &orphan };
    Gabion__HeartbeatReply reply;

    if (shard == NULL) {
        return;
    }
    gabion__orphan__init(&orphan);
    gabion__heartbeat_reply__init(&reply);
    shard->n_heartbeats++;
    shard->orphans_seen = beat->orphans_seen;
    shard->held = beat->n_held > 0 ? beat->held[0] : 0;
    reply.expiry_ms = 50;
    reply.grant = node->fake->grant;
    if (clock_mono_ms() < node->fake->no_heartbeats_until_ms) {
        reply.error = EAGAIN;
    } else if (beat->session <= shard->lost_session ||
               beat->session > shard->attached) {
        reply.error = ESTALE;
    } else if (shard->orphan != 0 && beat->orphans_seen == 0) {
        orphan.number = 1;
        orphan.ino = shard->orphan;
        reply.orphan = orphans;
        reply.n_orphan = 1;
    }
    leave(node, request, &reply.base);
}

/* The session must be known to a shard that is read from. */
static struct meta_fake_shard *enter_read(struct meta_fake_node *node,
                                          struct rpc_request *request)
{
    struct meta_fake_shard *shard = enter(node, request);

    if (shard != NULL) {
        assert(shard->attached == node->fake->shards[0].attached);
        shard->n_reads++;
    }
    return shard;
}

/* Attributes by inode number: 404 is not there, 13 nonsense, the rest are
 * directories. */
static void handle_get_attr(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    struct meta_fake *fake = node->fake;
    const Gabion__GetAttrRequest *get =
        (const Gabion__GetAttrRequest *)rpc_request_message(request);
    Gabion__Attr attr = GABION__ATTR__INIT;
    Gabion__AttrReply reply;

    if (enter_read(node, request) == NULL) {
        return;
    }
    gabion__attr_reply__init(&reply);
    attr.ino = get->ino;
    attr.mode = get->ino == 13 ? 0 : S_IFDIR | 0755;
    attr.nlink = 2;
    attr.size = 4711;
    reply.attr = &attr;
    reply.error = get->ino == 404 ? ENOENT : get->ino == 666 ? -5 : 0;
    if (get->ino == fake->far_ino && fake->n_far_gone > 0) {
        fake->n_far_gone--;
        reply.error = ENOENT;
    } else if (get->ino == fake->far_ino && fake->n_far_open > 0) {
        fake->n_far_open--;
        attr.nlink = 0;
    }
    leave(node, request, &reply.base);
}

/* "far" is at another shard, all other names are of inode 5. */
static void handle_lookup(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    const Gabion__LookupRequest *query =
        (const Gabion__LookupRequest *)rpc_request_message(request);
    Gabion__Attr attr = GABION__ATTR__INIT;
    Gabion__AttrReply reply;

    if (enter_read(node, request) == NULL) {
        return;
    }
    gabion__attr_reply__init(&reply);
    attr.ino = 5;
    attr.mode = S_IFDIR;
    attr.nlink = 2;
    if (query->name.len == 3 && memcmp(query->name.data, "far", 3) == 0) {
        attr.ino = node->fake->far_ino;
        attr.nlink = 0; /* nothing is known of it */
    }
    reply.attr = &attr;
    leave(node, request, &reply.base);
}

/* Three entries with attributes, the last one of far_ino if there is one; inode
 * 13 has them out of order, 14 with a bad name. */
static void handle_read_dir(struct rpc_request *request, void *context)
{
    static char slash[] = "a/b";
    static char good[] = "abc";
    struct meta_fake_node *node = context;
    const Gabion__ReadDirRequest *query =
        (const Gabion__ReadDirRequest *)rpc_request_message(request);
    Gabion__DirEntry entries[3];
    Gabion__DirEntry *list[3];
    Gabion__Attr attrs[3];
    Gabion__ReadDirReply reply;

    if (enter_read(node, request) == NULL) {
        return;
    }
    gabion__read_dir_reply__init(&reply);
    for (unsigned i = 0; i < 3; i++) {
        gabion__dir_entry__init(&entries[i]);
        entries[i].name.data = (uint8_t *)(query->ino == 14 ? slash : good);
        entries[i].name.len = 3;
        entries[i].ino = 20 + i;
        if (i == 2 && node->fake->far_ino != 0) {
            entries[i].ino = node->fake->far_ino;
        }
        gabion__attr__init(&attrs[i]);
        attrs[i].ino = entries[i].ino;
        attrs[i].mode = S_IFDIR | 0755;
        entries[i].attr = &attrs[i];
        entries[i].cookie = query->after + (query->ino == 13 ? 3 - i : i + 1);
        list[i] = &entries[i];
    }
    reply.entry = list;
    reply.n_entry = 3;
    reply.end = true;
    leave(node, request, &reply.base);
}

static void handle_stats(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    struct meta_fake_shard *shard = enter(node, request);
    Gabion__ShardStatsReply reply;

    if (shard != NULL) {
        gabion__shard_stats_reply__init(&reply);
        reply.n_inodes = 10 + (uint64_t)(shard - node->fake->shards);
        leave(node, request, &reply.base);
    }
}

static void handle_get_map(struct rpc_request *request, void *context)
{
    struct meta_fake_node *node = context;
    struct meta_fake *fake = node->fake;
    const Gabion__GetMapRequest *query =
        (const Gabion__GetMapRequest *)rpc_request_message(request);
    Gabion__ClusterMap *map = NULL;
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    (void)pthread_mutex_lock(&fake->lock);
    assert(query->cluster == CLUSTER);
    fake->n_map_asked++;
    if (fake->offered != NULL && fake->offered->version > query->known) {
        map = cluster_map_encode(fake->offered);
        assert(map != NULL);
    }
    reply.map = map;
    leave(node, request, &reply.base);
    if (map != NULL) {
        gabion__cluster_map__free_unpacked(map, NULL);
    }
}

/* -------------------------------------------------------------------- life */

void meta_fake_init(struct meta_fake *fake, size_t n_nodes, size_t n_shards)
{
    ck_assert(n_nodes <= META_FAKE_NODES_MAX &&
              n_shards <= META_FAKE_SHARDS_MAX);
    memset(fake, 0, sizeof *fake);
    fake->n_nodes = n_nodes;
    fake->n_shards = n_shards;
    fake->grant = UINT32_MAX;
    fake->map_version = 1;
    for (size_t i = 0; i < n_shards; i++) {
        fake->shards[i].next_sequence = 1000;
        fake->shards[i].leader = (uint32_t)(i % n_nodes) + 1;
    }
    (void)pthread_mutex_init(&fake->lock, NULL);
    (void)pthread_cond_init(&fake->changed, NULL);
    for (uint32_t id = 1; id <= n_nodes; id++) {
        fake->nodes[id - 1].fake = fake;
        fake->nodes[id - 1].id = id;
        meta_fake_start(fake, id);
    }
}

void meta_fake_start(struct meta_fake *fake, uint32_t id)
{
    struct meta_fake_node *node = &fake->nodes[id - 1];
    const struct rpc_binding methods[] = {
        { &rpc_meta_submit, handle_submit, node },
        { &rpc_meta_heartbeat, handle_heartbeat, node },
        { &rpc_meta_get_attr, handle_get_attr, node },
        { &rpc_meta_lookup, handle_lookup, node },
        { &rpc_meta_read_dir, handle_read_dir, node },
        { &rpc_meta_shard_stats, handle_stats, node },
        { &rpc_cluster_get_map, handle_get_map, node },
    };
    struct errmsg msg = { "" };
    char listen[64];

    (void)snprintf(listen, sizeof listen, "127.0.0.1:%d", node->port);
    ck_assert_msg(rpc_server_new(&(struct rpc_guard){ .listen = listen },
                                 methods, sizeof methods / sizeof *methods, 1,
                                 &node->server, &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(node->server), 0);
    node->port = rpc_server_port(node->server);
}

static void *stop_server(void *context)
{
    rpc_server_stop(context, 0);
    return NULL;
}

/* The answers to what was held are lost: by then the connections are. */
void meta_fake_stop(struct meta_fake *fake, uint32_t id)
{
    struct meta_fake_node *node = &fake->nodes[id - 1];
    pthread_t stopper;

    (void)pthread_mutex_lock(&fake->lock);
    node->is_unresponsive = true;
    (void)pthread_mutex_unlock(&fake->lock);
    ck_assert_int_eq(pthread_create(&stopper, NULL, stop_server, node->server),
                     0);
    while (pthread_tryjoin_np(stopper, NULL) != 0) {
        drop_held(fake, id);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
    }
    (void)pthread_mutex_lock(&fake->lock);
    node->is_unresponsive = false;
    (void)pthread_mutex_unlock(&fake->lock);
    rpc_server_free(node->server);
    node->server = NULL;
}

void meta_fake_silence(struct meta_fake *fake, uint32_t id)
{
    (void)pthread_mutex_lock(&fake->lock);
    fake->nodes[id - 1].is_unresponsive = true;
    (void)pthread_mutex_unlock(&fake->lock);
}

void meta_fake_wake(struct meta_fake *fake, uint32_t id)
{
    (void)pthread_mutex_lock(&fake->lock);
    fake->nodes[id - 1].is_unresponsive = false;
    (void)pthread_mutex_unlock(&fake->lock);
    drop_held(fake, id);
}

void meta_fake_lead(struct meta_fake *fake, size_t shard, uint32_t node)
{
    (void)pthread_mutex_lock(&fake->lock);
    fake->shards[shard].leader = node;
    (void)pthread_mutex_unlock(&fake->lock);
}

void meta_fake_close(struct meta_fake *fake)
{
    for (uint32_t id = 1; id <= fake->n_nodes; id++) {
        if (fake->nodes[id - 1].server != NULL) {
            meta_fake_stop(fake, id);
        }
    }
    (void)pthread_cond_destroy(&fake->changed);
    (void)pthread_mutex_destroy(&fake->lock);
}

/* --------------------------------------------------------------------- map */

struct draft {
    Gabion__Node nodes[META_FAKE_NODES_MAX];
    Gabion__Node *node_list[META_FAKE_NODES_MAX];
    char addresses[META_FAKE_NODES_MAX][64];
    Gabion__Shard shards[META_FAKE_SHARDS_MAX];
    Gabion__Shard *shard_list[META_FAKE_SHARDS_MAX];
    uint32_t replicas[META_FAKE_SHARDS_MAX][META_FAKE_NODES_MAX];
};

static void draft_nodes(const struct meta_fake *fake, struct draft *draft)
{
    for (size_t i = 0; i < fake->n_nodes; i++) {
        Gabion__Node *node = &draft->nodes[i];

        (void)snprintf(draft->addresses[i], sizeof draft->addresses[i],
                       "127.0.0.1:%d", fake->nodes[i].port);
        gabion__node__init(node);
        node->id = (uint32_t)i + 1;
        node->address = draft->addresses[i];
        node->weight = 1;
        draft->node_list[i] = node;
    }
}

static void draft_shards(const struct meta_fake *fake, struct draft *draft)
{
    for (size_t i = 0; i < fake->n_shards; i++) {
        Gabion__Shard *shard = &draft->shards[i];

        gabion__shard__init(shard);
        for (size_t j = 0; j < fake->n_nodes; j++) {
            draft->replicas[i][j] = (uint32_t)((i + j) % fake->n_nodes) + 1;
        }
        shard->id = (uint32_t)i;
        shard->replica = draft->replicas[i];
        shard->n_replica = fake->n_nodes;
        shard->first_slot = (uint32_t)(i * METADATA_SLOTS / fake->n_shards);
        shard->last_slot =
            (uint32_t)((i + 1) * METADATA_SLOTS / fake->n_shards) - 1;
        draft->shard_list[i] = shard;
    }
}

struct cluster_map *meta_fake_map(const struct meta_fake *fake)
{
    static uint32_t placement[PLACEMENT_PARTITIONS];
    Gabion__ClusterMap message = GABION__CLUSTER_MAP__INIT;
    Gabion__Policy policy = GABION__POLICY__INIT;
    struct draft draft;
    struct cluster_map *map;
    struct errmsg msg = { "" };

    for (size_t i = 0; i < PLACEMENT_PARTITIONS; i++) {
        placement[i] = 1;
    }
    draft_nodes(fake, &draft);
    draft_shards(fake, &draft);
    policy.k = 1;
    policy.unit = 4096;
    policy.min_write = 1;
    message.id = CLUSTER;
    message.version = fake->map_version;
    message.policy = &policy;
    message.node = draft.node_list;
    message.n_node = fake->n_nodes;
    message.shard = draft.shard_list;
    message.n_shard = fake->n_shards;
    message.placement_width = 1;
    message.placement = placement;
    message.n_placement = PLACEMENT_PARTITIONS;
    ck_assert_msg(cluster_map_decode(&message, &map, &msg) == 0, "%s",
                  msg.text);
    return map;
}

void meta_fake_set_timeout(struct meta_client *client, int64_t timeout_ms)
{
    __atomic_store_n(&client->caller.timeout_ms, timeout_ms, __ATOMIC_RELAXED);
}
