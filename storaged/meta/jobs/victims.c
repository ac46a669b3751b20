#include "storaged/meta/jobs/victims.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/sorted.h"

/* The worth of an object with as many dead bytes as live ones. It grows by up
 * to AGE_BONUS times that while the object is unchanged for AGE_MS_MAX. */
constexpr unsigned WORTH_OF_HALF = 1024;
constexpr int AGE_BONUS = 3;
constexpr int AGE_MS_MAX = 60000;

struct survey {
    const struct victims *old; /* borrowed: by ascending id */
    struct victims next;
    size_t capacity;
    int64_t now_ms;
};

DEFINE_ORDER(by_id, struct victim, victim, &victim->object.id);
DEFINE_ORDER(by_worth,
             struct victim,
             victim,
             DESCENDING(victim->worth),
             &victim->object.id);

void victims_close(struct victims *victims)
{
    free(victims->items);
    *victims = (struct victims){ 0 };
}

uint64_t victim_gain(const struct victim *victim)
{
    uint64_t used = victim->object.live + victim->foreign;

    return meta_is_worn(victim->object.size, used) ? victim->object.size - used
                                                   : 0;
}

static uint32_t worth_of(const struct victim *victim, int64_t now_ms)
{
    const struct meta_worn *object = &victim->object;
    int64_t age_ms = MIN(now_ms - victim->changed_ms, AGE_MS_MAX);
    uint64_t gain = victim_gain(victim);
    uint64_t worth;

    assert(object->live > 0 && object->live < object->size);
    worth = gain * WORTH_OF_HALF / (object->size - gain);
    worth += worth * (uint64_t)(AGE_BONUS * age_ms) / AGE_MS_MAX;
    return now_ms < victim->skip_until_ms ? 0
                                          : (uint32_t)MIN(worth, UINT32_MAX);
}

static void keep_best(struct victims *victims)
{
    SORT(victims->items, victims->n, by_worth);
    victims->n = MIN(victims->n, VICTIMS_MAX);
}

void victims_rank(struct victims *victims, int64_t now_ms)
{
    for (size_t i = 0; i < victims->n; i++) {
        victims->items[i].worth = worth_of(&victims->items[i], now_ms);
    }
    keep_best(victims);
}

static int add(void *context, const struct meta_worn *object)
{
    struct survey *survey = context;
    struct victims *next = &survey->next;
    const struct victim *known =
        SEARCH(survey->old->items, survey->old->n, by_id, .object = *object);
    struct victim victim = { .object = *object, .changed_ms = survey->now_ms };
    int rc;

    if (object->is_shared) {
        victim.foreign = known != nullptr && known->object.is_shared
                             ? known->foreign
                             : VICTIM_UNKNOWN;
    }
    if (known != nullptr) {
        victim.skip_until_ms = known->skip_until_ms;
    }
    if (known != nullptr && known->object.live == object->live) {
        victim.changed_ms = known->changed_ms;
    }
    victim.worth = worth_of(&victim, survey->now_ms);
    if (next->n == (size_t)2 * VICTIMS_MAX) {
        keep_best(next);
    }
    rc = ARRAY_RESERVE(&next->items, &survey->capacity, next->n + 1);
    if (rc == 0) {
        next->items[next->n++] = victim;
    }
    return rc;
}

int victims_survey(struct meta_reader *reader,
                   struct victims *victims,
                   int64_t now_ms)
{
    struct survey survey = { .old = victims,
                             .next.changed_ms = victims->changed_ms,
                             .now_ms = now_ms };
    int rc;

    SORT(victims->items, victims->n, by_id);
    rc = meta_read_worn(reader, add, &survey);
    free(victims->items);
    *victims = survey.next;
    victims->n = rc == 0 ? victims->n : 0;
    keep_best(victims);
    for (size_t i = 0; i < victims->n; i++) {
        victims->changed_ms =
            MAX(victims->changed_ms, victims->items[i].changed_ms);
    }
    return rc;
}
