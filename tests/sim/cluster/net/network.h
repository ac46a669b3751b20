/* The network between the machines, and its faults. It carries TCP connections:
 * each direction keeps its order, and what cannot pass is sent again. */
#pragma once

#include "tests/sim/cluster/os/process.h"

/* Descriptors from here on are sockets. */
#define SOCKET_FD_MIN 1000000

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

/* For process.c: close its connections and ports. */
void network_end_process(const struct process *process);

/* close(2) of a socket. */
int socket_close(int fd);

/* For net/: how long a packet that is sent now takes, or NEVER. */
int64_t network_transit_ns(const struct machine *from,
                           const struct machine *to,
                           size_t size);

/* The same, with a small reply. */
int64_t network_round_trip_ns(const struct machine *from,
                              const struct machine *to,
                              size_t size);

/* TCP sends a lost packet again after this long. */
#define RETRANSMIT_NS (200 * MILLISECOND)
