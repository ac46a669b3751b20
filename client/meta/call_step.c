#include "client/api/call_step.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"

#include "client/meta/session_impl.h"

struct inherited_step {
    uint64_t call SAVED_AS(id);
    enum call_step step SAVED_AS(step);
    uint64_t value SAVED_AS(value);
    struct commit_ticket *ticket REBUILT; /* counted */
};

static thread_local struct {
    uint64_t id;
    enum call_step step;
    uint64_t inherited; /* the value of the step that was done */
    uint64_t n_written; /* bytes, with those that were skipped */
} call;

void call_begin(uint64_t id)
{
    call.id = id;
    call.step = STEP_NONE;
}

uint64_t call_id(void)
{
    return call.id;
}

void call_end(struct ledger *ledger, uint64_t id)
{
    ledger_erase_range(ledger, LEDGER_KEY(LEDGER_OUTCOMES, id, STEP_NONE + 1),
                       STEP_END - 1);
}

/* ---------------------------------------------------------------- recording */

void call_step_set(enum call_step step)
{
    call.step = call.id != 0 ? step : STEP_NONE;
}

static void describe(uint64_t value, struct call_step_record *ret_step)
{
    gabion__saved_outcome__init(&ret_step->outcome);
    ret_step->outcome.id = call.id;
    ret_step->outcome.step = call.step;
    ret_step->outcome.value = value;
    ret_step->outcome.state = GABION__OUTCOME_STATE__OUTCOME_APPLIED;
    ret_step->record =
        (struct ledger_record){ .key = LEDGER_KEY(LEDGER_OUTCOMES, call.id,
                                                  call.step),
                                .message = &ret_step->outcome.base };
}

bool call_step_of_op(const Gabion__Op *op, struct call_step_record *ret_step)
{
    static const Gabion__Op__BodyCase bodies[STEP_END] = {
        [STEP_CREATE] = GABION__OP__BODY_CREATE,
        [STEP_LINK] = GABION__OP__BODY_LINK,
        [STEP_UNLINK] = GABION__OP__BODY_UNLINK,
        [STEP_RENAME] = GABION__OP__BODY_RENAME,
        [STEP_COVER] = GABION__OP__BODY_RENAME,
        [STEP_SET_ATTR] = GABION__OP__BODY_SET_ATTR,
        [STEP_SET_XATTR] = GABION__OP__BODY_SET_XATTR,
        [STEP_REMOVE_XATTR] = GABION__OP__BODY_REMOVE_XATTR,
        [STEP_TRUNCATE] = GABION__OP__BODY_SET_ATTR,
        [STEP_ALLOCATE] = GABION__OP__BODY_ALLOCATE,
        [STEP_WRITE] = GABION__OP__BODY_CLONE,
    };

    if (op->body_case != bodies[call.step]) {
        return false;
    }
    describe(call.step == STEP_CREATE ? op->create->ino : 0, ret_step);
    return true;
}

bool call_step_of_data(size_t length, struct call_step_record *ret_step)
{
    bool is_step =
        length > 0 ? call.step == STEP_WRITE
                   : call.step == STEP_TRUNCATE || call.step == STEP_ALLOCATE;

    if (is_step) {
        call.n_written += length;
        describe(call.n_written, ret_step);
    }
    return is_step;
}

void call_note_report(struct ledger *ledger, uint64_t ino)
{
    struct call_step_record step;

    call_step_set(STEP_REPORT);
    describe(ino, &step);
    ledger_put_all(call.id != 0 ? ledger : nullptr, &step.record, 1);
}

/* ---------------------------------------------------------------- repeating */

int call_step_load(struct session *session, const Gabion__SavedOutcome *saved)
{
    struct inherited_step step = { saved->id, saved->step, saved->value,
                                   nullptr };
    int rc = ARRAY_GROW(&session->steps, session->n_steps);

    if (rc == 0) {
        rc = commit_ticket_load(session, saved, &step.ticket);
    }
    if (rc == 0) {
        session->steps[session->n_steps++] = step;
    }
    return rc;
}

static struct inherited_step *find_locked(const struct session *session,
                                          enum call_step step)
{
    for (size_t i = 0; i < session->n_steps; i++) {
        if (session->steps[i].call == call.id &&
            session->steps[i].step == step) {
            return &session->steps[i];
        }
    }
    return nullptr;
}

bool call_step_is_inherited(struct session *session, enum call_step step)
{
    LOCK_GUARD(&session->lock);
    return find_locked(session, step) != nullptr;
}

uint64_t call_step_inherited_value(struct session *session, enum call_step step)
{
    const struct inherited_step *found;

    if (session->n_steps == 0) {
        return 0;
    }
    LOCK_GUARD(&session->lock);
    found = find_locked(session, step);
    return found != nullptr ? found->value : 0;
}

static bool take_inherited(struct session *session,
                           enum call_step step,
                           struct inherited_step *ret_step)
{
    LOCK_GUARD(&session->lock);
    struct inherited_step *found = find_locked(session, step);

    if (found != nullptr) {
        *ret_step = *found;
        *found = session->steps[--session->n_steps];
    }
    return found != nullptr;
}

int call_step_begin(struct session *session, enum call_step step)
{
    enum commit_outcome outcome = COMMIT_NOT_APPLIED;
    struct inherited_step earlier;
    int rc = 0;

    call.inherited = 0;
    if (call.id != 0 && session->n_steps > 0 &&
        take_inherited(session, step, &earlier)) {
        rc = commit_ticket_resolve(earlier.ticket, &outcome);
        call.inherited = rc == 0 ? commit_ticket_value(earlier.ticket) : 0;
        commit_ticket_unref(earlier.ticket);
    }
    call.n_written = 0;
    call_step_set(step);
    if (rc != 0 || outcome == COMMIT_NOT_APPLIED) {
        return rc;
    }
    return outcome == COMMIT_APPLIED ? STEP_WAS_DONE : -EIO;
}

int call_step_end(int rc)
{
    call.step = STEP_NONE;
    return rc == STEP_WAS_DONE ? 0 : rc;
}

uint64_t call_step_value(void)
{
    return call.inherited;
}

bool call_step_skip(size_t length)
{
    bool was_written =
        call.step == STEP_WRITE && call.n_written + length <= call.inherited;

    call.n_written += was_written ? length : 0;
    return was_written;
}

void call_steps_close(struct session *session)
{
    while (session->n_steps > 0) {
        commit_ticket_unref(session->steps[--session->n_steps].ticket);
    }
    free(session->steps);
}
