/* A test of the network between two kernels, on a TCP connection of its own.
 *
 * It sends one packet at a time, and observes whether TCP has to repeat it. The
 * server's process takes no part, so neither its load nor its release matters.
 * No call blocks. Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/rpc/path/path_fault.h"
#include "common/rpc/rpc_lookup.h"

/* Bytes that fill a packet at an MTU of 9216. */
constexpr unsigned WIRE_LARGE_SIZE = 9200;

/* After a loss, a probe sends up to this many small packets. */
constexpr unsigned WIRE_SAMPLES_MAX = 200;

enum wire_state {
    WIRE_CONNECTING,
    WIRE_OPENING, /* each of these three waits for an acknowledgement */
    WIRE_LARGE,
    WIRE_SAMPLING,
    WIRE_DONE
};

/* The caller zeroes it and sets the fields up to `losses_max`. */
struct wire_probe {
    char target[RPC_LOOKUP_TARGET_SIZE]; /* numeric, as for gRPC */
    bool is_tls;                         /* the server expects TLS */
    unsigned samples_min; /* small packets that suffice if none is lost */
    unsigned losses_max;  /* more than these make the path lossy */

    /* Results. A test that cannot be made or finished finds no fault. */
    enum wire_state state;
    enum path_fault fault; /* in WIRE_DONE; never PATH_LARGE_IN */
    unsigned n_samples;
    unsigned n_losses;
    uint32_t handshake_us; /* its round trip; 0: unknown */

    /* Private. */
    int fd;                 /* owned; -1: none */
    unsigned n_attempts;    /* to connect, that have failed */
    int64_t begin_ms;       /* of the attempt, or of the packet */
    uint32_t n_retransmits; /* of the connection, before the packet */
    uint32_t rtt_us;        /* the smoothed round trip, before the packet */
    bool was_held;          /* this machine has refused to send the packet */
    bool has_lost_large;    /* on an earlier connection */
};

/* Times are in clock_mono_ms(). */
void wire_probe_start(struct wire_probe *probe, int64_t now_ms);

/* Continue. Returns when to call again, unless the state is then WIRE_DONE. */
int64_t wire_probe_step(struct wire_probe *probe);

/* End a probe that has been started, in any state. */
void wire_probe_close(struct wire_probe *probe);
