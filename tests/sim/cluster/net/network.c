#include "tests/sim/cluster/net/network.h"

constexpr int64_t LOOPBACK_NS = 10 * MICROSECOND;
constexpr unsigned SMALL_SIZE = 1200;

static LIST_HEAD(, link_fault) faults;
static struct rng rng;
static int64_t latency_ns; /* 0: not chosen yet */
static int64_t bytes_per_us;

bool network_has_express(void)
{
    /* In a quarter of these seeds the machines are too far apart to use any. */
    return choose_flag("net.express", 65);
}

bool network_encrypts_express(void)
{
    return choose_flag("net.express_keys", 75);
}

void network_add_fault(struct link_fault *fault)
{
    LIST_INSERT_HEAD(&faults, fault, link);
}

void network_remove_fault(struct link_fault *fault)
{
    LIST_REMOVE(fault, link);
}

void network_end_all_faults(void)
{
    LIST_INIT(&faults);
    connections_end_all_faults();
}

int64_t network_transit_ns(const struct machine *from,
                           const struct machine *to,
                           size_t size)
{
    const struct link_fault *fault;
    int64_t ns;

    if (latency_ns == 0) {
        rng = rng_named("network", 0);
        latency_ns = choose_scale("net.latency_us", 20, 3000) * MICROSECOND;
        bytes_per_us = choose_scale("net.mb_per_s", 50, 2000);
    }
    if (to == nullptr || !from->is_on || !to->is_on) {
        return NEVER;
    }
    if (from == to) {
        return LOOPBACK_NS + (int64_t)rng_below(&rng, LOOPBACK_NS);
    }
    ns = latency_ns + (int64_t)rng_below(&rng, latency_ns) +
         (int64_t)size * MICROSECOND / bytes_per_us;
    LIST_FOREACH (fault, &faults, link) {
        if ((fault->from != nullptr && fault->from != from) ||
            (fault->to != nullptr && fault->to != to) ||
            (fault->spares_small && size <= SMALL_SIZE)) {
            continue;
        }
        if (rng_below(&rng, 100) < fault->loss_percent) {
            return NEVER;
        }
        ns +=
            fault->distance_ns + (int64_t)rng_below(&rng, fault->delay_ns + 1);
    }
    return ns;
}

int64_t network_round_trip_ns(const struct machine *from,
                              const struct machine *to,
                              size_t size)
{
    int64_t out_ns = network_transit_ns(from, to, size);
    int64_t back_ns = out_ns != NEVER ? network_transit_ns(to, from, 0) : NEVER;

    return back_ns != NEVER ? out_ns + back_ns : NEVER;
}
