#include "cluster/health/node_set.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void node_set_add(struct node_set *set, uint32_t id)
{
    if (set->n < NODE_SET_IDS_MAX) {
        set->ids[set->n] = id;
    }
    set->n++;
}

struct node_set_text node_set_text(const struct node_set *set)
{
    struct node_set_text result;
    size_t length;

    (void)snprintf(result.text, sizeof result.text, "%s",
                   node_set_choose(set, "node", "nodes"));
    for (size_t i = 0; i < set->n && i < NODE_SET_LISTED_MAX; i++) {
        const char *separator = i == 0 ? " " : i + 1 < set->n ? ", " : " and ";

        length = strlen(result.text);
        (void)snprintf(result.text + length, sizeof result.text - length,
                       "%s%" PRIu32, separator, set->ids[i]);
    }
    if (set->n > NODE_SET_LISTED_MAX) {
        length = strlen(result.text);
        (void)snprintf(result.text + length, sizeof result.text - length,
                       " and %zu more", set->n - NODE_SET_LISTED_MAX);
    }
    return result;
}

const char *node_set_choose(const struct node_set *set,
                            const char *singular,
                            const char *plural)
{
    return set->n == 1 ? singular : plural;
}
