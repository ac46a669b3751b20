#include "common/rpc/express/express_dial.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <grpc/byte_buffer.h>

#include "common/clock.h"
#include "common/encoding.h"
#include "common/rpc/rpc_probe.h"
#include "common/rpc_address.h"

#define DIAL_MS 1000

/* Beyond this round trip gRPC's cost does not matter, and one shared connection
 * uses the link better than many that each start slowly. */
#define NEAR_US 3000

struct express_dial {
    int64_t deadline_ms;
    struct express_ticket ticket;
    /* Owned, each during its stage. */
    struct rpc_probe *request;
    int fd;
    struct express_wire *wire;
};

/* The time limit is that of gRPC's connections (rpc_args.c). Probes do not pass
 * through this connection, so TCP must notice if it alone is lost. */
static void set_time_limits(int fd)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){ 2000 },
                     sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){ 2 }, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){ 2 }, sizeof(int));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){ 1 }, sizeof(int));
}

/* `peer` is numeric, such as "ipv4:10.0.0.7:7700". */
static int connect_to(struct express_dial *dial, const char *peer)
{
    struct sockaddr_storage address;
    struct errmsg msg;

    if (strncmp(peer, "ipv", 3) != 0 ||
        rpc_address_resolve(peer + strlen("ipv4:"), &address, &msg) != 0) {
        return -EOPNOTSUPP;
    }
    dial->fd = socket(address.ss_family,
                      SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (dial->fd < 0) {
        return -errno;
    }
    set_time_limits(dial->fd);
    return connect(dial->fd, (struct sockaddr *)&address, sizeof address) ==
                       0 ||
                   errno == EINPROGRESS
               ? 0
               : -EHOSTUNREACH;
}

static int use_ticket(struct express_dial *dial)
{
    struct rpc_probe_reply reply;
    int rc;

    if (rpc_probe_result(dial->request) == -EINPROGRESS) {
        return -EAGAIN;
    }
    rpc_probe_get_reply(dial->request, &reply);
    rpc_probe_free(dial->request);
    dial->request = NULL;
    if (reply.status != GRPC_STATUS_OK) {
        return reply.status == GRPC_STATUS_UNIMPLEMENTED ? -EOPNOTSUPP : -EBUSY;
    }
    rc = encoding_from_hex(reply.details, sizeof dial->ticket,
                           (uint8_t *)&dial->ticket);
    return rc != 0 ? rc : connect_to(dial, reply.peer);
}

static int send_preamble(struct express_dial *dial)
{
    const struct express_preamble *preamble = &dial->ticket.preamble;
    ssize_t n = send(dial->fd, preamble, sizeof *preamble, MSG_NOSIGNAL);
    struct tcp_info info;

    if (n != (ssize_t)sizeof *preamble) {
        return n < 0 ? -errno : -ENOBUFS;
    }
    if (getsockopt(dial->fd, IPPROTO_TCP, TCP_INFO, &info,
                   &(socklen_t){ sizeof info }) == 0 &&
        info.tcpi_rtt > NEAR_US) {
        return -EOPNOTSUPP;
    }
    dial->wire = express_wire_new(dial->fd, &dial->ticket, false);
    dial->fd = -1;
    return dial->wire != NULL ? 0 : -ENOMEM;
}

int express_dial_step(struct express_dial *dial, struct express_wire **ret_wire)
{
    struct express_frame welcome;
    int rc;

    /* It is in exactly one stage, and thus has not ended. */
    assert((dial->request != NULL) + (dial->fd >= 0) + (dial->wire != NULL) ==
           1);
    rc = dial->request != NULL ? use_ticket(dial) : 0;
    if (rc == 0 && dial->wire == NULL) {
        rc = send_preamble(dial);
    }
    if (rc == 0) {
        rc = express_wire_receive(dial->wire, &welcome);
    }
    if (rc == 0) {
        grpc_byte_buffer_destroy(welcome.message);
        *ret_wire = dial->wire;
        dial->wire = NULL;
    }
    return rc == -EAGAIN && clock_mono_ms() >= dial->deadline_ms ? -ETIMEDOUT
                                                                 : rc;
}

struct express_dial *express_dial_start(grpc_channel *channel,
                                        grpc_completion_queue *cq)
{
    struct express_dial *dial = calloc(1, sizeof *dial);

    if (dial == NULL) {
        return NULL;
    }
    dial->deadline_ms = clock_mono_ms() + DIAL_MS;
    dial->fd = -1;
    dial->request = rpc_probe_start(channel, NULL, cq, EXPRESS_TICKET_METHOD);
    if (dial->request == NULL) {
        free(dial);
        return NULL;
    }
    return dial;
}

void express_dial_free(struct express_dial *dial)
{
    if (dial == NULL) {
        return;
    }
    rpc_probe_free(dial->request);
    if (dial->fd >= 0) {
        (void)close(dial->fd);
    }
    express_wire_free(dial->wire);
    explicit_bzero(&dial->ticket, sizeof dial->ticket);
    free(dial);
}
