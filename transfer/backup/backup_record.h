/* What a cluster records about a location of backups, for monitoring and to
 * notice that they have vanished.
 * Errors are as in command.h. */
#pragma once

#include "transfer/archive/archive.h"
#include "transfer/command/command.h"

/* It must not be moved. */
struct backup_record {
    const struct command_run *run;         /* borrowed */
    Gabion__ListSnapshotsReply *schedules; /* owned: with the jobs */
    char *location;                        /* owned: with the server */
    Gabion__BackupJob job;                 /* as recorded, or new */
    Gabion__BackupReport stored;           /* that of `job` */
    const Gabion__BackupReport
        *verified; /* borrowed from `schedules`, or NULL */
    bool is_recorded;
    char name[32]; /* of the job's holds; the prefix of its snapshots */
};

/* Find the job for a directory, whose path is borrowed, and the address of a
 * store. If that lacks its server, the job is the one that has waited longest
 * for a backup. The caller closes the record also after an error. */
MUST_CHECK int backup_record_init(struct backup_record *record,
                                  const struct command_run *run,
                                  char *path,
                                  const char *address,
                                  bool is_of_client);
void backup_record_close(struct backup_record *record);

/* Record `job` and `stored`. A failure is only printed as a warning. */
void backup_record_save(struct backup_record *record);
MUST_CHECK int backup_record_forget(struct backup_record *record);

/* Record the reports that `job` has, and return whether that has worked.
 * Otherwise print a warning. */
bool backup_record_report(const struct snapshot_client *cluster,
                          Gabion__BackupJob *job);
void backup_record_warn(const struct errmsg *why);
