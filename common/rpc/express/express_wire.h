/* One end of an express connection (docs/design/connections.md).
 *
 * The client begins with EXPRESS_MAGIC and the id of its ticket. The rest
 * consists of frames, whose numbers are little-endian:
 *
 *   4 bytes   the size of the *body*, which is the next three lines
 *   2 bytes   the size of the text
 *   2 bytes   a status code of gRPC
 *             the text, and the message
 *   16 bytes  the tag of the encrypted body, if the ticket has keys
 *
 * The server begins with an empty frame. The text of a request is the path of
 * its method, and that of a reply explains its status. If the method is a
 * stream, all further frames belong to it and get no reply.
 *
 * No function blocks. One thread at a time may use a wire. */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include <grpc/grpc.h>

#include "common/crypto/frame_seal.h"
#include "common/err.h"

/* A call of this method has no messages. The details of its status are a
 * ticket, in hexadecimal digits. A new format needs a new method. */
#define EXPRESS_TICKET_METHOD "/gabion.Rpc/Express"

#define EXPRESS_MAGIC    "GABIONX1"
#define EXPRESS_TEXT_MAX 500u

/* The right to open one connection. */
struct express_ticket {
    struct express_preamble {
        char magic[sizeof EXPRESS_MAGIC - 1];
        uint8_t id[16];
    } preamble;
    uint8_t has_keys;                     /* 0: the cluster does not use TLS */
    uint8_t keys[2][FRAME_SEAL_KEY_SIZE]; /* to the server; to the client */
};

struct express_frame {
    grpc_status_code status;
    const char *text; /* borrowed; NULL counts as "", and a long one is cut */
    grpc_byte_buffer *message; /* owned; NULL counts as empty */
};

struct express_wire;

/* Takes over `fd`, also on failure. The preamble must have passed. Returns NULL
 * when out of memory. */
struct express_wire *express_wire_new(int fd,
                                      const struct express_ticket *ticket,
                                      bool is_server);

/* Close the connection. NULL is allowed. */
void express_wire_free(struct express_wire *wire);

/* Whether the process can spare a descriptor for another wire. */
bool express_wire_is_affordable(void);

/* Begin to send a frame, and take over its message. The previous one must have
 * been sent. Errors: those of express_wire_flush() */
int express_wire_send(struct express_wire *wire,
                      const struct express_frame *frame);

/* Continue to send, if anything is left.
 * Errors: -EAGAIN some is still left; -ECONNRESET the wire is broken */
int express_wire_flush(struct express_wire *wire);

/* Continue to receive a frame. Its text is valid until the next call, and its
 * message has one slice.
 * Errors: -EAGAIN it is incomplete; -ECONNRESET the wire is broken */
MUST_CHECK int express_wire_receive(struct express_wire *wire,
                                    struct express_frame *ret_frame);

/* Whether there is input that poll(2) would not report. */
bool express_wire_has_input(const struct express_wire *wire);

/* What to wait for before the next call. */
struct pollfd express_wire_pollfd(const struct express_wire *wire);

/* Break the wire, which ends a poll(2) on it. Any thread may call this. */
void express_wire_break(struct express_wire *wire);

bool express_wire_is_broken(const struct express_wire *wire);

/* For a wire that expects no input: ask the kernel whether it has ended. */
bool express_wire_has_ended(const struct express_wire *wire);
