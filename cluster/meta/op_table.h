/* The table of metadata ops: one row for each member of Op.body. A missing row,
 * or a missing or misplaced cell, does not compile.
 *
 * A row begins with the op's case, its member and the function that applies it.
 * Each further cell is an expression over `op` and its typed `body`. Only one
 * file compiles each column, so a cell can use that file's functions. Their
 * names are unique in the product. A *check* yields 0 or a negative errno.
 *
 * TRAITS      op.c: bits of enum op_trait.
 * LEVEL       op_level.c: the feature level that the op needs.
 * VALIDATE    validate.c: a check of its structure, which explains in `msg`.
 * SPACE       meta_admission.c: the bytes that a request for it adds to the
 *             database; 0 if it must work on a full disk.
 * AFTER       meta_service.c: what each replica calls afterwards, or NULL.
 *
 * The ops that clients submit also have these cells:
 *
 * HISTORY     meta_admission.c: an enum kept_rows, for growth beyond SPACE.
 * LOCKS       session_limits.c: the most locks and leases that it adds.
 * INODES      op.c: the number of inodes that need PERMISSION, and the i-th.
 * REALM       validate_realm.c: whether names and data stay in their realm.
 * HOME        op.c: the inode whose slot must not be frozen or moved; 0: none.
 * SLOTS       apply_slot_check.c: a check of `apply` against a move of slots.
 * PERMISSION  op.c: an enum op_permission.
 * CONFINE     authorize.c: a further check for the confined client of
 *             `authorizer`, which explains in `why` and squashes owners.
 * REPLAY      op.c: the four members of a struct op_replay.
 *
 * Those that change a name in their HOME may cross shards, and also have these:
 *
 * ENTRY       op.c: that name, and the other inode that the op states, or 0.
 * REMOTE      txn_plan.c: whether `map` puts a stated inode in another shard.
 * PLAN        txn_plan.c: its transaction, from plan_op()'s parameters. */
#pragma once

#include "cluster/meta/op.h"

/* clang-format off */
#define OP_NAME_ROWS(ROW) \
ROW(CREATE, create, apply_create, TRAITS(OP_MERGES), \
    LEVEL(body->is_draft ? FEATURE_LEVEL_COHERENCE : whole_files_if(body->presets != nullptr)), \
    VALIDATE(validate_create(body, msg)), SPACE(room_for_create(body)), AFTER(nullptr), HISTORY(0), \
    LOCKS(body->lease ? 1 : 0), INODES(1, body->parent), \
    REALM(is_same_realm(body->ino, body->parent) || S_ISDIR(body->mode)), HOME(body->parent), \
    SLOTS(slot_check_create(apply, body)), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_create(authorizer, body, why)), \
    REPLAY(REPEAT_HARMS, EXCUSE_NAMED, S_ISLNK(body->mode), 0), \
    ENTRY(&body->name, body->ino), REMOTE(S_ISDIR(body->mode) && is_in_other_shard(map, body->ino)), \
    PLAN(plan_create(body, map, peeks, ret_plan))) \
ROW(LINK, link, apply_link, TRAITS(OP_MERGES), \
    LEVEL(level_of_link(body)), VALIDATE(validate_link(body, msg)), \
    SPACE(body->restores.len > 0 ? 0 /* it replaces an entry of the trash */ : OP_BYTES), \
    AFTER(nullptr), HISTORY(body->restores.len > 0 ? KEEPS_ALWAYS : 0), LOCKS(0), \
    INODES(2, i == 0 ? body->ino : body->parent), REALM(links_in_realm(body)), HOME(body->parent), \
    SLOTS(0), PERMISSION(OP_FOR_WRITERS), CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NAMED, true, 0), \
    ENTRY(&body->name, body->ino), REMOTE(is_in_other_shard(map, body->ino)), \
    PLAN(plan_link(body, map, peeks, ret_peek, ret_plan))) \
ROW(UNLINK, unlink, apply_unlink, TRAITS(OP_MERGES | OP_ORPHANS | OP_FREES), LEVEL(0), \
    VALIDATE(validate_entry(body->parent, &body->name, msg)), SPACE(0), AFTER(nullptr), \
    HISTORY(KEEPS_REMOVED), LOCKS(0), INODES(1, body->parent), REALM(true), HOME(body->parent), \
    SLOTS(0), PERMISSION(OP_FOR_WRITERS), CONFINE(0), \
    REPLAY(REPEAT_HARMS, EXCUSE_REMOVED, false, 0), \
    ENTRY(&body->name, body->ino), REMOTE(false), PLAN(plan_unlink(body, map, peeks, ret_plan))) \
ROW(RENAME, rename, apply_rename, TRAITS(OP_MERGES | OP_ORPHANS | OP_FREES), \
    LEVEL(whole_files_if(body->replaces != 0 || body->data_version != 0 || body->is_repeated)), \
    VALIDATE(validate_rename(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(KEEPS_CHANGED), LOCKS(0), \
    INODES(2, i == 0 ? body->parent : body->new_parent), \
    REALM(is_same_realm(body->parent, body->new_parent)), HOME(body->parent), SLOTS(0), \
    PERMISSION(OP_FOR_WRITERS), CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, false, 0), \
    ENTRY(&body->name, body->new_parent), REMOTE(is_in_other_shard(map, body->new_parent)), \
    PLAN(plan_rename(body, map, peeks, ret_peek, ret_plan))) \
ROW(PUBLISH, publish, apply_publish, TRAITS(OP_UNCACHED | OP_FREES), LEVEL(level_of_publish(body)), \
    VALIDATE(validate_publish_op(op, msg)), SPACE(OP_BYTES + room_for_publish(body)), AFTER(nullptr), \
    HISTORY(0), LOCKS(0), INODES(2, i == 0 ? body->ino : body->parent), \
    REALM(publishes_in_realm(body)), HOME(body->parent), \
    SLOTS(slot_check_owned(apply->db, body->parent)), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_publish(authorizer, body, why)), \
    REPLAY(repeat_of_publish(body), EXCUSE_NONE, true, 0), \
    ENTRY(&body->name, body->ino), REMOTE(publishes_remotely(map, body)), \
    PLAN(plan_whole(op, map, &peeks->here, ret_plan))) \
ROW(REMOVE, remove, apply_remove, TRAITS(OP_UNCACHED | OP_FREES), \
    LEVEL(body->series_ns != 0 ? FEATURE_LEVEL_COHERENCE : FEATURE_LEVEL_WHOLE_FILES), \
    VALIDATE(validate_remove(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(KEEPS_REMOVED), LOCKS(0), \
    INODES(1, body->parent), REALM(true), HOME(body->parent), \
    SLOTS(slot_check_owned(apply->db, body->parent)), PERMISSION(OP_FOR_WRITERS), CONFINE(0), \
    REPLAY(repeat_of_remove(body), EXCUSE_NONE, true, 0), \
    ENTRY(&body->name, 0), REMOTE(false), PLAN(plan_whole(op, map, &peeks->here, ret_plan)))

#define OP_CLIENT_ROWS(ROW) OP_NAME_ROWS(ROW) \
/* Attributes and data */ \
ROW(SET_ATTR, set_attr, apply_set_attr, TRAITS(OP_MERGES | OP_FREES | OP_EDITS), \
    LEVEL(level_of_set_attr(body)), VALIDATE(validate_set_attr(body, msg)), SPACE(0), \
    AFTER(after_set_attr), \
    HISTORY((body->valid & SET_ATTR_SIZE) != 0 ? KEEPS_REMOVED : KEEPS_CHANGED), LOCKS(0), \
    INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_set_attr(authorizer, body)), \
    REPLAY(harmless_if(body->valid == SET_ATTR_POLICY), EXCUSE_GONE, false, 0)) \
ROW(SET_XATTR, set_xattr, apply_set_xattr, TRAITS(OP_MERGES | OP_EDITS), LEVEL(0), \
    VALIDATE(validate_set_xattr(body, msg)), SPACE(OP_BYTES + body->value.len), AFTER(nullptr), \
    HISTORY(0), LOCKS(0), INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), \
    PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_root_only(authorizer, root_only_xattr(body->name.data, body->name.len), why)), \
    REPLAY(REPEAT_HARMS, EXCUSE_GONE, true, 0)) \
ROW(REMOVE_XATTR, remove_xattr, apply_remove_xattr, TRAITS(OP_EDITS), LEVEL(0), \
    VALIDATE(validate_xattr_name(body->ino, &body->name, msg)), SPACE(0), AFTER(nullptr), \
    HISTORY(KEEPS_CHANGED), LOCKS(0), INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), \
    PERMISSION(OP_FOR_WRITERS), CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_GONE, false, 0)) \
ROW(COMMIT_WRITES, commit_writes, apply_commit_writes, \
    TRAITS(OP_BY_LEADER /* see inline_copy.h */ | OP_MERGES | OP_FREES), \
    LEVEL(level_of_commit(body)), VALIDATE(validate_commit(body, msg)), \
    SPACE(room_for_commit(body)), AFTER(nullptr), \
    HISTORY(kept_by_commit(body)), LOCKS(0), \
    INODES(body->n_file, body->file[i]->ino), REALM(are_own_objects(body)), HOME(0), \
    SLOTS(slot_check_files(apply->db, body)), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_commit(authorizer, body, why)), \
    REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, EREMOTEIO)) \
ROW(ALLOCATE, allocate, apply_allocate, TRAITS(OP_FREES | OP_EDITS), \
    LEVEL(body->how == ALLOCATE_KEEP ? FEATURE_LEVEL_NARROW : FEATURE_LEVEL_BASE), \
    VALIDATE(validate_allocate(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(KEEPS_REMOVED), LOCKS(0), \
    INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0)) \
ROW(CLONE, clone, apply_clone, TRAITS(OP_FREES | OP_EDITS), LEVEL(level_of_clone(body)), \
    VALIDATE(validate_clone(body, msg)), SPACE(room_for_clone(body)), AFTER(nullptr), HISTORY(0), \
    LOCKS(0), INODES(2, i == 0 ? body->source : body->ino), REALM(clones_in_realm(body)), \
    HOME(body->ino), SLOTS(0), PERMISSION(OP_FOR_WRITERS), CONFINE(0), \
    REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, EOPNOTSUPP /* the caller copies the data */)) \
ROW(LEND_OBJECTS, lend_objects, apply_lend_objects, TRAITS(OP_BY_LEADER | OP_BY_PEER), \
    LEVEL(FEATURE_LEVEL_WHOLE_FILES), VALIDATE(validate_lend(body, msg)), \
    SPACE(OP_BYTES + EXTENT_BYTES * body->n_id), AFTER(nullptr), HISTORY(0), LOCKS(0), INODES(0, 0), \
    REALM(true), HOME(0), SLOTS(0), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(confine_lend(authorizer, body, why)), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0)) \
/* It overwrites only access times, which snapshots and mirrors ignore. It does not \
 * wait for frozen slots, so a move may lose the last of them. */ \
ROW(NOTE_READS, note_reads, apply_note_reads, TRAITS(0), \
    LEVEL(body->tier != 0 ? FEATURE_LEVEL_CLASSES : 0), \
    VALIDATE(validate_reads(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(0), \
    INODES(body->n_ino, body->ino[i]), REALM(true), HOME(0), SLOTS(0), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, EREMOTEIO)) \
ROW(NOTE_CLOSES, note_closes, apply_note_closes, TRAITS(OP_MERGES), LEVEL(FEATURE_LEVEL_COHERENCE), \
    VALIDATE(validate_closes(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(0), \
    INODES(body->n_ino, body->ino[i]), REALM(true), HOME(0), SLOTS(0), PERMISSION(OP_FOR_WRITERS), \
    CONFINE(0), REPLAY(REPEAT_HARMLESS, EXCUSE_NONE, false, 0)) \
\
/* Whole files */ \
ROW(CREATE_DRAFT, create_draft, apply_create_draft, TRAITS(OP_UNCACHED), \
    LEVEL(FEATURE_LEVEL_WHOLE_FILES), VALIDATE(validate_create_draft(body, msg)), SPACE(OP_BYTES), \
    AFTER(nullptr), HISTORY(0), LOCKS(0), INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), \
    PERMISSION(OP_FOR_WRITERS), CONFINE(0), REPLAY(REPEAT_RECOGNIZED, EXCUSE_NONE, true, 0)) \
ROW(ANNOTATE, annotate, apply_annotate, TRAITS(OP_UNCACHED), \
    LEVEL(level_of_annotate(body)), \
    VALIDATE(validate_annotate(body, msg)), SPACE(room_for_annotate(body)), AFTER(nullptr), \
    HISTORY(KEEPS_CHANGED), LOCKS(0), INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), \
    PERMISSION(OP_FOR_WRITERS), CONFINE(confine_annotate(authorizer, body, why)), \
    REPLAY(REPEAT_HARMLESS, EXCUSE_NONE, true, 0)) \
ROW(SET_RETENTION, set_retention, apply_set_retention, TRAITS(OP_UNCACHED | OP_FREES), \
    LEVEL(level_of_retention(body)), VALIDATE(validate_set_retention(op, msg)), SPACE(0), \
    AFTER(nullptr), HISTORY(kept_by_retention(body)), LOCKS(0), INODES(1, body->ino), REALM(true), \
    HOME(body->ino), SLOTS(0), PERMISSION(OP_FOR_UNCONFINED), CONFINE(0), \
    REPLAY(harmless_if(body->retention == nullptr /* a pin */), EXCUSE_NONE, true, 0)) \
\
/* Sessions, leases and locks */ \
ROW(OPEN_SESSION, open_session, apply_open_session, TRAITS(OP_UNMETERED), LEVEL(0), \
    VALIDATE(validate_open_session(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(0), \
    INODES(0, 0), REALM(true), HOME(0), SLOTS(slot_check_open_session(apply, body)), \
    PERMISSION(OP_FOR_READERS), CONFINE(confine_open_session(authorizer, body)), \
    REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0)) \
ROW(CLOSE_SESSION, close_session, apply_close_session, TRAITS(OP_LEASES | OP_UNMETERED | OP_ORPHANS | OP_FREES), \
    LEVEL(body->dormancy != GABION__DORMANCY__DORMANCY_UNCHANGED ? FEATURE_LEVEL_DORMANCY : 0), \
    VALIDATE(0), SPACE(0), AFTER(after_unblocking), HISTORY(0), LOCKS(0), INODES(0, 0), \
    REALM(true), HOME(0), SLOTS(0), PERMISSION(OP_FOR_READERS), CONFINE(0), \
    REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0)) \
ROW(RESERVE_INODES, reserve_inodes, apply_reserve_inodes, TRAITS(OP_UNMETERED), LEVEL(0), \
    VALIDATE(validate_reserve(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(0), \
    INODES(0, 0), REALM(true), HOME(0), SLOTS(slot_check_reserve(apply)), \
    PERMISSION(OP_FOR_WRITERS), CONFINE(confine_reserve(body, why)), \
    REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0)) \
ROW(TAKE_LEASE, take_lease, apply_take_lease, TRAITS(OP_LEASES), \
    LEVEL(body->bytes != nullptr ? FEATURE_LEVEL_COHERENCE : whole_files_if(body->is_file_lease)), \
    VALIDATE(validate_take(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(1), \
    INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(slot_check_take_lease(apply)), \
    PERMISSION(OP_FOR_READERS), CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, EBUSY)) \
ROW(GIVE_LEASES, give_leases, apply_give_leases, TRAITS(OP_LEASES | OP_UNMETERED), \
    LEVEL(whole_files_if(body->idleness != GABION__IDLENESS__IDLENESS_UNCHANGED)), \
    VALIDATE(validate_give(body, msg)), SPACE(0), AFTER(nullptr), HISTORY(0), LOCKS(0), \
    INODES(body->n_ino, body->ino[i]), REALM(true), HOME(0), SLOTS(0), PERMISSION(OP_FOR_READERS), \
    CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, EREMOTEIO)) \
ROW(LOCK_FILE, lock_file, apply_lock_file, TRAITS(0), LEVEL(0), VALIDATE(validate_lock(body, msg)), \
    SPACE(0), AFTER(nullptr), HISTORY(body->type != 0 ? KEEPS_ALWAYS : 0), LOCKS(count_locks(body)), \
    INODES(1, body->ino), REALM(true), HOME(body->ino), SLOTS(0), PERMISSION(OP_FOR_READERS), \
    CONFINE(0), REPLAY(REPEAT_HARMS, EXCUSE_NONE, true, 0))

#define OP_INTERNAL_ROWS(ROW) \
/* Changes across shards */ \
ROW(TXN_BEGIN, txn_begin, apply_txn_begin, \
    TRAITS(OP_BY_LEADER /* a blank */ | OP_BY_COORDINATOR | OP_TXN | OP_UNCACHED), \
    LEVEL(level_of_begin(body)), VALIDATE(validate_txn_begin(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(TXN_PREPARE, txn_prepare, apply_txn_prepare, TRAITS(OP_BY_LEADER | OP_BY_PEER | OP_TXN), \
    LEVEL(level_of_prepare(body)), VALIDATE(validate_txn_prepare(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(TXN_APPLY, txn_apply, apply_txn_apply, TRAITS(OP_BY_COORDINATOR | OP_UNCACHED), \
    LEVEL(level_of_apply(body)), VALIDATE(refuse_type(op, msg)), SPACE(0), AFTER(nullptr)) \
ROW(TXN_COMMIT, txn_commit, apply_txn_commit, TRAITS(OP_BY_LEADER | OP_TXN | OP_ORPHANS | OP_FREES), \
    LEVEL(0), VALIDATE(validate_txn_commit(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(TXN_ABORT, txn_abort, apply_txn_abort, TRAITS(OP_BY_LEADER | OP_TXN), LEVEL(0), \
    VALIDATE(validate_errno(body->error, msg)), SPACE(0), AFTER(nullptr)) \
ROW(TXN_FINISH, txn_finish, apply_txn_finish, \
    TRAITS(OP_BY_LEADER | OP_BY_PEER | OP_TXN | OP_ORPHANS | OP_FREES), LEVEL(0), \
    VALIDATE(validate_txn_part(body->number, body->part, msg)), SPACE(0), AFTER(after_unblocking)) \
ROW(TXN_FORGET, txn_forget, apply_txn_forget, TRAITS(OP_BY_LEADER | OP_TXN), LEVEL(0), \
    VALIDATE(validate_txn_part(body->number, 0, msg)), SPACE(0), AFTER(nullptr)) \
ROW(MOVE_SLOTS, move_slots, apply_move_slots, TRAITS(OP_BY_LEADER | OP_BY_PEER | OP_FREES), \
    LEVEL(FEATURE_LEVEL_WHOLE_FILES), VALIDATE(validate_move_slots(body, msg)), SPACE(0), \
    AFTER(after_move_slots)) \
\
/* Garbage, repair and rewriting */ \
ROW(REAP_ORPHANS, reap_orphans, apply_reap_orphans, TRAITS(OP_BY_LEADER | OP_FREES), LEVEL(0), \
    VALIDATE(validate_inodes(body->ino, body->n_ino, msg)), SPACE(0), AFTER(nullptr)) \
ROW(FORGET_OBJECTS, forget_objects, apply_forget_objects, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_object_ids(body->id, body->n_id, msg)), SPACE(0), AFTER(nullptr)) \
ROW(REFUSE_OBJECTS, refuse_objects, apply_refuse_objects, TRAITS(OP_BY_LEADER), \
    LEVEL(whole_files_if(body->n_loan > 0)), VALIDATE(validate_refuse(body, msg)), SPACE(0), \
    AFTER(nullptr)) \
ROW(END_LOANS, end_loans, apply_end_loans, TRAITS(OP_BY_LEADER), LEVEL(FEATURE_LEVEL_WHOLE_FILES), \
    VALIDATE(validate_loans(body->loan, body->n_loan, msg)), SPACE(0), AFTER(nullptr)) \
ROW(MARK_OBJECTS, mark_objects, apply_mark_objects, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_mark(body, msg)), SPACE(0), AFTER(after_mark_objects)) \
ROW(SETTLE_OBJECTS, settle_objects, apply_settle_objects, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_settle(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(SET_LAYOUT, set_layout, apply_set_layout, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_set_layout(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(CLAIM_OBJECT, claim_object, apply_claim_object, TRAITS(OP_BY_LEADER), \
    LEVEL(body->session != 0 ? FEATURE_LEVEL_DORMANCY : body->skipped != 0 ? FEATURE_LEVEL_CLASSES : 0), \
    VALIDATE(validate_claim(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(MOVE_EXTENTS, move_extents, apply_move_extents, TRAITS(OP_BY_LEADER | OP_FREES), \
    LEVEL(level_of_move(body)), VALIDATE(validate_move(body, msg)), SPACE(0), AFTER(nullptr)) \
ROW(SETTLE_FILES, settle_files, apply_settle_files, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_settle_files(body, msg)), SPACE(0), AFTER(nullptr)) \
\
/* Snapshots, holds, retention, trash, usage and the feed */ \
ROW(CHANGE_HISTORY, change_history, apply_change_history, \
    TRAITS(OP_BY_LEADER | OP_ORPHANS | OP_FREES), LEVEL(FEATURE_LEVEL_HISTORY), \
    VALIDATE(validate_change_history(body, msg)), \
    SPACE(body->action == GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH ? OP_BYTES : 0), AFTER(nullptr)) \
ROW(CHANGE_CATALOG, change_catalog, apply_change_catalog, TRAITS(OP_BY_LEADER), \
    LEVEL(level_of_catalog(body)), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(CHANGE_HOLD, change_hold, apply_change_hold, TRAITS(OP_BY_LEADER | OP_FREES), \
    LEVEL(FEATURE_LEVEL_HOLDS), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(END_RETENTION, end_retention, apply_end_retention, TRAITS(OP_BY_LEADER), \
    LEVEL(FEATURE_LEVEL_RETENTION), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(CHANGE_TRASH, change_trash, apply_change_trash, TRAITS(OP_BY_LEADER | OP_ORPHANS | OP_FREES), \
    LEVEL(FEATURE_LEVEL_TRASH), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(CHANGE_USAGE, change_usage, apply_change_usage, TRAITS(OP_BY_LEADER), \
    LEVEL(FEATURE_LEVEL_USAGE), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(CHANGE_FEED, change_feed, apply_change_feed, TRAITS(OP_BY_LEADER), \
    LEVEL(FEATURE_LEVEL_COHERENCE), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(CONFIRM_CLOSES, confirm_closes, apply_confirm_closes, TRAITS(OP_BY_LEADER), \
    LEVEL(FEATURE_LEVEL_TRUE_EVENTS), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
\
/* The cluster map and the database itself */ \
ROW(SET_MAP, set_map, apply_set_map, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(validate_set_map(body, msg)), SPACE(0), AFTER(after_set_map)) \
ROW(LEAP, leap, apply_leap, TRAITS(OP_BY_LEADER), LEVEL(0), VALIDATE(0), SPACE(0), AFTER(nullptr)) \
ROW(MIGRATE, migrate, apply_migrate, TRAITS(OP_BY_LEADER), LEVEL(0), VALIDATE(0), SPACE(0), \
    AFTER(after_migrate)) \
ROW(TAKE_DIGEST, take_digest, apply_take_digest, TRAITS(OP_BY_LEADER), LEVEL(0), \
    VALIDATE(refuse_type(op, msg)), SPACE(0), AFTER(after_take_digest))

#define OP_ROWS(ROW) OP_CLIENT_ROWS(ROW) OP_INTERNAL_ROWS(ROW)

/* Each of these selects the cell `x` of a row by its position. A cell that may be
 * the last one is padded, because `...` needs an argument. */
#define OP_CASE_TRAITS(id, m, a, x, ...) OP_CASE(id, m, OP_TRAITS_IN_##x)
#define OP_CASE_LEVEL(id, m, a, b, x, ...) OP_CASE(id, m, OP_LEVEL_IN_##x)
#define OP_CASE_VALIDATE(id, m, a, b, c, x, ...) OP_CASE(id, m, OP_VALIDATE_IN_##x)
#define OP_CASE_SPACE(id, m, a, b, c, d, x, ...) OP_CASE(id, m, OP_SPACE_IN_##x)
#define OP_CASE_AFTER(...) OP_CASE_AFTER_PADDED(__VA_ARGS__, 0)
#define OP_CASE_AFTER_PADDED(id, m, a, b, c, d, e, x, ...) OP_CASE(id, m, OP_AFTER_IN_##x)
#define OP_CASE_HISTORY(id, m, a, b, c, d, e, f, x, ...) OP_CASE(id, m, OP_HISTORY_IN_##x)
#define OP_CASE_LOCKS(id, m, a, b, c, d, e, f, g, x, ...) OP_CASE(id, m, OP_LOCKS_IN_##x)
#define OP_CASE_N_INODES(id, m, a, b, c, d, e, f, g, h, x, ...) OP_CASE(id, m, OP_N_INODES_IN_##x)
#define OP_CASE_INODE(id, m, a, b, c, d, e, f, g, h, x, ...) OP_CASE(id, m, OP_INODE_IN_##x)
#define OP_CASE_REALM(id, m, a, b, c, d, e, f, g, h, i, x, ...) OP_CASE(id, m, OP_REALM_IN_##x)
#define OP_CASE_HOME(id, m, a, b, c, d, e, f, g, h, i, j, x, ...) OP_CASE(id, m, OP_HOME_IN_##x)
#define OP_CASE_SLOTS(id, m, a, b, c, d, e, f, g, h, i, j, k, x, ...) OP_CASE(id, m, OP_SLOTS_IN_##x)
#define OP_CASE_PERMISSION(id, m, a, b, c, d, e, f, g, h, i, j, k, l, x, ...) OP_CASE(id, m, OP_PERMISSION_IN_##x)
#define OP_CASE_CONFINE(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, x, ...) OP_CASE(id, m, OP_CONFINE_IN_##x)
#define OP_CASE_REPLAY(...) OP_CASE_REPLAY_PADDED(__VA_ARGS__, 0)
#define OP_CASE_REPLAY_PADDED(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, o, x, ...) OP_CASE(id, m, OP_REPLAY_IN_##x)
#define OP_CASE_NAME(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, o, p, x, ...) OP_CASE(id, m, OP_NAME_IN_##x)
#define OP_CASE_OTHER(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, o, p, x, ...) OP_CASE(id, m, OP_OTHER_IN_##x)
#define OP_CASE_REMOTE(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, o, p, q, x, ...) OP_CASE(id, m, OP_REMOTE_IN_##x)
#define OP_CASE_PLAN(id, m, a, b, c, d, e, f, g, h, i, j, k, l, n, o, p, q, r, x) OP_CASE(id, m, OP_PLAN_IN_##x)

/* These remove a cell's label. No macro exists for a label in the wrong place. */
#define OP_TRAITS_IN_TRAITS(x) (x)
#define OP_LEVEL_IN_LEVEL(x) (x)
#define OP_VALIDATE_IN_VALIDATE(x) (x)
#define OP_SPACE_IN_SPACE(x) (x)
#define OP_AFTER_IN_AFTER(x) (x)
#define OP_HISTORY_IN_HISTORY(x) (x)
#define OP_LOCKS_IN_LOCKS(x) (x)
#define OP_N_INODES_IN_INODES(n, ino) (n)
#define OP_INODE_IN_INODES(n, ino) (ino)
#define OP_REALM_IN_REALM(x) (x)
#define OP_HOME_IN_HOME(x) (x)
#define OP_SLOTS_IN_SLOTS(x) (x)
#define OP_PERMISSION_IN_PERMISSION(x) (x)
#define OP_CONFINE_IN_CONFINE(x) (x)
#define OP_REPLAY_IN_REPLAY(a, b, c, d) ((struct op_replay){ (a), (b), (c), (d) })
#define OP_NAME_IN_ENTRY(name, ino) (name)
#define OP_OTHER_IN_ENTRY(name, ino) (ino)
#define OP_REMOTE_IN_REMOTE(x) (x)
#define OP_PLAN_IN_PLAN(x) (x)
/* clang-format on */

#define OP_BODY_TYPE(member) typeof(*((Gabion__Op *)nullptr)->member)

#define OP_CASE(id, member, value)               \
    case GABION__OP__BODY_##id: {                \
        OP_BODY_TYPE(member) *body = op->member; \
        (void)body;                              \
        return (value);                          \
    }

/* Return the cell of `op` in `column`, or `otherwise` if the op is of another
 * group or of a newer release. op.c checks that each op has a row. */
#define OP_RETURN_CELL(rows, column, otherwise) \
    switch ((int)op->body_case) {               \
        rows(OP_CASE_##column)                  \
    }                                           \
    return (otherwise)
