/* Several disks may take turns at one location. A disk is known by the last
 * backup that was stored on it. */
#pragma once

#include "proto/snapshot.pb-c.h"

#include "transfer/archive/archive.h"

constexpr unsigned ARCHIVE_ROTATION_MAX = 32;

/* Whether the archive has the report's last backup, a later one, or the last
 * one of another disk. It calls archive_expect(). */
bool archive_rotation_expect(struct archive *archive,
                             const Gabion__BackupReport *stored);

/* Compute the BackupReport.other_backup that applies once this archive has got
 * a new backup. Returns their number. */
size_t archive_rotation_update(const struct archive *archive,
                               const Gabion__BackupReport *stored,
                               uint64_t ret_others[ARCHIVE_ROTATION_MAX]);
