#include "storaged/meta/jobs/heal_margins.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "common/array.h"
#include "common/thread/lock_guard.h"

/* A report is built on a poller thread, so its work is limited. */
constexpr unsigned OBJECTS_MAX = 32768;
constexpr unsigned GROUPS_MAX = 256;

struct survey {
    bool is_complete;   /* a round has ended since the last reset */
    uint64_t next_mark; /* it covers the objects with lower marks */
    int32_t margin;     /* INT32_MAX: none of them is still marked */
    bool salvages;      /* as in ShardStatsReply */
    size_t n_holders;
    uint32_t holders[PLACEMENT_NODES_MAX];
};

/* Dead nodes that were being drained. With more, status stays unknown. */
constexpr unsigned DISCOUNTED_MAX = 64;

struct discounted {
    size_t n;
    uint32_t nodes[DISCOUNTED_MAX];
};

struct heal_margins {
    pthread_mutex_t lock;         /* guards what follows */
    struct survey last;           /* of the last complete round */
    struct survey next;           /* of the round in progress */
    struct discounted dead;       /* in the healer's map */
    struct discounted discounted; /* and throughout a round or pass */
};

/* ------------------------------------------------------------------- survey */

static void begin_survey(struct survey *survey, uint64_t next_mark)
{
    survey->is_complete = false;
    survey->next_mark = next_mark;
    survey->margin = INT32_MAX;
    survey->salvages = false;
    survey->n_holders = 0;
}

static void add_holder(struct survey *survey, uint32_t node)
{
    if (!id_list_has32(survey->holders, survey->n_holders, node) &&
        survey->n_holders < PLACEMENT_NODES_MAX) {
        survey->holders[survey->n_holders++] = node;
    }
}

/* The node that has this block of all stripes, preferably its home, or 0. */
static uint32_t holder_of(const struct heal_object *object, uint32_t index)
{
    return (object->home & 1u << index) != 0 ? object->list[index]
                                             : object->sources[index];
}

/* The margin in nodes. While blocks move, a node may have several of a stripe,
 * so each further one is deducted. That leaves a lower bound. */
static int32_t count_losable_nodes(const struct heal_object *object)
{
    int32_t margin = heal_object_reachable_margin(object);

    for (uint32_t i = 1; i < EC_BLOCKS_MAX && margin > 0; i++) {
        uint32_t first = 0;

        while (holder_of(object, first) != holder_of(object, i)) {
            first++;
        }
        margin -= first < i && holder_of(object, i) != 0;
    }
    return margin;
}

static void add_located(struct survey *survey, const struct heal_object *object)
{
    const struct heal_partial *partial = object->partial;

    survey->margin = MIN(survey->margin, count_losable_nodes(object));
    survey->salvages |=
        heal_object_margin(object) < 0 && heal_object_is_restorable(object);
    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        if (holder_of(object, i) != 0) {
            add_holder(survey, holder_of(object, i));
        }
    }
    for (uint32_t i = 0; partial != nullptr && i < partial->n_holders; i++) {
        add_holder(survey, partial->holders[i]);
    }
}

bool heal_margins_include_dead(struct heal_margins *margins,
                               const struct cluster_map *map)
{
    LOCK_GUARD(&margins->lock);
    for (size_t i = 0;
         i < map->n_nodes && margins->discounted.n < DISCOUNTED_MAX; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->is_dead && node->is_draining &&
            !id_list_has32(margins->discounted.nodes, margins->discounted.n,
                           node->id)) {
            return true;
        }
    }
    return false;
}

void heal_margins_set_map(struct heal_margins *margins,
                          const struct cluster_map *map)
{
    struct discounted dead = { .n = 0 };
    struct discounted discounted = { .n = 0 };

    LOCK_GUARD(&margins->lock);
    for (size_t i = 0; map != nullptr && i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->is_dead && node->is_draining && dead.n < DISCOUNTED_MAX) {
            dead.nodes[dead.n++] = node->id;
            if (id_list_has32(margins->discounted.nodes, margins->discounted.n,
                              node->id)) {
                discounted.nodes[discounted.n++] = node->id;
            }
        }
    }
    margins->dead = dead;
    margins->discounted = discounted;
}

void heal_margins_reset(struct heal_margins *margins)
{
    LOCK_GUARD(&margins->lock);
    begin_survey(&margins->last, 0);
}

void heal_margins_begin_round(struct heal_margins *margins, uint64_t next_mark)
{
    LOCK_GUARD(&margins->lock);
    begin_survey(&margins->next, next_mark);
}

void heal_margins_add(struct heal_margins *margins,
                      const struct heal_object *object)
{
    LOCK_GUARD(&margins->lock);
    add_located(&margins->next, object);
}

void heal_margins_end_round(struct heal_margins *margins)
{
    LOCK_GUARD(&margins->lock);
    margins->last = margins->next;
    margins->last.is_complete = true;
    margins->discounted = margins->dead;
}

void heal_margins_end_pass(struct heal_margins *margins)
{
    LOCK_GUARD(&margins->lock);
    margins->discounted = margins->dead;
}

void heal_margins_amend(struct heal_margins *margins,
                        const struct heal_object *object)
{
    LOCK_GUARD(&margins->lock);
    add_located(&margins->last, object);
}

/* ------------------------------------------------------------------- report */

struct report {
    const struct placement *placement; /* borrowed */
    Gabion__ShardStatsReply *reply;    /* borrowed */
    size_t n_objects;
};

/* Return a copy, or NULL when out of memory. */
static uint32_t *copy_ids(const uint32_t *ids, size_t n)
{
    uint32_t *copy = calloc(n + 1, sizeof *copy);

    return copy != nullptr && n > 0 ? memcpy(copy, ids, n * sizeof *ids) : copy;
}

/* Append a copy of `group`. Errors: -ENOMEM */
static int append_group(Gabion__ShardStatsReply *reply,
                        const Gabion__MarginGroup *group)
{
    int rc = ARRAY_GROW(&reply->margin_group, reply->n_margin_group);
    Gabion__MarginGroup *copy = rc == 0 ? malloc(sizeof *copy) : nullptr;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    *copy = *group;
    copy->lacking = copy_ids(group->lacking, group->n_lacking);
    copy->holder = copy_ids(group->holder, group->n_holder);
    reply->margin_group[reply->n_margin_group++] = copy;
    return copy->lacking != nullptr && copy->holder != nullptr ? 0 : -ENOMEM;
}

/* List the assigned nodes that the object's writer has skipped. Lists none if
 * the margin shows that some of their blocks have been restored since. */
static size_t list_skipped(const struct placement *placement,
                           const struct meta_stored_object *object,
                           uint32_t ret_nodes[EC_BLOCKS_MAX])
{
    const uint32_t *list = placement_nodes(placement, &object->id);
    size_t n = 0;

    for (uint32_t i = 0;
         i < EC_BLOCKS_MAX && i < placement_n_listed(placement, &object->id);
         i++) {
        if ((object->missing & 1u << i) != 0) {
            ret_nodes[n++] = list[i];
        }
    }
    return object->margin + __builtin_popcount(object->missing) <=
                   (int32_t)object->m
               ? n
               : 0;
}

/* meta_stored_object_cb. Errors: -E2BIG a limit is reached; -ENOMEM */
static int report_object(void *context, const struct meta_stored_object *object)
{
    struct report *report = context;
    Gabion__ShardStatsReply *reply = report->reply;
    Gabion__MarginGroup group = GABION__MARGIN_GROUP__INIT;
    uint32_t skipped[EC_BLOCKS_MAX];

    if (++report->n_objects > OBJECTS_MAX ||
        reply->n_margin_group > GROUPS_MAX) {
        return -E2BIG;
    }
    reply->salvages |= object->margin < 0;
    group.margin = object->margin;
    group.lacking = skipped;
    group.n_lacking = list_skipped(report->placement, object, skipped);
    for (size_t i = 0; i < reply->n_margin_group; i++) {
        Gabion__MarginGroup *known = reply->margin_group[i];

        if (known->n_lacking == group.n_lacking &&
            memcmp(known->lacking, skipped,
                   group.n_lacking * sizeof *skipped) == 0) {
            known->margin = MIN(known->margin, group.margin);
            return 0;
        }
    }
    return append_group(reply, &group);
}

void heal_margins_report(struct heal_margins *margins,
                         struct meta_reader *reader,
                         const struct cluster_map *map,
                         Gabion__ShardStatsReply *reply)
{
    struct report report = { .placement = map->placement, .reply = reply };
    Gabion__MarginGroup group = GABION__MARGIN_GROUP__INIT;
    struct survey survey;
    int rc;

    (void)pthread_mutex_lock(&margins->lock);
    survey = margins->last;
    reply->discounted_node =
        copy_ids(margins->discounted.nodes, margins->discounted.n);
    reply->n_discounted_node =
        reply->discounted_node != nullptr ? margins->discounted.n : 0;
    (void)pthread_mutex_unlock(&margins->lock);
    if (survey.margin == INT32_MAX && reply->n_repair > OBJECTS_MAX) {
        reply->salvages = reply->n_lost > 0;
        return;
    }
    reply->salvages = survey.salvages;
    rc = meta_read_marked_since(reader, survey.next_mark, report_object,
                                &report);
    for (size_t i = 0; i < reply->n_margin_group; i++) {
        reply->margin_group[i]->may_be_misplaced =
            !survey.is_complete ||
            meta_read_misplaced_below(reader) > survey.next_mark;
    }
    if (rc == 0 && survey.margin != INT32_MAX) {
        group.margin = survey.margin;
        group.holder = survey.holders;
        group.n_holder = survey.n_holders;
        rc = append_group(reply, &group);
    }
    while (rc != 0 && reply->n_margin_group > 0) {
        gabion__margin_group__free_unpacked(
            reply->margin_group[--reply->n_margin_group], nullptr);
    }
}

/* --------------------------------------------------------------- life cycle */

int heal_margins_new(struct heal_margins **ret_margins)
{
    struct heal_margins *margins = calloc(1, sizeof *margins);

    if (margins == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&margins->lock, nullptr);
    begin_survey(&margins->last, 0);
    *ret_margins = margins;
    return 0;
}

void heal_margins_free(struct heal_margins *margins)
{
    if (margins != nullptr) {
        (void)pthread_mutex_destroy(&margins->lock);
        free(margins);
    }
}
