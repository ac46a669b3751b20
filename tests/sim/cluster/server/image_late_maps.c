/* Part of the image: the map that ends the time of single copies may reach the
 * mount of notes.h late. */
#include "cluster/calls/map_follow.h"
#include "cluster/map/pair.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/server/notes.h"

REPLACE(map_follow_step);
typeof(map_follow_step) real_step __asm__("__real_map_follow_step");

static bool allows_one_copy(const struct cluster_map *map)
{
    return map->policy.m == 0 || pair_is_detached(map);
}

int sim_map_follow_step(struct map_follow *follow,
                        const struct cluster_map *known,
                        struct cluster_map **ret_newer,
                        int64_t *ret_delay_ms)
{
    int rc = real_step(follow, known, ret_newer, ret_delay_ms);

    if (rc == 0 && allows_one_copy(known) && !allows_one_copy(*ret_newer)) {
        notes_delay_map();
    }
    return rc;
}
