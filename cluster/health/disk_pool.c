#include "cluster/health/disk_pool.h"

#include <assert.h>
#include <math.h>
#include <sys/param.h>

#include "common/sorted.h"

DEFINE_ORDER(by_size, struct pool_disk, disk, DESCENDING(disk->bytes));
DEFINE_ORDER(by_filesystem, struct pool_disk, disk, disk->filesystem);
DEFINE_ORDER(by_domain, struct pool_disk, disk, disk->domain);
DEFINE_ORDER(by_host, struct pool_disk, disk, disk->domain, disk->host);

/* The number of disks from the first on that `order` finds equal: a *group*. */
static uint32_t count_equal(const struct pool_disk *disks,
                            size_t n,
                            sorted_order *order)
{
    uint32_t count = 1;

    while (count < n && order(disks, &disks[count]) == 0) {
        count++;
    }
    return count;
}

static double sum_bytes(const struct pool_disk *disks, size_t n)
{
    double sum = 0;

    for (size_t i = 0; i < n; i++) {
        sum += (double)disks[i].bytes;
    }
    return sum;
}

/* How many blocks the groups take in `n_rounds`, with one each in a round. */
static uint32_t count_places(const struct pool_disk *disks,
                             size_t n,
                             sorted_order *order,
                             uint32_t n_rounds)
{
    uint32_t n_places = 0;

    for (uint32_t i = 0, size; i < n && n_places <= PLACEMENT_WIDTH_MAX;
         i += size) {
        size = count_equal(disks + i, n - i, order);
        n_places += MIN(size, n_rounds);
    }
    return n_places;
}

/* The most of `n_blocks` that one group gets. */
static uint32_t count_rounds(const struct pool_disk *disks,
                             size_t n,
                             sorted_order *order,
                             uint32_t n_blocks)
{
    uint32_t n_rounds = 1;

    assert(n_blocks <= n);
    while (count_places(disks, n, order, n_rounds) < n_blocks) {
        n_rounds++;
    }
    return n_rounds;
}

/* The largest disks hold one block of every stripe at most, so the others must
 * hold the rest. */
static void limit_by_disks(struct disk_pool *pool, struct pool_disk *disks)
{
    double total = sum_bytes(disks, pool->n_disks);

    SORT(disks, pool->n_disks, by_size);
    for (uint32_t n = 1; n <= MIN(pool->n_disks, PLACEMENT_WIDTH_MAX); n++) {
        double rest = total;

        pool->spread[n].bytes = total;
        for (uint32_t i = 0; i < n; i++) {
            pool->spread[n].bytes = fmin(pool->spread[n].bytes, rest / (n - i));
            rest -= (double)disks[i].bytes;
        }
    }
}

/* A domain gets a block in each full round, whatever its size. */
static void spread_over_domains(struct disk_pool *pool,
                                const struct pool_disk *disks,
                                uint32_t n_blocks)
{
    struct pool_spread *spread = &pool->spread[n_blocks];
    uint32_t n = pool->n_disks;
    uint32_t n_rounds = count_rounds(disks, n, by_domain, n_blocks);
    uint32_t n_full =
        n_rounds - (count_places(disks, n, by_domain, n_rounds) > n_blocks);

    spread->in_domain = n_rounds;
    for (uint32_t i = 0, size; i < n; i += size) {
        uint32_t on_host;

        size = count_equal(disks + i, n - i, by_domain);
        on_host = count_rounds(disks + i, size, by_host, MIN(size, n_rounds));
        spread->on_host = MAX(spread->on_host, on_host);
        if (n_full > 0) {
            spread->bytes = fmin(spread->bytes, sum_bytes(disks + i, size) /
                                                    MIN(size, n_full));
        }
    }
}

struct disk_pool disk_pool_describe(struct pool_disk *disks, size_t n)
{
    struct disk_pool pool = { .n_disks = (uint32_t)n };

    limit_by_disks(&pool, disks);
    pool.largest_bytes = n > 0 ? disks[0].bytes : 0;
    SORT(disks, n, by_filesystem);
    for (uint32_t i = 0, size; i < n; i += size, pool.n_filesystems++) {
        size = disks[i].filesystem != 0
                   ? count_equal(disks + i, n - i, by_filesystem)
                   : 1;
        pool.on_filesystem = MAX(pool.on_filesystem, size);
    }
    SORT(disks, n, by_host);
    for (uint32_t i = 0, size; i < n; i += size, pool.n_hosts++) {
        size = count_equal(disks + i, n - i, by_host);
        pool.on_host = MAX(pool.on_host, size);
    }
    for (uint32_t i = 0, size; i < n; i += size, pool.n_domains++) {
        size = count_equal(disks + i, n - i, by_domain);
        if (size > 1 &&
            (pool.in_domain_min == 0 || size < pool.in_domain_min)) {
            pool.in_domain_min = size;
        }
    }
    for (uint32_t i = 1; i <= MIN(n, PLACEMENT_WIDTH_MAX); i++) {
        spread_over_domains(&pool, disks, i);
    }
    return pool;
}
