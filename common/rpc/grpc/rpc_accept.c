#include "common/rpc/grpc/rpc_accept.h"

#include <errno.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

static rpc_accept_function *_Atomic replacement;
static _Atomic uint64_t n_accepted;

rpc_accept_function rpc_accept_for_libraries __asm__("accept4");

int rpc_accept_for_libraries(int listener,
                             struct sockaddr *ret_address,
                             socklen_t *address_size,
                             int flags)
{
    rpc_accept_function *function = replacement;
    int fd = (function != nullptr ? function : rpc_accept_raw)(
        listener, ret_address, address_size, flags);

    if (fd < 0) {
        errno = -fd;
        return -1;
    }
    n_accepted++;
    return fd;
}

int rpc_accept_raw(int listener,
                   struct sockaddr *ret_address,
                   socklen_t *address_size,
                   int flags)
{
    long fd = syscall(SYS_accept4, listener, ret_address, address_size, flags);

    return fd >= 0 ? (int)fd : -errno;
}

void rpc_accept_replace(rpc_accept_function *function)
{
    replacement = function;
}

uint64_t rpc_accept_count(void)
{
    return n_accepted;
}
