#include "fusefs/mount/cache_size.h"

#include <assert.h>
#include <sys/param.h>

#include "client/api/client_config.h"

/* cache_size is at most this fraction of a memory limit. The other caches may
 * take as much again, and so may the ledger (docs/sizing.md). */
constexpr unsigned LIMIT_PART = 6;

/* By default, the n-th client gets an n-th of this fraction of the memory. More
 * than AUTO_MAX would not make a stream to hard disks faster. */
constexpr unsigned AUTO_PART = 16;
constexpr uint64_t AUTO_MAX = (uint64_t)1 << 30;

static uint64_t in_whole_mib(uint64_t size)
{
    return size >> 20 << 20;
}

uint64_t cache_size_choose(uint64_t wanted, struct cache_size_limits limits)
{
    assert(limits.n_clients > 0);
    if (wanted == 0) {
        uint64_t share =
            MIN(limits.machine, limits.group) / AUTO_PART / limits.n_clients;

        wanted = MIN(MAX(in_whole_mib(share), CACHE_SIZE_AUTO_MIN), AUTO_MAX);
    }
    return MIN(wanted, MAX(in_whole_mib(limits.group / LIMIT_PART),
                           CLIENT_CACHE_SIZE_MIN));
}
