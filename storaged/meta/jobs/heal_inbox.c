#include "storaged/meta/jobs/heal_inbox.h"

#include <stdlib.h>

#include "cluster/map/id_list.h"
#include "common/array.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/jobs/heal_ops.h"
#include "storaged/meta/shard/shard_job.h"

void heal_inbox_init(struct heal_inbox *inbox)
{
    *inbox = (struct heal_inbox){ .has_gaps = false };
    (void)pthread_mutex_init(&inbox->lock, nullptr);
}

void heal_inbox_close(struct heal_inbox *inbox)
{
    heal_reports_clear(&inbox->reports);
    free(inbox->silent.nodes);
    (void)pthread_mutex_destroy(&inbox->lock);
}

void heal_inbox_add(struct heal_inbox *inbox, const Gabion__MarkObjects *op)
{
    LOCK_GUARD(&inbox->lock);
    for (size_t i = 0; op->more && i < op->n_object; i++) {
        bool is_renewal = op->object[i]->lacking == 0;
        struct object_id id;

        object_id_decode(op->object[i]->id.data, &id);
        inbox->n_renewals += is_renewal;
        if (!heal_reports_push(&inbox->reports, &id) && is_renewal) {
            inbox->has_gaps = true;
        }
    }
}

void heal_inbox_discard(struct heal_inbox *inbox)
{
    LOCK_GUARD(&inbox->lock);
    heal_reports_clear(&inbox->reports);
    inbox->has_gaps = inbox->n_assessed < inbox->n_renewals;
}

bool heal_inbox_has_reports(struct heal_inbox *inbox)
{
    LOCK_GUARD(&inbox->lock);
    return inbox->reports.n > 0;
}

bool heal_inbox_has_doubts(struct heal_inbox *inbox)
{
    LOCK_GUARD(&inbox->lock);
    return inbox->n_assessed < inbox->n_renewals;
}

static int add_node(struct heal_silent *silent, uint32_t node)
{
    int rc;

    if (id_list_has32(silent->nodes, silent->n, node)) {
        return 0;
    }
    rc = ARRAY_GROW(&silent->nodes, silent->n);
    if (rc == 0) {
        silent->nodes[silent->n++] = node;
    }
    return rc;
}

/* Add the nodes whose blocks the object's margin counts without a reply. */
static int add_silent_homes(struct heal_silent *silent,
                            const struct heal_object *object)
{
    uint32_t assumed = heal_object_assumed(object);
    int rc = 0;

    for (uint32_t i = 0; i < EC_BLOCKS_MAX && rc == 0; i++) {
        if ((assumed & 1u << i) != 0) {
            rc = add_node(silent, object->list[i]);
        }
    }
    return rc;
}

bool heal_inbox_is_silent(struct heal_inbox *inbox, uint32_t node)
{
    LOCK_GUARD(&inbox->lock);
    return id_list_has32(inbox->silent.nodes, inbox->silent.n, node);
}

void heal_inbox_retry(struct heal_inbox *inbox,
                      struct heal_nodes *nodes,
                      bool has_round_ended)
{
    LOCK_GUARD(&inbox->lock);
    for (size_t i = 0; i < inbox->silent.n; i++) {
        const struct heal_node *node =
            heal_nodes_find(nodes, inbox->silent.nodes[i]);

        if (node == nullptr || node->back_off_ms == 0 ||
            (has_round_ended && !heal_node_is_unreachable(node))) {
            inbox->has_gaps = true;
        }
    }
}

/* Add the nodes that an assessment has found silent. One that has covered all
 * marked objects replaces the previous ones. */
static int keep_silent_locked(struct heal_inbox *inbox,
                              struct heal_silent *found,
                              bool has_covered_all)
{
    int rc = 0;

    if (has_covered_all) {
        free(inbox->silent.nodes);
        inbox->silent = *found;
        *found = (struct heal_silent){ 0 };
    }
    for (size_t i = 0; i < found->n && rc == 0; i++) {
        rc = add_node(&inbox->silent, found->nodes[i]);
    }
    return rc;
}

static int assess_batch(struct shard *shard,
                        struct heal_work *work,
                        struct heal_silent *silent)
{
    struct heal_marks marks = { .body = GABION__MARK_OBJECTS__INIT };
    int rc = work->n > 0 ? heal_work_locate(work, false) : 0;

    for (size_t i = 0; i < work->n && rc == 0; i++) {
        if (heal_ops_needs_mark(&work->objects[i], false)) {
            heal_ops_add_mark(&marks, &work->objects[i]);
        }
        rc = add_silent_homes(silent, &work->objects[i]);
    }
    return rc != 0 ? rc : heal_ops_run_marks(shard, &marks);
}

static int assess_all_marked(struct shard *shard,
                             struct heal_work *work,
                             struct heal_silent *silent)
{
    struct meta_stored_object last = { .mark = 0 };
    struct shard_job_round round;
    size_t n = HEAL_BATCH;
    int rc = shard_job_round_begin(&round, shard);

    while (rc == 0 && n == HEAL_BATCH) {
        struct meta_stored_object stored[HEAL_BATCH];

        rc = SHARD_QUERY(shard, meta_read_repairs, round.next_mark,
                         last.mark != 0 ? &last : nullptr, HEAL_BATCH, stored,
                         &n);
        if (rc != 0) {
            return rc;
        }
        work->n = 0;
        for (size_t i = 0; i < n; i++) {
            last = stored[i];
            if (last.is_live) {
                work->objects[work->n++].stored = last;
            }
        }
        rc = assess_batch(shard, work, silent);
    }
    return rc;
}

static int assess_reported(struct heal_reports *reports,
                           struct shard *shard,
                           struct heal_work *work,
                           struct heal_reports *urgent,
                           struct heal_silent *silent)
{
    int rc = 0;

    while (rc == 0 && reports->n > 0) {
        rc = heal_reports_pop(reports, shard, work);
        if (rc == 0) {
            rc = assess_batch(shard, work, silent);
        }
        if (rc == 0) {
            heal_reports_add_batch(urgent, work);
        }
    }
    return rc;
}

int heal_inbox_assess(struct heal_inbox *inbox,
                      struct shard *shard,
                      struct heal_work *work,
                      struct heal_reports *urgent)
{
    struct heal_silent silent = { 0 };
    struct heal_reports reports;
    uint64_t n_renewals;
    bool has_gaps;
    int rc;

    (void)pthread_mutex_lock(&inbox->lock);
    reports = inbox->reports;
    n_renewals = inbox->n_renewals;
    has_gaps = inbox->has_gaps;
    inbox->reports = (struct heal_reports){ 0 };
    inbox->has_gaps = false;
    (void)pthread_mutex_unlock(&inbox->lock);

    rc = assess_reported(&reports, shard, work, urgent, &silent);
    heal_reports_clear(&reports);
    if (rc == 0 && has_gaps) {
        rc = assess_all_marked(shard, work, &silent);
    }

    LOCK_GUARD(&inbox->lock);
    if (rc == 0 && (has_gaps || inbox->n_assessed < n_renewals)) {
        rc = keep_silent_locked(inbox, &silent, has_gaps);
    }
    free(silent.nodes);
    if (rc == 0) {
        inbox->n_assessed = n_renewals;
    }
    inbox->has_gaps |= inbox->n_assessed < n_renewals;
    return rc;
}
