#include "tests/lib/express_hook.h"

#include <pthread.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/rpc/express/express_accept.h"

atomic_bool express_hook_is_on;
atomic_uint express_hook_n_accepted;
atomic_int express_hook_last_fd;

int hooked_accept(int listener,
                  void *address,
                  void *size,
                  int flags) __asm__("accept4");

int hooked_accept(int listener, void *address, void *size, int flags)
{
    for (;;) {
        int fd = (int)syscall(SYS_accept4, listener, address, size, flags);

        if (fd < 0 || !express_hook_is_on || !express_accept(listener, fd)) {
            return fd;
        }
        express_hook_last_fd = fd;
        express_hook_n_accepted++;
    }
}

bool express_hook_is_serving(void)
{
    char name[16] = "";

    (void)pthread_getname_np(pthread_self(), name, sizeof name);
    return strcmp(name, "rpc-express") == 0;
}
