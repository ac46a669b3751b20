/* The description of an RPC, which its clients and its server share. The build
 * generates one for each RPC of proto/services.proto. */
#pragma once

#include <protobuf-c/protobuf-c.h>

/* The roles that may call a method, for the server's guard. Nodes may call all
 * methods, because they control the cluster's data anyway. */
enum rpc_callers {
    RPC_FOR_NODES,
    RPC_FOR_ADMINS,
    RPC_FOR_ADMINS_LOGGED, /* it changes the cluster */
    RPC_FOR_MIRRORS,       /* administrators, and read-only clients of / */
    RPC_FOR_MOUNTS,        /* administrators and all clients */
    RPC_FOR_JOINERS,       /* machines without an identity; not guarded */
};

/* Static, so methods are compared by address. */
struct rpc_method {
    const char *path; /* "/package.Service/Name" */
    /* Both are NULL for a stream, and for a call of raw bytes. */
    const ProtobufCMessageDescriptor *request_type;
    const ProtobufCMessageDescriptor *reply_type;
    enum rpc_callers callers;
    unsigned id; /* for switches; differs between builds; 0: not generated */
};

/* Initialize the members `method` and `request` of a call that uses no stub
 * (proto/route.h). A message of the wrong type does not compile. */
/* clang-format off */
#define RPC_CALL(name, message) \
    .method = &(name), \
    .request = _Generic(*(message), name##_REQUEST: &(message)->base)
/* clang-format on */
