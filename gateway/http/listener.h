/* A listening socket, and the thread that accepts its connections.
 *
 * The thread accepts only while the set of connections has room. Other clients
 * wait in the kernel's queue, whereas libmicrohttpd would reset them. */
#pragma once

#include <sys/socket.h>

#include "common/err.h"
#include "common/thread/worker.h"

#include "gateway/http/connection.h"

/* Take over an accepted socket, and have it added to the set of connections,
 * possibly by another thread. */
typedef void listener_accept_cb(void *context,
                                int fd,
                                const struct sockaddr *peer,
                                socklen_t peer_size);

struct listener {
    /* Set by the caller; the rest must be zero. */
    struct connection_set *connections; /* borrowed */
    listener_accept_cb *on_accept;
    void *context; /* borrowed */

    int port; /* set by listener_start() */
    int fd;   /* owned, while `port` is not 0 */
    struct worker acceptor;
};

/* Listen at "host:port". Errors, described in `msg`: -EINVAL an invalid
 * address; -EADDRINUSE and others of bind(2); -EAGAIN */
MUST_CHECK int listener_start(struct listener *listener,
                              const char *address,
                              struct errmsg *msg);

/* Close the socket and wait for the thread. The set of connections must be
 * draining. This may be called at any time, and repeatedly. */
void listener_stop(struct listener *listener);
