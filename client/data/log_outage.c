#include "client/data/log_outage.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"

/* How long a stored stripe shows that the next one can be stored. */
constexpr int EVIDENCE_MS = 3000;

/* A wait stalls after this long if too few nodes are up, and after that long
 * without progress. The latter exceeds the delay that one hung node causes. */
constexpr int LACKING_MS = 250;
constexpr int STALL_MS = 5000;

void log_outage_note(struct log_outage *outage, int64_t start_ms, int rc)
{
    int64_t now_ms = clock_mono_ms();

    if (rc == -ECANCELED || rc == -ERR_TOO_WIDE) {
        return;
    }
    outage->stored_ms = rc == 0 ? now_ms : 0;
    if (rc == 0) {
        outage->failed_ms = 0;
    } else if (rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -EIO) {
        outage->rc = rc;
        outage->lasted_ms = now_ms - start_ms;
        outage->failed_ms = now_ms;
    }
}

int log_outage_shared_error(const struct log_outage *outage, int64_t queued_ms)
{
    int64_t failed_ms = outage->failed_ms;

    return failed_ms != 0 && failed_ms - queued_ms > outage->lasted_ms / 2
               ? outage->rc
               : 0;
}

bool log_outage_is_excluded(const struct log_outage *outage,
                            struct objio *objio)
{
    int64_t stored_ms = outage->stored_ms;

    return stored_ms != 0 && clock_mono_ms() - stored_ms < EVIDENCE_MS &&
           !objio_lacks_nodes(objio);
}

bool log_outage_is_likely(const struct log_outage *outage)
{
    return outage->stored_ms == 0;
}

bool log_outage_check_stall(struct log_outage *outage,
                            struct objio *objio,
                            int64_t since_ms)
{
    int64_t stored_ms = outage->stored_ms;
    int64_t now_ms = clock_mono_ms();
    bool is_stalled = objio_lacks_nodes(objio)
                          ? now_ms - since_ms >= LACKING_MS
                          : now_ms - MAX(since_ms, stored_ms) >= STALL_MS;

    if (is_stalled) {
        outage->stored_ms = 0;
    }
    return is_stalled;
}
