/* An address of loopback for this process alone.
 *
 * Daemons in a test stop and start again on their port. On 127.0.0.1 somebody
 * else may have taken it meanwhile, if only as the near end of a connection;
 * here nobody else listens or connects from. */
#pragma once

#include <arpa/inet.h>
#include <stdint.h>
#include <unistd.h>

/* Ids of processes have at most 22 bits, so all are in 127.64.0.0/10. */
static inline struct in_addr loopback_address(void)
{
    return (struct in_addr){ htonl(0x7f400000u | (uint32_t)getpid()) };
}

/* As text, without a port. Valid until the next call. */
static inline const char *loopback_host(void)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): glibc has a buffer per thread */
    return inet_ntoa(loopback_address());
}
