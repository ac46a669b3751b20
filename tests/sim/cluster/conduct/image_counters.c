/* The counters of the data path and of the inodes, when a client ends. */
#include "common/object/objio.h"
#include "tests/sim/cluster/conduct/calm.h"

#include "client/inode/inode_impl.h"

typeof(objio_free) __real_objio_free, __wrap_objio_free;

void __wrap_objio_free(struct objio *objio)
{
    if (objio != nullptr) {
        struct objio_stats stats;

        objio_get_stats(objio, &stats);
        calm_check_count("degraded writes", stats.writes_degraded, 0);
        calm_check_count("damaged blocks", stats.blocks_damaged, 0);
        calm_check_count("degraded reads", stats.reads_degraded, 0);
    }
    __real_objio_free(objio);
}

typeof(inode_table_free) __real_inode_table_free, __wrap_inode_table_free;

/* The table frees all inodes, so the check of the heap misses these. */
void __wrap_inode_table_free(struct inode_table *table)
{
    if (table != nullptr) {
        uint64_t n = 0;

        HASH_TABLE_FOR_EACH (link, &table->inodes) {
            n += HASH_ENTRY(link, struct inode, link)->refs;
        }
        /* A client keeps its root. */
        calm_check_count("references to inodes are left", n, 1);
    }
    __real_inode_table_free(table);
}
