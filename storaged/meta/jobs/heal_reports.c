#include "storaged/meta/jobs/heal_reports.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/sorted.h"

constexpr unsigned REPORTS_MAX = 65536;

bool heal_reports_push(struct heal_reports *reports, const struct object_id *id)
{
    if (reports->n == REPORTS_MAX ||
        ARRAY_GROW(&reports->ids, reports->n) != 0) {
        return false;
    }
    reports->ids[reports->n++] = *id;
    return true;
}

void heal_reports_clear(struct heal_reports *reports)
{
    free(reports->ids);
    *reports = (struct heal_reports){ 0 };
}

void heal_reports_add_batch(struct heal_reports *reports,
                            const struct heal_work *work)
{
    for (size_t i = 0; i < work->n; i++) {
        if (work->objects[i].home != heal_object_all(&work->objects[i])) {
            (void)heal_reports_push(reports, &work->objects[i].stored.id);
        }
    }
}

int heal_reports_pop(struct heal_reports *reports,
                     struct shard *shard,
                     struct heal_work *work)
{
    struct meta_object_list list = { .n_ids = MIN(reports->n, HEAL_BATCH) };
    struct meta_stored_object stored[HEAL_BATCH];
    size_t n = 0;
    int rc;

    assert(reports->n > 0);
    reports->n -= list.n_ids;
    list.ids = &reports->ids[reports->n];
    SORT(list.ids, list.n_ids, by_object_id);
    rc = SHARD_QUERY(shard, meta_read_listed_objects, &list, HEAL_BATCH, stored,
                     &n);
    work->n = 0;
    for (size_t i = 0; i < n && rc == 0; i++) {
        if (stored[i].is_marked) {
            work->objects[work->n++].stored = stored[i];
        }
    }
    return rc;
}
