/* Session numbers. Shard 0 allocates them and never reuses one. The session
 * number of a confined client (cluster.proto) contains the client's number, so
 * that it cannot impersonate another client:
 *
 *   confined:    32 bits count | 1 | 15 bits client
 *   all others:  32 bits count | 0 | 15 bits count */
#pragma once

#include <stdint.h>

constexpr unsigned SESSION_CONFINED = 0x8000;
constexpr unsigned SESSION_LOW_BITS = 0xffff;

/* A restore or a recovery advances session numbers at least this far. */
constexpr uint64_t SESSION_SKIP_MIN = UINT64_C(1) << 32;

/* Return the confined client that owns the session, or 0 if the owner is not
 * confined. */
static inline uint32_t session_number_client(uint64_t session)
{
    return (session & SESSION_CONFINED) != 0
               ? (uint32_t)session & (SESSION_CONFINED - 1)
               : 0;
}

/* Return the first session number from `next` on that is valid for `client`. */
static inline uint64_t session_number_from(uint64_t next, uint32_t client)
{
    if ((next & SESSION_CONFINED) != 0) {
        next = (next | SESSION_LOW_BITS) + 1;
    }
    return client == 0 ? next
                       : (next & ~(uint64_t)SESSION_LOW_BITS) |
                             SESSION_CONFINED | client;
}

/* Maximum sessions of one confined client, and of all other clients
 * together. */
constexpr unsigned SESSIONS_OF_CLIENT_MAX = 256;
constexpr unsigned SESSIONS_OF_OTHERS_MAX = 4096;
