/* Keeps writes into reservations within the space that is set aside for them
 * (docs/design/usage.md#reservations).
 *
 * That space suffices for objects of the file's cold tier. A hot tier and
 * inline data take more, so reserved bytes may use them only while the cold
 * tier has room besides. Otherwise the room is *short*.
 *
 * Thread-safe. `policy` is that of a file. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/ledger/handover_marks.h"

struct file_store;

/* The last measurement of a class. Initialize with zeros. */
struct reserved_room {
    _Atomic bool is_short HINT;
    _Atomic int64_t credit HINT;   /* reserved bytes until the next one */
    _Atomic int64_t until_ms HINT; /* clock_mono_ms() of the next one */
};

/* Call it before `length` reserved bytes are written, and hold no lock of a
 * file. It may query the nodes briefly. */
void reserved_room_take(struct file_store *store,
                        uint32_t policy,
                        size_t length);

bool reserved_room_is_short(struct file_store *store, uint32_t policy);

/* The policy for reserved bytes, as file_store_resolve() takes it. */
uint32_t reserved_room_policy(struct file_store *store, uint32_t policy);
