/*   IDLE ──▶ CONNECTING ──▶ READY ──▶ IDLE
 *                │            ▲
 *                ▼            │
 *            TRANSIENT_FAILURE, in which it keeps trying */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <grpc/grpc_security.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

struct grpc_channel {
    const struct process *process; /* borrowed */
    const struct machine *target;  /* borrowed; NULL: there is no such one */
    int port;
    grpc_connectivity_state state;
    struct connection *connection; /* borrowed: while it is ready */
    struct calls waiting;          /* borrowed */
    struct timer timer;
    int64_t attempt_ends_ns;
    int64_t attempt_ns;
    int64_t backoff_ns;
    int64_t backoff_ns_min;
    int64_t backoff_ns_max;
};

static void begin_attempt(void *context);
static void send_handshake(void *context);

static void later(grpc_channel *channel, void (*step)(void *), int64_t ns)
{
    if (channel->process->is_alive) {
        channel->timer.fire = step;
        timer_set(&channel->timer, now_ns() + ns);
    }
}

static void route(grpc_channel *channel, grpc_call *call)
{
    if (channel->state == GRPC_CHANNEL_READY) {
        call_connect(call, channel->connection);
    } else if (channel->state == GRPC_CHANNEL_SHUTDOWN ||
               (channel->state == GRPC_CHANNEL_TRANSIENT_FAILURE &&
                !call->exchange->waits_for_ready)) {
        call_fail(call, "failed to connect to all addresses");
    }
}

static void enter(grpc_channel *channel, grpc_connectivity_state state)
{
    grpc_call *next;

    channel->state = state;
    for (grpc_call *c = TAILQ_FIRST(&channel->waiting); c != nullptr;
         c = next) {
        next = TAILQ_NEXT(c, in_list);
        route(channel, c);
    }
}

static void fail_attempt(grpc_channel *channel)
{
    enter(channel, GRPC_CHANNEL_TRANSIENT_FAILURE);
    later(channel, begin_attempt, channel->backoff_ns);
    channel->backoff_ns =
        MIN(channel->backoff_ns * 8 / 5, channel->backoff_ns_max);
}

static void end_handshake(void *context)
{
    grpc_channel *channel = context;
    grpc_server *server = server_at(channel->target, channel->port);

    if (server == nullptr || !channel->process->is_alive) {
        fail_attempt(channel);
    } else if (!server_is_responsive(server)) {
        later(channel, send_handshake, RETRANSMIT_NS / 4);
    } else {
        channel->connection = server_connect(server, channel->process);
        enter(channel, GRPC_CHANNEL_READY);
    }
}

static void send_handshake(void *context)
{
    grpc_channel *channel = context;
    int64_t left_ns = channel->attempt_ends_ns - now_ns();
    int64_t ns =
        network_round_trip_ns(channel->process->machine, channel->target, 0);

    if (left_ns <= 0) {
        fail_attempt(channel);
    } else if (ns > left_ns) {
        later(channel, send_handshake, MIN(left_ns, SECOND));
    } else {
        later(channel, end_handshake, ns);
    }
}

static void begin_attempt(void *context)
{
    grpc_channel *channel = context;

    channel->attempt_ends_ns = now_ns() + channel->attempt_ns;
    send_handshake(channel);
}

grpc_connectivity_state grpc_channel_check_connectivity_state(
    grpc_channel *channel,
    int try_to_connect)
{
    if (channel->state == GRPC_CHANNEL_READY &&
        channel->connection->ends[CLIENT].is_closed) {
        channel->state = GRPC_CHANNEL_IDLE;
    }
    if (channel->state == GRPC_CHANNEL_IDLE && try_to_connect) {
        channel->state = GRPC_CHANNEL_CONNECTING;
        channel->backoff_ns = channel->backoff_ns_min;
        begin_attempt(channel);
        return GRPC_CHANNEL_IDLE;
    }
    return channel->state;
}

void channel_route(grpc_channel *channel, grpc_call *call)
{
    (void)grpc_channel_check_connectivity_state(channel, true);
    call_move(call, &channel->waiting);
    route(channel, call);
}

static int64_t time_arg_ns(const grpc_channel_args *args, const char *key)
{
    size_t i = 0;

    while (strcmp(args->args[i].key, key) != 0) {
        i++;
        assert(i < args->num_args);
    }
    return args->args[i].value.integer * MILLISECOND;
}

static grpc_channel *new_channel(grpc_connectivity_state state)
{
    grpc_channel *channel = sim_alloc(sizeof *channel);

    channel->process = process_self();
    channel->state = state;
    channel->timer.context = channel;
    TAILQ_INIT(&channel->waiting);
    return channel;
}

const char *grpc_version_string(void)
{
    return "simulated";
}

grpc_channel *grpc_channel_create(const char *target,
                                  grpc_channel_credentials *creds,
                                  const grpc_channel_args *args)
{
    grpc_channel *channel = new_channel(GRPC_CHANNEL_IDLE);

    assert(creds == grpc_insecure_credentials_create());
    assert(strncmp(target, "ipv4:", strlen("ipv4:")) == 0);
    channel->target = machine_at(target + strlen("ipv4:"));
    channel->port = (int)strtol(strrchr(target, ':') + 1, nullptr, 10);
    channel->attempt_ns = time_arg_ns(args, GRPC_ARG_MIN_RECONNECT_BACKOFF_MS);
    channel->backoff_ns_min =
        time_arg_ns(args, GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS);
    channel->backoff_ns_max =
        time_arg_ns(args, GRPC_ARG_MAX_RECONNECT_BACKOFF_MS);
    return channel;
}

grpc_channel *grpc_lame_client_channel_create(const char *,
                                              grpc_status_code error_code,
                                              const char *)
{
    assert(error_code == GRPC_STATUS_UNAVAILABLE);
    return new_channel(GRPC_CHANNEL_SHUTDOWN);
}

void grpc_channel_destroy(grpc_channel *channel)
{
    timer_cancel(&channel->timer);
    enter(channel, GRPC_CHANNEL_SHUTDOWN);
    if (channel->connection != nullptr) {
        channel->connection->is_draining = true;
        connection_note_end_of_call(&channel->connection->ends[CLIENT]);
    }
}

grpc_channel_credentials *grpc_insecure_credentials_create(void)
{
    static char plain_text;

    return (grpc_channel_credentials *)&plain_text;
}

void grpc_channel_credentials_release(grpc_channel_credentials *)
{
}
