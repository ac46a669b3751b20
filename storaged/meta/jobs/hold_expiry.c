#include "storaged/meta/jobs/hold_expiry.h"

#include <sys/param.h>

#include "common/clock.h"
#include "storaged/meta/query/meta_read_hold.h"

constexpr int SWEEP_MS = 1000;

/* Apply the change, and read the holds again. */
static int run_op(struct shard *shard,
                  Gabion__ChangeHold *change,
                  struct meta_holds *ret_holds)
{
    int rc = shard_run_op(shard, GABION__OP__BODY_CHANGE_HOLD, change);

    return rc != 0 ? rc : SHARD_QUERY(shard, meta_read_holds, ret_holds);
}

/* Deduct the time since `seen_ms` from the holds whose time has not been set
 * since, by a backup or by another leader. */
static int age(struct hold_expiry *expiry,
               struct shard *shard,
               struct meta_holds *holds)
{
    Gabion__ChangeHold change = GABION__CHANGE_HOLD__INIT;
    int rc = 0;

    change.action = GABION__HOLD_ACTION__HOLD_AGE;
    change.ms = (uint64_t)(clock_mono_ms() - expiry->seen_ms);
    change.stamp = expiry->stamp;
    if (expiry->stamp != 0) {
        rc = run_op(shard, &change, holds);
    }
    if (rc == 0) {
        expiry->stamp = holds->stamp;
        expiry->seen_ms = clock_mono_ms();
    }
    return rc;
}

static int sweep(struct shard *shard, struct meta_holds *holds)
{
    Gabion__ChangeHold change = GABION__CHANGE_HOLD__INIT;
    int64_t end_ms = clock_mono_ms() + SWEEP_MS;
    int rc = 0;

    change.action = GABION__HOLD_ACTION__HOLD_SWEEP;
    while (rc == 0 && holds->stamp != 0 && holds->left_ms_min == 0 &&
           clock_mono_ms() < end_ms) {
        rc = run_op(shard, &change, holds);
    }
    return rc;
}

/* The time until the next deduction, or -1 if there is no hold. */
static int64_t wait_ms(const struct hold_expiry *expiry,
                       const struct meta_holds *holds)
{
    int64_t passed_ms = clock_mono_ms() - expiry->seen_ms;
    int64_t period_ms = MIN(holds->left_ms_min, HOLD_EXPIRY_PERIOD_MS);

    if (holds->stamp == 0) {
        return -1;
    }
    return holds->stamp > expiry->stamp ? 0 : MAX(period_ms - passed_ms, 0);
}

int hold_expiry_run(struct hold_expiry *expiry, struct shard *shard)
{
    struct meta_holds holds = { 0 };
    int rc = SHARD_QUERY(shard, meta_read_holds, &holds);

    if (rc == 0 && wait_ms(expiry, &holds) == 0) {
        rc = age(expiry, shard, &holds);
    }
    if (rc == 0) {
        rc = sweep(shard, &holds);
    }
    expiry->wait_ms = wait_ms(expiry, &holds);
    return rc;
}
