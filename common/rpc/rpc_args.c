#include "common/rpc/rpc_args.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/support/log.h>

#include "common/log.h"
#include "common/rpc/rpc_message.h"
#include "common/tls/identity.h"

/* gRPC declares keys as `char *` but does not write to them. */
#define ARG(name, number)                                           \
    {                                                               \
        .type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)(name), \
        .value.integer = (number)                                   \
    }

#define DATA_FRAME_SIZE (1 << 20)
#define LOOKAHEAD_BYTES (4 << 20)

/* What both sides want. Retries and channelz cost CPU per call and serve
 * nothing here; a compressed message would inflate behind the size limit. */
#define ARGS_COMMON                                                    \
    ARG("grpc.http2.lookahead_bytes", LOOKAHEAD_BYTES),                \
        ARG("grpc.enable_retries", 0), ARG("grpc.enable_channelz", 0), \
        ARG("grpc.per_message_compression", 0),                        \
        ARG("grpc.per_message_decompression", 0),                      \
        ARG("grpc.keepalive_permit_without_calls", 1),                 \
        ARG("grpc.http2.max_pings_without_data", 0)

/* A peer that answers no ping within four seconds counts as dead. The minimum
 * backoff is also the time a connection attempt may take. */
#define ARGS_CLIENT                                                        \
    ARGS_COMMON,                                                           \
        ARG("grpc.max_receive_message_length", (int)RPC_MESSAGE_SIZE_MAX), \
        ARG("grpc.use_local_subchannel_pool", 1),                          \
        ARG("grpc.keepalive_time_ms", 2000),                               \
        ARG("grpc.keepalive_timeout_ms", 2000),                            \
        ARG("grpc.initial_reconnect_backoff_ms", 100),                     \
        ARG("grpc.min_reconnect_backoff_ms", 1000),                        \
        ARG("grpc.dns_min_time_between_resolutions_ms", 1000),             \
        ARG("grpc.service_config_disable_resolution", 1),                  \
        ARG("grpc.enable_http_proxy", 0)

/* The name to look for in a server's certificate. */
#define ARG_HOST                                                    \
    {                                                               \
        .type = GRPC_ARG_STRING,                                    \
        .key = (char *)(uintptr_t) "grpc.ssl_target_name_override", \
        .value.string = (char *)(uintptr_t)IDENTITY_HOST            \
    }

#define HANDSHAKES_PERIOD_MS 1000

#define N_ARGS(args) (sizeof(args) / sizeof *(args))

/* Raft's streams wait for this channel: a node that is back must be found
 * before an election goes amiss. */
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

static grpc_arg server_args[] = {
    ARGS_COMMON,
    ARG("grpc.max_receive_message_length", (int)RPC_STREAM_FRAME_MAX),
    ARG("grpc.http2.max_frame_size", DATA_FRAME_SIZE),
    ARG("grpc.so_reuseport", 0),
    ARG("grpc.http2.max_ping_strikes", 0),
    ARG("grpc.http2.min_ping_interval_without_data_ms", 500),
    ARG("grpc.max_concurrent_streams", 128),
    ARG("grpc.keepalive_time_ms", 10000),
    ARG("grpc.keepalive_timeout_ms", 5000),
};

const grpc_channel_args *rpc_args_control(void)
{
    static const grpc_channel_args args = { N_ARGS(control_args),
                                            control_args };

    return &args;
}

const grpc_channel_args *rpc_args_data(void)
{
    static const grpc_channel_args args = { N_ARGS(data_args), data_args };

    return &args;
}

const grpc_channel_args *rpc_args_server(void)
{
    static const grpc_channel_args args = { N_ARGS(server_args), server_args };

    return &args;
}

static bool watches_handshakes; /* atomic */

void rpc_grpc_watch_handshakes(void)
{
    __atomic_store_n(&watches_handshakes, true, __ATOMIC_RELAXED);
}

/* gRPC tells of them nowhere else, and not whose they were. */
static void log_handshake(const char *message)
{
    static const char failed[] = "Handshake failed with fatal error ";
    static struct log_limit limit;
    uint64_t n_more;

    if (__atomic_load_n(&watches_handshakes, __ATOMIC_RELAXED) &&
        strncmp(message, failed, strlen(failed)) == 0 &&
        log_limit_pass(&limit, HANDSHAKES_PERIOD_MS, &n_more) != 0) {
        log_warn("audit refused=connection reason=\"%s\" more=%llu",
                 message + strlen(failed), (unsigned long long)n_more);
    }
}

static void on_grpc_log(gpr_log_func_args *args)
{
    log_handshake(args->message);
    log_debug("grpc %s file=%s:%d", args->message, args->file, args->line);
}

/* Debian 12 builds Abseil, on which gRPC stands, with the search for lock
 * cycles on, at a tenth of the CPU of a small call. Its switch is a C++
 * function, absl::SetMutexDeadlockDetectionMode(kIgnore), found by its mangled
 * name; a build that has no such name keeps the search. */
static void stop_lock_search(void)
{
    static const char name[] = "_ZN4absl7debian329SetMutexDeadlockDetectionMode"
                               "ENS0_15OnDeadlockCycleE";
    void *symbol = dlsym(RTLD_DEFAULT, name);
    void (*set_mode)(int mode);

    if (symbol != NULL) {
        memcpy(&set_mode, &symbol, sizeof set_mode);
        set_mode(0);
    }
}

/* gRPC would go down to TLS 1.2, and has no other switch for that than the list
 * of that version's ciphers, read once from the environment. One that nobody
 * can use, for want of a shared secret, leaves TLS 1.3 alone. */
static void want_tls_13(void)
{
    static const char unusable[] = "PSK-AES256-GCM-SHA384";

    /* NOLINTNEXTLINE: no thread of ours reads the environment */
    (void)setenv("GRPC_SSL_CIPHER_SUITES", unusable, 1);
}

static void set_up_once(void)
{
    want_tls_13();
    gpr_set_log_function(on_grpc_log);
    gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR);
    stop_lock_search();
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
