#include "cluster/calls/join_address.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"

constexpr int PORT_STEP = 20000;

int join_address(const char *address, char **ret_address)
{
    const char *colon = strrchr(address, ':');
    uint64_t port;

    if (colon == nullptr ||
        config_parse_uint(colon + 1, 0, UINT16_MAX, &port)) {
        return -EINVAL;
    }
    port = port <= UINT16_MAX - PORT_STEP ? port + PORT_STEP : port - PORT_STEP;
    return asprintf(ret_address, "%.*s:%d", (int)(colon - address), address,
                    (int)port) >= 0
               ? 0
               : -ENOMEM;
}
