/* A channel that has failed once keeps that state during its further attempts,
 * so the state shows no safe moment to destroy it. But gRPC passes the socket
 * of each attempt to the channel's *socket mutator*, which can refuse it. */
#include "common/rpc/grpc/rpc_dialer.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include <grpc/support/alloc.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* How grpc_version_string() begins in gRPC 1.51. */
#define LEAKING_VERSION "29."

/* The longest pause between the connection attempts of a patient channel. */
constexpr int PATIENT_BACKOFF_MS = 1000;

constexpr int CHECK_MS = 250;

/* The limit for a freed dialer, in case gRPC's timers do not run. */
constexpr int LINGER_MS = RPC_CHANNEL_PATIENT_MS + 2000;

constexpr unsigned ARGS_MAX = 32;

/* The layout of grpc_socket_mutator_vtable in that version, whose header is not
 * installed. */
struct mutator_ops {
    bool (*admit)(int fd, void *mutator);
    int (*compare)(void *a, void *b);
    void (*destroy)(void *mutator);
    void (*unused)(void);
};

/* The first two members are those of grpc_socket_mutator. */
struct rpc_dialer {
    const struct mutator_ops *ops; /* static; NULL: gRPC does not leak */
    atomic_intptr_t n_refs;        /* the owner's, and those of gRPC */
    struct rpc_dialers *dialers;   /* borrowed */
    grpc_channel *channel;         /* owned */
    _Atomic int64_t end_ms;        /* when to destroy it; 0: it is in use */
    LIST_ENTRY(rpc_dialer) link;
};

struct rpc_dialers {
    struct rpc_timer timer;
    pthread_mutex_t lock;          /* guards what follows */
    LIST_HEAD(, rpc_dialer) freed; /* owned */
};

/* -------------------------------------------------------------- the mutator */

/* A new attempt shows that the one before it has ended. */
static bool admit(int, void *mutator)
{
    struct rpc_dialer *dialer = mutator;

    if (dialer->end_ms == 0) {
        return true;
    }
    dialer->end_ms = INT64_MIN;
    return false;
}

static int compare(void *a, void *b)
{
    return ((uintptr_t)a > (uintptr_t)b) - ((uintptr_t)a < (uintptr_t)b);
}

static void *ref(void *mutator)
{
    struct rpc_dialer *dialer = mutator;

    dialer->n_refs++;
    return dialer;
}

static void unref(void *mutator)
{
    struct rpc_dialer *dialer = mutator;

    if (--dialer->n_refs == 0) {
        gpr_free(dialer);
    }
}

static grpc_arg make_mutator(struct rpc_dialer *dialer)
{
    static const struct mutator_ops ops = { admit, compare, gpr_free, nullptr };
    static const grpc_arg_pointer_vtable counted = { ref, unref, compare };

    dialer->ops = &ops;
    return (grpc_arg){ .type = GRPC_ARG_POINTER,
                       .key = (char *)(uintptr_t)GRPC_ARG_SOCKET_MUTATOR,
                       .value.pointer = { dialer, &counted } };
}

/* --------------------------------------------------------------- one dialer */

/* gRPC's minimum backoff is its time limit for a connection attempt. */
struct rpc_dialer *rpc_dialer_new(const struct rpc_route *route,
                                  const char *target,
                                  bool is_patient)
{
    struct rpc_dialer *dialer = gpr_zalloc(sizeof *dialer);
    grpc_arg list[ARGS_MAX];
    grpc_channel_args args = { route->args->num_args, list };

    assert(args.num_args < ARGS_MAX);
    for (size_t i = 0; i < args.num_args; i++) {
        list[i] = route->args->args[i];
        if (is_patient &&
            strcmp(list[i].key, GRPC_ARG_MIN_RECONNECT_BACKOFF_MS) == 0) {
            list[i].value.integer = RPC_CHANNEL_PATIENT_MS;
        }
        if (is_patient &&
            strcmp(list[i].key, GRPC_ARG_MAX_RECONNECT_BACKOFF_MS) == 0) {
            list[i].value.integer = PATIENT_BACKOFF_MS;
        }
    }
    if (strncmp(grpc_version_string(), LEAKING_VERSION,
                strlen(LEAKING_VERSION)) == 0) {
        list[args.num_args++] = make_mutator(dialer);
    }
    dialer->n_refs = 1;
    dialer->dialers = route->dialers;
    dialer->channel = grpc_channel_create(target, route->credentials, &args);
    return dialer;
}

grpc_channel *rpc_dialer_channel(const struct rpc_dialer *dialer)
{
    return dialer->channel;
}

static bool may_be_connecting(const struct rpc_dialer *dialer)
{
    grpc_connectivity_state state =
        grpc_channel_check_connectivity_state(dialer->channel, false);

    return state == GRPC_CHANNEL_CONNECTING ||
           state == GRPC_CHANNEL_TRANSIENT_FAILURE;
}

static void destroy(struct rpc_dialer *dialer)
{
    grpc_channel_destroy(dialer->channel);
    unref(dialer);
}

static void linger(struct rpc_dialer *dialer)
{
    struct rpc_dialers *dialers = dialer->dialers;
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&dialers->lock);
    assert(dialer->end_ms == 0);
    dialer->end_ms = now_ms + LINGER_MS;
    LIST_INSERT_HEAD(&dialers->freed, dialer, link);
    rpc_timer_advance(&dialers->timer, now_ms - now_ms % CHECK_MS + CHECK_MS);
}

void rpc_dialer_free(struct rpc_dialer *dialer)
{
    if (dialer == nullptr) {
        return;
    }
    if (dialer->ops != nullptr && may_be_connecting(dialer)) {
        linger(dialer);
    } else {
        destroy(dialer);
    }
}

/* ------------------------------------------------------------ freed dialers */

/* rpc_timer.run */
static int64_t destroy_ended(void *context, int64_t now_ms)
{
    struct rpc_dialers *dialers = context;
    struct rpc_dialer *after;

    LOCK_GUARD(&dialers->lock);
    for (struct rpc_dialer *dialer = LIST_FIRST(&dialers->freed);
         dialer != nullptr; dialer = after) {
        after = LIST_NEXT(dialer, link);
        if (now_ms >= dialer->end_ms || !may_be_connecting(dialer)) {
            LIST_REMOVE(dialer, link);
            destroy(dialer);
        }
    }
    return LIST_EMPTY(&dialers->freed) ? INT64_MAX
                                       : now_ms - now_ms % CHECK_MS + CHECK_MS;
}

int rpc_dialers_new(struct rpc_timers *timers, struct rpc_dialers **ret_dialers)
{
    struct rpc_dialers *dialers = calloc(1, sizeof *dialers);

    if (dialers == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&dialers->lock, nullptr);
    dialers->timer =
        (struct rpc_timer){ .run = destroy_ended, .context = dialers };
    rpc_timers_add(timers, &dialers->timer);
    *ret_dialers = dialers;
    return 0;
}

void rpc_dialers_free(struct rpc_dialers *dialers)
{
    if (dialers != nullptr) {
        (void)destroy_ended(dialers, INT64_MAX);
        (void)pthread_mutex_destroy(&dialers->lock);
        free(dialers);
    }
}
