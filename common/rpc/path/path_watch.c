/* Decides which path to examine when, and applies the verdicts to the peers.
 * Budgets bound the cost, whatever the number of nodes and of faults. */
#include "common/rpc/path/path_watch.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/mix64.h"
#include "common/rpc/path/pace_query.h"
#include "common/rpc/path/path_damage.h"
#include "common/rpc/path/path_exam.h"
#include "common/rpc/path/path_list.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_distance.h"
#include "common/thread/lock_guard.h"

/* The rest between two examinations of one path. For a node that seems to be
 * down, it doubles up to DOWN_DOUBLINGS times. */
constexpr int REST_FAILED_MS = 1000;
constexpr int REST_FAULTY_MS = 2000;
constexpr int REST_SLOW_MS = 3000;
constexpr unsigned DOWN_DOUBLINGS = 3;

constexpr int PATROL_MS = 2000;

/* The budgets: one per period, after a burst. An echo costs a handshake. */
constexpr int EXAM_PERIOD_MS = 330;
constexpr int EXAM_BURST = 12;
constexpr int ECHO_PERIOD_MS = 4000;
constexpr int ECHO_BURST = 2;

/* A node of a large cluster patrols and examines so many times less often. Its
 * machine may run dozens of nodes, whose examinations would keep it overloaded.
 */
constexpr int LARGE_THRIFT = 4;

/* Small packets that end a probe if none is lost. */
constexpr unsigned SAMPLES_BRIEF = 12;
constexpr unsigned SAMPLES_SUSPECT = 64;

/* The losses in WIRE_SAMPLES_MAX packets with which a path stays sound, and
 * with which a lossy one becomes sound again. */
constexpr unsigned LOSSES_TOLERATED = 4;
constexpr unsigned LOSSES_RECOVERED = 1;

#define FAULT_METRIC "gabion_link_fault"

struct path_watch {
    struct rpc_extension extension;
    struct rpc_client *client; /* borrowed */
    struct rpc_timer timer;
    struct rpc_timer admission; /* for the symptoms of peers without a path */
    struct own_pace own;
    pthread_mutex_t lock;   /* guards what follows; taken before the client's */
    pthread_cond_t checked; /* the timer has run */
    struct path_list paths;
    uint64_t version;
    uint64_t n_exams;
    int64_t thrift; /* 1 or LARGE_THRIFT */
    size_t witness_turn;
    size_t patrol_turn;
    int64_t patrol_ms;     /* the next one; INT64_MAX: never */
    int64_t exam_spent_ms; /* when the budget is whole again */
    int64_t echo_spent_ms;
};

/* ----------------------------------------------------------------- verdicts */

/* A node that starts between the probe and the query of the witness looks like
 * a cut, but only once. */
static bool is_certain(const struct path *path)
{
    return path->fault == PATH_CUT
               ? path->witness != nullptr && path->n_repeats > 0
               : path->fault != PATH_SOUND;
}

/* If most paths lose packets, the fault is on this side, and no other node is
 * a better choice. */
static bool is_own_loss_locked(const struct path_watch *watch)
{
    size_t n_lossy = 0;
    size_t n_sound = 0;

    for (size_t i = 0; i < watch->paths.n; i++) {
        const struct path *path = &watch->paths.items[i];

        n_lossy += path->is_listed && path->fault == PATH_LOSS;
        n_sound += path->is_listed && path->fault == PATH_SOUND;
    }
    return n_lossy > n_sound;
}

static void route_locked(const struct path_watch *watch,
                         const struct path *path)
{
    bool is_avoided = path->is_listed &&
                      (is_certain(path) || path->can_relay) &&
                      (path->fault != PATH_LOSS || !is_own_loss_locked(watch));

    rpc_peer_route(path->peer,
                   is_avoided || (path->is_listed &&
                                  (path->pace->is_slow || path->pace->is_hung)),
                   is_avoided && path->can_relay ? path->witness : nullptr);
}

static void log_change(const struct path *before, const struct path *path)
{
    if (is_certain(path) &&
        (!is_certain(before) || before->fault != path->fault)) {
        log_warn("faulty network link node=%" PRIu32 " fault=%s relay=%" PRIu32,
                 path->peer->node, path_fault_name(path->fault),
                 path->can_relay ? path->witness->node : 0);
    } else if (is_certain(before) && path->fault == PATH_SOUND) {
        log_info("network link works again node=%" PRIu32, path->peer->node);
    }
}

static void take_verdict(struct path *path, int64_t now_ms)
{
    struct path_exam *exam = path->exam;
    struct rpc_peer *witness =
        exam->fault != PATH_SOUND ? exam->witness : nullptr;
    bool is_same = exam->fault == path->fault &&
                   (witness != nullptr) == (path->witness != nullptr);

    path->n_repeats = is_same ? MIN(path->n_repeats + 1, DOWN_DOUBLINGS) : 0;
    path->fault = exam->fault;
    path->witness = witness;
    path->can_relay = witness != nullptr && exam->can_relay;
    path->loss_percent = exam->fault == PATH_LOSS
                             ? 100 * exam->wire.n_losses / exam->wire.n_samples
                             : 0;
    path->begin_ms = exam->begin_ms;
    path->end_ms = now_ms;
    path->exam = nullptr;
    free(exam);
}

static uint32_t find_farthest_locked(const struct path_watch *watch)
{
    uint32_t ms = 0;

    for (size_t i = 0; i < watch->paths.n; i++) {
        const struct path *path = &watch->paths.items[i];

        if (path->is_listed && path->fault != PATH_CUT) {
            ms = MAX(ms, path->round_trip_ms);
        }
    }
    return ms;
}

/* Take a measured round trip at once, because the rest of the examination lasts
 * many more. A long one prompts the examination of the other paths, which may
 * have grown too. */
static void take_distance_locked(const struct path_watch *watch,
                                 struct path *path,
                                 uint32_t us)
{
    _Atomic uint32_t *farthest_ms = rpc_client_round_trip(watch->client);
    uint32_t ms = us / 1000 < RPC_DISTANCE_MIN_MS
                      ? 0
                      : MIN(us / 1000, RPC_DISTANCE_MAX_MS);
    bool has_moved = ms > 2 * *farthest_ms;

    path->distance_us =
        path->distance_us != 0 ? MIN(path->distance_us, us) : us;
    path->round_trip_ms = ms;
    *farthest_ms = MAX(ms, find_farthest_locked(watch));
    for (size_t i = 0; i < watch->paths.n; i++) {
        const struct path *other = &watch->paths.items[i];

        other->peer->allowance_ms = 2 * (other->round_trip_ms + *farthest_ms);
        if (has_moved && other != path) {
            rpc_peer_suspect(other->peer, RPC_SYMPTOM_SLOW);
        }
    }
}

/* A new fault may be on this side, which the other paths will show. */
static void end_exam_locked(struct path_watch *watch,
                            struct path *path,
                            int64_t now_ms)
{
    const struct path before = *path;

    take_verdict(path, now_ms);
    log_change(&before, path);
    route_locked(watch, path);
    for (size_t i = 0; i < watch->paths.n && path->fault != before.fault; i++) {
        const struct path *other = &watch->paths.items[i];

        if (other->fault == PATH_LOSS) {
            route_locked(watch, other);
        } else if (other->fault == PATH_SOUND && is_certain(path)) {
            rpc_peer_suspect(other->peer, RPC_SYMPTOM_SLOW);
        }
    }
}

/* Calls that have failed need not wait until the probe has timed out. Returns
 * when to continue. */
static int64_t continue_exam_locked(struct path_watch *watch,
                                    struct path *path,
                                    int64_t now_ms)
{
    struct path_exam *exam = path->exam;
    int64_t next_ms = path_exam_step(exam, now_ms);

    if (exam->wire.handshake_us != 0) {
        take_distance_locked(watch, path, exam->wire.handshake_us);
        exam->wire.handshake_us = 0;
    }
    if (exam->state == EXAM_DONE) {
        end_exam_locked(watch, path, now_ms);
        return INT64_MAX;
    }
    if (exam->can_relay && exam->has_failed &&
        exam->wire.state == WIRE_CONNECTING) {
        rpc_peer_route(path->peer, true, exam->witness);
    }
    return next_ms;
}

/* Returns when to continue. A node that has no connection yet is not queried as
 * a routine, because all nodes would then connect to each other. */
static int64_t continue_query_locked(struct path_watch *watch,
                                     struct path *path,
                                     int64_t now_ms)
{
    struct pace_query *pace = path->pace;
    bool was_slow = pace->is_slow;
    bool was_hung = pace->is_hung;
    int64_t next_ms;

    if (!path->is_listed) {
        return INT64_MAX;
    }
    if (path->fault == PATH_CUT) { /* examinations await its return */
        pace->is_hung = false;
    }
    if (pace->need == PACE_NEED_ROUTINE &&
        !rpc_link_is_connected(&path->peer->links[RPC_CONTROL])) {
        pace->need = PACE_NEED_NONE;
    }
    next_ms = pace_query_step(pace, now_ms);
    if (pace->is_slow != was_slow) {
        log_info("%s node=%" PRIu32,
                 pace->is_slow ? "avoiding a slow node"
                               : "node is no longer slow",
                 path->peer->node);
    }
    if (pace->is_slow != was_slow || pace->is_hung != was_hung) {
        route_locked(watch, path);
    }
    return next_ms;
}

/* --------------------------------------------------------------- scheduling */

/* When the path needs its next examination; INT64_MAX: it needs none. */
static int64_t due_ms_of(const struct path *path)
{
    unsigned symptoms = rpc_peer_symptoms(path->peer);

    if (!path->is_listed || path->exam != nullptr ||
        (path->fault == PATH_SOUND && symptoms == 0)) {
        return INT64_MAX;
    }
    if (path->fault == PATH_CUT && path->witness == nullptr) {
        return path->end_ms + (REST_FAILED_MS << path->n_repeats);
    }
    if (path->end_ms == 0 || (path->fault == PATH_CUT && !is_certain(path))) {
        return path->end_ms;
    }
    if ((symptoms & RPC_SYMPTOM_FAILED) != 0) {
        return path->end_ms + REST_FAILED_MS;
    }
    return path->end_ms +
           (path->fault != PATH_SOUND ? REST_FAULTY_MS : REST_SLOW_MS);
}

/* Calls wait for a new failure to be examined. */
static bool is_urgent(const struct path *path)
{
    return (rpc_peer_symptoms(path->peer) & RPC_SYMPTOM_FAILED) != 0 &&
           (path->fault == PATH_SOUND || path->can_relay);
}

/* The path to examine next, or NULL. */
static struct path *find_next_locked(struct path_watch *watch,
                                     int64_t now_ms,
                                     int64_t *ret_due_ms)
{
    struct path *next = nullptr;

    *ret_due_ms = INT64_MAX;
    for (size_t i = 0; i < watch->paths.n; i++) {
        int64_t due_ms = due_ms_of(&watch->paths.items[i]);

        if (due_ms <= now_ms && is_urgent(&watch->paths.items[i])) {
            due_ms -= now_ms;
        }
        if (due_ms < *ret_due_ms) {
            *ret_due_ms = due_ms;
            next = &watch->paths.items[i];
        }
    }
    return next;
}

/* A witness examines its own path. If it always queried further witnesses, all
 * nodes of a large cluster would come to examine each node that is down. */
static bool may_use_witnesses(const struct path *path)
{
    return path->until_ms == INT64_MAX || path->is_used ||
           rpc_link_is_connected(&path->peer->links[RPC_CONTROL]);
}

/* The last witness comes first, so that the relay stays the same. For a node
 * that seems to be down, each examination queries just one, at random. */
static void choose_witnesses_locked(struct path_watch *watch,
                                    const struct path *path,
                                    struct path_exam *exam)
{
    bool seems_down = path->fault == PATH_CUT && path->witness == nullptr;
    size_t n_max = seems_down ? 1 : PATH_WITNESSES_MAX;
    size_t first = (size_t)mix64(watch->witness_turn++) % watch->paths.n;

    if (path->witness != nullptr && rpc_peer_is_up(path->witness)) {
        exam->witnesses[exam->n_witnesses++] = path->witness;
    }
    for (size_t i = 0; i < watch->paths.n && exam->n_witnesses < n_max; i++) {
        const struct path *other =
            &watch->paths.items[(first + i) % watch->paths.n];

        if (other != path && other->is_listed && other->fault == PATH_SOUND &&
            other->peer != path->witness && rpc_peer_is_up(other->peer)) {
            exam->witnesses[exam->n_witnesses++] = other->peer;
        }
    }
}

static bool spend_echo_locked(struct path_watch *watch, int64_t now_ms)
{
    if (watch->echo_spent_ms - now_ms >
        (int64_t)(ECHO_BURST - 1) * ECHO_PERIOD_MS) {
        return false;
    }
    watch->echo_spent_ms = MAX(watch->echo_spent_ms, now_ms) + ECHO_PERIOD_MS;
    return true;
}

static void size_probe(const struct path *path,
                       unsigned symptoms,
                       struct wire_probe *wire)
{
    bool is_lossy = path->fault == PATH_LOSS;

    wire->losses_max = is_lossy ? LOSSES_RECOVERED : LOSSES_TOLERATED;
    wire->samples_min = is_lossy                             ? WIRE_SAMPLES_MAX
                        : (symptoms & RPC_SYMPTOM_SLOW) != 0 ? SAMPLES_SUSPECT
                                                             : SAMPLES_BRIEF;
}

/* The slow calls of a node include its tests of its link. Those must not prompt
 * further tests. */
static void plan_query_locked(const struct path_watch *watch,
                              struct path *path,
                              unsigned symptoms)
{
    if ((symptoms & RPC_SYMPTOM_SLOW) != 0 && watch->patrol_ms == INT64_MAX) {
        path->pace->need = PACE_NEED_LAGGING;
    } else if (path->pace->need == PACE_NEED_NONE) {
        path->pace->need = PACE_NEED_ROUTINE;
    }
}

static void start_exam_locked(struct path_watch *watch,
                              struct path *path,
                              int64_t now_ms)
{
    struct path_exam *exam = calloc(1, sizeof *exam);
    unsigned symptoms = path_list_take_symptoms(path);

    watch->exam_spent_ms =
        MAX(watch->exam_spent_ms, now_ms) + watch->thrift * EXAM_PERIOD_MS;
    if (exam == nullptr) {
        return;
    }
    exam->peer = path->peer;
    exam->cq = rpc_timers_cq(rpc_client_timers(watch->client));
    exam->previous = path->fault;
    exam->has_failed = (symptoms & RPC_SYMPTOM_FAILED) != 0;
    exam->wants_echo = path->fault == PATH_LARGE_IN ||
                       (path->fault == PATH_SOUND &&
                        (symptoms & RPC_SYMPTOM_UNANSWERED) != 0 &&
                        spend_echo_locked(watch, now_ms));
    exam->wire.is_tls = rpc_client_has_identity(watch->client);
    size_probe(path, symptoms, &exam->wire);
    plan_query_locked(watch, path, symptoms);
    if (may_use_witnesses(path)) {
        choose_witnesses_locked(watch, path, exam);
    }
    path_exam_start(exam, now_ms);
    path->exam = exam;
    watch->n_exams++;
}

/* Returns when the next one can start. */
static int64_t start_due_locked(struct path_watch *watch, int64_t now_ms)
{
    for (;;) {
        int64_t due_ms;
        struct path *path = find_next_locked(watch, now_ms, &due_ms);

        due_ms = MAX(due_ms, watch->exam_spent_ms -
                                 (int64_t)(EXAM_BURST - 1) * EXAM_PERIOD_MS);
        if (path == nullptr || due_ms > now_ms) {
            return due_ms;
        }
        start_exam_locked(watch, path, now_ms);
        rpc_timer_advance(&watch->timer, now_ms);
    }
}

static void patrol_locked(struct path_watch *watch, int64_t now_ms)
{
    watch->patrol_ms = now_ms - now_ms % PATROL_MS + watch->thrift * PATROL_MS;
    for (size_t i = 0; i < watch->paths.n; i++) {
        struct path *path =
            &watch->paths.items[watch->patrol_turn++ % watch->paths.n];

        if (path->until_ms == INT64_MAX && path->exam == nullptr &&
            path->fault == PATH_SOUND) {
            start_exam_locked(watch, path, now_ms);
            return;
        }
    }
}

/* The watch's timer. */
static int64_t check(void *context, int64_t now_ms)
{
    struct path_watch *watch = context;
    int64_t next_ms;
    int64_t due_ms;

    (void)pthread_mutex_lock(&watch->lock);
    path_list_expire(&watch->paths, now_ms);
    if (now_ms >= watch->patrol_ms) {
        patrol_locked(watch, now_ms);
    }
    next_ms = watch->patrol_ms;
    for (size_t i = 0; i < watch->paths.n; i++) {
        if (watch->paths.items[i].exam != nullptr) {
            due_ms =
                continue_exam_locked(watch, &watch->paths.items[i], now_ms);
            next_ms = MIN(next_ms, due_ms);
        }
        due_ms = continue_query_locked(watch, &watch->paths.items[i], now_ms);
        next_ms = MIN(next_ms, due_ms);
    }
    due_ms = start_due_locked(watch, now_ms);
    (void)pthread_cond_broadcast(&watch->checked);
    (void)pthread_mutex_unlock(&watch->lock);
    return MIN(next_ms, due_ms);
}

/* The timer `admission`. */
static int64_t admit(void *context, int64_t)
{
    struct path_watch *watch = context;

    LOCK_GUARD(&watch->lock);
    path_list_add_suspects(&watch->paths);
    return INT64_MAX;
}

/* --------------------------------------------------------------- life cycle */

static void free_watch(struct rpc_extension *extension)
{
    struct path_watch *watch =
        CONTAINER_OF(extension, struct path_watch, extension);

    path_list_close(&watch->paths);
    (void)pthread_cond_destroy(&watch->checked);
    (void)pthread_mutex_destroy(&watch->lock);
    free(watch);
}

/* Each process starts its turns elsewhere, to spread the load. */
static struct rpc_extension *new_watch(struct rpc_client *client)
{
    struct path_watch *watch = calloc(1, sizeof *watch);

    if (watch == nullptr) {
        return nullptr;
    }
    watch->extension.free = free_watch;
    watch->client = client;
    watch->timer = (struct rpc_timer){ .run = check, .context = watch };
    watch->admission = (struct rpc_timer){ .run = admit, .context = watch };
    watch->paths = (struct path_list){ .client = client,
                                       .timer = &watch->timer,
                                       .admission = &watch->admission };
    watch->witness_turn = (size_t)mix64((uint64_t)clock_mono_ns());
    watch->patrol_turn = watch->witness_turn;
    watch->patrol_ms = INT64_MAX;
    (void)pthread_mutex_init(&watch->lock, nullptr);
    clock_cond_init(&watch->checked);
    rpc_timers_add(rpc_client_timers(client), &watch->timer);
    rpc_timers_add(rpc_client_timers(client), &watch->admission);
    return &watch->extension;
}

/* Return the client's watch, locked, or NULL when out of memory. */
static struct path_watch *lock_watch(struct rpc_client *client)
{
    struct rpc_extension *extension = rpc_client_extend(client, new_watch);
    struct path_watch *watch;

    if (extension == nullptr) {
        return nullptr;
    }
    watch = CONTAINER_OF(extension, struct path_watch, extension);
    (void)pthread_mutex_lock(&watch->lock);
    return watch;
}

/* NULL is allowed. */
static void unlock_watch(struct path_watch *watch)
{
    if (watch != nullptr) {
        (void)pthread_mutex_unlock(&watch->lock);
    }
}

int path_watch_set_nodes(struct rpc_client *client,
                         const struct path_nodes *nodes)
{
    struct path_watch *watch = lock_watch(client);
    int rc = watch != nullptr ? 0 : -ENOMEM;

    if (watch == nullptr ||
        (watch->paths.n > 0 && nodes->version <= watch->version)) {
        unlock_watch(watch);
        path_list_release_directory(&nodes->others);
        return rc;
    }
    rc = path_list_set(&watch->paths, nodes);
    for (size_t i = 0; i < watch->paths.n; i++) {
        route_locked(watch, &watch->paths.items[i]);
    }
    watch->version = rc == 0 ? nodes->version : watch->version;
    watch->patrol_ms =
        nodes->self != 0 ? clock_mono_ms() + PATROL_MS : INT64_MAX;
    watch->thrift =
        nodes->self != 0 && nodes->others.find != nullptr ? LARGE_THRIFT : 1;
    rpc_client_limit_idle(client, nodes->idle_ms);
    rpc_timer_advance(&watch->timer, 0);
    unlock_watch(watch);
    return rc;
}

/* ------------------------------------------------------------------ queries */

/* `watch` may be NULL. */
static const struct path *find_locked(const struct path_watch *watch,
                                      uint32_t node)
{
    return watch != nullptr ? path_list_find(&watch->paths, node) : nullptr;
}

/* As find_locked(), but a node of the directory gets a path. */
static const struct path *need_locked(struct path_watch *watch, uint32_t node)
{
    return watch != nullptr ? path_list_need(&watch->paths, node) : nullptr;
}

/* The link notices the return of a node before the next examination does. */
static bool is_faulty(const struct path *path)
{
    return path->is_listed && path->fault != PATH_SOUND &&
           (is_certain(path) ||
            !rpc_link_is_connected(&path->peer->links[RPC_CONTROL]));
}

static struct path_report describe(const struct path *path)
{
    int64_t age_ms = clock_mono_ms() - path->begin_ms;

    return (struct path_report){
        .node = path->peer->node,
        .fault = path->fault,
        .loss_percent = path->loss_percent,
        .relay = path->can_relay ? path->witness->node : 0,
        .age_ms = (uint32_t)MIN(age_ms, UINT32_MAX),
        .is_certain = is_certain(path),
    };
}

size_t path_watch_list(struct rpc_client *client,
                       struct path_report *ret_reports,
                       size_t n_max)
{
    struct path_watch *watch = lock_watch(client);
    size_t n = 0;

    for (unsigned pass = 0; watch != nullptr && pass < 2; pass++) {
        for (size_t i = 0; i < watch->paths.n && n < n_max; i++) {
            const struct path *path = &watch->paths.items[i];

            if (is_certain(path) == (pass == 0) && is_faulty(path)) {
                ret_reports[n++] = describe(path);
            }
        }
    }
    unlock_watch(watch);
    return n;
}

bool path_watch_is_reached_by_others(struct rpc_client *client, uint32_t node)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path = find_locked(watch, node);
    bool is_reached =
        path != nullptr &&
        (path->witness != nullptr ||
         (path->exam != nullptr && path->exam->witness != nullptr));

    unlock_watch(watch);
    return is_reached;
}

static bool is_in_doubt(const struct path *path)
{
    if (path == nullptr || path->fault != PATH_SOUND) {
        return false;
    }
    if (path->exam != nullptr &&
        path_exam_seems_hung(path->exam, clock_mono_ms())) {
        return false;
    }
    return is_urgent(path) || (path->exam != nullptr && path->exam->has_failed);
}

bool path_watch_await_relay(struct rpc_client *client,
                            uint32_t node,
                            int64_t until_ms)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path;
    bool has_relay;

    while (watch != nullptr && is_in_doubt(need_locked(watch, node)) &&
           clock_cond_wait(&watch->checked, &watch->lock, until_ms)) {
    }
    path = find_locked(watch, node);
    has_relay = path != nullptr && path->can_relay;
    unlock_watch(watch);
    return has_relay;
}

struct rpc_peer *path_watch_find(struct rpc_client *client,
                                 uint32_t node,
                                 bool *ret_is_sound)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path = need_locked(watch, node);
    struct rpc_peer *peer = path != nullptr ? path->peer : nullptr;

    *ret_is_sound = path != nullptr && !is_faulty(path);
    unlock_watch(watch);
    return peer;
}

void path_watch_suspect(struct rpc_client *client, uint32_t node)
{
    bool is_sound;
    struct rpc_peer *peer = path_watch_find(client, node, &is_sound);

    if (peer != nullptr) {
        rpc_peer_suspect(peer, RPC_SYMPTOM_SLOW | RPC_SYMPTOM_UNANSWERED);
    }
}

bool path_watch_is_slow(struct rpc_client *client,
                        uint32_t node,
                        bool is_lagging)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path =
        is_lagging ? need_locked(watch, node) : find_locked(watch, node);
    bool is_slow = path != nullptr && path->pace->is_slow;

    if (path != nullptr && is_lagging &&
        path->pace->need != PACE_NEED_LAGGING) {
        path->pace->need = PACE_NEED_LAGGING;
        rpc_timer_advance(&watch->timer, 0);
    }
    unlock_watch(watch);
    return is_slow;
}

bool path_watch_is_hampered(struct rpc_client *client, uint32_t node)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path = find_locked(watch, node);
    bool is_hampered =
        path != nullptr && (path->fault == PATH_LOSS || path->can_relay);

    unlock_watch(watch);
    return is_hampered;
}

uint32_t path_watch_distance_us(struct rpc_client *client, uint32_t node)
{
    struct path_watch *watch = lock_watch(client);
    const struct path *path = find_locked(watch, node);
    uint32_t distance_us = path != nullptr ? path->distance_us : 0;

    if (path != nullptr && distance_us == 0) {
        rpc_peer_suspect(path->peer, RPC_SYMPTOM_SLOW);
    }
    unlock_watch(watch);
    return distance_us;
}

struct own_pace *path_watch_own_pace(struct rpc_client *client)
{
    struct path_watch *watch = lock_watch(client);

    unlock_watch(watch);
    return watch != nullptr ? &watch->own : nullptr;
}

size_t path_watch_nodes(struct rpc_client *client,
                        uint32_t *ret_nodes,
                        size_t n_max)
{
    struct path_watch *watch = lock_watch(client);
    size_t n = 0;

    for (size_t i = 0; watch != nullptr && i < watch->paths.n && n < n_max;
         i++) {
        if (watch->paths.items[i].is_listed) {
            ret_nodes[n++] = watch->paths.items[i].peer->node;
        }
    }
    unlock_watch(watch);
    return n;
}

/* A series for each sound path would grow with the square of the cluster. */
void path_watch_write_metrics(struct rpc_client *client, FILE *page)
{
    struct path_watch *watch = lock_watch(client);
    const struct metric_label none[] = {
        { "peer", "all" }, { "fault", path_fault_name(PATH_SOUND) }
    };
    size_t n_faults = 0;

    if (watch == nullptr) {
        return;
    }
    metric_write(page, "gabion_link_examinations_total", METRIC_COUNTER,
                 "Tests of the network path to a node", (double)watch->n_exams);
    metric_begin(page, FAULT_METRIC, METRIC_GAUGE,
                 "1 while the network path to a running node is faulty");
    for (size_t i = 0; i < watch->paths.n; i++) {
        const struct path *path = &watch->paths.items[i];
        char node[16];
        const struct metric_label labels[] = {
            { "peer", node }, { "fault", path_fault_name(path->fault) }
        };

        if (path->is_listed && is_certain(path)) {
            (void)snprintf(node, sizeof node, "%" PRIu32, path->peer->node);
            metric_sample(page, FAULT_METRIC, labels, 2, 1);
            n_faults++;
        }
    }
    if (n_faults == 0) {
        metric_sample(page, FAULT_METRIC, none, 2, 0);
    }
    unlock_watch(watch);
    path_damage_write_metrics(client, page);
}
