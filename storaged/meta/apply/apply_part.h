/* The part that a shard has in a transaction: its steps are checked and locked
 * when it is prepared, carried out when the transaction has been committed. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "proto/validate.h"
#include "storaged/meta/apply/apply_internal.h"

/* Attributes by their places in the client's result, from 1. Those of a
 * directory in another shard are not told: others may change them until the
 * commit, as only a name in it is locked. */
struct part_answers {
    bool is_set[TXN_PLACES_MAX + 1];
    struct meta_inode inodes[TXN_PLACES_MAX + 1]; /* ino 0: not told */
};

/* Whether the steps can be carried out; changes nothing. `*ret_answers` is what
 * the inodes will be like. Errors: -EINPROGRESS a lock of somebody else;
 * -EAGAIN a name does not lead where the plan says; -EINVAL no such step; the
 * errnos of the client's op */
MUST_CHECK int part_check(struct apply *apply,
                          const Gabion__TxnPrepare *prepare,
                          struct part_answers *ret_answers);

/* Take the locks of checked steps, and keep the part as an intent. Errors:
 * -EINVAL, nothing has changed: the same name or inode twice; no steps */
MUST_CHECK int part_take(struct apply *apply,
                         const Gabion__TxnPrepare *prepare);

/* The intent, owned by the caller. Errors: -ENOENT */
MUST_CHECK int part_get(struct meta_db *db,
                        const struct meta_part_id *id,
                        Gabion__TxnPrepare **ret_prepare);

/* Carry an intent out. Errors: -EBADMSG it contradicts the database */
MUST_CHECK int part_execute(struct apply *apply,
                            const Gabion__TxnPrepare *prepare,
                            struct part_answers *ret_answers);

/* Delete an intent and its locks. */
MUST_CHECK int part_drop(struct meta_db *db, const struct meta_part_id *id);
