/* The simulated gRPC has no log. */
#include "common/rpc/rpc_log.h"

void rpc_log_redirect(void (*sink)(const char *file,
                                   int line,
                                   const char *message))
{
    (void)sink;
}
