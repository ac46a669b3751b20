#include "common/rpc/rpc_args.h"

#include <limits.h>
#include <pthread.h>
#include <stdckdint.h>
#include <time.h>

#include "common/clock_pause.h"
#include "common/rpc/grpc/rpc_log.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/grpc/rpc_tuning.h"
#include "common/rpc/rpc_message.h"
#include "common/tls/identity.h"

/* gRPC declares keys as `char *` but does not write to them. */
#define ARG(name, number)                                           \
    {                                                               \
        .type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)(name), \
        .value.integer = (number)                                   \
    }

constexpr int DATA_FRAME_SIZE = 1 << 20;
constexpr int LOOKAHEAD_BYTES = 4 << 20;

/* Arguments of both sides. Retries and channelz cost CPU per call and are not
 * needed. A compressed message could inflate beyond the size limit. */
#define ARGS_COMMON                                                    \
    ARG("grpc.http2.lookahead_bytes", LOOKAHEAD_BYTES),                \
        ARG("grpc.enable_retries", 0), ARG("grpc.enable_channelz", 0), \
        ARG("grpc.per_message_compression", 0),                        \
        ARG("grpc.per_message_decompression", 0),                      \
        ARG("grpc.http2.max_pings_without_data", 0)

/* Neither side uses gRPC's keepalive, which crashes in 1.51 if a timer thread
 * is delayed for longer than the keepalive time. A client's is 24 days instead
 * of off (INT_MAX), because only then does gRPC set TCP_USER_TIMEOUT to the
 * keepalive timeout. That also ends a write which blocks a cancellation.
 *
 * Only a link closes an idle connection. The minimum backoff is also the time
 * limit of a connection attempt. */
#define ARGS_CLIENT                                                        \
    ARGS_COMMON,                                                           \
        ARG("grpc.max_receive_message_length", (int)RPC_MESSAGE_SIZE_MAX), \
        ARG("grpc.use_local_subchannel_pool", 1),                          \
        ARG("grpc.keepalive_time_ms", INT_MAX - 1),                        \
        ARG("grpc.keepalive_timeout_ms", 2000),                            \
        ARG("grpc.initial_reconnect_backoff_ms", 100),                     \
        ARG("grpc.min_reconnect_backoff_ms", 1000),                        \
        ARG("grpc.enable_deadline_checking", 0),                           \
        ARG("grpc.service_config_disable_resolution", 1),                  \
        ARG("grpc.enable_http_proxy", 0)

/* The name to look for in a server's certificate. */
#define ARG_HOST                                                    \
    {                                                               \
        .type = GRPC_ARG_STRING,                                    \
        .key = (char *)(uintptr_t) "grpc.ssl_target_name_override", \
        .value.string = (char *)(uintptr_t)IDENTITY_HOST            \
    }

#define N_ARGS(args) (sizeof(args) / sizeof *(args))

/* Raft's streams use this channel, so it must reconnect to a restarted node
 * before an election times out. */
static grpc_arg control_args[] = {
    ARGS_CLIENT,
    ARG_HOST,
    ARG("grpc.max_reconnect_backoff_ms", 150),
};

static grpc_arg data_args[] = {
    ARGS_CLIENT,
    ARG_HOST,
    ARG("grpc.max_reconnect_backoff_ms", 1000),
    ARG("grpc.http2.max_frame_size", DATA_FRAME_SIZE),
};

/* A client's pings, as for measuring the bandwidth, never count against it.
 * The kernel detects clients that have vanished (connection_limit.h). */
static grpc_arg server_args[] = {
    ARGS_COMMON,
    ARG("grpc.max_receive_message_length", (int)RPC_STREAM_FRAME_MAX),
    ARG("grpc.http2.max_frame_size", DATA_FRAME_SIZE),
    ARG("grpc.so_reuseport", 0),
    ARG("grpc.http2.max_ping_strikes", 0),
    ARG("grpc.http2.min_ping_interval_without_data_ms", 500),
    ARG("grpc.max_concurrent_streams", RPC_CONCURRENT_CALLS_MAX),
    ARG("grpc.keepalive_permit_without_calls", 1),
    ARG("grpc.keepalive_time_ms", INT_MAX),
};

const grpc_channel_args rpc_args_control = { N_ARGS(control_args),
                                             control_args };
const grpc_channel_args rpc_args_data = { N_ARGS(data_args), data_args };
const grpc_channel_args rpc_args_server = { N_ARGS(server_args), server_args };

/* How far gRPC's monotonic clock is ahead of CLOCK_MONOTONIC: 0 in gRPC 1.51,
 * five seconds in 1.83. Set once, by set_up_once(). */
static int64_t clock_offset_ms;

static int64_t system_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Read both clocks within the same millisecond. */
static void measure_clock_offset(void)
{
    int64_t before_ms;
    gpr_timespec now;

    do {
        before_ms = system_ms();
        now = gpr_now(GPR_CLOCK_MONOTONIC);
    } while (system_ms() != before_ms);
    clock_offset_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000 - before_ms;
}

gpr_timespec rpc_deadline(int64_t mono_ms)
{
    int64_t ms;

    if (ckd_add(&ms, clock_system_ms(mono_ms), clock_offset_ms)) {
        ms = INT64_MAX;
    }
    return gpr_time_from_millis(ms, GPR_CLOCK_MONOTONIC);
}

grpc_call *rpc_grpc_call(grpc_channel *channel,
                         grpc_completion_queue *cq,
                         const char *method,
                         int64_t deadline_ms)
{
    return grpc_channel_create_call(channel, nullptr, GRPC_PROPAGATE_DEFAULTS,
                                    cq, grpc_slice_from_static_string(method),
                                    nullptr, rpc_deadline(deadline_ms),
                                    nullptr);
}

bool rpc_status_is_reply(grpc_status_code status)
{
    return status != GRPC_STATUS_UNAVAILABLE && status != GRPC_STATUS_UNKNOWN &&
           status != GRPC_STATUS_DEADLINE_EXCEEDED &&
           status != GRPC_STATUS_CANCELLED;
}

void rpc_cq_free(grpc_completion_queue *cq)
{
    gpr_timespec never = gpr_inf_future(GPR_CLOCK_MONOTONIC);

    grpc_completion_queue_shutdown(cq);
    while (grpc_completion_queue_next(cq, never, nullptr).type !=
           GRPC_QUEUE_SHUTDOWN) {
    }
    grpc_completion_queue_destroy(cq);
}

static void set_up_once(void)
{
    measure_clock_offset();
    rpc_tuning_apply();
    rpc_log_redirect(rpc_texts_take_log);
}

void rpc_grpc_ref(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, set_up_once);
    grpc_init();
}

void rpc_grpc_unref(void)
{
    grpc_shutdown_blocking();
}
