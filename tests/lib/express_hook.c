#include "tests/lib/express_hook.h"

#include <pthread.h>
#include <string.h>

#include "common/rpc/express/express_accept.h"
#include "common/rpc/grpc/rpc_accept.h"

atomic_bool express_hook_is_on;
atomic_uint express_hook_n_accepted;
atomic_int express_hook_last_fd;

static int hooked_accept(int listener,
                         struct sockaddr *ret_address,
                         socklen_t *size,
                         int flags)
{
    for (;;) {
        int fd = rpc_accept_raw(listener, ret_address, size, flags);

        if (fd < 0 || !express_hook_is_on || !express_accept(listener, fd)) {
            return fd;
        }
        express_hook_last_fd = fd;
        express_hook_n_accepted++;
    }
}

__attribute__((constructor)) static void install(void)
{
    rpc_accept_replace(hooked_accept);
}

bool express_hook_is_serving(void)
{
    char name[16] = "";

    (void)pthread_getname_np(pthread_self(), name, sizeof name);
    return strcmp(name, "rpc-express") == 0;
}
