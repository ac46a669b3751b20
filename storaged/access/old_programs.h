/* The refusal of programs that do not support FEATURE_LEVEL_FLOOR. Such a
 * program is recognised when it requests the map, opens a session or renews
 * one. */
#pragma once

#include "common/rpc/rpc_server.h"

/* Log the refusal of a request, at a limited rate. Returns the static text for
 * the reply. Any thread. */
char *old_programs_refuse(const struct rpc_request *rpc);
