#include "ctl/status/df.h"

#include "ctl/status/bottleneck.h"
#include "ctl/util/json.h"
#include "ctl/util/size_text.h"
#include "proto/cluster_space.h"

static void print(uint64_t total, uint64_t available, FILE *file)
{
    uint64_t used = total - available;

    (void)fprintf(file, "%10s %10s %10s %5s\n", "size", "used", "available",
                  "use%");
    (void)fprintf(file, "%10s %10s %10s %4.0f%%\n", size_text(total).text,
                  size_text(used).text, size_text(available).text,
                  total > 0 ? 100.0 * (double)used / (double)total : 0.0);
}

int df_show(struct rpc_client *rpc,
            const struct cluster_map *map,
            bool json,
            FILE *file,
            struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    struct errmsg warning;
    uint64_t total;
    uint64_t available;
    int rc = cluster_space_query(rpc, map, &space);

    if (rc != 0) {
        errmsg_set(msg, "cannot get the free space of any node: %s",
                   err_text(rc));
        cluster_space_clear(&space);
        return rc;
    }
    cluster_space_sum(&space, &map->policy, &total, &available);
    if (!json && bottleneck_describe(&space, map, &warning)) {
        (void)fprintf(stderr, "warning: %s\n", warning.text);
    }
    cluster_space_clear(&space);
    available = available < total ? available : total;
    if (json) {
        json_print(json_pack("{s:o, s:o, s:o}", "total", json_uint(total),
                             "used", json_uint(total - available), "available",
                             json_uint(available)),
                   file);
    } else {
        print(total, available, file);
    }
    return 0;
}
