/* Backups of the metadata, and restoring one: see recovery.md. */
#pragma once

#include "tests/sim/cluster/run/seed.h"

/* An action. Returns whether the backup was completed. */
bool backups_attempt(struct rng *rng);

/* Free the data that backups keep. */
void backups_release(void);

/* While nothing is mounted and there are no faults: take a backup, delete the
 * metadata of all nodes, and restore it. No file may change by that. Returns
 * whether that was possible. */
bool backups_restore(void);
