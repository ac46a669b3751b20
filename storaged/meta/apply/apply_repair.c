/* The shard's record of which objects need repair.
 *
 * An object is *marked*, by a row in `repair`, if some of its blocks may be
 * missing from their assigned nodes. All other objects are correctly placed for
 * counter.layout, once the pass over all objects for that layout has ended.
 * Three rules preserve this while layouts change and nodes report damage:
 * - An op that unmarks an object or ends a pass names the layout or pass for
 *   which the work was done. It is rejected if that is no longer current.
 * - Unmarking also names the mark that the object had before its blocks were
 *   checked, so damage that was reported later is not lost.
 * - A new object is marked unless its writer reports that every block is on its
 *   assigned node in the current layout. */
#include <errno.h>

#include "storaged/meta/apply/apply_internal.h"

int apply_mark_objects(struct apply *apply, const Gabion__MarkObjects *op)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        struct object_id id;

        object_id_decode(op->object[i]->id.data, &id);
        rc = meta_object_mark(apply->db, &id, op->object[i]->lacking, op->more);
    }
    return rc;
}

int apply_settle_objects(struct apply *apply, const Gabion__SettleObjects *op)
{
    int rc = 0;

    if (op->layout != apply->db->counters.layout) {
        return -ESTALE;
    }
    for (size_t i = 0; i < op->n_object && rc == 0; i++) {
        struct object_id id;

        object_id_decode(op->object[i]->id.data, &id);
        rc = meta_object_unmark(apply->db, &id, op->object[i]->mark);
    }
    return rc;
}

int apply_set_layout(struct apply *apply, const Gabion__SetLayout *op)
{
    struct meta_counters *counters = &apply->db->counters;

    if (op->layout != 0) {
        counters->layout = op->layout;
        counters->pass = op->pass;
        return 0;
    }
    if (counters->pass != op->pass) {
        return -ESTALE;
    }
    counters->pass = 0;
    return 0;
}
