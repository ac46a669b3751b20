/* The ages of stored backups and of their verifications, for status and the
 * dashboard. `list` is a list of schedules, or NULL. */
#pragma once

#include "cli/output/json.h"
#include "proto/snapshot.pb-c.h"

/* Print a line for each backup job, or add "backups", if there is a job. */
void backup_figures_print(const Gabion__ListSnapshotsReply *list, FILE *file);
void backup_figures_put(const Gabion__ListSnapshotsReply *list,
                        json_t **object);
