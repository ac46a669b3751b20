/* Requests from `gabion disk` and `gabion keys` to a running `gabion server`.
 * They use a Unix socket in the server's directory (cli/local_server.h), which
 * only its user can enter. A connection carries one request and one reply. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "common/err.h"

enum host_change {
    HOST_ADD = 1,
    HOST_REPLACE,
    HOST_DETACH,
    HOST_CONFIRM_KEY /* the owner has saved the recovery key */
};

constexpr unsigned HOST_CHANGE_MASK = 0xff;

/* Give up a disk that may have the only copies. */
constexpr unsigned HOST_FORCED = 0x100;

constexpr unsigned HOST_FOR_SPACE = 0x200; /* a second disk becomes no mirror */

/* In the directory of a new disk: what the command has copied of the working
 * disk that it replaces (host_copy.h). The server completes that. */
#define HOST_INCOMING "incoming"

/* In the server's directory: a warning about its keys, for `gabion status`. */
#define HOST_REMINDER "reminder"

/* The paths are canonical, or empty. */
struct host_request {
    uint32_t change; /* enum host_change, and flags */
    /* The old disk. If neither names a node, it is the only missing one. */
    uint32_t node;
    char old_path[PATH_MAX];
    char new_path[PATH_MAX]; /* HOST_REPLACE: by default that of the old disk */
};

/* Send a request to the server of `dir`, and wait for its result. `msg`
 * describes a success too.
 * Errors: -EHOSTUNREACH the server has not replied; those of the change */
MUST_CHECK int host_control_call(const char *dir,
                                 const struct host_request *request,
                                 struct errmsg *msg);

/* Returns a listening socket, or the error of a system call. */
MUST_CHECK int host_control_listen(const char *dir);

/* Returns the connection of a pending request. Errors: -EAGAIN there is none */
MUST_CHECK int host_control_accept(int listener,
                                   struct host_request *ret_request);

/* Send the result, and close the connection. */
void host_control_reply(int connection, int rc, const struct errmsg *msg);
