/* Faults of single connections. A fault is *armed* until the next packet that
 * it concerns, and is active from then on. Most connections are idle most of
 * the time, and a fault that meets no packet would test nothing. */
#include <assert.h>
#include <sys/param.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

/* A connection is in use if it has sent a packet within this time. */
constexpr int64_t IN_USE_NS = SECOND;

/* The header of a record is no larger, also in TLS. A record that begins in a
 * send begins at its first byte. */
constexpr unsigned HEADER_SIZE = 5;

static bool is_open(const struct connection *connection)
{
    return !connection->ends[CLIENT].is_closed &&
           !connection->ends[SERVER].is_closed;
}

static bool suits(const struct connection *connection,
                  const struct process *process,
                  unsigned kinds)
{
    const struct process *client = connection->ends[CLIENT].process;
    const struct process *server = connection->ends[SERVER].process;

    return (client == process || server == process) &&
           client->machine != server->machine &&
           (connection->kind & kinds) != 0 && is_open(connection) &&
           connection->fault.state == FAULT_NONE &&
           now_ns() - connection->used_ns < IN_USE_NS;
}

struct connection *connection_pick(const struct process *process,
                                   unsigned kinds,
                                   struct rng *rng)
{
    struct connection *chosen = nullptr;
    uint64_t n = 0;

    for (struct connection *connection = connections_first();
         connection != nullptr; connection = LIST_NEXT(connection, link)) {
        if (suits(connection, process, kinds) && rng_one_in(rng, ++n)) {
            chosen = connection;
        }
    }
    return chosen;
}

void connection_describe(const struct connection *connection,
                         char ret_text[CONNECTION_TEXT_SIZE])
{
    static const char *const arrows[] = { "->", "<-", "<->" };

    (void)snprintf(ret_text, CONNECTION_TEXT_SIZE, "%s connection %u, %s %s %s",
                   connection->kind == CONNECTION_GRPC ? "gRPC" : "express",
                   connection->number, connection->ends[CLIENT].process->name,
                   arrows[connection->fault.senders - 1],
                   connection->ends[SERVER].process->name);
}

bool connection_add_fault(struct connection *connection,
                          enum connection_fault_kind kind,
                          int64_t until_ns,
                          struct rng *rng)
{
    struct connection_fault *fault = &connection->fault;

    assert(fault->state == FAULT_NONE);
    assert(kind == CONNECTION_CUT || kind == CONNECTION_STALL ||
           connection->kind == CONNECTION_EXPRESS);
    fault->state = FAULT_ARMED;
    fault->kind = kind;
    fault->senders = 1 + (unsigned)rng_below(rng, 3);
    fault->rng.state = rng_next(rng);
    while (fault->state == FAULT_ARMED && is_open(connection) &&
           thread_wait(&connection->changed, until_ns)) {
    }
    if (fault->state == FAULT_ARMED) {
        fault->state = FAULT_NONE;
    }
    return fault->state == FAULT_ACTIVE;
}

void connection_remove_fault(struct connection *connection)
{
    assert(connection->fault.state == FAULT_ACTIVE);
    connection->fault.state = FAULT_NONE;
    if (connection->fault.kind == CONNECTION_STALL) {
        connection_resume(connection);
    }
}

void connections_end_all_faults(void)
{
    for (struct connection *connection = connections_first();
         connection != nullptr; connection = LIST_NEXT(connection, link)) {
        if (connection->fault.state == FAULT_ACTIVE) {
            connection_remove_fault(connection);
        }
        connection->fault.state = FAULT_NONE;
    }
}

bool connection_await_close(struct connection *connection, int64_t until_ns)
{
    while (!connection->ends[CLIENT].is_closed &&
           thread_wait(&connection->changed, until_ns)) {
    }
    return connection->ends[CLIENT].is_closed;
}

/* ------------------------------------------------------------- the packets */

static bool has(const struct endpoint *from,
                enum fault_state state,
                enum connection_fault_kind kind)
{
    const struct connection_fault *fault = &from->connection->fault;

    return fault->state == state && fault->kind == kind &&
           (fault->senders >> from->side & 1) != 0;
}

static void activate(struct connection *connection)
{
    connection->fault.state = FAULT_ACTIVE;
    thread_wake_all(&connection->changed);
}

void connection_fault_note_packet(const struct endpoint *from)
{
    from->connection->used_ns = now_ns();
    if (!from->is_closed && (has(from, FAULT_ARMED, CONNECTION_CUT) ||
                             has(from, FAULT_ARMED, CONNECTION_STALL))) {
        activate(from->connection);
    }
}

bool connection_fault_blocks(const struct endpoint *from,
                             enum connection_fault_kind kind)
{
    return has(from, FAULT_ACTIVE, kind);
}

void connection_fault_damage(const struct endpoint *from,
                             uint8_t *bytes,
                             size_t size)
{
    struct rng *rng = &from->connection->fault.rng;
    size_t at;

    if (has(from, FAULT_ARMED, CONNECTION_FLIP_HEADER)) {
        at = rng_below(rng, MIN(size, HEADER_SIZE));
    } else if (has(from, FAULT_ARMED, CONNECTION_FLIP_BODY) &&
               size > HEADER_SIZE) {
        at = HEADER_SIZE + rng_below(rng, size - HEADER_SIZE);
    } else {
        return;
    }
    bytes[at] ^= (uint8_t)(1u << rng_below(rng, 8));
    activate(from->connection);
}
