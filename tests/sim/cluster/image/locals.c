/* All simulated threads share one real thread, so the image finds its
 * thread_local variables through this function, and not the dynamic linker's.
 * Each thread's copies have addresses of their own, which it may give away. */
#include "tests/sim/cluster/os/thread.h"

struct tls_index {
    unsigned long module;
    unsigned long offset;
};

__attribute__((visibility("hidden"))) void *find_local(
    const struct tls_index *index) __asm__("__tls_get_addr");

void *find_local(const struct tls_index *index)
{
    return thread_self()->locals + index->offset;
}
