/* A *part* is one shard's portion of a transaction. Preparing it checks its
 * steps, takes their locks, and stores it as an *intent*. The steps are
 * executed once the transaction has committed. */
#pragma once

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/apply/apply_internal.h"

/* Attributes, indexed from 1 by their position in the client's result. Those of
 * a directory in another shard are omitted: only a name in it is locked, so
 * other ops may change them before the commit. */
struct part_attrs {
    bool is_set[TXN_RESULTS_MAX + 1];
    struct meta_inode inodes[TXN_RESULTS_MAX + 1]; /* ino 0: omitted */
};

/* The first part of transaction `number` of this shard, for the op being
 * applied. It borrows `steps`. */
Gabion__TxnPrepare part_of_op(const struct apply *apply,
                              uint64_t number,
                              Gabion__TxnStep **steps,
                              size_t n_steps);

/* Check that the steps can be executed, without changing anything.
 * `*ret_answers` is the resulting state of the inodes. Errors: -EINPROGRESS
 * another transaction holds a lock; -EAGAIN a name does not refer to the inode
 * that the plan expects; -EINVAL unknown step; the errnos of the client's op */
MUST_CHECK int part_check(struct apply *apply,
                          const Gabion__TxnPrepare *prepare,
                          struct part_attrs *ret_answers);

/* As part_check(), but if an op of a batch fails permanently and is not the
 * first of the part, truncate `*prepare` before that op and succeed. */
MUST_CHECK int part_check_prefix(struct apply *apply,
                                 Gabion__TxnPrepare *prepare,
                                 struct part_attrs *ret_answers);

/* The number of steps that belong to the first `n_ops` ops of a batch; all
 * steps if the transaction is not a batch. */
size_t part_count_steps(const Gabion__TxnPrepare *prepare, uint32_t n_ops);

/* Check an intent just before the commit. Locks preserve all that part_check()
 * has found, except that the objects of a new file may have been refused since.
 * Errors: those of part_check() */
MUST_CHECK int part_check_again(struct apply *apply,
                                const Gabion__TxnPrepare *prepare);

/* Add the attributes to the result, with their positions if `with_places`.
 * Errors: -ENOMEM */
MUST_CHECK int part_add_attrs(struct apply *apply,
                              const struct part_attrs *answers,
                              bool with_places);

/* Take the locks of checked steps, and store the part as an intent. Errors:
 * -EINVAL a name or inode occurs twice, or there are no steps; nothing has
 * changed */
MUST_CHECK int part_prepare(struct apply *apply,
                            const Gabion__TxnPrepare *prepare);

/* Read an intent; the caller owns `*ret_prepare`. Errors: -ENOENT */
MUST_CHECK int part_get(struct meta_db *db,
                        const struct meta_part_id *id,
                        Gabion__TxnPrepare **ret_prepare);

/* Execute an intent. Errors: -EBADMSG it is inconsistent with the database */
MUST_CHECK int part_execute(struct apply *apply,
                            const Gabion__TxnPrepare *prepare,
                            struct part_attrs *ret_answers);

/* Delete an intent and its locks. */
MUST_CHECK int part_drop(struct meta_db *db, const struct meta_part_id *id);

struct meta_part_id part_id(const Gabion__TxnPrepare *prepare);

/* Whether both steps change one name of one directory. */
bool part_is_same_name(const Gabion__TxnStep *a, const Gabion__TxnStep *b);
