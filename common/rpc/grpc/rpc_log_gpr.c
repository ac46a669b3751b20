#include <grpc/support/log.h>

#include "common/rpc/grpc/rpc_log.h"

static void (*log_sink)(const char *file, int line, const char *message);

static void forward(gpr_log_func_args *args)
{
    log_sink(args->file, args->line, args->message);
}

void rpc_log_redirect(void (*sink)(const char *file,
                                   int line,
                                   const char *message))
{
    log_sink = sink;
    gpr_set_log_function(forward);
    gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR);
}
