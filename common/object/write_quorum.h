/* How many blocks of a stripe a write needs. Thread-safe. */
#pragma once

#include "common/object/objio.h"

/* Two values of ObjectInfo.partial_layout that are no layouts. With the first,
 * a client states that the object has no redundancy because its map requires
 * none. The leader changes that to the second if its own map requires some
 * (storaged/access/parity_guard.h). */
constexpr uint64_t LAYOUT_UNPROTECTED = UINT64_MAX;
constexpr uint64_t LAYOUT_REFUSED = UINT64_MAX - 1;

/* While `is_waived`, k blocks are enough instead of a policy's min_write. This
 * also applies to the writes that are already waiting. */
void write_quorum_waive(struct objio *objio, bool is_waived);

bool write_quorum_is_waived(const struct objio *objio);

uint32_t write_quorum_get(const struct object_writer *writer);

/* Report that a stripe is complete with `n_blocks`. An object that has needed
 * the waiver keeps it, because its sync would otherwise fail. Its
 * object_writer_layout() is LAYOUT_UNPROTECTED. */
void write_quorum_note(struct object_writer *writer, uint32_t n_blocks);
