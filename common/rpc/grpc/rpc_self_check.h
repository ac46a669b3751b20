/* A check that this version of gRPC behaves as the modules of this folder
 * expect. The process connects to its own server, and offers only TLS 1.2. */
#pragma once

/* Faults that the check can find; bits. */
enum : unsigned {
    RPC_CHECK_NO_VERDICT = 1,   /* the server has not replied in time */
    RPC_CHECK_OWN_ACCEPT = 2,   /* it does not call accept4(2) */
    RPC_CHECK_OLD_TLS = 4,      /* it admits TLS 1.2 */
    RPC_CHECK_SILENT = 8,       /* a failed handshake is not in its log */
    RPC_CHECK_LOCAL_CLOCK = 16, /* OpenSSL does not call time(2) */
};

/* Check the running server of this process that listens on `port`. This usually
 * takes a millisecond, and at most three seconds. */
unsigned rpc_self_check(int port, bool is_secure);

/* Likewise, and log a warning for each fault. */
void rpc_self_check_warn(int port, bool is_secure);
