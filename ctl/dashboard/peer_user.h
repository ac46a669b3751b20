/* The user at the other end of a TCP connection within this machine. */
#pragma once

#include <sys/types.h>

#include "common/err.h"

/* Get the owner of the socket to which `fd` is connected.
 *
 * Errors: -ENOENT no process in this network namespace has that socket open for
 * reading and writing; those of getpeername(2) and sock_diag(7) */
MUST_CHECK int peer_user_get(int fd, uid_t *ret_uid);
