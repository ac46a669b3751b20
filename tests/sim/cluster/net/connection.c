/* TCP connections. Each endpoint closes by itself, and the other learns of that
 * from a packet, which may be delayed like any other. */
#include <assert.h>

#include "tests/sim/cluster/net/tcp.h"
#include "tests/sim/cluster/run/report.h"

static LIST_HEAD(, connection) connections; /* with an open endpoint */

struct connection *connections_first(void)
{
    return LIST_FIRST(&connections);
}

struct endpoint *endpoint_peer(const struct endpoint *end)
{
    return &end->connection->ends[!end->side];
}

int64_t endpoint_transit_ns(const struct endpoint *from, size_t size)
{
    return connection_fault_blocks(from, CONNECTION_CUT)
               ? NEVER
               : network_transit_ns(from->process->machine,
                                    endpoint_peer(from)->process->machine,
                                    size);
}

static void transmit(const struct endpoint *from, struct packet *packet)
{
    int64_t ns = endpoint_transit_ns(from, GRPC_SLICE_LENGTH(packet->message));

    packet->transit_ns = ns;
    packet->arrives_ns = ns != NEVER ? now_ns() + ns : NEVER;
}

static void set_timer(struct endpoint *from)
{
    const struct packet *first = STAILQ_FIRST(&from->sent);

    if (first == nullptr) {
        timer_cancel(&from->timer);
    } else {
        timer_set(&from->timer, first->arrives_ns != NEVER
                                    ? first->arrives_ns
                                    : now_ns() + RETRANSMIT_NS);
    }
}

void connection_resume(struct connection *connection)
{
    for (enum side side = CLIENT; side <= SERVER; side++) {
        set_timer(&connection->ends[side]);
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
    connection_fault_note_packet(from);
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
    while (packet != nullptr) {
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
void endpoint_close(struct endpoint *end, const char *reason)
{
    struct endpoint *peer = endpoint_peer(end);

    if (end->is_closed) {
        return;
    }
    trace(TRACE_MESSAGES, "%s closes connection %u %s %s: %s",
          end->process->name, end->connection->number,
          end->side == CLIENT ? "to" : "from", peer->process->name, reason);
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
    if (end->tcp != nullptr) {
        tcp_note_end(end->tcp);
    }
    thread_wake_all(&end->connection->changed);
}

static void retransmit(struct endpoint *from)
{
    struct packet *packet;

    from->n_retransmits++;
    STAILQ_FOREACH (packet, &from->sent, link) {
        if (packet->arrives_ns == NEVER) {
            transmit(from, packet);
        }
    }
}

static void on_timer(void *context)
{
    struct endpoint *from = context;
    struct endpoint *to = endpoint_peer(from);
    struct packet *packet = STAILQ_FIRST(&from->sent);

    if (!to->process->machine->is_on && !from->is_closed) {
        packet->arrives_ns = NEVER;
    }
    if (packet->arrives_ns == NEVER) {
        if (now_ns() - packet->sent_ns >= from->timeout_ns) {
            endpoint_close(from, "Connection timed out");
        }
        retransmit(from);
        set_timer(from);
        return;
    }
    if (connection_fault_blocks(from, CONNECTION_STALL)) {
        return; /* until connection_resume() */
    }
    STAILQ_REMOVE_HEAD(&from->sent, link);
    set_timer(from);
    if ((packet->exchange == nullptr && !packet->has_message) ||
        to->is_closed) {
        packet_free(packet);
        endpoint_close(to, "Socket closed");
    } else if (packet->exchange == nullptr) {
        tcp_deliver(to->tcp, packet);
    } else {
        call_receive(&packet->exchange->calls[to->side], packet);
    }
}

struct connection *connection_new(const struct process *client,
                                  const struct process *server)
{
    static unsigned n_connections;
    struct connection *connection = sim_alloc(sizeof *connection);

    connection->number = ++n_connections;
    for (enum side side = CLIENT; side <= SERVER; side++) {
        struct endpoint *end = &connection->ends[side];

        end->connection = connection;
        end->side = side;
        end->process = side == CLIENT ? client : server;
        end->timeout_ns = NEVER;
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
        endpoint_close(end, "Channel destroyed");
    }
}

/* A connection that leaves the list keeps its pointer to the next one, so these
 * loops may close any. */

void connections_close(const grpc_server *server)
{
    struct connection *connection;

    LIST_FOREACH (connection, &connections, link) {
        if (connection->server == server) {
            endpoint_close(&connection->ends[SERVER], "Server shutdown");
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
                endpoint_close(&connection->ends[side], "Process ended");
            }
        }
    }
    pollables_end_process(process);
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
                (other == nullptr ||
                 endpoint_peer(end)->process->machine == other)) {
                endpoint_close(end, "Connection reset by peer");
                n++;
            }
        }
    }
    return n;
}
