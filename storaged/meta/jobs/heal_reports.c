#include "storaged/meta/jobs/heal_reports.h"

#include <string.h>

static void insert(struct heal_reports *reports, const struct object_id *id)
{
    struct object_id *ids = reports->ids;
    size_t i = 0;

    while (i < reports->n && object_id_compare(&ids[i], id) < 0) {
        i++;
    }
    if (i == reports->n || object_id_compare(&ids[i], id) != 0) {
        memmove(&ids[i + 1], &ids[i], (reports->n - i) * sizeof *ids);
        ids[i] = *id;
        reports->n++;
    }
}

void heal_reports_add(struct heal_reports *reports,
                      const Gabion__MarkObjects *op)
{
    for (size_t i = 0; op->more && i < op->n_object && reports->n < HEAL_BATCH;
         i++) {
        struct object_id id;

        object_id_decode(op->object[i]->id.data, &id);
        insert(reports, &id);
    }
}

int heal_reports_read(struct heal_reports *reports,
                      struct shard *shard,
                      struct heal_work *work)
{
    struct meta_object_list list = { reports->ids, reports->n, 0 };
    struct meta_stored_object stored[HEAL_BATCH];
    size_t n = 0;
    int rc = SHARD_QUERY(shard, meta_read_listed_objects, &list, HEAL_BATCH,
                         stored, &n);

    work->n = 0;
    for (size_t i = 0; i < n && rc == 0; i++) {
        if (stored[i].is_marked) {
            work->objects[work->n++].stored = stored[i];
        }
    }
    return rc;
}
