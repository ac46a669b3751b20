#include "storaged/meta/jobs/heal_verify.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"

/* The state of one node of the map. */
struct tracked {
    uint32_t node;
    uint64_t instance;             /* from its last reply; 0: unreachable */
    struct polled_instance polled; /* what it has reported with `instance` */
    int64_t since_ms;              /* when `instance` was first seen */
    uint64_t covered; /* the instance that the current pass verifies, or 0 */
    Gabion__NodeInstance published; /* part of `news` */
};

struct verified {
    uint32_t node;
    uint64_t instance;
    int64_t since_ms; /* when this replica learned of it */
};

struct heal_verify {
    struct instance_poll *poll; /* borrowed */
    struct tracked *tracked;    /* owned: one for each node of the map */
    size_t n_tracked;
    Gabion__MarkObjects news;  /* owns the array `verified` */
    pthread_mutex_t lock;      /* guards what follows */
    struct verified *verified; /* owned: as the log has published them last */
    size_t n_verified;
};

DEFINE_ORDER(by_verified_node, struct verified, verified, verified->node);
DEFINE_ORDER(by_tracked_node, struct tracked, tracked, tracked->node);

static struct verified find_verified_locked(const struct heal_verify *verify,
                                            uint32_t node)
{
    const struct verified *found = SEARCH(verify->verified, verify->n_verified,
                                          by_verified_node, .node = node);

    return found != nullptr ? *found : (struct verified){ .node = node };
}

/* The verified instance of a node; its `instance` is 0 if there is none. */
static struct verified get_verified(struct heal_verify *verify, uint32_t node)
{
    struct verified verified;

    LOCK_GUARD(&verify->lock);
    verified = find_verified_locked(verify, node);
    return verified;
}

static struct tracked *find_tracked(struct heal_verify *verify, uint32_t node)
{
    return SEARCH(verify->tracked, verify->n_tracked, by_tracked_node,
                  .node = node);
}

static bool is_unverified(struct heal_verify *verify,
                          const struct tracked *tracked)
{
    return tracked->instance != 0 &&
           tracked->instance != get_verified(verify, tracked->node).instance;
}

/* ------------------------------------------------------------------ polling */

bool heal_verify_poll(struct heal_verify *verify)
{
    bool has_appeared = false;

    instance_poll_refresh(verify->poll);
    for (size_t i = 0; i < verify->n_tracked; i++) {
        struct tracked *tracked = &verify->tracked[i];
        struct polled_instance polled =
            instance_poll_get(verify->poll, tracked->node);

        if (tracked->instance != polled.current) {
            tracked->instance = polled.current;
            tracked->polled = polled;
            tracked->since_ms = clock_mono_ms();
            has_appeared |= is_unverified(verify, tracked);
        }
    }
    return has_appeared;
}

/* ------------------------------------------------------------------- passes */

bool heal_verify_is_due(struct heal_verify *verify)
{
    for (size_t i = 0; i < verify->n_tracked; i++) {
        if (is_unverified(verify, &verify->tracked[i])) {
            return true;
        }
    }
    return false;
}

/* A block that the verification of the last instance found may be of any age,
 * so the intact part of the log must reach beyond that verification. */
static int64_t scan_since_ms(struct heal_verify *verify,
                             const struct tracked *tracked)
{
    struct verified verified = get_verified(verify, tracked->node);
    const struct polled_instance *polled = &tracked->polled;

    return verified.instance != 0 && verified.instance == polled->last &&
                   polled->intact_ms > verified.since_ms
               ? polled->intact_ms
               : HEAL_VERIFY_ALL;
}

int64_t heal_verify_since_ms(struct heal_verify *verify)
{
    int64_t since_ms = clock_mono_ms();

    for (size_t i = 0; i < verify->n_tracked; i++) {
        const struct tracked *tracked = &verify->tracked[i];
        int64_t ms = is_unverified(verify, tracked)
                         ? scan_since_ms(verify, tracked)
                         : since_ms;

        since_ms = ms < since_ms ? ms : since_ms;
    }
    return since_ms;
}

int64_t heal_verify_started_ms(struct heal_verify *verify, int64_t after_ms)
{
    int64_t started_ms = clock_mono_ms();

    for (size_t i = 0; i < verify->n_tracked; i++) {
        const struct polled_instance *polled = &verify->tracked[i].polled;

        if (polled->current != 0 && polled->started_ms > after_ms &&
            polled->started_ms < started_ms) {
            started_ms = polled->started_ms;
        }
    }
    return started_ms;
}

void heal_verify_begin(struct heal_verify *verify, int64_t since_ms)
{
    for (size_t i = 0; i < verify->n_tracked; i++) {
        struct tracked *tracked = &verify->tracked[i];

        tracked->covered =
            since_ms <= scan_since_ms(verify, tracked) ? tracked->instance : 0;
    }
}

void heal_verify_skip(struct heal_verify *verify,
                      const struct heal_object *object)
{
    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        struct tracked *tracked = (object->no_reply & 1u << i) != 0
                                      ? find_tracked(verify, object->list[i])
                                      : nullptr;

        if (tracked != nullptr) {
            tracked->covered = 0;
            instance_poll_expire(verify->poll, tracked->node);
        }
    }
}

bool heal_verify_is_useful(struct heal_verify *verify)
{
    for (size_t i = 0; i < verify->n_tracked; i++) {
        const struct tracked *tracked = &verify->tracked[i];

        if (tracked->covered == tracked->instance &&
            is_unverified(verify, tracked)) {
            return true;
        }
    }
    return false;
}

/* Whether the node may still use the disk of `instance`. Otherwise another disk
 * receives its blocks, and the first must not pass as verified if it returns.
 */
static bool continues(const struct tracked *tracked, uint64_t instance)
{
    return tracked->instance == 0 || tracked->instance == instance ||
           tracked->polled.previous == instance ||
           tracked->polled.last == instance;
}

Gabion__MarkObjects *heal_verify_get_update(struct heal_verify *verify,
                                            bool has_ended)
{
    bool is_news = false;

    verify->news.n_verified = 0;
    for (size_t i = 0; i < verify->n_tracked; i++) {
        struct tracked *tracked = &verify->tracked[i];
        uint64_t instance = get_verified(verify, tracked->node).instance;
        bool is_covered = has_ended && tracked->covered == tracked->instance;
        bool is_clean =
            instance != 0 && tracked->polled.previous == instance &&
            clock_mono_ms() - tracked->since_ms >= HEAL_VERIFY_CLEAN_MS;

        if (is_unverified(verify, tracked) && (is_covered || is_clean)) {
            instance = tracked->instance;
            is_news = true;
        } else if (instance != 0 && !continues(tracked, instance)) {
            instance = 0;
            is_news = true;
        }
        if (instance != 0) {
            gabion__node_instance__init(&tracked->published);
            tracked->published.node = tracked->node;
            tracked->published.instance = instance;
            verify->news.verified[verify->news.n_verified++] =
                &tracked->published;
        }
    }
    return is_news && verify->news.n_verified > 0 ? &verify->news : nullptr;
}

/* ------------------------------------------------------------ the replicas */

void heal_verify_apply(struct heal_verify *verify,
                       const Gabion__MarkObjects *op)
{
    struct verified *list;

    if (op->n_verified == 0) {
        return;
    }
    list = calloc(op->n_verified, sizeof *list);
    LOCK_GUARD(&verify->lock);
    for (size_t i = 0; list != nullptr && i < op->n_verified; i++) {
        list[i] = find_verified_locked(verify, op->verified[i]->node);
        if (list[i].instance != op->verified[i]->instance) {
            list[i].instance = op->verified[i]->instance;
            list[i].since_ms = clock_mono_ms();
        }
    }
    free(verify->verified);
    verify->verified = list;
    verify->n_verified = list != nullptr ? op->n_verified : 0;
    SORT(verify->verified, verify->n_verified, by_verified_node);
}

uint64_t *heal_verify_list(struct heal_verify *verify,
                           struct heal_inbox *inbox,
                           size_t *ret_n)
{
    uint64_t *instances;

    LOCK_GUARD(&verify->lock);
    instances = calloc(verify->n_verified + 1, sizeof *instances);
    *ret_n = 0;
    for (size_t i = 0; instances != nullptr && i < verify->n_verified; i++) {
        if (!heal_inbox_is_silent(inbox, verify->verified[i].node)) {
            instances[(*ret_n)++] = verify->verified[i].instance;
        }
    }
    return instances;
}

/* --------------------------------------------------------------- life cycle */

int heal_verify_set_map(struct heal_verify *verify,
                        const struct cluster_map *map)
{
    struct tracked *tracked = calloc(map->n_nodes, sizeof *tracked);
    Gabion__NodeInstance **pointers =
        calloc(map->n_nodes, sizeof(Gabion__NodeInstance *));
    int rc = -ENOMEM;

    if (tracked != nullptr && pointers != nullptr) {
        rc = instance_poll_set_map(verify->poll, map);
    }
    if (rc != 0) {
        free(pointers);
        free(tracked);
        return rc;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        tracked[i].node = map->nodes[i].id;
    }
    free(verify->tracked);
    free(verify->news.verified);
    verify->tracked = tracked;
    verify->n_tracked = map->n_nodes;
    verify->news.verified = pointers;
    return 0;
}

int heal_verify_new(struct instance_poll *poll, struct heal_verify **ret_verify)
{
    struct heal_verify *verify = calloc(1, sizeof *verify);

    if (verify == nullptr) {
        return -ENOMEM;
    }
    verify->poll = poll;
    gabion__mark_objects__init(&verify->news);
    (void)pthread_mutex_init(&verify->lock, nullptr);
    *ret_verify = verify;
    return 0;
}

void heal_verify_free(struct heal_verify *verify)
{
    if (verify == nullptr) {
        return;
    }
    free(verify->news.verified);
    free(verify->tracked);
    free(verify->verified);
    (void)pthread_mutex_destroy(&verify->lock);
    free(verify);
}
