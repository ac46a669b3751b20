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

/* `percent` is 0 for nodes that are full. */
static void warn_of(const struct node_set *set,
                    unsigned percent,
                    const char *content,
                    status_warning_cb *report,
                    void *context)
{
    struct errmsg warning;

    if (set->n == 0) {
        return;
    }
    if (percent == 0) {
        errmsg_set(&warning, "%s %s full: no space is left for %s",
                   node_set_text(set).text, node_set_choose(set, "is", "are"),
                   content);
    } else {
        errmsg_set(&warning, "%s %s less than %u %% free space for %s",
                   node_set_text(set).text, node_set_choose(set, "has", "have"),
                   percent, content);
    }
    report(warning.text, context);
}

void status_space_warn(const struct space_status *space,
                       status_warning_cb *report,
                       void *context)
{
    static const char *const contents[] = { "file data", "metadata" };
    const struct disks_status *const kinds[] = { &space->data,
                                                 &space->metadata };

    for (size_t i = 0; i < 2; i++) {
        warn_of(&kinds[i]->full, 0, contents[i], report, context);
        warn_of(&kinds[i]->very_low, SPACE_VERY_LOW_PERCENT, contents[i],
                report, context);
        warn_of(&kinds[i]->low, SPACE_LOW_PERCENT, contents[i], report,
                context);
    }
    if (space->has_kept_data &&
        space->data.full.n + space->data.very_low.n > 0) {
        report("deleted data is kept for a backup: gabion df shows how much, "
               "and gabion backup --release frees it",
               context);
    }
}

void status_space_print(const struct space_status *space,
                        const char *advice,
                        FILE *file)
{
    if (space->data.writes != WRITES_OK) {
        (void)fprintf(file, "writes: %sfile data cannot be stored: %s\n",
                      space->data.writes == WRITES_FAIL ? "" : "some ",
                      space->data.lacks_space ? advice
                                              : "too few nodes are up");
    } else if (space->data.is_narrow) {
        (void)fprintf(file,
                      "writes: file data is stored with a narrower code: too "
                      "few nodes %s for its policy\n",
                      space->data.full.n > 0 ? "have space" : "are up");
    }
    if (space->metadata.writes != WRITES_OK) {
        (void)fprintf(file,
                      "writes: %sfiles cannot be created or written: %s\n",
                      space->metadata.writes == WRITES_FAIL ? "" : "some ",
                      space->metadata.lacks_space
                          ? "free some space on the metadata disks"
                          : "their shards have no leader");
    }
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
