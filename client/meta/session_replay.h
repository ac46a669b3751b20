/* What the session provides to keep data that has conflicted with another
 * client's change. Thread-safe. */
#pragma once

#include <stdint.h>

#include "client/meta/session.h"

/* NAME.conflict-INO, with NAME shortened as needed. The caller frees the data,
 * which is also a C string. Errors: -ENOMEM */
MUST_CHECK int session_conflict_name(ProtobufCBinaryData name,
                                     uint64_t ino,
                                     ProtobufCBinaryData *ret_name);

/* As session_submit(), but against the grant and ahead of all deferred ops, so
 * that a flush may call it. */
MUST_CHECK int session_submit_for_conflict(struct session *session,
                                           uint64_t ino,
                                           Gabion__Op op);

/* Does the work of a late Create or Link above the immutable directory that has
 * refused it. `context` is that of session_config. The sending thread calls it,
 * so it may submit only with session_submit_for_conflict().
 * Errors: -EPERM the refusal is final; after any other, the op is sent again */
typedef int session_relocate_fn(void *context, const Gabion__Op *op);

/* Call before any op is deferred. */
void session_set_relocate(struct session *session,
                          session_relocate_fn *relocate);

/* A promise is broken, but no data is lost. Only session_n_lost() rises. */
void session_count_conflict(struct session *session);
