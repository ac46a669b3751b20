/* How many blocks of a stripe a write needs. Thread-safe. */
#pragma once

#include "common/object/objio.h"

/* While `is_waived`, k blocks are enough instead of a policy's min_write. This
 * also applies to the writes that are already waiting. */
void write_quorum_waive(struct objio *objio, bool is_waived);

uint32_t write_quorum_get(const struct object_writer *writer);

/* Report that a stripe is complete with `n_blocks`. An object that has needed
 * the waiver keeps it, because its sync would otherwise fail. */
void write_quorum_note(struct object_writer *writer, uint32_t n_blocks);
