/* The part of gRPC's C API that common/rpc/ uses, on the simulated network.
 * Deadlines, probes, reconnection and relays are thus the product's own.
 *
 * A call is an *exchange* with a `grpc_call` on either side. What one batch
 * sends travels as one packet, and a batch completes once the packets that have
 * arrived satisfy all its ops. There is no TLS, and no flow control. */
#pragma once

#include <grpc/grpc.h>

#include "tests/sim/cluster/net/network.h"

/* gRPC 1.51 declares these without prototypes. */
/* NOLINTBEGIN(readability-redundant-declaration) */
grpc_channel_credentials *grpc_insecure_credentials_create(void);
grpc_server_credentials *grpc_insecure_server_credentials_create(void);
/* NOLINTEND(readability-redundant-declaration) */

constexpr unsigned METHOD_SIZE = 64;

enum side {
    CLIENT,
    SERVER
};

/* A packet without an exchange has bytes of a socket as its message. If it has
 * no message either, it closes the connection. */
struct packet {
    struct exchange *exchange; /* counted; may be NULL */
    bool has_metadata;
    bool has_message;
    bool is_last;       /* no message follows */
    bool has_status;    /* from a client, it cancels the call */
    grpc_metadata item; /* owned: the only one; its key may be empty */
    grpc_slice message; /* owned */
    grpc_status_code status;
    grpc_slice details; /* owned */
    int64_t sent_ns;
    int64_t transit_ns;
    int64_t arrives_ns; /* NEVER: it has to be sent again */
    STAILQ_ENTRY(packet) link;
};

STAILQ_HEAD(packets, packet);
TAILQ_HEAD(calls, grpc_call);

struct grpc_call {
    struct exchange *exchange; /* borrowed: contains the call */
    enum side side;
    const struct process *process; /* borrowed */
    grpc_completion_queue *cq;     /* borrowed */
    struct batch *batches;         /* owned: those not yet completed */
    struct packets inbox;          /* owned: messages not yet read */
    bool has_metadata;
    grpc_metadata item; /* owned: as received */
    bool has_all_messages;
    bool is_over;
    grpc_status_code status;
    grpc_slice details; /* owned */
    struct calls *list; /* borrowed: of a channel or an endpoint, or NULL */
    TAILQ_ENTRY(grpc_call) in_list;
    STAILQ_ENTRY(grpc_call) in_backlog;
};

struct exchange {
    unsigned n_references;
    uint64_t number;
    char method[METHOD_SIZE];
    int64_t deadline_ns;
    bool waits_for_ready;
    bool is_stream;
    grpc_channel *channel;         /* borrowed */
    struct connection *connection; /* borrowed; NULL: it has none yet */
    struct packets unsent;         /* owned: until then */
    struct grpc_call calls[2];     /* by side */
};

struct endpoint {
    struct connection *connection; /* borrowed: contains the endpoint */
    enum side side;
    const struct process *process; /* borrowed */
    bool is_closed;
    int64_t timeout_ns; /* TCP_USER_TIMEOUT, or NEVER */
    unsigned n_retransmits;
    struct tcp *tcp;     /* borrowed: its socket, if the product has one */
    struct calls calls;  /* borrowed: those that are not over */
    struct packets sent; /* owned: on their way */
    struct timer timer;  /* for the first of those */
};

enum fault_state {
    FAULT_NONE,
    FAULT_ARMED,
    FAULT_ACTIVE
};

struct connection_fault {
    enum fault_state state;
    enum connection_fault_kind kind;
    unsigned senders; /* a bit for each side whose packets it concerns */
    struct rng rng;
};

/* Connections, channels and servers last until the run ends. */
struct connection {
    struct endpoint ends[2]; /* by side */
    unsigned number;
    enum connection_kind kind;
    grpc_server *server; /* borrowed; NULL unless it is one of gRPC */
    bool is_draining;    /* it closes after its last call */
    int64_t used_ns;     /* when its last packet was sent */
    struct connection_fault fault;
    struct wait_queue changed; /* an endpoint has closed, or a fault begun */
    LIST_ENTRY(connection) link;
};

/* ----------------------------------------------------------------- queue.c */

/* Announce an event, and then deliver it. */
void queue_expect(grpc_completion_queue *cq);
void queue_post(grpc_completion_queue *cq, void *tag, bool is_ok);

/* Between the true time and that of gRPC in a process. */
int64_t deadline_to_ns(gpr_timespec deadline);
gpr_timespec deadline_from_ns(const struct process *process, int64_t ns);

/* ----------------------------------------------------------------- slice.c */

grpc_slice slice_copy(grpc_slice slice);
grpc_slice slice_join(const grpc_byte_buffer *bytes);

/* Takes the slice, and cuts it at random as TCP might. */
grpc_byte_buffer *slice_scatter(grpc_slice slice);

/* ------------------------------------------------------------------ call.c */

void packet_free(struct packet *packet);
void exchange_unref(struct exchange *exchange);

/* Enter the call in a list, or in none. */
void call_move(grpc_call *call, struct calls *list);

void call_connect(grpc_call *call, struct connection *connection);

/* Takes the packet. */
void call_receive(grpc_call *call, struct packet *packet);

/* End one side without telling the other. */
void call_fail(grpc_call *call, const char *reason);

/* End it, and tell the other side. */
void call_abort(grpc_call *call, grpc_status_code status);

void call_read_metadata(grpc_call *call, grpc_metadata_array *ret_array);
grpc_byte_buffer *call_read_message(grpc_call *call);

/* ------------------------------------------------------------ connection.c */

/* A bare connection without timeouts. */
struct connection *connection_new(const struct process *client,
                                  const struct process *server);

/* The list of those with an open endpoint. */
struct connection *connections_first(void);

struct endpoint *endpoint_peer(const struct endpoint *end);

/* As network_transit_ns(), with the fault of the connection. */
int64_t endpoint_transit_ns(const struct endpoint *from, size_t size);

/* Does nothing if it is closed already. */
void endpoint_close(struct endpoint *end, const char *reason);

/* Deliver the packets that a stall has held back. */
void connection_resume(struct connection *connection);

/* Takes the packet. */
void connection_send(struct endpoint *from, struct packet *packet);
void connection_note_end_of_call(struct endpoint *end);
void connections_close(const grpc_server *server);
bool connections_have_calls(const grpc_server *server);

/* ------------------------------------------------------ connection_fault.c */

/* Before each packet: an armed cut or stall begins. */
void connection_fault_note_packet(const struct endpoint *from);

/* Whether a cut or stall of this `kind` keeps packets from their receiver. */
bool connection_fault_blocks(const struct endpoint *from,
                             enum connection_fault_kind kind);

/* Before each send of a socket: flip a bit, if such a fault is armed. */
void connection_fault_damage(const struct endpoint *from,
                             uint8_t *bytes,
                             size_t size);

/* --------------------------------------------------------------- channel.c */

/* Connect the call, fail it, or keep it until the channel can do either. */
void channel_route(grpc_channel *channel, grpc_call *call);

/* ---------------------------------------------------------------- server.c */

/* NULL if nothing listens on the port. */
grpc_server *server_at(const struct machine *machine, int port);
const struct process *server_process(const grpc_server *server);
struct listener *server_listener(const grpc_server *server);
int server_port(const grpc_server *server);
struct connection *server_connect(grpc_server *server,
                                  const struct process *client);
bool server_is_responsive(const grpc_server *server);
void server_accept(grpc_server *server, grpc_call *call);
void server_check_shutdown(grpc_server *server);

/* ---------------------------------------------- message.c and message_text.c
 */

/* What one side of a call sends at a time. All pointers are borrowed. */
struct message {
    const struct endpoint *from;
    uint64_t number; /* of the exchange, or of the express connection */
    const char *method;
    bool has_bytes;
    grpc_slice bytes;
    int status;
    grpc_slice details;
};

/* Add it to the trace and the hash, and show a request to the observer. */
void message_note(const struct message *message);

/* The errno with which a reply begins, or 0. */
int message_error(const struct message *sent);

void message_trace(const struct message *sent);
