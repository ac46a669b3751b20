#include "common/rpc/express/express_dial.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/rpc/express/express_local.h"
#include "common/rpc/express/express_pacing.h"
#include "common/rpc/rpc_probe.h"
#include "common/rpc_address.h"

/* The limit of each stage: getting the ticket, and using it. */
constexpr int STAGE_MS = EXPRESS_STALL_MS;

/* Beyond this round trip gRPC's cost does not matter, and one shared connection
 * uses the link better than many that each start slowly. */
constexpr int NEAR_US = 3000;

struct express_dial {
    int64_t deadline_ms;
    struct express_ticket ticket;
    struct sockaddr_storage address; /* that gave the ticket */
    bool is_local;                   /* `fd` is from express_local_dial() */
    /* Owned, each during its stage. */
    struct rpc_probe *request;
    int fd;
    struct express_wire *wire;
};

static int connect_by_tcp(struct express_dial *dial)
{
    const struct sockaddr *address = (const struct sockaddr *)&dial->address;

    dial->is_local = false;
    dial->fd = socket(address->sa_family,
                      SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (dial->fd < 0) {
        return -EBUSY;
    }
    express_pacing_connect(dial->fd, address);
    return connect(dial->fd, address, sizeof dial->address) == 0 ||
                   errno == EINPROGRESS
               ? 0
               : -EHOSTUNREACH;
}

/* `peer` is numeric, such as "ipv4:10.0.0.7:7700". */
static int connect_to(struct express_dial *dial, const char *peer)
{
    struct errmsg msg;

    if (strncmp(peer, "ipv", 3) != 0) {
        return -EOPNOTSUPP;
    }
    peer += strlen("ipv4:");
    if (rpc_address_resolve(peer, &dial->address, &msg) != 0) {
        return -EOPNOTSUPP;
    }
    if (dial->ticket.has_key) {
        dial->fd = express_local_dial(&dial->ticket, rpc_address_port(peer));
        dial->is_local = dial->fd >= 0;
    }
    return dial->is_local ? 0 : connect_by_tcp(dial);
}

static int use_ticket(struct express_dial *dial)
{
    struct rpc_probe_reply reply;

    if (rpc_probe_result(dial->request) == -EINPROGRESS) {
        return -EAGAIN;
    }
    rpc_probe_get_reply(dial->request, &dial->ticket, sizeof dial->ticket,
                        &reply);
    rpc_probe_free(dial->request);
    dial->request = nullptr;
    dial->deadline_ms = clock_mono_ms() + STAGE_MS;
    if (reply.status != GRPC_STATUS_OK) {
        return reply.status == GRPC_STATUS_UNIMPLEMENTED ? -EOPNOTSUPP : -EBUSY;
    }
    return reply.size == sizeof dial->ticket ? connect_to(dial, reply.peer)
                                             : -EPROTO;
}

static int make_wire(struct express_dial *dial)
{
    dial->wire = express_wire_new(dial->fd, &dial->ticket, false);
    dial->fd = -1;
    return dial->wire != nullptr ? 0 : -ENOMEM;
}

/* A server that has refused has not redeemed the ticket. */
static int await_proof(struct express_dial *dial)
{
    int rc = express_local_confirm(dial->fd, &dial->ticket);

    if (rc == -EACCES) {
        (void)close(dial->fd);
        return connect_by_tcp(dial);
    }
    if (rc != 0) {
        return rc;
    }
    dial->ticket.has_key = false;
    return make_wire(dial);
}

static int await_connection(struct express_dial *dial)
{
    struct tcp_info info;

    if (getsockopt(dial->fd, IPPROTO_TCP, TCP_INFO, &info,
                   &(socklen_t){ sizeof info }) != 0) {
        return -errno;
    }
    if (info.tcpi_state != TCP_ESTABLISHED) {
        return info.tcpi_state == TCP_SYN_SENT ? -EAGAIN : -ECONNREFUSED;
    }
    return info.tcpi_rtt <= NEAR_US ? make_wire(dial) : -EOPNOTSUPP;
}

int express_dial_step(struct express_dial *dial, struct express_wire **ret_wire)
{
    int rc;

    /* It is in exactly one stage, and thus has not ended. */
    assert((dial->request != nullptr) + (dial->fd >= 0) +
               (dial->wire != nullptr) ==
           1);
    rc = dial->request != nullptr ? use_ticket(dial) : 0;
    if (rc == 0 && dial->wire == nullptr && dial->is_local) {
        rc = await_proof(dial);
    }
    if (rc == 0 && dial->wire == nullptr) {
        rc = await_connection(dial);
    }
    if (rc == 0) {
        rc = express_wire_open(dial->wire);
    }
    if (rc == 0) {
        *ret_wire = dial->wire;
        dial->wire = nullptr;
    }
    if (rc == -EAGAIN && clock_mono_ms() >= dial->deadline_ms) {
        return dial->request != nullptr ? -EBUSY : -ETIMEDOUT;
    }
    return rc;
}

struct express_dial *express_dial_start(grpc_channel *channel,
                                        grpc_completion_queue *cq)
{
    struct express_dial *dial = calloc(1, sizeof *dial);

    if (dial == nullptr) {
        return nullptr;
    }
    dial->deadline_ms = clock_mono_ms() + STAGE_MS;
    dial->fd = -1;
    dial->request =
        rpc_probe_start(channel, nullptr, cq, EXPRESS_TICKET_METHOD);
    if (dial->request == nullptr) {
        free(dial);
        return nullptr;
    }
    return dial;
}

void express_dial_free(struct express_dial *dial)
{
    if (dial == nullptr) {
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
