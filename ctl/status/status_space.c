#include "ctl/status/status_space.h"

const char *status_space_verdict(const struct space_status *space)
{
    if (space->health != HEALTH_AT_RISK) {
        return "";
    }
    return space->data.writes == WRITES_FAIL ||
                   space->metadata.writes == WRITES_FAIL
               ? "writes fail for lack of space"
               : "some writes fail for lack of space";
}

void status_space_put(const struct space_status *space, json_t **object)
{
    static const char *const names[] = { [WRITES_OK] = "ok",
                                         [WRITES_SOME_FAIL] = "some fail",
                                         [WRITES_FAIL] = "fail" };

    json_put(object, "writes",
             json_pack("{s:s, s:s, s:I}", "data", names[space->data.writes],
                       "metadata", names[space->metadata.writes], "full_nodes",
                       (json_int_t)space->n_full));
}
