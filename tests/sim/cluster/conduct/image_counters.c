/* The counters of the data path, when a client ends. */
#include "common/object/objio.h"
#include "tests/sim/cluster/conduct/calm.h"

__typeof__(objio_free) __real_objio_free, __wrap_objio_free;

void __wrap_objio_free(struct objio *objio)
{
    if (objio != NULL) {
        struct objio_stats stats;

        objio_get_stats(objio, &stats);
        calm_check_count("degraded writes", stats.writes_degraded, 0);
        calm_check_count("damaged blocks", stats.blocks_damaged, 0);
        calm_check_count("degraded reads", stats.reads_degraded, 0);
    }
    __real_objio_free(objio);
}
