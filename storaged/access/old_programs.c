#include "storaged/access/old_programs.h"

#include <inttypes.h>

#include "cluster/map/level_floor.h"
#include "common/log.h"
#include "common/rpc/rpc_caller.h"

constexpr int LOG_PERIOD_MS = 10000;

#define REMEDY "stop it, upgrade Gabion on its machine, and start it again"

char *old_programs_refuse(const struct rpc_request *rpc)
{
    static char text[] =
        "this program is older than release " LEVEL_FLOOR_RELEASE
        " and is no longer served: " REMEDY;
    static struct log_limit limit;
    char address[RPC_CALLER_ADDRESS_SIZE];
    struct rpc_caller caller;
    uint64_t n_more;

    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more)) {
        int rc = rpc_request_caller(rpc, &caller);

        (void)rc; /* a caller without a certificate has an address too */
        rpc_caller_address(&caller, address);
        log_warn("refusing a program older than release " LEVEL_FLOOR_RELEASE
                 ": " REMEDY " from=%s more=%" PRIu64,
                 address, n_more);
    }
    return text;
}
