/* Where the blocks of objects are, as far as the shard knows.
 *
 * An object whose blocks may not all be at their homes is *marked*: it has a
 * row in `repair`. Under counter.layout all others are at home, once the pass
 * over all objects that began with this layout has ended. Three things keep
 * that true while layouts change and nodes report damage:
 *
 *   - settling an object, or ending a pass, names the layout or the pass that
 * it was done for, and is refused when there is another by now
 *   - it names also the mark that the object had before anybody looked at its
 *     blocks: what was reported later is not forgotten
 *   - a new object is marked unless its writer says that each block is at home
 *     under this very layout */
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
