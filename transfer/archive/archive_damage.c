#include "transfer/archive/archive_damage.h"

#include <string.h>

/* A chain is identified by the manifest_rank() of its first backup. */
static uint64_t chain_of(const struct backup *backup)
{
    while (backup->base != nullptr) {
        backup = backup->base;
    }
    return manifest_rank(backup->manifest.id);
}

/* Release 0.4.0 reports only the newest damaged backup. */
static uint64_t newest_chain(const Gabion__BackupReport *verified,
                             const struct archive *archive)
{
    for (size_t i = 0; *verified->failure != '\0' && i < archive->n_backups;
         i++) {
        if (manifest_rank(archive->backups[i].manifest.id) ==
            verified->backup) {
            return chain_of(&archive->backups[i]);
        }
    }
    return 0;
}

bool archive_damage_has(const Gabion__BackupReport *verified,
                        const struct archive *archive,
                        const struct backup *backup)
{
    uint64_t chain = chain_of(backup);

    if (verified == nullptr) {
        return false;
    }
    for (size_t i = 0; i < verified->n_damaged_chain; i++) {
        if (chain == verified->damaged_chain[i] ||
            (chain < verified->damaged_chain[i] &&
             i + 1 == ARCHIVE_DAMAGE_MAX)) {
            return true;
        }
    }
    return chain == newest_chain(verified, archive);
}

/* Insert a chain into the descending list, and return the new length. */
static size_t insert(uint64_t *chains, size_t n, uint64_t chain)
{
    size_t i = 0;

    while (i < n && chains[i] > chain) {
        i++;
    }
    if (i == ARCHIVE_DAMAGE_MAX || (i < n && chains[i] == chain)) {
        return n;
    }
    n += n < ARCHIVE_DAMAGE_MAX;
    memmove(&chains[i + 1], &chains[i], (n - 1 - i) * sizeof *chains);
    chains[i] = chain;
    return n;
}

size_t archive_damage_update(const Gabion__BackupReport *verified,
                             const struct archive *archive,
                             uint64_t ret_chains[ARCHIVE_DAMAGE_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < archive->n_backups; i++) {
        const struct backup *backup = &archive->backups[i];

        if (backup->finding == BACKUP_FOUND_DAMAGED ||
            (backup->finding == BACKUP_UNVERIFIED &&
             backup_is_finished(backup) &&
             archive_damage_has(verified, archive, backup))) {
            n = insert(ret_chains, n, chain_of(backup));
        }
    }
    return n;
}
