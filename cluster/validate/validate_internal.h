/* Declarations shared by the files that implement cluster/validate/validate.h.
 */
#pragma once

#include <errno.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/op_flags.h"

constexpr uint64_t FILE_OFFSET_MAX = (uint64_t)INT64_MAX; /* off_t */
constexpr unsigned INLINE_LENGTH_MAX = 16384;
constexpr unsigned BLOCK_UNIT_STEP = 4096;
constexpr int ERRNO_MAX = 4095;
constexpr unsigned RESERVE_INODES_MAX = 1048576;

/* Values of fields, as metadata.proto numbers them. */
/* 1 NOREPLACE, 2 EXCHANGE, never both. */
constexpr unsigned RENAME_FLAG_MAX = 2;
constexpr unsigned XATTR_FLAG_MAX = 2; /* 1 CREATE, 2 REPLACE, never both */
constexpr unsigned ALLOCATE_HOW_MAX = 5;
constexpr unsigned LOCK_TYPE_MAX = 2; /* 0 none, 1 shared, 2 exclusive */

/* Set `msg` from a format and its arguments, and evaluate to -EINVAL. */
#define INVALID(msg, ...) (errmsg_set(msg, __VA_ARGS__), -EINVAL)

/* Evaluate to 0 if `is_valid`, otherwise to INVALID(). */
#define REQUIRE(is_valid, msg, ...) ((is_valid) ? 0 : INVALID(msg, __VA_ARGS__))

MUST_CHECK int validate_set_map(const Gabion__SetMap *op, struct errmsg *msg);

/* Validation of shard-internal ops (validate_repair.c). */
MUST_CHECK int validate_mark(const Gabion__MarkObjects *op, struct errmsg *msg);
MUST_CHECK int validate_settle(const Gabion__SettleObjects *op,
                               struct errmsg *msg);
MUST_CHECK int validate_set_layout(const Gabion__SetLayout *op,
                                   struct errmsg *msg);

/* Validation of parts of ops (validate.c). */
MUST_CHECK int validate_errno(int64_t error, struct errmsg *msg);
MUST_CHECK int validate_inode(uint64_t ino, struct errmsg *msg);
MUST_CHECK int validate_inodes(const uint64_t *inos,
                               size_t n_inos,
                               struct errmsg *msg);
MUST_CHECK int validate_object_ids(const ProtobufCBinaryData *ids,
                                   size_t n_ids,
                                   struct errmsg *msg);
MUST_CHECK int validate_object_info(const Gabion__ObjectInfo *object,
                                    struct errmsg *msg);
MUST_CHECK int validate_attr(const Gabion__Attr *attr, struct errmsg *msg);
MUST_CHECK int validate_create(const Gabion__Create *op, struct errmsg *msg);
MUST_CHECK int validate_set_attr(const Gabion__SetAttr *op, struct errmsg *msg);
MUST_CHECK int validate_commit(const Gabion__CommitWrites *op,
                               struct errmsg *msg);
MUST_CHECK int validate_entry(uint64_t parent,
                              const ProtobufCBinaryData *name,
                              struct errmsg *msg);
MUST_CHECK int validate_packed_policy(uint32_t policy, struct errmsg *msg);
bool validate_is_owner(uint32_t id); /* a uid or gid */
bool validate_is_inode(uint64_t ino);
bool validate_is_type(uint32_t mode); /* file type and permissions */

/* Check that the range is not empty and ends within the largest file. */
MUST_CHECK int validate_range(uint64_t offset,
                              uint64_t length,
                              struct errmsg *msg);

/* Validation of cross-shard transaction ops (validate_txn.c). */
MUST_CHECK int validate_txn_begin(const Gabion__TxnBegin *op,
                                  struct errmsg *msg);
MUST_CHECK int validate_txn_prepare(const Gabion__TxnPrepare *op,
                                    struct errmsg *msg);
MUST_CHECK int validate_txn_commit(const Gabion__TxnCommit *op,
                                   struct errmsg *msg);
MUST_CHECK int validate_txn_part(uint64_t number,
                                 uint32_t part,
                                 struct errmsg *msg);
MUST_CHECK int validate_cross_shard(const Gabion__Op *op, struct errmsg *msg);

/* Validation of whole-file ops and their parts (validate_whole.c). `condition`
 * may be NULL. */
MUST_CHECK int validate_annotation(const ProtobufCBinaryData *annotation,
                                   struct errmsg *msg);
MUST_CHECK int validate_condition(const Gabion__Condition *condition,
                                  struct errmsg *msg);
MUST_CHECK int validate_presets(const Gabion__Create *op, struct errmsg *msg);
MUST_CHECK int validate_create_draft(const Gabion__CreateDraft *op,
                                     struct errmsg *msg);
MUST_CHECK int validate_publish(const Gabion__Publish *op, struct errmsg *msg);
MUST_CHECK int validate_publish_op(const Gabion__Op *op, struct errmsg *msg);
MUST_CHECK int validate_set_retention(const Gabion__Op *op, struct errmsg *msg);
MUST_CHECK int validate_remove(const Gabion__Remove *op, struct errmsg *msg);
MUST_CHECK int validate_annotate(const Gabion__Annotate *op,
                                 struct errmsg *msg);

/* Validation of loans between shards (validate_loan.c). validate_borrowed() is
 * for a clone that has that field and a valid range. */
MUST_CHECK int validate_lend(const Gabion__LendObjects *op, struct errmsg *msg);
MUST_CHECK int validate_loans(Gabion__Loan *const *loans,
                              size_t n,
                              struct errmsg *msg);
MUST_CHECK int validate_borrowed(const Gabion__Clone *op, struct errmsg *msg);

/* Whether an otherwise valid op of a client crosses no realm boundary
 * (validate_realm.c). */
bool validate_is_in_realm(const Gabion__Op *op);

MUST_CHECK int validate_move(const Gabion__MoveExtents *op, struct errmsg *msg);
MUST_CHECK int validate_settle_files(const Gabion__SettleFiles *op,
                                     struct errmsg *msg);

MUST_CHECK int validate_coding(uint32_t k,
                               uint32_t m,
                               uint32_t unit,
                               struct errmsg *msg);

MUST_CHECK int validate_change_history(const Gabion__ChangeHistory *op,
                                       struct errmsg *msg);
