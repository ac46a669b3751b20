#include "storaged/block/service/rebuild_meter.h"

#include <assert.h>

#include "common/log.h"

constexpr unsigned PAUSE_MS_MAX = 10000;
constexpr uint64_t RUN_BYTES_MIN = UINT64_C(16) << 20;
constexpr uint64_t TOTAL_BYTES_MAX = UINT64_C(1) << 40;

bool rebuild_meter_add(struct rebuild_meter *meter,
                       struct rebuild_work begin,
                       struct rebuild_work end,
                       uint64_t written)
{
    if (meter->last.ms == 0 || begin.ms > meter->last.ms + PAUSE_MS_MAX) {
        meter->run = (struct rebuild_work){ 0 };
        meter->last = begin;
    }
    assert(end.ms >= meter->last.ms && end.bytes >= meter->last.bytes);
    meter->run.bytes += written + end.bytes - meter->last.bytes;
    meter->run.ms += end.ms - meter->last.ms;
    meter->last = end;
    if (meter->run.bytes < RUN_BYTES_MIN) {
        return false;
    }
    if (meter->total.bytes > TOTAL_BYTES_MAX) {
        meter->total.bytes /= 2;
        meter->total.ms /= 2;
    }
    meter->total.bytes += meter->run.bytes;
    meter->total.ms += meter->run.ms;
    meter->run = (struct rebuild_work){ 0 };
    return true;
}

void rebuild_meter_save(struct block_store *store, struct rebuild_work total)
{
    const uint64_t vars[] = { total.bytes, total.ms };
    int rc = block_store_set_variables(store, BLOCK_VAR_REBUILD, vars, 2);

    if (rc != 0) {
        log_debug("cannot save the rebuild rate error=\"%s\"", err_text(rc));
    }
}

struct rebuild_work rebuild_meter_load(struct block_store *store)
{
    uint64_t vars[2];

    return block_store_get_variables(store, BLOCK_VAR_REBUILD, 2, vars) == 0
               ? (struct rebuild_work){ vars[0], vars[1] }
               : (struct rebuild_work){ 0 };
}
