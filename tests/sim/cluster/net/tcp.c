/* connection.c carries the bytes, and repeats lost packets. This file adds what
 * a program can observe of its own socket:
 *
 * - A sender has a buffer, which holds each byte until the peer has read it.
 *   Sends can therefore be partial. Room returns without a packet.
 * - A send can arrive in several packets.
 * - An acknowledgement is a packet too. When one is lost, or when the socket is
 *   idle and has keepalive, the socket tries a round trip every RETRANSMIT_NS.
 *   It closes if none succeeds within its TCP_USER_TIMEOUT.
 *
 * There is no congestion control, and a full buffer never times out. */
#include "tests/sim/cluster/net/tcp.h"

#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t IDLE_NS_DEFAULT = 7200 * SECOND;

/* One in so many sends of an express connection arrives in two packets. Its
 * greeting does not, because that is shorter than any segment. */
constexpr unsigned SPLIT_ONE_IN = 16;

static struct rng rng;
static size_t buffer_size; /* 0: not chosen yet */

/* The default maximum of tcp_wmem. */
constexpr size_t TUNED_SIZE = (size_t)4 << 20;

static bool is_tuned;

void network_tune_buffers(void)
{
    is_tuned = true;
}

static size_t capacity(void)
{
    return is_tuned ? TUNED_SIZE : buffer_size;
}

static struct tcp *peer_socket(const struct tcp *tcp)
{
    return endpoint_peer(tcp->end)->tcp;
}

/* --------------------------------------------------------- acknowledgements */

static void set_timer(struct tcp *tcp)
{
    if (tcp->unanswered_ns != NEVER) {
        timer_set(&tcp->timer, now_ns() + RETRANSMIT_NS);
    } else if (tcp->keeps_alive) {
        timer_set(&tcp->timer, tcp->received_ns + tcp->idle_ns);
    }
}

/* The peer acknowledges a packet that has taken `transit_ns`, which may be
 * NEVER. Returns whether the acknowledgement will arrive. */
static bool acknowledge(struct tcp *tcp, int64_t transit_ns)
{
    int64_t back_ns = transit_ns != NEVER
                          ? endpoint_transit_ns(endpoint_peer(tcp->end), 0)
                          : NEVER;

    if (back_ns == NEVER) {
        return false;
    }
    tcp->round_trip_ns = transit_ns + back_ns;
    tcp->acknowledged_ns = now_ns() + back_ns;
    tcp->unanswered_ns = NEVER;
    tcp->received_ns = now_ns();
    return true;
}

static void check_peer(void *context)
{
    struct tcp *tcp = context;
    bool is_unanswered = tcp->unanswered_ns != NEVER;

    if (is_unanswered && now_ns() - tcp->unanswered_ns >= tcp->timeout_ns) {
        endpoint_close(tcp->end, "Connection timed out");
        return;
    }
    if (is_unanswered ||
        (tcp->keeps_alive && now_ns() >= tcp->received_ns + tcp->idle_ns)) {
        tcp->end->n_retransmits += is_unanswered;
        if (!acknowledge(tcp, endpoint_transit_ns(tcp->end, 0))) {
            tcp->unanswered_ns = MIN(tcp->unanswered_ns, now_ns());
        }
    }
    set_timer(tcp);
}

static void note_arrival(struct tcp *sender, const struct packet *packet)
{
    sender->last_size = GRPC_SLICE_LENGTH(packet->message);
    if (!acknowledge(sender, packet->transit_ns)) {
        sender->acknowledged_ns = NEVER;
        if (sender->unanswered_ns == NEVER) {
            sender->unanswered_ns = now_ns();
            set_timer(sender);
        }
    }
}

size_t tcp_count_unacknowledged(const struct tcp *tcp)
{
    size_t n = now_ns() < tcp->acknowledged_ns ? tcp->last_size : 0;
    const struct packet *packet;

    if (tcp->end != nullptr) {
        STAILQ_FOREACH (packet, &tcp->end->sent, link) {
            n += GRPC_SLICE_LENGTH(packet->message);
        }
    }
    return n;
}

void tcp_apply_options(struct tcp *tcp)
{
    if (tcp->state == TCP_ESTABLISHED) {
        tcp->end->timeout_ns = tcp->timeout_ns;
        set_timer(tcp);
    }
}

/* ------------------------------------------------------------------ sending */

/* Like Linux, a socket waits until a good part of its buffer is free. */
static bool has_room(const struct tcp *tcp)
{
    return capacity() - tcp->n_queued >= capacity() / 3;
}

static void send_slice(const struct tcp *tcp, grpc_slice slice)
{
    struct packet *packet = sim_alloc(sizeof *packet);

    packet->has_message = true;
    packet->message = slice;
    connection_send(tcp->end, packet);
}

/* Takes the slice. */
static void send_packets(const struct tcp *tcp, grpc_slice slice)
{
    size_t size = GRPC_SLICE_LENGTH(slice);

    connection_fault_damage(tcp->end, GRPC_SLICE_START_PTR(slice), size);
    if (tcp->end->connection->kind == CONNECTION_EXPRESS && size > 1 &&
        tcp->last_size > 0 && rng_one_in(&rng, SPLIT_ONE_IN)) {
        size_t first = (size_t)rng_scale(&rng, 1, (int64_t)size - 1);

        send_slice(tcp, slice_copy(grpc_slice_sub_no_ref(slice, 0, first)));
        slice = grpc_slice_sub_no_ref(slice, first, size);
    }
    send_slice(tcp, slice);
}

ssize_t tcp_send(struct tcp *tcp, const struct iovec *parts, size_t n_parts)
{
    size_t size = 0;
    grpc_slice slice;

    if (tcp->state == TCP_CLOSE) {
        return tcp->end != nullptr ? -EPIPE : -ECONNREFUSED;
    }
    if (tcp->state == TCP_SYN_SENT || !has_room(tcp)) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < n_parts; i++) {
        size += parts[i].iov_len;
    }
    size = MIN(size, capacity() - tcp->n_queued);
    assert(size > 0);
    slice = grpc_slice_malloc(size);
    for (size_t at = 0; at < size; parts++) {
        size_t n = MIN(parts->iov_len, size - at);

        if (n > 0) {
            memcpy(GRPC_SLICE_START_PTR(slice) + at, parts->iov_base, n);
        }
        at += n;
    }
    tcp->n_queued += size;
    send_packets(tcp, slice);
    return (ssize_t)size;
}

/* ---------------------------------------------------------------- receiving */

/* Drop `size` bytes of the input, and make room in the peer's buffer. */
static void consume(struct tcp *tcp, size_t size)
{
    struct tcp *peer = peer_socket(tcp);
    struct packet *first;

    tcp->n_read += size;
    while ((first = STAILQ_FIRST(&tcp->inbox)) != nullptr &&
           tcp->n_read >= GRPC_SLICE_LENGTH(first->message)) {
        tcp->n_read -= GRPC_SLICE_LENGTH(first->message);
        STAILQ_REMOVE_HEAD(&tcp->inbox, link);
        packet_free(first);
    }
    if (peer != nullptr) {
        bool had_room = has_room(peer);

        assert(size <= peer->n_queued);
        peer->n_queued -= size;
        if (!had_room && has_room(peer)) {
            pollable_notify(&peer->pollable);
        }
    }
}

static void discard_input(struct tcp *tcp)
{
    while (!STAILQ_EMPTY(&tcp->inbox)) {
        consume(tcp, GRPC_SLICE_LENGTH(STAILQ_FIRST(&tcp->inbox)->message) -
                         tcp->n_read);
    }
}

void tcp_deliver(struct tcp *tcp, struct packet *packet)
{
    struct tcp *peer = peer_socket(tcp);

    if (peer != nullptr && peer->state == TCP_ESTABLISHED) {
        note_arrival(peer, packet);
    }
    tcp->received_ns = now_ns();
    STAILQ_INSERT_TAIL(&tcp->inbox, packet, link);
    if (tcp->is_ignored) {
        discard_input(tcp);
    }
    pollable_notify(&tcp->pollable);
}

ssize_t tcp_receive(struct tcp *tcp, void *ret_bytes, size_t size, bool peeks)
{
    size_t skipped = tcp->n_read;
    size_t at = 0;

    if (STAILQ_EMPTY(&tcp->inbox)) {
        return tcp->state == TCP_CLOSE ? 0 : -EAGAIN;
    }
    for (const struct packet *packet = STAILQ_FIRST(&tcp->inbox);
         packet != nullptr && at < size; packet = STAILQ_NEXT(packet, link)) {
        size_t n = MIN(GRPC_SLICE_LENGTH(packet->message) - skipped, size - at);

        memcpy((char *)ret_bytes + at,
               GRPC_SLICE_START_PTR(packet->message) + skipped, n);
        at += n;
        skipped = 0;
    }
    if (!peeks) {
        consume(tcp, at);
    }
    return (ssize_t)at;
}

static short tcp_events(const struct pollable *pollable)
{
    const struct tcp *tcp = (const struct tcp *)pollable;

    if (tcp->state == TCP_CLOSE) {
        return POLLIN | POLLOUT | POLLHUP;
    }
    return (
        short)((STAILQ_EMPTY(&tcp->inbox) ? 0 : POLLIN) |
               (tcp->state == TCP_ESTABLISHED && has_room(tcp) ? POLLOUT : 0));
}

/* --------------------------------------------------------------- life cycle */

static void establish(struct tcp *tcp, struct endpoint *end)
{
    end->tcp = tcp;
    tcp->end = end;
    tcp->state = TCP_ESTABLISHED;
    tcp->received_ns = now_ns();
    tcp->timer.fire = check_peer;
    tcp_apply_options(tcp);
}

static void end_handshake(void *context)
{
    struct tcp *tcp = context;
    const grpc_server *server = server_at(tcp->target, tcp->port);
    struct connection *connection;
    struct tcp *accepted;

    if (server == nullptr) {
        tcp_note_end(tcp);
        return;
    }
    connection = connection_new(tcp->pollable.process, server_process(server));
    accepted = tcp_new(server_process(server));
    accepted->target = tcp->pollable.process->machine;
    establish(tcp, &connection->ends[CLIENT]);
    establish(accepted, &connection->ends[SERVER]);
    listener_add(server_listener(server), accepted);
    pollable_notify(&tcp->pollable);
}

static void send_handshake(void *context)
{
    struct tcp *tcp = context;
    int64_t ns =
        network_round_trip_ns(tcp->pollable.process->machine, tcp->target, 0);

    if (ns == NEVER) {
        tcp->timer.fire = send_handshake;
        timer_set(&tcp->timer, now_ns() + RETRANSMIT_NS);
    } else {
        tcp->round_trip_ns = ns;
        tcp->timer.fire = end_handshake;
        timer_set(&tcp->timer, now_ns() + ns);
    }
}

void tcp_connect(struct tcp *tcp)
{
    assert(tcp->state == TCP_CLOSE && tcp->end == nullptr);
    tcp->state = TCP_SYN_SENT;
    send_handshake(tcp);
}

void tcp_note_end(struct tcp *tcp)
{
    tcp->state = TCP_CLOSE;
    timer_cancel(&tcp->timer);
    pollable_notify(&tcp->pollable);
    if (tcp->is_ignored) {
        pollable_free(&tcp->pollable);
    }
}

void tcp_shut_down(struct tcp *tcp)
{
    if (tcp->end != nullptr) {
        endpoint_close(tcp->end, "Socket shut down");
    }
}

void tcp_ignore(struct tcp *tcp)
{
    tcp->is_ignored = true;
    discard_input(tcp);
    if (tcp->state == TCP_CLOSE) {
        pollable_free(&tcp->pollable);
    }
}

static void close_tcp(struct pollable *pollable)
{
    struct tcp *tcp = (struct tcp *)pollable;

    timer_cancel(&tcp->timer);
    if (tcp->end != nullptr) {
        discard_input(tcp);
        tcp->end->tcp = nullptr;
        endpoint_close(tcp->end, "Descriptor closed");
    }
}

const struct pollable_type tcp_type = { tcp_events, close_tcp };

struct tcp *tcp_new(const struct process *process)
{
    struct tcp *tcp = pollable_new(&tcp_type, sizeof *tcp, process);

    if (buffer_size == 0) {
        rng = rng_named("tcp", 0);
        buffer_size = (size_t)choose_scale("net.socket_kib", 16, 4096) << 10;
    }
    tcp->state = TCP_CLOSE;
    tcp->timeout_ns = NEVER;
    tcp->idle_ns = IDLE_NS_DEFAULT;
    tcp->unanswered_ns = NEVER;
    tcp->timer.context = tcp;
    STAILQ_INIT(&tcp->inbox);
    return tcp;
}
