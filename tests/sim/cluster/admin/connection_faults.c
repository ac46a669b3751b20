/* Faults of one connection of a node, while the other connections between the
 * same machines work. The event is one of that node. */
#include <sys/param.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/net/network.h"

/* A fault is abandoned if it meets no packet within this time. */
constexpr int64_t PACKET_WAIT_NS = SECOND;

/* A permanent fault counts until the client has closed the connection, but no
 * longer than this. docs/design/connections.md promises 4 s. */
constexpr int64_t DETECTION_NS = 10 * SECOND;

constexpr int ANY_CONNECTION = CONNECTION_GRPC | CONNECTION_EXPRESS;

struct plan {
    const char *what;
    enum connection_fault_kind kind;
    unsigned connections; /* a set of connection_kind */
    bool is_permanent;
};

static bool inject(struct plan plan, struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct connection *connection =
        connection_pick(node->process, plan.connections, rng);
    char name[CONNECTION_TEXT_SIZE];

    if (connection == nullptr || !permit_node(node, EVENT_NETWORK) ||
        !connection_add_fault(connection, plan.kind,
                              now_ns() + MIN(PACKET_WAIT_NS, actions_left_ns()),
                              rng)) {
        return false;
    }
    connection_describe(connection, name);
    trace(TRACE_STEPS, "fault: %s of %s", plan.what, name);
    if (plan.is_permanent) {
        struct event *event = event_begin_on(EVENT_NETWORK, node);
        bool is_closed =
            connection_await_close(connection, now_ns() + DETECTION_NS);

        event_end(event);
        trace(TRACE_STEPS, "fault ends: %s of %s, which %s", plan.what, name,
              is_closed ? "is closed" : "stays open");
    } else {
        struct event *event = event_begin_on(EVENT_NETWORK, node);

        action_sleep(fault_length_ns(rng));
        event_end(event);
        connection_remove_fault(connection);
        trace(TRACE_STEPS, "fault ends: %s of %s", plan.what, name);
    }
    return true;
}

static bool cut(struct rng *rng)
{
    return inject((struct plan){ "cut", CONNECTION_CUT, ANY_CONNECTION, false },
                  rng);
}

static bool cut_permanently(struct rng *rng)
{
    return inject(
        (struct plan){ "permanent cut", CONNECTION_CUT, ANY_CONNECTION, true },
        rng);
}

static bool stall(struct rng *rng)
{
    return inject(
        (struct plan){ "stall", CONNECTION_STALL, ANY_CONNECTION, false }, rng);
}

static bool hang_grpc(struct rng *rng)
{
    return inject((struct plan){ "permanent stall", CONNECTION_STALL,
                                 CONNECTION_GRPC, true },
                  rng);
}

static bool hang_express(struct rng *rng)
{
    return inject((struct plan){ "permanent stall", CONNECTION_STALL,
                                 CONNECTION_EXPRESS, true },
                  rng);
}

/* Without encryption nothing would detect the damage, but the product allows
 * plain text only within one machine. */
static bool flip(const char *what,
                 enum connection_fault_kind kind,
                 struct rng *rng)
{
    return network_encrypts_express() &&
           inject((struct plan){ what, kind, CONNECTION_EXPRESS, true }, rng);
}

static bool flip_body(struct rng *rng)
{
    return flip("flipped bit in a body", CONNECTION_FLIP_BODY, rng);
}

static bool flip_header(struct rng *rng)
{
    return flip("flipped bit in a header", CONNECTION_FLIP_HEADER, rng);
}

const struct action connection_faults[] = {
    { "fault.connection_cut", 60, 60, cut },
    { "fault.connection_lost", 60, 40, cut_permanently },
    { "fault.connection_stall", 60, 100, stall },
    { "fault.grpc_hang", 60, 40, hang_grpc },
    { "fault.express_flip", 60, 60, flip_body },
    { "fault.express_flip_header", 60, 60, flip_header },
    { "fault.express_hang", 60, 40, hang_express },
    { 0 },
};
