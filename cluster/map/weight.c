#include "cluster/map/weight.h"

#include <errno.h>

#include "cluster/map/cluster_map.h"
#include "common/config.h"

int weight_parse(const char *text,
                 struct weight *ret_weight,
                 struct errmsg *msg)
{
    uint64_t value = 0;
    int rc = config_parse_uint(text, 1, CLUSTER_WEIGHT_MAX, &value);

    if (rc == 0 || config_is_word(text, "auto")) {
        *ret_weight = (struct weight){ .number = (uint32_t)value };
        return 0;
    }
    if (rc != -ERANGE && config_parse_size(text, &value) == 0 &&
        value >> 30 >= 1 && value >> 30 <= CLUSTER_WEIGHT_MAX) {
        *ret_weight = (struct weight){ .bytes = value };
        return 0;
    }
    errmsg_set(msg,
               "'%s' is not a number in 1..%u, a size from 1G to 976T, or auto",
               text, CLUSTER_WEIGHT_MAX);
    return -EINVAL;
}
