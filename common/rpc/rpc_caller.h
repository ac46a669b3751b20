/* Who has made a call to a server that has an identity. */
#pragma once

#include "common/err.h"
#include "common/tls/role.h"

/* Room for every address as text, the NUL included. */
#define RPC_CALLER_ADDRESS_SIZE 128

struct grpc_call;

struct rpc_caller {
    struct role role;       /* as the certificate has it */
    struct grpc_call *call; /* private; borrowed */
};

/* For the rpc_* modules. Errors: -EACCES there is no certificate, or it
 * has no role; the rest of the caller is good */
MUST_CHECK int rpc_caller_find(struct grpc_call *call,
                               struct rpc_caller *ret_caller);

/* Where the call comes from: "ipv4:10.0.0.7:51234". */
void rpc_caller_address(const struct rpc_caller *caller, char *text);
