/* Refuses uncommitted objects, so that nodes can safely delete their blocks.
 *
 * A mount stores the blocks of an object first and commits it afterwards. If it
 * crashes in between, or overwrites the data before the commit, the blocks are
 * orphans. A node queries the shard (JudgeObjects) about blocks that are too
 * old for a commit to be expected. Age alone proves nothing, since a mount may
 * have been suspended for a week. So the shard first refuses the object, and
 * only then allows its blocks to be deleted.
 *
 * Claim: this never deletes a block of an object that the shard accepts.
 *
 * Proof: a block is deleted as an orphan only after the verdict "refused". That
 * verdict means that a database, having applied the log up to entry i, had no
 * row for the object and had refused it in an entry r <= i. Consider a commit
 * that names the object, at entry c. It is in the same log, because an object
 * id determines its shard.
 * - c > r: the commit finds no row, and either the refusal, which is permanent,
 *   and fails with ESTALE; or the record that the object was forgotten
 *   (meta_object.h). No extent refers to the object.
 * - c < r: the commit created a row. There is none at i, so it has been
 *   deleted, which happens only to garbage. From r on, the first case applies.
 *
 * Replication lag does not matter: if a replica sees the refusal but no row,
 * the row has been deleted or will never exist.
 *
 * Sessions number their objects in ascending order, so the shard stores one
 * number for each session that has left orphans, and refuses all unknown
 * objects up to it. An object with a lower number was started earlier, so it
 * has waited even longer for its commit. */
#include <errno.h>

#include "storaged/meta/apply/apply_internal.h"

int apply_refuse_objects(struct apply *apply, const Gabion__RefuseObjects *op)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_id && rc == 0; i++) {
        struct object_id id;

        object_id_decode(op->id[i].data, &id);
        if (object_id_shard(&id) != apply->db->id.shard) {
            continue;
        }
        rc = meta_object_is_known(apply->db, &id);
        if (rc == -ENOENT) {
            rc = meta_object_refuse(apply->db, &id);
        }
    }
    return rc != 0 ? rc : apply_refuse_loans(apply, op);
}
