#include "common/rpc/grpc/rpc_self_check.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdint.h>
#include <unistd.h>

#include <grpc/grpc.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "common/rpc/grpc/rpc_accept.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/rpc/grpc/rpc_tuning.h"

constexpr int REPLY_S = 1;

/* The listener is among the descriptors up to so many above the lowest free
 * one. */
constexpr int SEARCH_MARGIN = 1024;

/* The type of a TLS record that continues a handshake. */
constexpr int RECORD_HANDSHAKE = 0x16;

/* A ClientHello of TLS 1.2 (RFC 5246, section 7.4.1.2). OpenSSL might refuse to
 * write one, depending on openssl.cnf. */
static const char old_hello[] =
    "\x16\x03\x01\x00\x55"
    "\x01\x00\x00\x51\x03\x03" /* the headers */
    "this connection is a self-check!"
    "\x00"                                     /* random bytes; no session */
    "\x00\x08\xc0\x2b\xc0\x2c\xc0\x2f\xc0\x30" /* ECDHE with AES-GCM */
    "\x01\x00"
    "\x00\x20" /* no compression; extensions: */
    "\x00\x0a\x00\x08\x00\x06\x00\x1d\x00\x17\x00\x18" /* groups */
    "\x00\x0b\x00\x02\x01\x00"                         /* uncompressed points */
    "\x00\x0d\x00\x0a\x00\x08\x04\x03\x05\x03\x08\x04\x08\x07"; /* signatures */

static_assert(sizeof old_hello - 1 == 5 + 0x55, "the record has its size");

/* The socket knows the address, whereas the node's name might lead elsewhere.
 * The port has the same offset in both families. */
static bool find_listener(int port, struct sockaddr_in6 *ret_address)
{
    int end = fd_lowest_free() + SEARCH_MARGIN;

    for (int fd = 0; fd < end; fd++) {
        int listens = 0;

        if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens,
                       &(socklen_t){ sizeof listens }) == 0 &&
            listens != 0 &&
            getsockname(fd, (struct sockaddr *)ret_address,
                        &(socklen_t){ sizeof *ret_address }) == 0 &&
            (ret_address->sin6_family == AF_INET ||
             ret_address->sin6_family == AF_INET6) &&
            ntohs(ret_address->sin6_port) == port) {
            return true;
        }
    }
    return false;
}

/* Returns the first byte of the reply, 0 if the server has closed the
 * connection, or -1. */
static int send_old_hello(int port)
{
    const struct timeval limit = { .tv_sec = REPLY_S };
    struct sockaddr_in6 address = { .sin6_family = AF_UNSPEC };
    int fd = find_listener(port, &address)
                 ? socket(address.sin6_family, SOCK_STREAM | SOCK_CLOEXEC, 0)
                 : -1;
    uint8_t first = 0;
    bool has_replied;

    if (fd < 0) {
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    has_replied =
        connect(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
        send(fd, old_hello, sizeof old_hello - 1, MSG_NOSIGNAL) > 0 &&
        (recv(fd, &first, 1, 0) >= 0 || errno == ECONNRESET);
    (void)close(fd);
    return has_replied ? first : -1;
}

/* gRPC logs a failed handshake before it closes the connection. */
unsigned rpc_self_check(int port, bool is_secure)
{
    uint64_t n_accepted = rpc_accept_count();
    uint64_t n_failed = rpc_texts_count_failed_handshakes();
    unsigned faults =
        rpc_tuning_has_corrected_time() ? 0 : RPC_CHECK_LOCAL_CLOCK;
    int first;

    rpc_texts_expect_failure(true);
    first = send_old_hello(port);
    rpc_texts_expect_failure(false);
    if (first < 0) {
        return faults | RPC_CHECK_NO_VERDICT;
    }
    if (rpc_accept_count() == n_accepted) {
        faults |= RPC_CHECK_OWN_ACCEPT;
    }
    if (is_secure && first == RECORD_HANDSHAKE) {
        faults |= RPC_CHECK_OLD_TLS;
    } else if (is_secure && rpc_texts_count_failed_handshakes() == n_failed) {
        faults |= RPC_CHECK_SILENT;
    }
    return faults;
}

void rpc_self_check_warn(int port, bool is_secure)
{
    static const struct {
        unsigned fault;
        const char *text;
    } results[] = {
        { RPC_CHECK_OWN_ACCEPT,
          "connections are not limited, and there are no express connections" },
        { RPC_CHECK_OLD_TLS, "the node also admits TLS 1.2" },
        { RPC_CHECK_SILENT, "refused handshakes are not logged" },
        { RPC_CHECK_LOCAL_CLOCK, "certificates are judged by this machine's "
                                 "clock even if that is wrong" },
    };
    unsigned faults = rpc_self_check(port, is_secure);

    if ((faults & RPC_CHECK_NO_VERDICT) != 0) {
        log_info(
            "the node could not connect to itself, and has not checked gRPC");
    }
    for (size_t i = 0; i < sizeof results / sizeof *results; i++) {
        if ((faults & results[i].fault) != 0) {
            log_warn("with these versions of gRPC and OpenSSL, %s grpc=%s",
                     results[i].text, grpc_version_string());
        }
    }
}
