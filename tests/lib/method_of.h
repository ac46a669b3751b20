#pragma once

#include <assert.h>

#include "proto/services.pb-c.h"

/* The first method that takes this type of request. */
static inline const struct rpc_method *method_of(
    const ProtobufCMessage *request)
{
    size_t i = 0;

    while (rpc_methods[i]->request_type != request->descriptor) {
        i++;
        assert(rpc_methods[i] != nullptr);
    }
    return rpc_methods[i];
}
