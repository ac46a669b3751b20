/* Private to this folder. */
#pragma once

#include "client/api/fs_handover.h"

/* Queue the saved ops, and make the saved data pending. The session must be
 * frozen. Errors: those of file_store_load() */
MUST_CHECK int fs_load_changes(struct client *client,
                               const Gabion__SavedMount *saved);
