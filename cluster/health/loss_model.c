/* A Markov chain follows one list of the placement, with n = k + m nodes that
 * each fail at the rate l. In state j the list lacks j blocks, for a mean time
 * tj.
 *
 *     0 --n*l--> 1 --(n-1)*l--> 2 ... m --(n-m)*l--> lost
 *       <--1/t1--  <---1/t2---
 */
#include "cluster/health/loss_model.h"

#include <assert.h>
#include <math.h>

#include "cluster/map/cluster_settings.h"

constexpr double BLOCK_BYTES = 256.0 * 1024;

/* Without a scrub, a block rots for the life of its disk. */
constexpr double UNSCRUBBED_S = 10 * LOSS_YEAR_S;

struct loss_assumptions loss_model_assume(const struct cluster_map *map)
{
    struct cluster_map defaults = { 0 };

    if (map == nullptr) {
        int rc = setting_init(&cluster_settings, &defaults);

        assert(rc == 0);
        map = &defaults;
    }
    return (struct loss_assumptions){
        .loss_percent = 2,
        .rot = 0.1,
        .bytes_per_s = 50e6,
        .repair_limit = (double)map->repair_bytes_per_s,
        .replace_s = 86400,
        .dead_after_s = map->dead_after_s,
        .scrub_s = map->scrub_period_s,
    };
}

/* ---------------------------------------------------------------- the chain */

/* Mean times. Zero it for state 0. */
struct chain {
    double step_s;  /* from the previous state to the current one */
    double total_s; /* from state 0 */
};

/* Go to the next state. In the current one, `n_left` nodes can fail, and a
 * repair takes `repair_s`. */
static void advance(struct chain *chain,
                    const struct loss_assumptions *assumed,
                    uint32_t n_left,
                    double repair_s)
{
    double rate = -log1p(-assumed->loss_percent / 100) / LOSS_YEAR_S;

    assert(n_left > 0);
    chain->step_s = (1 + chain->step_s / repair_s) / (n_left * rate);
    chain->total_s += chain->step_s;
}

/* The time until the repair of the first of `n_lost` nodes begins. */
static double delay_s(const struct loss_assumptions *assumed,
                      bool is_automatic,
                      uint32_t n_lost)
{
    return (is_automatic && assumed->dead_after_s > 0 ? assumed->dead_after_s
                                                      : assumed->replace_s) /
           n_lost;
}

/* ------------------------------------------------------------------- blocks */

/* The bytes that one node has of one list. */
static double list_bytes(const struct loss_model *model)
{
    return model->node_bytes * model->n_nodes /
           ((double)model->n_lists * (model->k + model->m));
}

/* The time to rebuild one node's part of the lists that `n_lost` given nodes
 * share. Repair takes those lists first. */
static double rebuild_s(const struct loss_model *model, uint32_t n_lost)
{
    const struct loss_assumptions *assumed = &model->assumed;
    uint32_t n = model->k + model->m;
    uint32_t n_left = model->n_nodes - n_lost;
    double one = assumed->repair_limit > 0
                     ? fmin(assumed->bytes_per_s, assumed->repair_limit)
                     : assumed->bytes_per_s;
    /* The disks read k blocks for each one that they write. */
    double all =
        fmin(assumed->bytes_per_s * n_left / (model->k + 1),
             one * (model->n_receivers > 0 ? model->n_receivers : n_left));
    double bytes = model->node_bytes;

    for (uint32_t i = 1; i < n_lost; i++) {
        bytes *= (double)(n - i) / (model->n_nodes - i);
    }
    /* However large the cluster is, one node receives the blocks of a list. */
    return fmax(bytes / (n_left >= n ? all : one), list_bytes(model) / one);
}

/* The rate at which a list comes to lack `n_lost` blocks, if it is repaired
 * last of `n_sharing` lists. */
static double list_rate(const struct loss_model *model,
                        uint32_t n_lost,
                        double n_sharing)
{
    uint32_t n = model->k + model->m;
    struct chain chain = { 0 };

    assert(model->k > 0 && n <= model->n_nodes && model->n_lists > 0);
    advance(&chain, &model->assumed, n, INFINITY);
    for (uint32_t j = 1; j < n_lost; j++) {
        advance(&chain, &model->assumed, n - j,
                delay_s(&model->assumed, model->n_nodes - j >= n, j) +
                    rebuild_s(model, j) * n_sharing / (n_sharing + 1));
    }
    return 1 / chain.total_s;
}

static double binomial(uint32_t n, uint32_t k)
{
    double result = 1;

    for (uint32_t i = 1; i <= k; i++) {
        result = result * (n - k + i) / i;
    }
    return result;
}

/* The mean number of lists that contain a set of `size` nodes, of the sets that
 * are in some list. */
static double count_sharing(const struct loss_model *model, uint32_t size)
{
    double chance =
        binomial(model->k + model->m, size) / binomial(model->n_nodes, size);
    double covered = chance < 1 ? -expm1(model->n_lists * log1p(-chance)) : 1;

    return model->n_lists * chance / covered;
}

/* The rate at which `size` nodes of any list are lost together. */
static double set_rate(const struct loss_model *model, uint32_t size)
{
    double n_sharing = count_sharing(model, size);

    return list_rate(model, size, n_sharing) * model->n_lists / n_sharing;
}

/* The probability that some of `bytes` have rotted since their last scrub. */
static double rot_probability(const struct loss_assumptions *assumed,
                              double bytes)
{
    double age_s = (assumed->scrub_s > 0 ? assumed->scrub_s : UNSCRUBBED_S) / 2;

    return -expm1(-assumed->rot * bytes / 1e12 * age_s / LOSS_YEAR_S);
}

/* A rotten block loses its stripe while the list lacks m others. */
double loss_model_object_rate(const struct loss_model *model)
{
    double rate = list_rate(model, model->m + 1, 1);

    if (model->m > 0) {
        rate += list_rate(model, model->m, 1) *
                rot_probability(&model->assumed, model->k * BLOCK_BYTES);
    }
    return rate;
}

double loss_model_any_rate(const struct loss_model *model)
{
    double rate = set_rate(model, model->m + 1);

    if (model->m > 0) {
        double bytes =
            count_sharing(model, model->m) * model->k * list_bytes(model);

        rate +=
            set_rate(model, model->m) * rot_probability(&model->assumed, bytes);
    }
    return rate;
}

/* ----------------------------------------------------------------- metadata */

/* A shard replaces a replica only while it has a majority and a spare node. */
double loss_model_shard_rate(const struct loss_assumptions *assumed,
                             uint32_t n_nodes,
                             uint32_t n_replicas,
                             uint32_t n_lost,
                             double bytes)
{
    struct chain chain = { 0 };

    assert(n_lost > 0 && n_lost <= n_replicas);
    advance(&chain, assumed, n_replicas, INFINITY);
    for (uint32_t j = 1; j < n_lost; j++) {
        bool is_automatic = 2 * j < n_replicas && n_nodes >= n_replicas + j;

        advance(&chain, assumed, n_replicas - j,
                delay_s(assumed, is_automatic, j) +
                    bytes / assumed->bytes_per_s);
    }
    return 1 / chain.total_s;
}

double loss_model_burst_rate(const struct loss_assumptions *assumed,
                             uint32_t n_disks,
                             uint32_t n_lost)
{
    struct chain chain = { 0 };

    assert(n_lost > 0 && n_lost <= n_disks);
    advance(&chain, assumed, n_disks, INFINITY);
    for (uint32_t j = 1; j < n_lost; j++) {
        advance(&chain, assumed, n_disks - j, (double)LOSS_LAG_S / j);
    }
    return 1 / chain.total_s;
}

/* ------------------------------------------------------------------ results */

double loss_model_probability(double rate)
{
    return -expm1(-rate * LOSS_YEAR_S);
}

double loss_model_nines(double rate)
{
    double probability = loss_model_probability(rate);

    return probability < 1 ? fmin(-log10(probability), LOSS_NINES_MAX) : 0;
}
