#include "storaged/meta/jobs/retention_expiry.h"

#include <sys/param.h>

#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "storaged/meta/query/meta_read_retention.h"
#include "storaged/meta/shard/shard.h"

constexpr int RUN_MS = 1000;

/* The agreed time may step, or come back after a disagreement. */
constexpr int WAIT_MS_MAX = 10000;

int64_t retention_expiry_now_ms(struct agreed_time *time)
{
    return agreed_time_get_expiry(time).due_ms;
}

int retention_expiry_run(struct shard *shard,
                         struct agreed_time *time,
                         int64_t *ret_wait_ms)
{
    Gabion__EndRetention op = GABION__END_RETENTION__INIT;
    int64_t stop_ms = clock_mono_ms() + RUN_MS;
    int64_t until_ms = 0;
    int rc = SHARD_QUERY(shard, meta_read_retention_end, &until_ms);

    op.agreed_ms = retention_expiry_now_ms(time);
    while (rc == 0 && until_ms != 0 && until_ms <= op.agreed_ms &&
           clock_mono_ms() < stop_ms) {
        rc = shard_run_op(shard, GABION__OP__BODY_END_RETENTION, &op);
        if (rc == 0) {
            rc = SHARD_QUERY(shard, meta_read_retention_end, &until_ms);
        }
    }
    *ret_wait_ms =
        until_ms != 0 ? MIN(MAX(until_ms - op.agreed_ms, 0), WAIT_MS_MAX) : -1;
    return rc;
}
