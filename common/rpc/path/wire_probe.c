/*   CONNECTING ──▶ OPENING ──▶ LARGE ──▶ SAMPLING ──▶ DONE
 *       ▲                        │
 *       └── the first stall ─────┘
 *
 * The bytes are the beginning of a TLS record, or of an HTTP/2 frame of unknown
 * type, that is never completed. A server waits for the rest, and logs nothing.
 *
 * With several packets in flight, TCP repeats one as soon as a busy receiver
 * delays its acknowledgement. With a single one it allows for that delay, so a
 * repetition shows a loss. */
#include "common/rpc/path/wire_probe.h"

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"

constexpr unsigned SAMPLE_SIZE = 32;

/* Each address is tried this often. The time limit doubles each time. */
constexpr unsigned CONNECT_ROUNDS = 3;
constexpr int CONNECT_MS = 250;

/* A packet that is acknowledged sooner has not cost a timeout. */
constexpr int LOSS_MS = 150;

/* A packet that only waits in a queue is repeated too. Its acknowledgement then
 * has the timestamp of the first copy, which raises the smoothed round trip by
 * an eighth of the delay. */
constexpr unsigned QUEUED_RISE_US = LOSS_MS * 1000u / 8;

/* A packet has stalled after this long, plus a few round trips. TCP has then
 * sent a large one at least three times, and a small one four times. */
constexpr int LARGE_STALL_MS = 700;
constexpr int SMALL_STALL_MS = 2000;
constexpr int STALL_RTTS = 4;

/* A distant path gets only as many samples as take this long. */
constexpr unsigned SAMPLING_US = 3000000;

/* The kernel does not signal acknowledgements, so they are polled. */
constexpr int POLL_MS_MIN = 2;
constexpr int POLL_MS_MAX = 25;

/* Both announce 16384 bytes. */
static const char tls_opening[] = "\x16\x03\x01\x40\x00";
static const char plain_opening[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                    "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
                                    "\x00\x40\x00\xfa\x00\x00\x00\x00\x00";
static const char filler[WIRE_LARGE_SIZE];

static_assert(WIRE_LARGE_SIZE + WIRE_SAMPLES_MAX * SAMPLE_SIZE < 16384,
              "the record must stay incomplete");

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* ---------------------------------------------------------------- addresses */

static unsigned count_addresses(const char *target)
{
    unsigned n = 1;

    for (const char *c = target; *c != '\0'; c++) {
        n += *c == ',';
    }
    return n;
}

/* Parse an entry of "ipv4:A:PORT" or "ipv6:[A]:PORT,[B]:PORT". Returns the size
 * of the address, or 0 for any other target. */
static socklen_t parse(const char *target,
                       unsigned index,
                       union address *ret_address)
{
    char host[INET6_ADDRSTRLEN];
    char digits[6];
    const char *entry;
    uint16_t port;

    if (strncmp(target, "ipv", 3) != 0) {
        return 0;
    }
    for (entry = target + strlen("ipv4:"); index > 0; index--) {
        entry += strcspn(entry, ",") + 1;
    }
    if (sscanf(entry, "[::ffff:%45[0-9.]]:%5[0-9]", host, digits) != 2 &&
        sscanf(entry, "[%45[^]]]:%5[0-9]", host, digits) != 2 &&
        sscanf(entry, "%45[0-9.]:%5[0-9]", host, digits) != 2) {
        return 0;
    }
    port = htons((uint16_t)strtoul(digits, nullptr, 10));
    ret_address->v4 =
        (struct sockaddr_in){ .sin_family = AF_INET, .sin_port = port };
    if (inet_pton(AF_INET, host, &ret_address->v4.sin_addr) == 1) {
        return sizeof ret_address->v4;
    }
    ret_address->v6 =
        (struct sockaddr_in6){ .sin6_family = AF_INET6, .sin6_port = port };
    return inet_pton(AF_INET6, host, &ret_address->v6.sin6_addr) == 1
               ? sizeof ret_address->v6
               : 0;
}

/* -------------------------------------------------------------- transitions */

void wire_probe_close(struct wire_probe *probe)
{
    if (probe->fd >= 0) {
        (void)close(probe->fd);
        probe->fd = -1;
    }
    probe->state = WIRE_DONE;
}

static void conclude(struct wire_probe *probe, enum path_fault fault)
{
    wire_probe_close(probe);
    probe->fault = fault;
}

/* A failure to connect shows in the state of the socket. Closing resets the
 * connection, so that it leaves nothing in either kernel. */
static void reconnect(struct wire_probe *probe, int64_t now_ms)
{
    static const struct linger reset = { .l_onoff = 1 };
    static const int on = 1;
    union address address;
    socklen_t size =
        parse(probe->target, probe->n_attempts % count_addresses(probe->target),
              &address);

    wire_probe_close(probe);
    if (size > 0) {
        probe->fd = socket(address.any.sa_family,
                           SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    }
    if (probe->fd >= 0) {
        (void)setsockopt(probe->fd, SOL_SOCKET, SO_LINGER, &reset,
                         sizeof reset);
        (void)setsockopt(probe->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        (void)connect(probe->fd, &address.any, size);
        probe->state = WIRE_CONNECTING;
        probe->begin_ms = now_ms;
    }
}

/* Enter `state`, and send its bytes. */
static void send_next(struct wire_probe *probe,
                      enum wire_state state,
                      const struct tcp_info *info)
{
    const char *bytes = filler;
    size_t size = state == WIRE_LARGE ? WIRE_LARGE_SIZE : SAMPLE_SIZE;

    if (state == WIRE_OPENING) {
        probe->handshake_us = info->tcpi_rtt;
        bytes = probe->is_tls ? tls_opening : plain_opening;
        size = (probe->is_tls ? sizeof tls_opening : sizeof plain_opening) - 1;
    }
    probe->state = state;
    probe->n_retransmits = info->tcpi_total_retrans;
    probe->rtt_us = info->tcpi_rtt;
    probe->was_held = false;
    if (send(probe->fd, bytes, size, MSG_NOSIGNAL) != (ssize_t)size) {
        conclude(probe, PATH_SOUND);
    }
    probe->begin_ms = clock_mono_ms();
}

/* The packets that suffice if none is lost. A lossy path must pass them all. */
static unsigned count_samples(const struct wire_probe *probe,
                              const struct tcp_info *info)
{
    return probe->samples_min == WIRE_SAMPLES_MAX
               ? WIRE_SAMPLES_MAX
               : MIN(probe->samples_min, SAMPLING_US / MAX(info->tcpi_rtt, 1));
}

static void on_acknowledged(struct wire_probe *probe,
                            const struct tcp_info *info,
                            bool was_lost)
{
    if (probe->state != WIRE_LARGE) {
        probe->n_samples++;
        probe->n_losses += was_lost;
    }
    if (probe->state == WIRE_OPENING) {
        send_next(probe, WIRE_LARGE, info);
    } else if (probe->n_losses > probe->losses_max) {
        conclude(probe, PATH_LOSS);
    } else if (probe->n_samples >= (probe->n_losses > 0
                                        ? WIRE_SAMPLES_MAX
                                        : count_samples(probe, info))) {
        conclude(probe, PATH_SOUND);
    } else {
        send_next(probe, WIRE_SAMPLING, info);
    }
}

/* The link may have failed just before the large packet. A second connection
 * shows whether small ones still pass. */
static void on_stalled(struct wire_probe *probe, int64_t now_ms)
{
    if (probe->state != WIRE_LARGE) {
        conclude(probe, probe->n_losses > 1 ? PATH_LOSS : PATH_CUT);
    } else if (probe->has_lost_large) {
        conclude(probe, PATH_LARGE_OUT);
    } else {
        probe->has_lost_large = true;
        probe->n_attempts = 0;
        reconnect(probe, now_ms);
    }
}

/* ------------------------------------------------------------------- checks
 *
 * Each returns false if it has to wait. `now_ms` is read before `info`, so that
 * a pause of this thread is not taken for a timeout. */

static bool check_connection(struct wire_probe *probe,
                             const struct tcp_info *info,
                             int64_t now_ms)
{
    unsigned n = count_addresses(probe->target);

    if (info->tcpi_state == TCP_SYN_SENT &&
        now_ms - probe->begin_ms < CONNECT_MS << probe->n_attempts / n) {
        return false;
    }
    if (info->tcpi_state != TCP_SYN_SENT && info->tcpi_state != TCP_CLOSE) {
        send_next(probe, WIRE_OPENING, info);
    } else if (++probe->n_attempts < CONNECT_ROUNDS * n) {
        reconnect(probe, now_ms);
    } else {
        conclude(probe, PATH_CUT);
    }
    return true;
}

/* A packet that a local firewall drops counts as unsent, not as repeated. */
static bool check_packet(struct wire_probe *probe,
                         const struct tcp_info *info,
                         int64_t now_ms)
{
    int64_t waited_ms = now_ms - probe->begin_ms;
    int64_t stall_ms =
        (probe->state == WIRE_LARGE ? LARGE_STALL_MS : SMALL_STALL_MS) +
        (int64_t)info->tcpi_rtt * STALL_RTTS / 1000;
    int unacknowledged;
    int unsent;
    bool was_lost;

    if (info->tcpi_state != TCP_ESTABLISHED ||
        ioctl(probe->fd, SIOCOUTQ, &unacknowledged) != 0 ||
        ioctl(probe->fd, SIOCOUTQNSD, &unsent) != 0) {
        conclude(probe, PATH_SOUND);
        return true;
    }
    probe->was_held |= unsent > 0 && waited_ms >= LOSS_MS / 2;
    was_lost =
        waited_ms >= LOSS_MS &&
        (probe->was_held || info->tcpi_total_retrans != probe->n_retransmits);
    if (unacknowledged == 0) {
        on_acknowledged(probe, info,
                        was_lost &&
                            info->tcpi_rtt < probe->rtt_us + QUEUED_RISE_US);
    } else if (was_lost && waited_ms >= stall_ms) {
        on_stalled(probe, now_ms);
    } else {
        return false;
    }
    return true;
}

void wire_probe_start(struct wire_probe *probe, int64_t now_ms)
{
    probe->fd = -1;
    reconnect(probe, now_ms);
}

int64_t wire_probe_step(struct wire_probe *probe)
{
    int64_t now_ms = clock_mono_ms();
    bool has_advanced = true;

    while (has_advanced && probe->state != WIRE_DONE) {
        struct tcp_info info;
        socklen_t size = sizeof info;

        now_ms = clock_mono_ms();
        if (getsockopt(probe->fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) {
            conclude(probe, PATH_SOUND);
        } else if (probe->state == WIRE_CONNECTING) {
            has_advanced = check_connection(probe, &info, now_ms);
        } else {
            has_advanced = check_packet(probe, &info, now_ms);
        }
    }
    return now_ms + MIN(POLL_MS_MIN + now_ms - probe->begin_ms, POLL_MS_MAX);
}
