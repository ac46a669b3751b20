/* A TCP socket that the product uses directly, for an express connection or to
 * examine a path. No function waits. */
#pragma once

#include <sys/uio.h>

#include "tests/sim/cluster/net/pollable.h"
#include "tests/sim/cluster/net/transport.h"

struct tcp {
    struct pollable pollable;
    struct endpoint *end; /* borrowed; NULL: it is not connected */
    int state;            /* TCP_SYN_SENT, TCP_ESTABLISHED or TCP_CLOSE */
    const struct machine *target; /* borrowed; NULL: there is no such one */
    int port;                     /* of the target */

    /* Options. Call tcp_apply_options() after a change. */
    int64_t timeout_ns; /* TCP_USER_TIMEOUT, or NEVER */
    int64_t idle_ns;    /* TCP_KEEPIDLE */
    bool keeps_alive;   /* SO_KEEPALIVE */

    /* Of the last message, if it is an express connection. */
    char method[METHOD_SIZE];
    bool is_stream;

    int64_t round_trip_ns; /* the last that was measured */

    /* Only tcp.c uses the rest. */
    struct timer timer;
    struct packets inbox;    /* owned */
    size_t n_read;           /* bytes of the first of those */
    size_t n_queued;         /* bytes that the peer has not read */
    size_t last_size;        /* of the last packet that reached the peer */
    int64_t acknowledged_ns; /* when its acknowledgement arrives, or NEVER */
    int64_t unanswered_ns;   /* since when the peer is unresponsive, or NEVER */
    int64_t received_ns;     /* when the last packet arrived */
    bool is_ignored;
};

extern const struct pollable_type tcp_type;

struct tcp *tcp_new(const struct process *process);
void tcp_apply_options(struct tcp *tcp);

/* Begin to connect to the `target` and `port`. */
void tcp_connect(struct tcp *tcp);

/* Both return a number of bytes, or a negative errno as send(2) and recv(2). */
ssize_t tcp_send(struct tcp *tcp, const struct iovec *parts, size_t n_parts);
ssize_t tcp_receive(struct tcp *tcp, void *ret_bytes, size_t size, bool peeks);

/* In both directions. What has already arrived can still be read. */
void tcp_shut_down(struct tcp *tcp);

/* The bytes that were sent, and are not yet acknowledged. */
size_t tcp_count_unacknowledged(const struct tcp *tcp);

/* Give the socket up: it discards its input, and is freed when it ends. */
void tcp_ignore(struct tcp *tcp);

/* --------------------------------------------------------- for connection.c */

/* Takes the packet, which has come from the peer of `tcp`. */
void tcp_deliver(struct tcp *tcp, struct packet *packet);

/* The endpoint has closed. This may free the socket. */
void tcp_note_end(struct tcp *tcp);

/* --------------------------------------------------------------- listener.c */

/* For the current process. It lasts until it is stopped, or the process ends.
 */
struct listener *listener_new(int port);
void listener_start(struct listener *listener);
void listener_stop(struct listener *listener);

/* Set TCP_DEFER_ACCEPT. */
void listener_defer(int fd, bool defers);

/* Takes the server's socket of a new connection. */
void listener_add(struct listener *listener, struct tcp *tcp);

/* The server has a new connection of gRPC. */
void listener_announce(struct listener *listener, const struct machine *from);
