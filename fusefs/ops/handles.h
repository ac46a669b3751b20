/* The open files and directories, by the numbers that the kernel has for them.
 * Unlike pointers, those stay valid in the next process of the mount. The table
 * belongs to the process. Thread-safe. */
#pragma once

#include "client/api/fs_handover.h"

/* Add a copy of the handle, with a new number unless it has one.
 * Errors: -ENOMEM */
MUST_CHECK int handles_add(struct client *client,
                           struct fs_handle handle,
                           uint64_t *ret_number);

bool handles_has(uint64_t number);

/* Both return the object of a handle, which must exist. */
void *handles_get(uint64_t number);
void *handles_remove(struct client *client, uint64_t number);

/* Copy all handles. Returns their number. */
size_t handles_list(struct arena *arena, struct fs_handle **ret_handles);
