/* The files that this mount has recently changed through shared mappings.
 *
 * Mappings on two mounts are not one memory, and no lease can order their
 * stores. So the heartbeats report these files, and shard 0 replies which of
 * them are *shared*: another mount has done the same at the same time. The
 * mount logs those, and reports their paths for `gabion mounts`. Thread-safe.
 */
#pragma once

#include <pthread.h>

#include "cluster/meta/mapped_limits.h"
#include "proto/metadata.pb-c.h"

#include "client/ledger/handover_marks.h"

struct inode_table;

struct mapped_file {
    uint64_t ino HINT; /* 0: the entry is free */
    uint64_t first_version HINT;
    uint64_t last_version HINT;
    int64_t until_ms HINT; /* of its reports; INT64_MAX while it is open */
    bool is_shared HINT;
    char path[MAPPED_PATH_SIZE] HINT;
};

/* All members are private. */
struct mapped_files {
    pthread_mutex_t lock; /* guards `files`; before that of the inode table */
    struct mapped_file files[MAPPED_FILES_MAX] HINT;
    /* The last report. */
    Gabion__MappedFile messages[MAPPED_FILES_MAX] HINT;
    Gabion__MappedFile *list[MAPPED_FILES_MAX] HINT;
    char paths[MAPPED_FILES_MAX][MAPPED_PATH_SIZE] HINT;
};

void mapped_files_init(struct mapped_files *mapped);

/* The kernel writes back pages through a handle that was opened at this data
 * version. If the list is full, the file replaces a closed one, or is left out.
 */
void mapped_files_note_write(struct mapped_files *mapped,
                             struct inode_table *inodes,
                             uint64_t ino,
                             uint64_t opened_version);

/* That handle is being closed. */
void mapped_files_note_close(struct mapped_files *mapped,
                             struct inode_table *inodes,
                             uint64_t ino);

/* Add the files to the report, which borrows them until the next call. Calls
 * are serialized. */
void mapped_files_report(struct mapped_files *mapped,
                         struct inode_table *inodes,
                         Gabion__MountReport *report);

/* Shard 0 has replied that the file is shared. */
void mapped_files_note_shared(struct mapped_files *mapped, uint64_t ino);
