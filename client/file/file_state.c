#include "client/file/file_state.h"

#include <assert.h>

#include "client/file/file_impl.h"

#define TO(state) STATE_BIT(state)

const struct state_machine file_dirty_machine = {
    "file_dirty",
    { [DIRTY_NO] = { "no", TO(DIRTY_OPEN) },
      [DIRTY_OPEN] = { "open", TO(DIRTY_CLOSED) | TO(DIRTY_NO) },
      [DIRTY_CLOSED] = { "closed", TO(DIRTY_NO) } }
};

const struct state_machine file_flushing_machine = {
    "file_flushing",
    { [FLUSHING_NONE] = { "none", TO(FLUSHING_NONE) | TO(FLUSHING_TAKEN) },
      [FLUSHING_TAKEN] = { "taken", TO(FLUSHING_IN_DOUBT) | TO(FLUSHING_NONE) },
      [FLUSHING_IN_DOUBT] = { "in_doubt",
                              TO(FLUSHING_IN_DOUBT) | TO(FLUSHING_NONE) } }
};

#define TO_RESULT (TO(FLUSHED_OK) | TO(FLUSHED_FAILED))

const struct state_machine file_flushed_machine = {
    "file_flushed",
    { [FLUSHED_OK] = { "ok", TO_RESULT },
      [FLUSHED_FAILED] = { "failed", TO(FLUSHED_OK) | TO(FLUSHED_STUCK) },
      [FLUSHED_STUCK] = { "stuck", TO_RESULT | TO(FLUSHED_STUCK) } }
};

const struct state_machine file_known_machine = {
    "file_known",
    { [KNOWN_NOTHING] = { "nothing", TO(KNOWN_NOTHING) | TO(KNOWN_ATTR) },
      [KNOWN_ATTR] = { "attr", TO(KNOWN_NOTHING) | TO(KNOWN_LAYOUT) },
      [KNOWN_LAYOUT] = { "layout", TO(KNOWN_ATTR) } }
};

const struct state_machine file_age_machine = {
    "file_age",
    { [AGE_UNKNOWN] = { "unknown", TO(AGE_NEW) | TO(AGE_OLD) },
      [AGE_NEW] = { "new", TO(AGE_NEW_WITH_OPS) | TO(AGE_OLD) },
      [AGE_NEW_WITH_OPS] = { "new_with_ops",
                             TO(AGE_NEW_WITH_OPS) | TO(AGE_OLD) },
      [AGE_OLD] = { "old", TO(AGE_OLD) } }
};

const struct state_machine file_hold_machine = {
    "file_hold",
    { [HOLD_NONE] = { "none", TO(HOLD_ACTIVE) },
      [HOLD_ACTIVE] = { "active", TO(HOLD_TAKEN) | TO(HOLD_NONE) },
      [HOLD_TAKEN] = { "taken", TO(HOLD_NONE) } }
};

void file_check_locked(const struct file *file)
{
    assert(file_is_dirty_locked(file) == (file->since != OP_POSITION_NONE));
    if (!file_is_dirty_locked(file)) {
        assert(pending_is_empty(&file->active) &&
               !file_is_flushing_locked(file));
        assert(file->promised == 0 && file->origin == NULL);
        assert(file->order.hold == HOLD_NONE && !file_is_stuck(file));
    }
    assert(file_is_flushing_locked(file) || pending_is_empty(&file->flushing));
    assert(file->flushing_state == FLUSHING_TAKEN ||
           file->storing_since_ms == 0);
    assert(file->flushing_state != FLUSHING_IN_DOUBT ||
           (file->ticket != NULL && file_has_failed(file)));
    assert(file_has_layout_locked(file) || file->layout.extents.count == 0);
    assert(file->promised >=
           file->active.promised + file->flushing.promised); /* W1 */
    assert(!file->is_refused || file->promised > 0);
    assert(!file->is_fenced || file->n_changes > 0);
}
