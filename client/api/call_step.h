/* Repeating a call that a crash has interrupted, with its effect made once.
 *
 * A *step* is a part of a call that changes the filesystem: one op, or one
 * change of pending data. The ledger gets the step's outcome atomically with
 * the deferred op or the data. For an op that goes straight to its shard, it
 * gets the sequence number first, with which the successor probes the shard
 * (lost_reply.h). The successor runs the call again, and skips the steps that
 * were done.
 *
 * The call and its step belong to the calling thread. Outside a call, nothing
 * is recorded and no step counts as done. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/ledger/ledger.h"

struct session;

/* The ledger stores these numbers. */
enum call_step {
    STEP_NONE,
    STEP_CREATE, /* its value is the new inode */
    STEP_LINK,
    STEP_UNLINK,
    STEP_RENAME,
    STEP_COVER, /* the second rename of RENAME_WHITEOUT */
    STEP_SET_ATTR,
    STEP_SET_XATTR,
    STEP_REMOVE_XATTR,
    STEP_TRUNCATE,
    STEP_ALLOCATE,
    STEP_WRITE,  /* or a copy; its value is the number of bytes so far */
    STEP_REPORT, /* of a loss; its value is the inode */
    STEP_END
};

/* The thread now serves this call; 0: none. The front end chooses the id, which
 * must be the same when it repeats the call. */
void call_begin(uint64_t id);
uint64_t call_id(void);

/* The call will not be repeated. Any thread may end it. */
void call_end(struct ledger *ledger, uint64_t id);

constexpr int STEP_WAS_DONE = 1;

/* Returns STEP_WAS_DONE if an earlier process has done the step. Otherwise the
 * thread's next change of that kind is the step.
 * Errors: -EIO its outcome is unknown; those of commit_ticket_resolve() */
MUST_CHECK int call_step_begin(struct session *session, enum call_step step);

/* Whether an earlier process has left an outcome for call_step_begin(). */
bool call_step_is_inherited(struct session *session, enum call_step step);

/* The value that the earlier process has recorded with that outcome, even if
 * the step was not done; or 0. */
uint64_t call_step_inherited_value(struct session *session,
                                   enum call_step step);

/* End the step. Returns `rc`, or 0 for STEP_WAS_DONE. */
MUST_CHECK int call_step_end(int rc);

/* The value of the step that was done. */
uint64_t call_step_value(void);

/* Choose the step that the thread's next change is; STEP_NONE: none. */
void call_step_set(enum call_step step);

/* Whether the next `length` bytes of STEP_WRITE were written before. */
bool call_step_skip(size_t length);

/* A step's record, for ledger_put_all(). */
struct call_step_record {
    struct ledger_record record; /* refers to `outcome` */
    Gabion__SavedOutcome outcome;
};

/* If this op, or this write of `length` bytes (0: a cut) is the thread's step,
 * describe it as applied and return true. */
bool call_step_of_op(const Gabion__Op *op, struct call_step_record *ret_step);
bool call_step_of_data(size_t length, struct call_step_record *ret_step);

/* The call reports a loss of the inode. If it is repeated, it must do so again.
 */
void call_note_report(struct ledger *ledger, uint64_t ino);

/* Take over a step of a call that will be repeated. Errors: -ENOMEM */
MUST_CHECK int call_step_load(struct session *session,
                              const Gabion__SavedOutcome *saved);

/* Free the steps that no call has asked for. */
void call_steps_close(struct session *session);
