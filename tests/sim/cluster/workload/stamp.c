#include "tests/sim/cluster/workload/stamp.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/run/seed.h"

/* Each piece is a different part of one pool of random bytes. */
constexpr unsigned POOL_OFFSETS = 65521;
constexpr unsigned POOL_STEP = 4099;
constexpr unsigned PHRASE_SIZE = 1021;

static size_t *sizes; /* by stamp */
static uint32_t n_stamps;

static const char *body_of(uint32_t stamp)
{
    static char pool[POOL_OFFSETS + STAMP_SIZE_MAX];
    static bool is_filled;

    if (!is_filled) {
        struct rng rng = rng_named("stamps", 0);
        size_t step = choose_flag("work.compressible", 50)
                          ? (size_t)2 * PHRASE_SIZE
                          : sizeof pool;

        rng_fill(&rng, pool, sizeof pool);
        for (size_t i = step; i + PHRASE_SIZE < sizeof pool; i += step) {
            memcpy(pool + i, pool + i - PHRASE_SIZE, PHRASE_SIZE);
        }
        is_filled = true;
    }
    return pool + stamp * POOL_STEP % POOL_OFFSETS;
}

uint32_t stamp_new(size_t size)
{
    size_t *grown = reallocarray(sizes, ++n_stamps + 1, sizeof *sizes);

    assert(grown != nullptr && size >= STAMP_SIZE_MIN &&
           size <= STAMP_SIZE_MAX);
    sizes = grown;
    sizes[n_stamps] = size;
    return n_stamps;
}

size_t stamp_size(uint32_t stamp)
{
    assert(stamp > 0 && stamp <= n_stamps);
    return sizes[stamp];
}

void stamp_fill(uint32_t stamp, char *ret_bytes)
{
    memcpy(ret_bytes, &stamp, sizeof stamp);
    memcpy(ret_bytes + sizeof stamp, body_of(stamp),
           stamp_size(stamp) - sizeof stamp);
}

uint32_t stamp_find(const char *bytes, size_t size)
{
    uint32_t stamp = 0;

    if (size >= sizeof stamp) {
        memcpy(&stamp, bytes, sizeof stamp);
    }
    if (stamp == 0 || stamp > n_stamps || sizes[stamp] > size ||
        memcmp(bytes + sizeof stamp, body_of(stamp),
               sizes[stamp] - sizeof stamp) != 0) {
        return 0;
    }
    return stamp;
}

bool stamp_parse(const char *bytes, size_t size, uint32_t *ret_stamp)
{
    *ret_stamp = stamp_find(bytes, size);
    if (*ret_stamp != 0) {
        return sizes[*ret_stamp] == size;
    }
    return size > 0 && bytes[0] == 0 && memcmp(bytes, bytes + 1, size - 1) == 0;
}
