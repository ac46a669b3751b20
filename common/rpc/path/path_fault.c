#include "common/rpc/path/path_fault.h"

#include <assert.h>

const char *path_fault_name(enum path_fault fault)
{
    static const char *const names[PATH_N_FAULTS] = {
        [PATH_SOUND] = "none",
        [PATH_CUT] = "unreachable",
        [PATH_LOSS] = "packet_loss",
        [PATH_LARGE_OUT] = "large_requests_lost",
        [PATH_LARGE_IN] = "large_replies_lost",
        [PATH_DAMAGE] = "damaged_messages",
    };

    assert(fault < PATH_N_FAULTS);
    return names[fault];
}
