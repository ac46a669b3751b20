#include "transfer/backup/backup_access.h"

#include "cluster/snapshot/snapshot_rules.h"
#include "common/feature.h"

#include "transfer/backup/backup_identity.h"
#include "transfer/carry/carry_access.h"

/* A cluster has its own revocations if it has stored the newest backup. */
static int check_own(const struct command_run *run,
                     const struct archive *archive,
                     bool *ret_is_own)
{
    const struct manifest *newest = &archive_newest_complete(archive)->manifest;
    Gabion__ListSnapshotsReply *list = NULL;
    int rc = snapshot_client_list(&run->cluster, true, &list, run->msg);

    *ret_is_own = false;
    for (size_t i = 0; rc == 0 && i < list->n_backup; i++) {
        *ret_is_own |=
            list->backup[i]->stored->backup == manifest_rank(newest->id);
    }
    snapshot_list_free(list);
    return rc;
}

/* The properties of a backup's root, which is its first record, or NULL. */
static const Gabion__Carried *read_root(struct part_reader reader,
                                        const struct backup *backup,
                                        struct arena *arena)
{
    const Gabion__Carried *carried = NULL;
    struct stream_record record = { 0 };
    const struct stream_plan *plan;
    struct errmsg ignored = { "" };
    int rc;

    reader.is_selective = true;
    rc = part_reader_open(&reader, backup, &ignored);
    rc = rc != 0 ? rc : stream_reader_plan(reader.stream, &plan);
    rc = rc != 0 ? rc : stream_reader_next(reader.stream, &record);
    if (rc == 0 && record.kind == STREAM_INODE && record.node == 0 &&
        record.inode.carried.len > 0) {
        carried =
            arena_unpack(arena, &gabion__carried__descriptor,
                         record.inode.carried.data, record.inode.carried.len);
    }
    return part_reader_close(&reader, rc, &ignored) == 0 ? carried : NULL;
}

/* `carried` may be NULL. */
static int apply(const struct command_run *run,
                 const Gabion__Carried *carried,
                 uint64_t authority,
                 int64_t created_ms)
{
    struct errmsg why = { "" };
    const struct carry_access_target target = { run->cluster.rpc,
                                                run->cluster.map, &why };
    bool is_recorded = carried != NULL && carried->access != NULL;
    int rc;

    if (is_recorded && carried->access->authority != authority) {
        return 0;
    }
    rc = carried != NULL ? carry_access_apply(&target, carried) : 0;
    if (rc != 0) {
        errmsg_set(run->msg,
                   "cannot repeat the revocations that the backup records: %s",
                   why.text);
    } else if (is_recorded) {
        (void)fprintf(stderr,
                      "gabion: warning: the identities of the backup's cluster "
                      "work here, unless they were revoked by %s: repeat any "
                      "later gabion identity revoke and gabion client remove\n",
                      snapshot_time_text(created_ms).text);
    } else {
        (void)fputs("gabion: warning: the backup does not record revoked "
                    "identities: if its cluster had the same authority.pem, "
                    "repeat each gabion identity revoke\n",
                    stderr);
    }
    return rc;
}

int backup_access_restore(const struct command_run *run,
                          const struct command_archive *source,
                          const struct backup *backup)
{
    const struct archive *archive = &source->archive;
    const struct backup *next = archive->backups + archive->n_backups;
    const Gabion__Carried *carried = NULL;
    struct backup_identity identity;
    struct arena arena = { 0 };
    bool is_own;
    int rc = backup_identity_read(run, &identity);

    if (rc != 0 || identity.authority == 0 || identity.is_client ||
        run->cluster.map->feature_level < FEATURE_LEVEL_REVOCATION) {
        return rc;
    }
    rc = check_own(run, archive, &is_own);
    if (rc != 0 || is_own) {
        return rc;
    }
    do {
        next--;
        carried = next->chain_length > 0
                      ? read_root(source->reader, next, &arena)
                      : NULL;
    } while (carried == NULL && next != backup);
    rc = apply(run, carried, identity.authority, next->manifest.created_ms);
    arena_close(&arena);
    return rc;
}
