#include "common/rpc/express/express_budget.h"

#include <assert.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/fd_io.h"
#include "common/metrics.h"

constexpr unsigned CONNECTIONS_MAX = 512;

/* They get this fraction of RLIMIT_NOFILE, while as much of it is unused. */
constexpr unsigned DESCRIPTOR_DIVISOR = 8;

/* The descriptors are examined at most this often. */
constexpr int EXAMINE_MS = 100;

#define FAILURES_METRIC "gabion_express_failures_total"

static const char *const fault_names[EXPRESS_N_FAULTS] = {
    [EXPRESS_UNOPENED] = "unopened",
    [EXPRESS_LOST] = "lost",
    [EXPRESS_STALLED] = "stalled",
    [EXPRESS_DAMAGED] = "damaged",
};

static atomic_bool is_disabled;
static atomic_uint n_open;
static atomic_uint n_max; /* 0 while descriptors are scarce */
static _Atomic int64_t examine_ms;
static _Atomic uint64_t n_failures[EXPRESS_N_FAULTS];

/* The kernel assigns the lowest free number, so all below it are in use. */
static unsigned current_max(void)
{
    int64_t now_ms = clock_mono_ms();
    struct rlimit limit;

    if (now_ms >= examine_ms && getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        rlim_t share = limit.rlim_cur / DESCRIPTOR_DIVISOR;
        int lowest = fd_lowest_free();

        n_max = lowest >= 0 && (rlim_t)lowest < limit.rlim_cur - share
                    ? (unsigned)MIN(share, CONNECTIONS_MAX)
                    : 0;
        examine_ms = now_ms + EXAMINE_MS;
    }
    return n_max;
}

void express_budget_enable(bool is_enabled)
{
    is_disabled = !is_enabled;
}

bool express_budget_is_enabled(void)
{
    return !is_disabled;
}

unsigned express_budget_left(void)
{
    unsigned n_allowed = is_disabled ? 0 : current_max();
    unsigned n = n_open;

    return n < n_allowed ? n_allowed - n : 0;
}

bool express_budget_is_tight(void)
{
    return current_max() == 0;
}

void express_budget_take(void)
{
    n_open++;
}

void express_budget_return(void)
{
    assert(n_open > 0);
    n_open--;
}

const char *express_budget_count(enum express_fault fault)
{
    assert(fault < EXPRESS_N_FAULTS && fault_names[fault] != nullptr);
    n_failures[fault]++;
    return fault_names[fault];
}

void express_budget_write_metrics(FILE *page)
{
    metric_write(page, "gabion_express_connections", METRIC_GAUGE,
                 "Open express connections, in either direction", n_open);
    metric_begin(page, FAILURES_METRIC, METRIC_COUNTER,
                 "Express connections to nodes that have failed");
    for (size_t i = 0; i < EXPRESS_N_FAULTS; i++) {
        const struct metric_label label = { "reason", fault_names[i] };

        if (label.value != nullptr) {
            metric_sample(page, FAILURES_METRIC, &label, 1,
                          (double)n_failures[i]);
        }
    }
}
