#include "tests/lib/objio_world.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/object/objio_impl.h"
#include "common/object/stripe.h"

#define GUARD 64u

#define GUARD_BYTE 0xa5

const struct objio_policy ec42 = { .k = 4,
                                   .m = 2,
                                   .unit = UNIT,
                                   .min_write = 5 };

const struct objio_policy small42 = { .k = 4,
                                      .m = 2,
                                      .unit = 4096,
                                      .min_write = 5 };

uint64_t random_state = 1;

uint64_t next_random(void)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return random_state >> 24;
}

/* objio_config.find_newest */
static void find_newest(void *context)
{
    struct cluster *c = context;

    if (c->newest != NULL) {
        objio_set_placement(c->objio, c->newest, LAYOUT + 1);
    }
}

/* key_source.find */
static int find_key(void *context,
                    uint32_t realm,
                    uint32_t number,
                    struct cipher_key *ret_key)
{
    (void)context;
    *ret_key = (struct cipher_key){ { 1, (uint8_t)realm } };
    return number == 1 ? 0 : -ENOKEY;
}

struct cluster *new_cluster_with(uint32_t n_nodes,
                                 const struct objio_policy *policy,
                                 int64_t timeout_ms,
                                 int64_t hedge_ms)
{
    struct cluster *c = calloc(1, sizeof *c);
    struct placement_node nodes[FAKE_NODES_MAX];
    const struct key_source source = { .find = find_key };
    struct objio_config config = { 0 };

    for (uint32_t i = 0; i < n_nodes; i++) {
        nodes[i].id = i + 1;
        nodes[i].zone = 0;
        nodes[i].weight = 100;
    }
    assert(c != NULL);
    ck_assert_int_eq(placement_new(nodes, n_nodes, n_nodes, &c->placement), 0);
    c->fake = block_fake_new(n_nodes, n_nodes);
    config.io = block_fake_io(c->fake);
    config.placement = c->placement;
    config.layout = LAYOUT;
    config.timeout_ms = timeout_ms;
    config.hedge_ms = hedge_ms;
    ck_assert_int_eq(key_ring_new(&source, &c->keys), 0);
    key_ring_set_newest(c->keys, 1);
    config.keys = c->keys;
    config.find_newest = find_newest;
    config.context = c;
    ck_assert_int_eq(objio_new(&config, &c->objio), 0);
    c->policy = *policy;
    return c;
}

struct cluster *new_cluster(uint32_t n_nodes, const struct objio_policy *policy)
{
    return new_cluster_with(n_nodes, policy, LONG_MS, 0);
}

void set_timeout(struct cluster *c, int64_t timeout_ms)
{
    c->objio->config.timeout_ms = timeout_ms;
}

static void forget_object(struct cluster *c)
{
    object_writer_free(c->writer);
    free(c->bytes);
    c->writer = NULL;
    c->bytes = NULL;
}

void free_cluster(struct cluster *c)
{
    forget_object(c);
    objio_free(c->objio);
    block_fake_free(c->fake);
    key_ring_free(c->keys);
    placement_unref(c->placement);
    free(c);
}

void begin_object(struct cluster *c, uint64_t size)
{
    forget_object(c);
    c->info.id.session = 7;
    c->info.id.serial++;
    c->info.size = size;
    c->info.k = c->policy.k;
    c->info.m = c->policy.m;
    c->info.unit = objio_policy_object_unit(&c->policy);
    c->info.missing = 0;
    c->bytes = malloc(size);
    assert(c->bytes != NULL);
    for (uint64_t i = 0; i + 8 <= size; i += 8) {
        uint64_t word = next_random();

        memcpy(c->bytes + i, &word, 8);
    }
    memset(c->bytes + size / 8 * 8, 0x5a, size % 8);
    ck_assert_int_eq(
        object_writer_new(c->objio, &c->policy, &c->info.id, &c->writer), 0);
    c->nodes = placement_nodes(c->placement, &c->info.id);
}

int put_stripe(struct cluster *c, uint32_t stripe)
{
    struct buf *buf = buf_new(objio_stripe_buf_size(&c->policy));
    uint32_t length =
        stripe_length(c->info.size, c->policy.k, c->policy.unit, stripe);
    int rc;

    assert(buf != NULL);
    memset(buf->data, 0xee, buf->size);
    memcpy(buf->data, c->bytes + (size_t)stripe * c->policy.k * c->policy.unit,
           length);
    rc = object_writer_put(c->writer, stripe, buf, length);
    buf_unref(buf);
    return rc;
}

void put_all(struct cluster *c)
{
    uint32_t n = stripe_count(c->info.size, c->policy.k, c->policy.unit);

    for (uint32_t stripe = 0; stripe < n; stripe++) {
        ck_assert_int_eq(put_stripe(c, stripe), 0);
    }
}

void write_object(struct cluster *c, uint64_t size)
{
    begin_object(c, size);
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    c->info.missing = object_writer_missing(c->writer);
}

int read_range(struct cluster *c, uint64_t offset, size_t length)
{
    uint8_t *memory = malloc(length + 2 * (size_t)GUARD);
    int rc;

    assert(memory != NULL);
    memset(memory, GUARD_BYTE, length + 2 * (size_t)GUARD);
    rc = objio_read(c->objio, &c->info, offset, length, memory + GUARD);
    if (rc == 0) {
        ck_assert(memcmp(memory + GUARD, c->bytes + offset, length) == 0);
    }
    for (size_t i = 0; i < GUARD; i++) {
        ck_assert_uint_eq(memory[i], GUARD_BYTE);
        ck_assert_uint_eq(memory[GUARD + length + i], GUARD_BYTE);
    }
    free(memory);
    return rc;
}

void expect_readable(struct cluster *c)
{
    ck_assert_int_eq(read_range(c, 0, c->info.size), 0);
}

uint64_t n_degraded(struct cluster *c)
{
    struct objio_stats stats;

    objio_get_stats(c->objio, &stats);
    return stats.reads_degraded;
}
