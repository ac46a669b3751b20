#include "storaged/join/replica_id.h"

#include <assert.h>

/* SplitMix64's finaliser: a bijection that maps 0 to 0. */
static uint64_t splitmix64(uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

uint64_t replica_id(uint64_t incarnation, uint32_t group)
{
    /* Unique per incarnation within a group. The one incarnation that would map
     * to 0 gets the id of incarnation 0, which never occurs. */
    uint64_t id = splitmix64(splitmix64(incarnation) + group);

    assert(incarnation != 0);
    return id != 0 ? id : splitmix64(group);
}
