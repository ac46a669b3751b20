/* Additions to the product's express connections, which otherwise run
 * unchanged on the simulated sockets. */
#include "common/fd_io.h"
#include "common/rpc/express/express_pool.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/net/pollable.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(express_pool_take);
REPLACE(fd_lowest_free);
REPLACE(express_wire_new);
REPLACE(express_wire_send);
typeof(express_pool_take) real_take __asm__("__real_express_pool_take");
typeof(express_wire_new) real_new __asm__("__real_express_wire_new");
typeof(express_wire_send) real_send __asm__("__real_express_wire_send");

/* Few channels of a simulation are busy enough for the product to open express
 * connections, so a seed lets each call count as several. */
struct express_wire *sim_express_pool_take(struct express_pool *pool,
                                           int64_t now_ms)
{
    static unsigned weight; /* 0: not chosen yet */

    if (weight == 0) {
        weight = network_has_express()
                     ? (unsigned)choose_scale("net.express_call_weight", 1, 63)
                     : 1;
    }
    pool->n_takes += weight - 1;
    return real_take(pool, now_ms);
}

/* A ticket always contains a random key, but it is used only in a cluster
 * with TLS, which the simulated gRPC lacks. */
struct express_wire *sim_express_wire_new(int fd,
                                          const struct express_ticket *ticket,
                                          bool is_server)
{
    struct express_ticket changed = *ticket;

    changed.has_key = network_encrypts_express();
    if (is_server) {
        network_note_express(fd, 0, "", nullptr);
    }
    return real_new(fd, &changed, is_server);
}

/* The trace, the hash and the observer need each message in plain text. */
int sim_express_wire_send(struct express_wire *wire,
                          const struct express_frame *frame)
{
    network_note_express(express_wire_pollfd(wire).fd, (int)frame->status,
                         frame->text != nullptr ? frame->text : "",
                         frame->message);
    return real_send(wire, frame);
}

/* All processes share one range of descriptors. Files do not count. */
int sim_fd_lowest_free(void)
{
    return (int)pollables_count(process_self());
}
