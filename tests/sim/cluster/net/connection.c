/* TCP connections. Each endpoint closes by itself, and the other learns of that
 * from a packet, which may be delayed like any other. */
#include <assert.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

/* TCP_USER_TIMEOUT of a client, as in docs/design/connections.md. */
#define UNACKNOWLEDGED_NS (2 * SECOND)

static LIST_HEAD(, connection) connections; /* with an open endpoint */

static struct endpoint *peer_of(const struct endpoint *end)
{
    return &end->connection->ends[!end->side];
}

static void transmit(const struct endpoint *from, struct packet *packet)
{
    int64_t ns = network_transit_ns(from->process->machine,
                                    peer_of(from)->process->machine,
                                    GRPC_SLICE_LENGTH(packet->message));

    packet->arrives_ns = ns != NEVER ? now_ns() + ns : NEVER;
}

static void set_timer(struct endpoint *from)
{
    const struct packet *first = STAILQ_FIRST(&from->sent);

    if (first == NULL) {
        timer_cancel(&from->timer);
    } else {
        timer_set(&from->timer, first->arrives_ns != NEVER
                                    ? first->arrives_ns
                                    : now_ns() + RETRANSMIT_NS);
    }
}

void connection_send(struct endpoint *from, struct packet *packet)
{
    bool is_first = STAILQ_EMPTY(&from->sent);

    for (enum side side = CLIENT; side <= SERVER; side++) {
        struct traffic *traffic = from->connection->ends[side].process->traffic;

        traffic->n_packets++;
        traffic->n_bytes += GRPC_SLICE_LENGTH(packet->message);
    }
    packet->sent_ns = now_ns();
    transmit(from, packet);
    STAILQ_INSERT_TAIL(&from->sent, packet, link);
    if (is_first) {
        set_timer(from);
    }
}

/* Drop the packets from the first that would arrive at `limit_ns` or later. */
static void drop_packets(struct endpoint *from, int64_t limit_ns)
{
    struct packet *packet = STAILQ_FIRST(&from->sent);

    STAILQ_INIT(&from->sent);
    while (packet != NULL) {
        struct packet *next = STAILQ_NEXT(packet, link);

        if (packet->arrives_ns < limit_ns) {
            STAILQ_INSERT_TAIL(&from->sent, packet, link);
        } else {
            limit_ns = 0;
            packet_free(packet);
        }
        packet = next;
    }
    set_timer(from);
}

/* What is on the wire still arrives, but nothing is sent again. */
static void close_end(struct endpoint *end, const char *reason)
{
    struct endpoint *peer = peer_of(end);

    if (end->is_closed) {
        return;
    }
    trace(TRACE_MESSAGES, "%s closes a connection %s %s: %s",
          end->process->name, end->side == CLIENT ? "to" : "from",
          peer->process->name, reason);
    end->is_closed = true;
    end->process->traffic->n_open--;
    if (peer->is_closed) {
        drop_packets(end, 0);
        drop_packets(peer, 0);
        LIST_REMOVE(end->connection, link);
    } else {
        drop_packets(end, NEVER);
        connection_send(end, sim_alloc(sizeof(struct packet)));
    }
    while (!TAILQ_EMPTY(&end->calls)) {
        call_fail(TAILQ_FIRST(&end->calls), reason);
    }
}

static void retransmit(struct endpoint *from)
{
    struct packet *packet;

    STAILQ_FOREACH (packet, &from->sent, link) {
        if (packet->arrives_ns == NEVER) {
            transmit(from, packet);
        }
    }
}

static void on_timer(void *context)
{
    struct endpoint *from = context;
    struct endpoint *to = peer_of(from);
    struct packet *packet = STAILQ_FIRST(&from->sent);

    if (!to->process->machine->is_on && !from->is_closed) {
        packet->arrives_ns = NEVER;
    }
    if (packet->arrives_ns == NEVER) {
        if (from->side == CLIENT &&
            now_ns() - packet->sent_ns >= UNACKNOWLEDGED_NS) {
            close_end(from, "Connection timed out");
        }
        retransmit(from);
        set_timer(from);
        return;
    }
    STAILQ_REMOVE_HEAD(&from->sent, link);
    set_timer(from);
    if (packet->exchange == NULL || to->is_closed) {
        packet_free(packet);
        close_end(to, "Socket closed");
    } else {
        call_receive(&packet->exchange->calls[to->side], packet);
    }
}

struct connection *connection_new(const struct process *client,
                                  grpc_server *server)
{
    struct connection *connection = sim_alloc(sizeof *connection);

    connection->server = server;
    for (enum side side = CLIENT; side <= SERVER; side++) {
        struct endpoint *end = &connection->ends[side];

        end->connection = connection;
        end->side = side;
        end->process = side == CLIENT ? client : server_process(server);
        end->process->traffic->n_opened++;
        end->process->traffic->n_open++;
        end->timer = (struct timer){ .fire = on_timer, .context = end };
        TAILQ_INIT(&end->calls);
        STAILQ_INIT(&end->sent);
    }
    LIST_INSERT_HEAD(&connections, connection, link);
    return connection;
}

void connection_note_end_of_call(struct endpoint *end)
{
    if (end->side == SERVER) {
        server_check_shutdown(end->connection->server);
    } else if (end->connection->is_draining && TAILQ_EMPTY(&end->calls)) {
        close_end(end, "Channel destroyed");
    }
}

/* A connection that leaves the list keeps its pointer to the next one, so these
 * loops may close any. */

void connections_close(const grpc_server *server)
{
    struct connection *connection;

    LIST_FOREACH (connection, &connections, link) {
        if (connection->server == server) {
            close_end(&connection->ends[SERVER], "Server shutdown");
        }
    }
}

bool connections_have_calls(const grpc_server *server)
{
    const struct connection *connection;

    LIST_FOREACH (connection, &connections, link) {
        if (connection->server == server &&
            !TAILQ_EMPTY(&connection->ends[SERVER].calls)) {
            return true;
        }
    }
    return false;
}

void network_end_process(const struct process *process)
{
    struct connection *connection;

    LIST_FOREACH (connection, &connections, link) {
        for (enum side side = CLIENT; side <= SERVER; side++) {
            if (connection->ends[side].process == process) {
                close_end(&connection->ends[side], "Process ended");
            }
        }
    }
}

unsigned network_reset(const struct process *process,
                       const struct machine *other)
{
    struct connection *connection;
    unsigned n = 0;

    LIST_FOREACH (connection, &connections, link) {
        for (enum side side = CLIENT; side <= SERVER; side++) {
            struct endpoint *end = &connection->ends[side];

            if (end->process == process && !end->is_closed &&
                (other == NULL || peer_of(end)->process->machine == other)) {
                close_end(end, "Connection reset by peer");
                n++;
            }
        }
    }
    return n;
}
