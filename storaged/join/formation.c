#include "storaged/join/formation.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/keeper.h"
#include "proto/cluster_client.h"
#include "storaged/join/formation_file.h"

/* One round of calls; between rounds a node rests, longer and longer while it
 * learns nothing. */
#define CALL_MS     2000
#define SLICE_MS    50 /* how often a round looks for the end of the thread */
#define REST_MIN_MS 20
#define REST_MAX_MS 1000

#define REMIND_MS 30000 /* how often the log says who is waited for */
#define NAMES_MAX 200   /* bytes of their ids in a line */

/* What keeps a node from being counted. */
enum trouble {
    NO_TROUBLE,
    SILENT,       /* does not answer */
    FOREIGN,      /* is none of this cluster, or does not answer as one */
    WRONG_NODE,   /* another node answers there */
    DOUBLE_NODE,  /* another process is this node */
    OTHER_CONF,   /* another cluster.conf */
    OTHER_CHOICE, /* the list chosen, here or there, can never be agreed */
    NO_CHOICE     /* has not chosen yet: it soon will */
};

/* A node of cluster.conf; the thread's. */
struct peer {
    uint32_t node;
    struct rpc_peer *rpc; /* borrowed */
    struct rpc_call call;
    bool has_chosen_ours;   /* once told, true for ever */
    bool by_host;           /* as in its last HelloReply */
    enum trouble trouble;   /* in this round */
    enum trouble told;      /* what the log has said */
    struct founder founder; /* when there is no trouble, or NO_CHOICE */
};

struct formation {
    char *dir; /* owned */
    struct founder self;
    struct cluster_map *map; /* counted */
    uint32_t conf;           /* checksum of the map */
    struct rpc_client *rpc;  /* borrowed */
    formation_done *done;
    void *context; /* borrowed, for done */
    struct rpc_method method;
    struct keeper *keeper; /* owned: the thread */

    pthread_mutex_t lock;      /* guards what follows; the thread alone changes
                                  it, so that it reads without the lock */
    Gabion__Formation *choice; /* owned; NULL: not yet */
    enum formation_state state;
    struct formation_list list; /* when not WAITING */

    /* The thread's. */
    Gabion__HelloRequest request;
    struct peer *peers;  /* owned: one for each node of the map */
    size_t n_open;       /* calls under way */
    int64_t rest_ms;     /* before the next round */
    int64_t remind_ms;   /* when to say again who is waited for */
    size_t n_waited_for; /* in the last round */
};

/* ------------------------------------------------------------------- state */

/* What the choice says, for those who ask. Errors: -ENOMEM */
static int find_state(const Gabion__Formation *choice,
                      enum formation_state *ret_state,
                      struct formation_list *ret_list)
{
    *ret_state = FORMATION_WAITING;
    if (choice == NULL) {
        return 0;
    }
    if (!choice->agreed) {
        return 0;
    }
    *ret_state = choice->joins ? FORMATION_JOINING : FORMATION_FORMED;
    ret_list->created_ns = 0;
    for (size_t i = 0; i < choice->n_founder; i++) {
        int64_t started_ns = choice->founder[i]->started_ns;

        if (started_ns > ret_list->created_ns) {
            ret_list->created_ns = started_ns;
        }
    }
    return cluster_map_decode(choice->map, &ret_list->map, NULL);
}

/* Make a choice, a new one or the one that there is, durable, then known. On
 * failure, which is told and tried again, everything is as before, and a new
 * choice is freed. */
static bool keep(struct formation *formation, Gabion__Formation *choice)
{
    Gabion__Formation *old = formation->choice;
    enum formation_state state = FORMATION_WAITING;
    struct formation_list list = { NULL, 0 };
    int rc = choice != NULL ? find_state(choice, &state, &list) : -ENOMEM;

    if (rc == 0) {
        rc = formation_file_save(formation->dir, choice);
    }
    if (rc != 0) {
        log_error("cannot keep who founds the cluster dir=%s error=\"%s\"",
                  formation->dir, err_text(rc));
        cluster_map_unref(list.map);
        if (choice != NULL && choice != old) {
            gabion__formation__free_unpacked(choice, NULL);
        }
        return false;
    }
    (void)pthread_mutex_lock(&formation->lock);
    formation->choice = choice;
    formation->state = state;
    formation->list = list;
    (void)pthread_mutex_unlock(&formation->lock);
    if (old != NULL && old != choice) {
        gabion__formation__free_unpacked(old, NULL);
    }
    return true;
}

/* The list chosen is agreed. */
static void agree(struct formation *formation)
{
    formation->choice->agreed = true;
    if (keep(formation, formation->choice)) {
        log_info("the cluster is formed nodes=%zu",
                 formation->choice->n_founder);
    } else {
        formation->choice->agreed = false;
    }
}

/* Copy the agreed formation from `reply`, or request it for the next round.
 * `joins`: this data directory is not in it. Otherwise it has lost its file. */
static enum trouble adopt(struct formation *formation,
                          const Gabion__HelloReply *reply,
                          bool joins)
{
    Gabion__Formation *choice;

    if (reply->formation == NULL) {
        formation->request.joins = true;
        return NO_CHOICE;
    }
    if (!formation_may_join(reply->formation, formation->map->id)) {
        return FOREIGN;
    }
    choice = formation_copy(reply->formation);
    if (choice != NULL) {
        choice->joins = joins;
    }
    if (keep(formation, choice) && joins) {
        log_warn("the cluster was founded without this data directory, which "
                 "waits to be given replicas dir=%s",
                 formation->dir);
    }
    return NO_TROUBLE;
}

/* -------------------------------------------------------------- the method */

/* What is wrong with the question: a positive errno, with words in `msg`. */
static int judge(const struct formation *formation,
                 const Gabion__HelloRequest *request,
                 struct errmsg *msg)
{
    if (request->protocol != CLUSTER_PROTOCOL) {
        errmsg_set(msg, "this node speaks version %u of the protocol, not %u",
                   CLUSTER_PROTOCOL, request->protocol);
        return EPROTONOSUPPORT;
    }
    if (request->cluster != formation->map->id) {
        errmsg_set(msg, "this node is of another cluster");
        return ESTALE;
    }
    return 0;
}

static void handle_hello(struct rpc_request *rpc, void *context)
{
    const Gabion__HelloRequest *request =
        (const Gabion__HelloRequest *)rpc_request_message(rpc);
    struct formation *formation = context;
    Gabion__HelloReply reply;
    Gabion__Founder self;
    struct errmsg msg = { "" };

    gabion__hello_reply__init(&reply);
    gabion__founder__init(&self);
    self.node = formation->self.node;
    self.incarnation = formation->self.incarnation;
    self.started_ns = formation->self.started_ns;
    reply.error = judge(formation, request, &msg);
    reply.detail = msg.text;
    (void)pthread_mutex_lock(&formation->lock);
    if (reply.error == 0) {
        reply.self = &self;
        reply.conf = formation->conf;
        reply.by_host = formation->choice == NULL || formation->choice->by_host;
    }
    if (reply.error == 0 && formation->choice != NULL) {
        reply.chosen = formation->choice->founder;
        reply.n_chosen = formation->choice->n_founder;
        reply.agreed = formation->state != FORMATION_WAITING;
        reply.formation =
            reply.agreed && request->joins ? formation->choice : NULL;
    }
    rpc_reply(rpc, &reply.base, NULL, 0, 0); /* packs the list */
    (void)pthread_mutex_unlock(&formation->lock);
}

/* ------------------------------------------------------------ what is heard */

static bool is_same_choice(const Gabion__Formation *choice,
                           const Gabion__HelloReply *reply)
{
    return !choice->by_host == !reply->by_host &&
           formation_is_same(choice, reply->chosen, reply->n_chosen);
}

/* A peer says that its list is agreed. */
static enum trouble take_agreement(struct formation *formation,
                                   const Gabion__HelloReply *reply)
{
    const Gabion__Founder *self =
        formation_find(reply->chosen, reply->n_chosen, formation->self.node);

    if (self == NULL || self->incarnation != formation->self.incarnation) {
        return adopt(formation, reply, true);
    }
    if (formation->choice == NULL) {
        return adopt(formation, reply, false);
    }
    if (!is_same_choice(formation->choice, reply)) {
        return OTHER_CHOICE; /* never, if all have kept to the rules */
    }
    agree(formation);
    return NO_TROUBLE;
}

/* Compare what a peer says with the list chosen here. */
static enum trouble compare_choice(const struct formation *formation,
                                   struct peer *peer,
                                   const Gabion__HelloReply *reply)
{
    const Gabion__Formation *choice = formation->choice;
    const Gabion__Founder *founder;

    if (choice == NULL) {
        founder = formation_find(reply->chosen, reply->n_chosen,
                                 formation->self.node);
        return reply->n_chosen == 0 ||
                       (founder != NULL &&
                        founder->incarnation == formation->self.incarnation)
                   ? NO_TROUBLE
                   : OTHER_CHOICE;
    }
    if (reply->n_chosen > 0) {
        peer->has_chosen_ours = is_same_choice(choice, reply);
        return peer->has_chosen_ours ? NO_TROUBLE : OTHER_CHOICE;
    }
    founder = formation_find(choice->founder, choice->n_founder, peer->node);
    return founder != NULL && founder->incarnation == peer->founder.incarnation
               ? NO_CHOICE
               : OTHER_CHOICE;
}

static enum trouble judge_reply(struct formation *formation,
                                struct peer *peer,
                                const Gabion__HelloReply *reply)
{
    const Gabion__Founder *self = reply->self;

    if (reply->error != 0 || self == NULL ||
        !formation_is_list(&reply->self, 1) ||
        (reply->n_chosen > 0 &&
         !formation_is_list(reply->chosen, reply->n_chosen))) {
        return FOREIGN;
    }
    if (self->node != peer->node) {
        return WRONG_NODE;
    }
    if (peer->node == formation->self.node &&
        self->incarnation != formation->self.incarnation) {
        return DOUBLE_NODE;
    }
    if (reply->agreed && reply->n_chosen > 0) {
        return take_agreement(formation, reply);
    }
    if (reply->conf != formation->conf && formation->choice == NULL) {
        return OTHER_CONF;
    }
    peer->founder = (struct founder){ .node = self->node,
                                      .incarnation = self->incarnation,
                                      .started_ns = self->started_ns };
    peer->by_host = reply->by_host;
    return compare_choice(formation, peer, reply);
}

/* --------------------------------------------------------------- one round */

static void take_reply(struct rpc_call *call)
{
    size_t *n_open = call->context;

    --*n_open;
}

/* Call all, the own address too, which should reach this process. */
static void call_all(struct formation *formation, struct rpc_queue *queue)
{
    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        struct peer *peer = &formation->peers[i];

        peer->call = (struct rpc_call){
            .method = "/gabion.Cluster/Hello",
            .lane = RPC_CONTROL,
            .request = &formation->request.base,
            .reply_type = &gabion__hello_reply__descriptor,
            .deadline_ms = clock_mono_ms() + CALL_MS,
            .done = take_reply,
            .context = &formation->n_open,
        };
        formation->n_open++;
        rpc_call_start(queue, peer->rpc, &peer->call);
    }
    while (formation->n_open > 0) {
        if (rpc_queue_wait(queue, clock_mono_ms() + SLICE_MS) != 0 &&
            keeper_is_stopping(formation->keeper)) {
            for (size_t i = 0; i < formation->map->n_nodes; i++) {
                rpc_call_cancel(&formation->peers[i].call);
            }
            (void)rpc_queue_wait(queue, INT64_MAX);
        }
    }
}

/* The own address may be of no use from here: that is no trouble. What comes
 * after the end, in the same round, does not matter any more. */
static void judge_peer(struct formation *formation, struct peer *peer)
{
    bool is_self = peer->node == formation->self.node;

    if (formation->state != FORMATION_WAITING) {
        peer->trouble = NO_TROUBLE;
    } else if (peer->call.rc == 0) {
        peer->trouble = judge_reply(
            formation, peer, (const Gabion__HelloReply *)peer->call.reply);
    } else {
        peer->trouble =
            peer->call.rc == -EHOSTUNREACH || peer->call.rc == -ETIMEDOUT
                ? SILENT
                : FOREIGN;
    }
    rpc_call_clear(&peer->call);
    if (is_self && peer->trouble != DOUBLE_NODE) {
        peer->trouble = NO_TROUBLE;
        peer->founder = formation->self;
        peer->by_host = true;
        peer->has_chosen_ours = formation->choice != NULL;
    }
}

static void choose(struct formation *formation)
{
    size_t n = formation->map->n_nodes;
    struct founder *founders = calloc(n + 1, sizeof *founders);
    bool by_host = true;

    if (founders == NULL) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        founders[i] = formation->peers[i].founder;
        by_host = by_host && formation->peers[i].by_host;
    }
    (void)keep(formation,
               formation_choice_new(formation->map, founders, by_host));
    free(founders);
}

/* What follows when everybody is there. */
static void conclude(struct formation *formation)
{
    bool have_all_chosen = formation->choice != NULL;

    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        have_all_chosen =
            have_all_chosen && formation->peers[i].has_chosen_ours;
    }
    if (have_all_chosen) {
        agree(formation);
    } else if (formation->choice == NULL && formation->n_waited_for == 0) {
        choose(formation);
    }
}

/* ----------------------------------------------------------------- the log */

static void tell_trouble(const struct formation *formation, struct peer *peer)
{
    const char *address = rpc_peer_address(peer->rpc);

    peer->told = peer->trouble;
    switch (peer->trouble) {
    case FOREIGN:
        log_warn("no node of this cluster answers node=%" PRIu32 " address=%s",
                 peer->node, address);
        break;
    case WRONG_NODE:
        log_error("another node answers, see cluster.conf node=%" PRIu32
                  " address=%s",
                  peer->node, address);
        break;
    case DOUBLE_NODE:
        log_error("another process is this node: give one of them another id "
                  "node=%" PRIu32 " address=%s",
                  peer->node, address);
        break;
    case OTHER_CONF:
        log_error("a node has another cluster.conf: until the cluster is "
                  "formed all must have the same node=%" PRIu32 " address=%s",
                  peer->node, address);
        break;
    case OTHER_CHOICE:
        log_error("a data directory was replaced while the cluster formed: "
                  "stop all nodes, empty all data directories, which hold "
                  "nothing yet, and start again node=%" PRIu32
                  " address=%s dir=%s",
                  peer->node, address, formation->dir);
        break;
    case NO_TROUBLE:
    case SILENT:
    case NO_CHOICE:
        break;
    }
}

/* "2, 3, 5": who is waited for, as far as there is room. */
static void name_waited_for(const struct formation *formation,
                            char names[NAMES_MAX])
{
    size_t length = 0;

    names[0] = '\0';
    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        const struct peer *peer = &formation->peers[i];

        if (peer->trouble != NO_TROUBLE && length + 16 < NAMES_MAX) {
            length += (size_t)snprintf(names + length, NAMES_MAX - length,
                                       "%s%" PRIu32, length > 0 ? ", " : "",
                                       peer->node);
        }
    }
}

static void tell(struct formation *formation)
{
    char names[NAMES_MAX];
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        struct peer *peer = &formation->peers[i];

        if (peer->trouble != peer->told) {
            tell_trouble(formation, peer);
        }
    }
    if (formation->n_waited_for > 0 && now_ms >= formation->remind_ms) {
        formation->remind_ms = now_ms + REMIND_MS;
        name_waited_for(formation, names);
        log_info("waiting for nodes to form the cluster n=%zu of=%zu "
                 "nodes=\"%s\"",
                 formation->n_waited_for, formation->map->n_nodes, names);
    }
}

/* -------------------------------------------------------------- the thread */

/* One round. As keeper_step. */
static int64_t work(void *context)
{
    struct formation *formation = context;
    struct rpc_queue *queue = rpc_client_thread_queue(formation->rpc);
    size_t n_before = formation->n_waited_for;
    const Gabion__Formation *choice_before = formation->choice;

    if (formation->state != FORMATION_WAITING) {
        return -1;
    }
    if (queue == NULL) {
        return REST_MAX_MS;
    }
    call_all(formation, queue);
    if (keeper_is_stopping(formation->keeper)) {
        for (size_t i = 0; i < formation->map->n_nodes; i++) {
            rpc_call_clear(&formation->peers[i].call);
        }
        return -1;
    }
    formation->n_waited_for = 0;
    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        judge_peer(formation, &formation->peers[i]);
        formation->n_waited_for += formation->peers[i].trouble != NO_TROUBLE;
    }
    if (formation->state == FORMATION_WAITING) {
        conclude(formation);
    }
    if (formation->state != FORMATION_WAITING) {
        formation->done(formation->context, formation->state,
                        formation_get_list(formation));
        return -1;
    }
    tell(formation);
    if (formation->n_waited_for != n_before ||
        formation->choice != choice_before) {
        formation->rest_ms = REST_MIN_MS;
    } else if (formation->rest_ms < REST_MAX_MS) {
        formation->rest_ms *= 2;
    }
    return formation->rest_ms;
}

/* -------------------------------------------------------------------- life */

/* Checksum of the map that cluster.conf makes. Errors: -ENOMEM */
static int sum_map(const struct cluster_map *map, uint32_t *ret_sum)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    size_t size;
    uint8_t *bytes;

    if (message == NULL) {
        return -ENOMEM;
    }
    size = gabion__cluster_map__get_packed_size(message);
    bytes = malloc(size);
    if (bytes != NULL) {
        (void)gabion__cluster_map__pack(message, bytes);
        *ret_sum = checksum_crc32c(bytes, size);
    }
    gabion__cluster_map__free_unpacked(message, NULL);
    free(bytes);
    return bytes != NULL ? 0 : -ENOMEM;
}

static int make_peers(struct formation *formation)
{
    const struct cluster_map *map = formation->map;
    int rc = 0;

    formation->peers = calloc(map->n_nodes, sizeof *formation->peers);
    if (formation->peers == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        formation->peers[i].node = map->nodes[i].id;
        rc = rpc_client_peer(formation->rpc, map->nodes[i].address,
                             &formation->peers[i].rpc);
    }
    return rc;
}

static void fill_request(struct formation *formation)
{
    gabion__hello_request__init(&formation->request);
    formation->request.protocol = CLUSTER_PROTOCOL;
    formation->request.cluster = formation->map->id;
    formation->request.node = formation->self.node;
    formation->request.incarnation = formation->self.incarnation;
}

static int make_parts(struct formation *formation, struct errmsg *msg)
{
    int rc = formation->dir != NULL ? sum_map(formation->map, &formation->conf)
                                    : -ENOMEM;

    if (rc == 0) {
        rc = make_peers(formation);
    }
    if (rc == 0) {
        rc = keeper_new(work, formation, REST_MIN_MS, &formation->keeper);
    }
    if (rc == 0) {
        rc = formation_file_load(formation->dir, formation->map->id,
                                 &formation->self, &formation->choice, msg);
    }
    if (rc == 0) {
        rc = find_state(formation->choice, &formation->state, &formation->list);
    }
    return rc;
}

int formation_new(const struct formation_config *config,
                  struct formation **ret_formation,
                  struct errmsg *msg)
{
    struct formation *formation = calloc(1, sizeof *formation);
    int rc;

    if (formation == NULL) {
        return -ENOMEM;
    }
    formation->self = (struct founder){ .node = config->node,
                                        .incarnation = config->incarnation,
                                        .started_ns = config->started_ns };
    formation->dir = strdup(config->dir);
    formation->map = cluster_map_ref(config->map);
    formation->rpc = config->rpc;
    formation->done = config->done;
    formation->context = config->context;
    formation->rest_ms = REST_MIN_MS;
    formation->method = (struct rpc_method){
        .path = "/gabion.Cluster/Hello",
        .request_type = &gabion__hello_request__descriptor,
        .handler = handle_hello,
        .context = formation,
    };
    (void)pthread_mutex_init(&formation->lock, NULL);
    fill_request(formation);
    rc = make_parts(formation, msg);
    if (rc != 0) {
        formation_free(formation);
        return rc;
    }
    *ret_formation = formation;
    return 0;
}

void formation_free(struct formation *formation)
{
    if (formation == NULL) {
        return;
    }
    keeper_free(formation->keeper);
    free(formation->peers);
    cluster_map_unref(formation->list.map);
    if (formation->choice != NULL) {
        gabion__formation__free_unpacked(formation->choice, NULL);
    }
    (void)pthread_mutex_destroy(&formation->lock);
    cluster_map_unref(formation->map);
    free(formation->dir);
    free(formation);
}

int formation_start(struct formation *formation)
{
    return formation->state == FORMATION_WAITING
               ? keeper_start(formation->keeper)
               : 0;
}

void formation_stop(struct formation *formation)
{
    keeper_stop(formation->keeper);
}

enum formation_state formation_state(struct formation *formation)
{
    enum formation_state state;

    (void)pthread_mutex_lock(&formation->lock);
    state = formation->state;
    (void)pthread_mutex_unlock(&formation->lock);
    return state;
}

const struct formation_list *formation_get_list(struct formation *formation)
{
    return formation_state(formation) != FORMATION_WAITING ? &formation->list
                                                           : NULL;
}

const struct rpc_method *formation_methods(struct formation *formation,
                                           size_t *ret_n)
{
    *ret_n = 1;
    return &formation->method;
}
