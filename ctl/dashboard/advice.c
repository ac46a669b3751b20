#include "ctl/dashboard/advice.h"

#include "ctl/status/status_conditions.h"

static json_t *list(struct findings *findings)
{
    json_t *array;

    status_conditions_find(findings, false);
    array = status_conditions_json(findings);
    arena_close(findings->arena);
    return array;
}

json_t *advice_list_unreachable(const char *reason)
{
    struct arena arena = { 0 };

    return list(
        &(struct findings){ .observer.failure = reason, .arena = &arena });
}

json_t *advice_list(const struct sample *sample, const struct history *history)
{
    size_t n_nodes = sample->status.map->n_nodes;
    struct arena arena = { 0 };
    int64_t *down_s = ARENA_NEW(&arena, int64_t, n_nodes);
    struct findings findings = { .status = &sample->status,
                                 .observer.down_s = down_s,
                                 .arena = &arena };
    double per_day;

    for (size_t i = 0; i < n_nodes; i++) {
        if (sample->nodes[i].since_s != 0) {
            down_s[i] = sample->time_s - sample->nodes[i].since_s;
        }
    }
    if (sample->total > 0 && history_get_growth(history, &per_day) &&
        per_day > 0) {
        findings.observer.days_left = (double)sample->available / per_day;
    }
    return list(&findings);
}
