#include "transfer/archive/archive_rotation.h"

static bool has_backup(const struct archive *archive, uint64_t rank)
{
    for (size_t i = 0; i < archive->n_backups; i++) {
        if (manifest_rank(archive->backups[i].manifest.id) == rank) {
            return true;
        }
    }
    return false;
}

bool archive_rotation_expect(struct archive *archive,
                             const Gabion__BackupReport *stored)
{
    bool is_found = archive_expect(archive, stored->backup);

    for (size_t i = 0; !is_found && i < stored->n_other_backup; i++) {
        is_found = has_backup(archive, stored->other_backup[i]) &&
                   archive_expect(archive, stored->other_backup[i]);
    }
    return is_found;
}

size_t archive_rotation_update(const struct archive *archive,
                               const Gabion__BackupReport *stored,
                               uint64_t ret_others[ARCHIVE_ROTATION_MAX])
{
    size_t n = 0;

    if (stored->backup != 0 && !has_backup(archive, stored->backup)) {
        ret_others[n++] = stored->backup;
    }
    for (size_t i = 0; i < stored->n_other_backup && n < ARCHIVE_ROTATION_MAX;
         i++) {
        if (!has_backup(archive, stored->other_backup[i])) {
            ret_others[n++] = stored->other_backup[i];
        }
    }
    return n;
}
