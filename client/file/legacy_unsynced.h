/* A mount of release 0.5.0 commits new data before it is durable, and lists
 * those objects in its ledger. Private to this folder. */
#pragma once

#include "client/file/file.h"
#include "client/ledger/saved.h"

/* Sync the objects that a crashed mount of that release has listed, and erase
 * their records. If that fails, the next fsync of their files fails too. */
void legacy_unsynced_load(struct file_store *store,
                          const Gabion__SavedMount *saved);
