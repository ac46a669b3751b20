/* The simulated gRPC has no log. */
#include "common/rpc/grpc/rpc_log.h"
#include "common/rpc/grpc/rpc_self_check.h"
#include "tests/sim/cluster/os/replace.h"

void rpc_log_redirect(void (*)(const char *file, int line, const char *message))
{
}

REPLACE(rpc_self_check_warn);

/* The simulated gRPC has nothing that the check could find. */
void sim_rpc_self_check_warn(int, bool)
{
}
