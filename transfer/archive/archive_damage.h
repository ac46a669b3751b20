/* The chains in which verifications have found damage. The damage of an
 * increment may lie in any of its bases, so a finding concerns all backups that
 * begin with the same one. Pure functions. */
#pragma once

#include "proto/snapshot.pb-c.h"

#include "transfer/archive/archive.h"

/* A list of this length also stands for all older chains. */
constexpr unsigned ARCHIVE_DAMAGE_MAX = 64;

/* Whether the report of verifications, which may be NULL, has the backup's
 * chain. */
bool archive_damage_has(const Gabion__BackupReport *verified,
                        const struct archive *archive,
                        const struct backup *backup);

/* Compute the next BackupReport.damaged_chain from the backups' findings, and
 * return its length. A chain stays in it until it is gone, or is found intact.
 */
size_t archive_damage_update(const Gabion__BackupReport *verified,
                             const struct archive *archive,
                             uint64_t ret_chains[ARCHIVE_DAMAGE_MAX]);
