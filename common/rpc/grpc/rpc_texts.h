/* What gRPC reports only as text, in its log or as the details of a status. No
 * decision depends on it, only messages and metrics. Thread-safe. */
#pragma once

#include <stdint.h>

/* The sink for rpc_log_redirect(). */
void rpc_texts_take_log(const char *file, int line, const char *message);

/* Log a warning, at most once a second, for connections that fail because the
 * peer has no valid identity. Called when this process has a server with an
 * identity. */
void rpc_texts_watch_handshakes(void);

/* While this is set, failed handshakes are only counted. */
void rpc_texts_expect_failure(bool is_expected);
uint64_t rpc_texts_count_failed_handshakes(void);

/* The gRPC messages that have failed their integrity check in a process with
 * such a server. gRPC does not say who has sent them. */
uint64_t rpc_texts_count_damaged(void);

enum rpc_cause {
    RPC_CAUSE_UNKNOWN,
    RPC_CAUSE_CERTIFICATE, /* that of the server is not trusted */
    RPC_CAUSE_NAME,        /* the host name cannot be resolved */
    RPC_CAUSE_CLOSED,      /* the server has closed the connection */
    RPC_CAUSE_DAMAGE       /* a reply has failed its integrity check */
};

/* Why a call has found no connection. `reason` is from rpc_call_reason(). */
enum rpc_cause rpc_texts_find_cause(const char *reason);
