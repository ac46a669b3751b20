#include "cluster/snapshot/op_stamp.h"

#include "common/mix64.h"

constexpr int N_STAMPS = 40000;

/* A stamp is a range of nanoseconds, because a commit whose time is not above
 * the file's ctime increments that. */
constexpr int64_t STAMP_NS = 250;
constexpr int64_t PERIOD_NS = N_STAMPS * STAMP_NS;

uint32_t op_stamp_of(uint64_t seed)
{
    return 1 + (uint32_t)(mix64(seed) % (N_STAMPS - 1));
}

static void stamp_time(int64_t *time_ns, uint32_t stamp)
{
    if (*time_ns >= PERIOD_NS) {
        *time_ns -= (*time_ns - stamp * STAMP_NS) % PERIOD_NS;
    }
}

void op_stamp_apply(Gabion__SubmitRequest *request, uint32_t stamp)
{
    for (size_t i = 0; stamp != 0 && i < request->n_op; i++) {
        Gabion__Op *op = request->op[i];
        bool is_commit = op->body_case == GABION__OP__BODY_COMMIT_WRITES;

        stamp_time(&op->now_ns, stamp);
        for (size_t j = 0; is_commit && j < op->commit_writes->n_file; j++) {
            stamp_time(&op->commit_writes->file[j]->ctime_ns, stamp);
        }
    }
}

bool op_stamp_matches(int64_t ctime_ns, uint32_t stamp)
{
    return ctime_ns % PERIOD_NS / STAMP_NS == stamp;
}
