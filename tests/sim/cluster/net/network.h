/* The network between the machines, and its faults. It carries TCP connections:
 * each direction keeps its order, and what cannot pass is sent again. */
#pragma once

#include <poll.h>
#include <sys/stat.h>

#include "tests/sim/cluster/os/process.h"

/* Descriptors from here on are sockets, epoll sets and eventfds. */
constexpr int SOCKET_FD_MIN = 1000000;

/* A fault of the packets in one direction. A machine always reaches itself. */
struct link_fault {
    const struct machine *from; /* borrowed; NULL: any */
    const struct machine *to;   /* borrowed; NULL: any */
    unsigned loss_percent;      /* 100: the link is cut */
    bool spares_small;          /* only large packets are lost: a wrong MTU */
    int64_t delay_ns;           /* each packet takes up to this much longer */
    int64_t distance_ns;        /* and always this much */
    LIST_ENTRY(link_fault) link;
};

/* The fault is borrowed until it is removed. Faults add up. */
void network_add_fault(struct link_fault *fault);
void network_remove_fault(struct link_fault *fault);

/* Give all sockets the buffers to which Linux grows them on a long path. */
void network_tune_buffers(void);

/* For a branch: remove the faults of all links and connections. */
void network_end_all_faults(void);

/* Reset the connections of a process with a machine, or with all if that is
 * NULL. Messages on their way to it are lost. Returns the number of
 * connections. */
unsigned network_reset(const struct process *process,
                       const struct machine *other);

/* Call `observe` for each request from now on, also for those in streams. */
typedef void request_observer(const struct machine *from,
                              const char *method,
                              const uint8_t *message,
                              size_t size);
void network_observe(request_observer *observe);

/* Whether the nodes of this run offer express connections, and whether those
 * are encrypted as in a cluster with TLS. */
bool network_has_express(void);
bool network_encrypts_express(void);

/* ---------------------------------------------- faults of single connections
 */

constexpr unsigned CONNECTION_TEXT_SIZE = 80;

/* It lasts until the run ends. */
struct connection;

enum connection_kind {
    CONNECTION_BARE = 0, /* of a socket that has sent no message */
    CONNECTION_GRPC = 1 << 0,
    CONNECTION_EXPRESS = 1 << 1,
};

enum connection_fault_kind {
    /* Its packets are lost, as when a firewall has dropped its state. TCP's
     * timeouts detect that. */
    CONNECTION_CUT,

    /* Its packets are acknowledged but not delivered, as by a proxy that hangs.
     * TCP detects nothing. */
    CONNECTION_STALL,

    /* One bit of an express connection is flipped, in the header of a record,
     * which has its size, or after that. */
    CONNECTION_FLIP_HEADER,
    CONNECTION_FLIP_BODY,
};

/* A random connection between the process and another machine that is in use,
 * has no fault, and is of one of the `kinds`. Returns NULL if there is none, or
 * if `process` is NULL. */
struct connection *connection_pick(const struct process *process,
                                   unsigned kinds,
                                   struct rng *rng);

/* Wait for the next packet in one or both directions, and begin the fault with
 * it. Returns false, and leaves no fault, if none is sent until `until_ns`. */
bool connection_add_fault(struct connection *connection,
                          enum connection_fault_kind kind,
                          int64_t until_ns,
                          struct rng *rng);

/* A fault that is not removed outlasts the connection. */
void connection_remove_fault(struct connection *connection);

/* Name a connection that has a fault, with its client first. */
void connection_describe(const struct connection *connection,
                         char ret_text[CONNECTION_TEXT_SIZE]);

/* Returns whether its client has closed it by then. */
bool connection_await_close(struct connection *connection, int64_t until_ns);

/* -------------------------------------------------- for os/, disk/ and image/
 */

/* Close its connections and ports. */
void network_end_process(const struct process *process);

/* close(2), fstat(2) and poll(2) of descriptors from SOCKET_FD_MIN on. */
int socket_close(int fd);
int socket_fstat(int fd, struct stat64 *ret_status);
int sockets_poll(struct pollfd *fds, nfds_t n, int ms);

/* A frame is about to be sent on an express connection. `message` may be NULL.
 */
struct grpc_byte_buffer;
void network_note_express(int fd,
                          int status,
                          const char *text,
                          const struct grpc_byte_buffer *message);

/* ------------------------------------------------------------- only for net/
 */

void connections_end_all_faults(void);

/* How long a packet that is sent now takes, or NEVER. */
int64_t network_transit_ns(const struct machine *from,
                           const struct machine *to,
                           size_t size);

/* The same, with a small reply. */
int64_t network_round_trip_ns(const struct machine *from,
                              const struct machine *to,
                              size_t size);

/* TCP sends a lost packet again after this long. */
constexpr int64_t RETRANSMIT_NS = 200 * MILLISECOND;
