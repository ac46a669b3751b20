#include "storaged/join/formation.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/map/topology.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"
#include "storaged/join/formation_file.h"
#include "storaged/join/formation_round.h"
#include "storaged/state/superblock.h"

/* The pause between rounds doubles while nothing changes. */
constexpr int BACKOFF_MIN_MS = 20;
constexpr int BACKOFF_MAX_MS = 1280;
constexpr int LARGE_PAUSE_MS = 200; /* the least in a large cluster */

constexpr int REMIND_MS = 30000; /* how often the missing nodes are logged */
constexpr int NAMES_MAX = 200;   /* bytes of their ids in a line */

struct formation {
    char *dir; /* owned */
    struct initial_member self;
    struct cluster_map *map;       /* counted */
    uint32_t conf;                 /* checksum of the map */
    struct rpc_client *rpc;        /* borrowed */
    struct superblock *superblock; /* borrowed */
    formation_done *done;
    void *context;        /* borrowed, for done */
    struct worker worker; /* the thread */

    pthread_mutex_t lock;      /* guards what follows; the thread alone changes
                                  it, so that it reads without the lock */
    Gabion__Formation *choice; /* owned; NULL: not yet */
    enum formation_state state;
    struct formation_list list; /* when not WAITING */

    /* Used only by the worker thread. */
    struct formation_round round;
    int64_t backoff_ms;  /* before the next round */
    int64_t remind_ms;   /* when to log the missing nodes again */
    size_t n_waited_for; /* in the last round */
};

/* ------------------------------------------------------------------- state */

/* Derive the state and the list from a choice. Errors: -ENOMEM */
static int find_state(const Gabion__Formation *choice,
                      enum formation_state *ret_state,
                      struct formation_list *ret_list)
{
    *ret_state = FORMATION_WAITING;
    if (choice == nullptr || !choice->agreed) {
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
    return cluster_map_decode(choice->map, &ret_list->map, nullptr);
}

/* Save a new choice, or the modified current one, and then publish it. On
 * failure, the error is logged, a new choice is freed, and the next round
 * retries. */
static bool save_choice(struct formation *formation, Gabion__Formation *choice)
{
    Gabion__Formation *old = formation->choice;
    enum formation_state state = FORMATION_WAITING;
    struct formation_list list = { nullptr, 0 };
    int rc = choice != nullptr ? find_state(choice, &state, &list) : -ENOMEM;

    /* The others use the level as soon as all have published their choice. */
    if (rc == 0 && !choice->agreed && choice->map != nullptr) {
        rc = superblock_require_level(formation->superblock,
                                      choice->map->feature_level);
    }
    if (rc == 0) {
        rc = formation_file_save(formation->dir, choice);
    }
    if (rc != 0) {
        log_error("cannot save the list of initial members dir=%s error=\"%s\"",
                  formation->dir, err_text(rc));
        cluster_map_unref(list.map);
        if (choice != old) {
            gabion__formation__free_unpacked(choice, nullptr);
        }
        return false;
    }
    (void)pthread_mutex_lock(&formation->lock);
    formation->choice = choice;
    formation->state = state;
    formation->list = list;
    (void)pthread_mutex_unlock(&formation->lock);
    if (old != choice) {
        gabion__formation__free_unpacked(old, nullptr);
    }
    return true;
}

/* The list chosen is agreed. */
static void agree(struct formation *formation)
{
    formation->choice->agreed = true;
    if (save_choice(formation, formation->choice)) {
        log_info("the cluster is formed nodes=%zu",
                 formation->choice->n_founder);
    } else {
        formation->choice->agreed = false;
    }
}

/* Copy the agreed formation from `reply`, or request it for the next round.
 * `joins`: this data directory is not in it. Otherwise it has lost its file. */
static enum problem adopt(struct formation *formation,
                          const Gabion__HelloReply *reply,
                          bool joins)
{
    Gabion__Formation *choice;

    if (reply->formation == nullptr) {
        formation->round.source = reply->self->node;
        return NO_CHOICE;
    }
    if (!formation_may_join(reply->formation, formation->map->id)) {
        return FOREIGN;
    }
    choice = wire_clone(&reply->formation->base);
    if (choice != nullptr) {
        choice->joins = joins;
    }
    if (!save_choice(formation, choice)) {
        return NO_CHOICE; /* or this node would choose a list of its own */
    }
    if (joins) {
        log_warn("the cluster was formed without this data directory, waiting "
                 "for replicas to be assigned dir=%s",
                 formation->dir);
    }
    return NO_PROBLEM;
}

/* -------------------------------------------------------------- the method */

/* Returns 0, or a positive errno for the reply, described in `msg`. */
static int check_request(const struct formation *formation,
                         const Gabion__HelloRequest *request,
                         struct errmsg *msg)
{
    if (request->protocol != CLUSTER_PROTOCOL) {
        errmsg_set(msg,
                   "protocol version mismatch: this node uses version %u, the "
                   "caller version %u",
                   CLUSTER_PROTOCOL, request->protocol);
        return EPROTONOSUPPORT;
    }
    if (request->cluster != formation->map->id) {
        errmsg_set(msg, "this node belongs to another cluster");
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
    reply.error = check_request(formation, request, &msg);
    reply.detail = msg.text;
    LOCK_GUARD(&formation->lock);
    if (reply.error == 0) {
        reply.self = &self;
        reply.conf = formation->conf;
        reply.by_host =
            formation->choice == nullptr || formation->choice->by_host;
        reply.feature_level = FEATURE_LEVEL_MAX;
    }
    if (reply.error == 0 && formation->choice != nullptr) {
        reply.feature_level = formation->choice->map->feature_level;
        reply.chosen = formation->choice->founder;
        reply.n_chosen = formation->choice->n_founder;
        reply.agreed = formation->state != FORMATION_WAITING;
        reply.formation = request->joins ? formation->choice : nullptr;
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0); /* packs the list */
}

/* ------------------------------------------------------------------ replies */

static bool is_same_choice(const Gabion__Formation *choice,
                           const Gabion__HelloReply *reply)
{
    return !choice->by_host == !reply->by_host &&
           choice->map->feature_level == reply->feature_level &&
           formation_is_same(choice, reply->chosen, reply->n_chosen);
}

/* Handle a peer's report that its list is agreed. */
static enum problem take_agreement(struct formation *formation,
                                   const Gabion__HelloReply *reply)
{
    const Gabion__Founder *self =
        formation_find(reply->chosen, reply->n_chosen, formation->self.node);

    if (self == nullptr || self->incarnation != formation->self.incarnation) {
        return adopt(formation, reply, true);
    }
    if (formation->choice == nullptr) {
        return adopt(formation, reply, false);
    }
    if (!is_same_choice(formation->choice, reply)) {
        return OTHER_CHOICE; /* only after a protocol violation */
    }
    agree(formation);
    return NO_PROBLEM;
}

/* Compare a peer's choice with this node's. */
static enum problem compare_choice(const struct formation *formation,
                                   struct peer *peer,
                                   const Gabion__HelloReply *reply)
{
    const Gabion__Formation *choice = formation->choice;
    const Gabion__Founder *founder;

    if (choice == nullptr) {
        founder = formation_find(reply->chosen, reply->n_chosen,
                                 formation->self.node);
        return reply->n_chosen == 0 ||
                       (founder != nullptr &&
                        founder->incarnation == formation->self.incarnation)
                   ? NO_PROBLEM
                   : OTHER_CHOICE;
    }
    if (reply->n_chosen > 0) {
        peer->has_chosen_ours = is_same_choice(choice, reply);
        return peer->has_chosen_ours ? NO_PROBLEM : OTHER_CHOICE;
    }
    founder = formation_find(choice->founder, choice->n_founder, peer->node);
    return founder != nullptr &&
                   founder->incarnation == peer->founder.incarnation
               ? NO_CHOICE
               : OTHER_CHOICE;
}

/* Choose the list that a peer has chosen, which includes this data directory,
 * or request it for the next round. */
static enum problem copy_choice(struct formation *formation,
                                const Gabion__HelloReply *reply)
{
    Gabion__Formation *choice;

    if (reply->formation == nullptr) {
        formation->round.source = reply->self->node;
        return NO_CHOICE;
    }
    if (!formation_may_choose(reply->formation, formation->map->id,
                              &formation->self)) {
        return FOREIGN;
    }
    choice = wire_clone(&reply->formation->base);
    if (choice != nullptr) {
        choice->agreed = false;
    }
    return save_choice(formation, choice) ? NO_PROBLEM : NO_CHOICE;
}

/* Handle the reply of a peer that is waiting too. */
static enum problem take_choice(struct formation *formation,
                                struct peer *peer,
                                const Gabion__HelloReply *reply)
{
    enum problem problem = compare_choice(formation, peer, reply);

    return problem == NO_PROBLEM && formation->round.parent != nullptr &&
                   formation->choice == nullptr && reply->n_chosen > 0
               ? copy_choice(formation, reply)
               : problem;
}

static enum problem classify_reply(struct formation *formation,
                                   struct peer *peer,
                                   const Gabion__HelloReply *reply)
{
    const Gabion__Founder *self = reply->self;

    if (reply->error != 0 || self == nullptr ||
        !formation_is_valid_list(&reply->self, 1) ||
        (reply->n_chosen > 0 &&
         !formation_is_valid_list(reply->chosen, reply->n_chosen))) {
        return FOREIGN;
    }
    if (self->node != peer->node) {
        return WRONG_NODE;
    }
    if (peer->node == formation->self.node &&
        self->incarnation != formation->self.incarnation) {
        return DUPLICATE_NODE;
    }
    if (reply->agreed && reply->n_chosen > 0) {
        return take_agreement(formation, reply);
    }
    if (reply->conf != formation->conf && formation->choice == nullptr) {
        return OTHER_CONF;
    }
    peer->founder = (struct initial_member){ .node = self->node,
                                             .incarnation = self->incarnation,
                                             .started_ns = self->started_ns };
    peer->by_host = reply->by_host;
    peer->feature_level = reply->feature_level;
    return take_choice(formation, peer, reply);
}

/* --------------------------------------------------------------- one round */

/* It is no problem if the node cannot reach its own address. Replies that are
 * processed after the bootstrap has finished are ignored. */
static void classify_peer(struct formation *formation, struct peer *peer)
{
    bool is_self = peer->node == formation->self.node;

    if (formation->state != FORMATION_WAITING) {
        peer->problem = NO_PROBLEM;
    } else if (peer->call.rc == 0) {
        peer->problem = classify_reply(
            formation, peer, (const Gabion__HelloReply *)peer->call.reply);
    } else {
        peer->problem =
            peer->call.rc == -EHOSTUNREACH || peer->call.rc == -ETIMEDOUT
                ? UNREACHABLE
                : FOREIGN;
    }
    rpc_call_clear(&peer->call);
    if (is_self && peer->problem != DUPLICATE_NODE) {
        peer->problem = NO_PROBLEM;
        peer->founder = formation->self;
        peer->by_host = true;
        peer->feature_level = FEATURE_LEVEL_MAX;
        peer->has_chosen_ours = formation->choice != nullptr;
    }
}

static void choose(struct formation *formation)
{
    size_t n = formation->map->n_nodes;
    struct initial_member *founders = calloc(n + 1, sizeof *founders);
    uint32_t level = FEATURE_LEVEL_MAX;
    Gabion__Formation *choice;
    bool by_host = true;

    if (founders == nullptr) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        founders[i] = formation->round.peers[i].founder;
        by_host = by_host && formation->round.peers[i].by_host;
        level = MIN(level, formation->round.peers[i].feature_level);
    }
    choice = formation_choice_new(formation->map, founders, by_host);
    if (choice != nullptr) {
        choice->map->feature_level = level;
    }
    if (save_choice(formation, choice)) {
        formation_round_restart(&formation->round);
    }
    free(founders);
}

/* Choose a list once all nodes have replied, and agree once all have chosen it.
 */
static void conclude(struct formation *formation)
{
    bool have_all_chosen = formation->choice != nullptr;

    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        have_all_chosen =
            have_all_chosen && formation->round.peers[i].has_chosen_ours;
    }
    if (have_all_chosen) {
        agree(formation);
    } else if (formation->choice == nullptr && formation->n_waited_for == 0 &&
               formation_round_confirm(&formation->round)) {
        choose(formation);
    }
}

/* ----------------------------------------------------------------- the log */

static void log_problem(const struct formation *formation, struct peer *peer)
{
    const char *address = cluster_map_node(formation->map, peer->node)->address;

    peer->logged = peer->problem;
    switch (peer->problem) {
    case FOREIGN:
        log_warn("the peer is not a node of this cluster node=%" PRIu32
                 " address=%s",
                 peer->node, address);
        break;
    case WRONG_NODE:
        log_error(
            "the peer has a different node id, check cluster.conf node=%" PRIu32
            " address=%s",
            peer->node, address);
        break;
    case DUPLICATE_NODE:
        log_error("another process uses this node's id: change the id of one "
                  "of them node=%" PRIu32 " address=%s",
                  peer->node, address);
        break;
    case OTHER_CONF:
        log_error("a node has a different cluster.conf: it must be identical "
                  "on all nodes until the cluster is formed node=%" PRIu32
                  " address=%s",
                  peer->node, address);
        break;
    case OTHER_CHOICE:
        log_error("a data directory was replaced while the cluster formed: "
                  "stop all nodes, empty all data directories, which hold "
                  "nothing yet, and start again node=%" PRIu32
                  " address=%s dir=%s",
                  peer->node, address, formation->dir);
        break;
    case NO_PROBLEM:
    case UNREACHABLE:
    case NO_CHOICE:
        break;
    }
}

/* List the missing nodes as "2, 3, 5", as far as they fit. */
static void name_waited_for(const struct formation *formation,
                            char names[NAMES_MAX])
{
    size_t length = 0;

    names[0] = '\0';
    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        const struct peer *peer = &formation->round.peers[i];

        if (peer->problem != NO_PROBLEM && length + 16 < NAMES_MAX) {
            length += (size_t)snprintf(names + length, NAMES_MAX - length,
                                       "%s%" PRIu32, length > 0 ? ", " : "",
                                       peer->node);
        }
    }
}

static void log_progress(struct formation *formation)
{
    char names[NAMES_MAX];
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        struct peer *peer = &formation->round.peers[i];

        if (peer->problem != peer->logged) {
            log_problem(formation, peer);
        }
    }
    if (formation->round.parent != nullptr && now_ms >= formation->remind_ms) {
        formation->remind_ms = now_ms + REMIND_MS;
        log_info("waiting for nodes to form the cluster: the log of the first "
                 "node lists them node=%" PRIu32,
                 formation->map->nodes[0].id);
    } else if (formation->n_waited_for > 0 && now_ms >= formation->remind_ms) {
        formation->remind_ms = now_ms + REMIND_MS;
        name_waited_for(formation, names);
        log_info("waiting for nodes to form the cluster n=%zu of=%zu "
                 "nodes=\"%s\"",
                 formation->n_waited_for, formation->map->n_nodes, names);
    }
}

/* -------------------------------------------------------------- the thread */

/* worker_step: one round of calls. */
static int64_t run_round(void *context)
{
    struct formation *formation = context;
    struct rpc_queue *queue = rpc_client_thread_queue(formation->rpc);
    size_t n_before = formation->n_waited_for;
    const Gabion__Formation *choice_before = formation->choice;

    if (formation->state != FORMATION_WAITING) {
        return WORKER_NO_TIMER;
    }
    if (queue == nullptr) {
        return BACKOFF_MAX_MS;
    }
    formation_round_run(&formation->round, queue, &formation->worker);
    if (worker_is_stopping(&formation->worker)) {
        for (size_t i = 0; i < formation->map->n_nodes; i++) {
            rpc_call_clear(&formation->round.peers[i].call);
        }
        return WORKER_NO_TIMER;
    }
    formation->n_waited_for = 0;
    for (size_t i = 0; i < formation->map->n_nodes; i++) {
        if (formation->round.peers[i].is_called) {
            classify_peer(formation, &formation->round.peers[i]);
        }
        formation->n_waited_for +=
            formation->round.peers[i].problem != NO_PROBLEM;
    }
    if (formation->state == FORMATION_WAITING &&
        formation->round.parent == nullptr) {
        conclude(formation);
    }
    if (formation->state != FORMATION_WAITING) {
        formation_round_close(&formation->round);
        formation->done(formation->context, formation->state,
                        formation_get_list(formation));
        return WORKER_NO_TIMER;
    }
    log_progress(formation);
    if ((formation->n_waited_for != n_before &&
         formation->round.parent == nullptr) ||

        formation->choice != choice_before) {
        formation->backoff_ms = 0;
    }
    formation->backoff_ms =
        backoff_next(formation->backoff_ms, BACKOFF_MIN_MS, BACKOFF_MAX_MS);
    return MAX(formation->backoff_ms,
               topology_is_large(formation->map) ? LARGE_PAUSE_MS : 0);
}

/* --------------------------------------------------------------- life cycle */

/* Checksum of the map that cluster.conf makes. Errors: -ENOMEM */
static int sum_map(const struct cluster_map *map, uint32_t *ret_sum)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    size_t size;
    uint8_t *bytes;

    if (message == nullptr) {
        return -ENOMEM;
    }
    size = gabion__cluster_map__get_packed_size(message);
    bytes = malloc(size);
    if (bytes != nullptr) {
        (void)gabion__cluster_map__pack(message, bytes);
        *ret_sum = checksum_crc32c(bytes, size);
    }
    gabion__cluster_map__free_unpacked(message, nullptr);
    free(bytes);
    return bytes != nullptr ? 0 : -ENOMEM;
}

static void fill_request(struct formation *formation)
{
    formation->round.request =
        HELLO_REQUEST(.protocol = CLUSTER_PROTOCOL,
                      .cluster = formation->map->id,
                      .node = formation->self.node,
                      .incarnation = formation->self.incarnation);
}

static int make_parts(struct formation *formation, struct errmsg *msg)
{
    int rc = formation->dir != nullptr
                 ? sum_map(formation->map, &formation->conf)
                 : -ENOMEM;

    if (rc == 0) {
        rc = formation_file_load(formation->dir, formation->map->id,
                                 &formation->self, &formation->choice, msg);
    }
    if (rc == 0) {
        rc = find_state(formation->choice, &formation->state, &formation->list);
    }
    if (rc == 0 && formation->state == FORMATION_WAITING) {
        rc = formation_round_init(&formation->round, formation->rpc,
                                  formation->map, formation->self.node);
    }
    return rc;
}

int formation_new(const struct formation_config *config,
                  struct formation **ret_formation,
                  struct errmsg *msg)
{
    struct formation *formation = calloc(1, sizeof *formation);
    int rc;

    if (formation == nullptr) {
        return -ENOMEM;
    }
    formation->self =
        (struct initial_member){ .node = config->node,
                                 .incarnation = config->incarnation,
                                 .started_ns = config->started_ns };
    formation->dir = strdup(config->dir);
    formation->map = cluster_map_ref(config->map);
    formation->rpc = config->rpc;
    formation->superblock = config->superblock;
    formation->done = config->done;
    formation->context = config->context;
    formation->backoff_ms = BACKOFF_MIN_MS;
    (void)pthread_mutex_init(&formation->lock, nullptr);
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
    if (formation == nullptr) {
        return;
    }
    formation_round_close(&formation->round);
    cluster_map_unref(formation->list.map);
    gabion__formation__free_unpacked(formation->choice, nullptr);
    (void)pthread_mutex_destroy(&formation->lock);
    cluster_map_unref(formation->map);
    free(formation->dir);
    free(formation);
}

int formation_start(struct formation *formation)
{
    return formation->state == FORMATION_WAITING
               ? worker_start_shared(&formation->worker, "formation", run_round,
                                     formation, BACKOFF_MIN_MS)
               : 0;
}

void formation_stop(struct formation *formation)
{
    worker_stop(&formation->worker);
}

enum formation_state formation_state(struct formation *formation)
{
    LOCK_GUARD(&formation->lock);
    return formation->state;
}

const struct formation_list *formation_get_list(struct formation *formation)
{
    return formation_state(formation) != FORMATION_WAITING ? &formation->list
                                                           : nullptr;
}

void formation_bind(struct formation *formation, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_FORMATION, formation);
}
