/* Refusing objects, so that nodes may delete what nobody will ever claim.
 *
 * A mount stores the blocks of an object first and commits it afterwards. When
 * it dies in between, or overwrites the bytes before they are committed, the
 * blocks are orphans. A node that holds blocks of an object for so long that no
 * mount in its right mind can still be about to commit it asks the shard
 * (JudgeObjects). "In its right mind" is no proof: a mount may have been
 * suspended for a week. So the shard refuses the object first, and only then
 * says that its blocks may go.
 *
 *   Claim: no object that is ever known to the shard loses a block to this.
 *
 *   Proof: a block is deleted as an orphan only after the shard has said
 *   "refused", and that it says of an object when a database, at a moment at
 *   which it had applied the log up to some entry i, had no row of the object
 *   and had refused it by an entry r <= i. Take any commit that names the
 *   object, at entry c of the same log: ids tell their shard, and no other one
 *   takes them.
 *     - c > r: the commit finds no row and the refusal, which is never taken
 *       back, and answers ESTALE; or that the object has been forgotten
 *       (meta_object.h). Nothing refers to the object.
 *     - c < r: the commit has made a row. As there is none at i, the row has
 *       gone since, which happens only to garbage, after its last extent; and
 *       from r on the case above holds.
 *   What a replica has not applied yet does not matter: a row that it does not
 *   see while it sees the refusal has been forgotten, or will never be.
 *
 * Sessions count their objects up, so what is remembered is one number for each
 * session that has left orphans: unknown objects up to it are refused. An
 * object with a lower number was begun earlier than the one that is asked
 * about, so it has been waiting for its commit for even longer. */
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
    return rc;
}
