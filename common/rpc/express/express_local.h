/* Opens express connections without a cipher, between processes of one kernel
 * and network namespace (docs/design/connections.md).
 *
 * The server has an abstract datagram socket, whose name consists of its port
 * and a random *tag*. The id of each ticket begins with that tag. The client
 * sends one end of a socket pair there, with the ticket's name and its proof.
 * The server writes its own proof to that socket. The connection then begins
 * like one whose ticket has no key.
 *
 * No function blocks. For the rpc_* modules only. */
#pragma once

#include "common/crypto/digest.h"
#include "common/rpc/express/express_wire.h"

constexpr unsigned EXPRESS_LOCAL_TAG_SIZE = 8;

struct express_local_request {
    struct express_name name;
    uint8_t proof[DIGEST_SHA256_SIZE];
};

/* --------------------------------------------------------------- the client */

/* For a ticket with a key, from the server at `port`. Returns the client's end.
 * Errors: -ECONNREFUSED the server is elsewhere; those of socket(2), sendmsg(2)
 */
MUST_CHECK int express_local_dial(const struct express_ticket *ticket,
                                  uint16_t port);

/* Errors: -EAGAIN the server has not replied yet; -EACCES it has given no proof
 */
MUST_CHECK int express_local_confirm(int fd,
                                     const struct express_ticket *ticket);

/* --------------------------------------------------------------- the server */

/* Returns the datagram socket. Errors: those of socket(2) and bind(2) */
MUST_CHECK int express_local_listen(const uint8_t tag[EXPRESS_LOCAL_TAG_SIZE],
                                    uint16_t port);

/* Read the next request and leave it queued. A short one is padded with zeros.
 * Returns false if there is none. Otherwise call express_local_take() next. */
bool express_local_peek(int listener,
                        struct express_local_request *ret_request);

/* Remove that request. If it has the proof of `ticket`, which may be NULL,
 * reply, and return the server's end. Errors: -EACCES */
MUST_CHECK int express_local_take(int listener,
                                  const struct express_local_request *request,
                                  const struct express_ticket *ticket);
