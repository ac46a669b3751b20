/* One end of an express connection (docs/design/connections.md).
 *
 * The client presents the *name* of its ticket. If the ticket has a key, that
 * name is the identity of the pre-shared key in a handshake of TLS 1.3, which
 * protects all further bytes. Otherwise the connection begins with the name.
 * The rest consists of frames, whose numbers are little-endian:
 *
 *   4 bytes   the size of the *body*, which is the next three lines
 *   2 bytes   the size of the text
 *   2 bytes   a status code of gRPC
 *             the text, and the message
 *
 * The text of a request is the path of its method, and that of a reply explains
 * its status. If the method is a stream, all further frames belong to it and
 * get no reply.
 *
 * An empty frame with the status 0xffff is a *heartbeat*. The server begins
 * with one, and sends more while it works on a request or receives bytes. A
 * client thus never waits in silence on a connection that works.
 *
 * No function blocks. One thread at a time may use a wire. */
#pragma once

#include <poll.h>
#include <stdint.h>

#include <grpc/grpc.h>

#include "common/err.h"
#include "common/rpc/express/express_budget.h"
#include "common/tls/psk_stream.h"

/* The request of this method is empty, and its reply is a ticket. A new format
 * needs a new method. */
#define EXPRESS_TICKET_METHOD "/gabion.Rpc/Ticket"

#define EXPRESS_MAGIC "GABIONX2"
constexpr unsigned EXPRESS_TEXT_MAX = 500;

/* The period of heartbeats, and the silence after which a client gives up. */
constexpr int EXPRESS_HEARTBEAT_MS = 250;
constexpr int EXPRESS_STALL_MS = 1500;

/* The right to open one connection. */
struct express_ticket {
    struct express_name {
        char magic[sizeof EXPRESS_MAGIC - 1];
        uint8_t id[16];
    } name;
    /* 0: the cluster does not use TLS. Otherwise 1, with the bits of the node's
     * psk_stream_ciphers(), which release 0.6.0 neither sets nor reads. */
    uint8_t has_key;
    uint8_t key[PSK_STREAM_KEY_SIZE];
};

struct express_frame {
    grpc_status_code status;
    const char *text; /* borrowed; NULL counts as "", and a long one is cut */
    grpc_byte_buffer *message; /* owned; NULL counts as empty */
};

struct express_wire;

/* Takes over `fd`, also on failure. Returns NULL when out of memory. */
struct express_wire *express_wire_new(int fd,
                                      const struct express_ticket *ticket,
                                      bool is_server);

/* Close the connection. NULL is allowed. */
void express_wire_free(struct express_wire *wire);

/* Continue to open the connection, which must precede all frames.
 * Errors: -EAGAIN it is not open yet; -ECONNRESET the wire is broken */
MUST_CHECK int express_wire_open(struct express_wire *wire);

/* Begin to send a frame, and take over its message. The previous one must have
 * been sent. Errors: those of express_wire_flush() */
int express_wire_send(struct express_wire *wire,
                      const struct express_frame *frame);

/* Continue to send, if anything is left.
 * Errors: -EAGAIN some is still left; -ECONNRESET the wire is broken */
int express_wire_flush(struct express_wire *wire);

bool express_wire_is_sending(const struct express_wire *wire);

/* Send a heartbeat, for a server that is not sending. If the socket has no room
 * for it, the client has long ceased to read, and the wire is broken. */
void express_wire_send_heartbeat(struct express_wire *wire);

/* Continue to receive a frame other than a heartbeat. Its text is valid until
 * the next call, and its message has one slice.
 * Errors: -EAGAIN it is incomplete; -ECONNRESET the wire is broken */
MUST_CHECK int express_wire_receive(struct express_wire *wire,
                                    struct express_frame *ret_frame);

/* Whether there is input that poll(2) would not report. */
bool express_wire_has_input(const struct express_wire *wire);

/* Whether bytes have been received since the last call, and since the last
 * frame began to be sent. With TLS, only complete and sound records count. */
bool express_wire_take_heard(struct express_wire *wire);

/* When bytes were last sent or received, in clock_mono_ms(). */
int64_t express_wire_progress_ms(const struct express_wire *wire);

/* What to wait for before the next call. */
struct pollfd express_wire_pollfd(const struct express_wire *wire);

/* Break the wire, which ends a poll(2) on it. Any thread may call this. Only
 * the first fault is recorded. */
void express_wire_break(struct express_wire *wire, enum express_fault fault);

/* Why the wire is broken, or EXPRESS_SOUND. */
enum express_fault express_wire_fault(const struct express_wire *wire);

/* For a wire that expects no input: ask the kernel whether it has ended. */
bool express_wire_has_ended(const struct express_wire *wire);
