#include "storaged/memory_budget.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/resident.h"
#include "storaged/block/direct_buf.h"
#include "storaged/meta/session/lease_quota.h"
#include "storaged/sql/page_cache.h"

constexpr int PERIOD_MS = 100;
constexpr int RELAXED_PERIOD_MS = 1000; /* below a third of the total */
constexpr int WARNING_PERIOD_MS = 600000;

/* The resident size to aim for. The remainder covers the growth in a period. */
static uint64_t target_of(uint64_t total)
{
    return total / 4 * 3;
}

uint64_t memory_budget_for_raft(uint64_t total)
{
    return total / 16;
}

uint64_t memory_budget_for_pages(uint64_t total,
                                 uint64_t resident,
                                 uint64_t cached)
{
    uint64_t others = resident - MIN(cached, resident);
    uint64_t room = target_of(total) - MIN(others, target_of(total));

    return MIN(MAX(room, total / 32), total / 4);
}

/* worker_step */
static int64_t check(void *context)
{
    struct memory_budget *budget = context;
    uint64_t total = budget->total;
    uint64_t resident = resident_trim(target_of(total));
    uint64_t n_dropped;

    direct_buf_trim(clock_mono_ms());
    page_cache_set_limit(
        memory_budget_for_pages(total, resident, page_cache_size()));
    if (resident > total && log_limit_allow(&budget->warning_limit,
                                            WARNING_PERIOD_MS, &n_dropped)) {
        log_warn("the node needs more memory than its setting allows: raise "
                 "memory in storaged.conf resident_mib=%" PRIu64
                 " memory_mib=%" PRIu64,
                 resident >> 20, total >> 20);
    }
    return resident < total / 3 ? RELAXED_PERIOD_MS : PERIOD_MS;
}

int memory_budget_start(struct memory_budget *budget, uint64_t total)
{
    int rc = page_cache_install(memory_budget_for_pages(total, 0, 0));

    *budget = (struct memory_budget){ .total = total };
    direct_buf_set_limit(total / 6);
    lease_quota_set(total / 10);
    return rc != 0 ? rc
                   : worker_start_shared(&budget->worker, "memory", check,
                                         budget, 0);
}

void memory_budget_stop(struct memory_budget *budget)
{
    worker_stop(&budget->worker);
}
