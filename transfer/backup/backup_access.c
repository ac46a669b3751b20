#include "transfer/backup/backup_access.h"

#include "cluster/snapshot/snapshot_rules.h"

#include "client/api/fs_whole.h"
#include "transfer/backup/backup_identity.h"
#include "transfer/carry/carry_access.h"
#include "transfer/carry/carry_identities.h"

/* A cluster has its own revocations if it has stored the newest backup. */
static int check_own(const struct command_run *run,
                     const struct archive *archive,
                     bool *ret_is_own)
{
    const struct manifest *newest = &archive_newest_complete(archive)->manifest;
    Gabion__ListSnapshotsReply *list = nullptr;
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
    const Gabion__Carried *carried = nullptr;
    struct stream_record record = { 0 };
    const struct stream_plan *plan;
    struct errmsg ignored = { "" };
    int rc;

    reader.is_selective = true;
    rc = backup->chain_length > 0
             ? part_reader_open(&reader, backup, &ignored)
             : part_reader_open_parts(&reader, &backup->manifest, &ignored);
    rc = rc != 0 ? rc : stream_reader_plan(reader.stream, &plan);
    rc = rc != 0 ? rc : stream_reader_next(reader.stream, &record);
    if (rc == 0 && record.kind == STREAM_INODE && record.node == 0 &&
        record.inode.carried.len > 0) {
        carried =
            arena_unpack(arena, &gabion__carried__descriptor,
                         record.inode.carried.data, record.inode.carried.len);
    }
    return part_reader_close(&reader, rc, &ignored) == 0 ? carried : nullptr;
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
    bool is_recorded = carried != nullptr && carried->access != nullptr;
    int rc;

    if (is_recorded && carried->access->authority != authority) {
        return 0;
    }
    rc = carried != nullptr ? carry_access_apply(&target, carried) : 0;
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

static bool is_sent_by(const Gabion__Carried *carried, uint64_t cluster)
{
    return carried->identities != nullptr &&
           carried->identities->cluster == cluster;
}

/* Several clusters may have stored backups in one archive, and the operator may
 * lack the secret of the last one. A backup whose base is lost still counts. */
static void find_roots(const struct command_run *run,
                       const struct command_archive *source,
                       const struct backup *backup,
                       struct backup_access *access)
{
    const struct archive *archive = &source->archive;
    const struct backup *next = archive->backups + archive->n_backups;

    while (next != backup) {
        struct backup_root root = { .created_ms =
                                        (--next)->manifest.created_ms };

        if (next->chain_length > 0 || next->state == BACKUP_COMPLETE) {
            root.carried = read_root(source->reader, next, &access->arena);
        }
        if (access->newest.carried == nullptr) {
            access->newest = access->users = root;
        }
        if (root.carried != nullptr &&
            (!carry_identities_has_secrets() ||
             is_sent_by(root.carried, run->cluster.map->id) ||
             carry_identities_has_secret(root.carried))) {
            access->users = root;
            return;
        }
    }
}

static bool has_users(const struct command_run *run,
                      const struct backup_access *access)
{
    return access->users.carried != nullptr &&
           !is_sent_by(access->users.carried, run->cluster.map->id) &&
           carry_identities_has_secret(access->users.carried);
}

static int revoke_s3(const struct command_run *run,
                     const struct backup_access *access)
{
    struct tree_call call = { .rpc = run->cluster.rpc };
    int rc;

    if (access->newest.carried == nullptr) {
        return 0;
    }
    call.map = fs_whole_map(access->client);
    rc = carry_identities_apply(
        &call, access->newest.carried,
        CARRY_IS_QUIET | CARRY_ONLY_REVOKES |
            (has_users(run, access) ? CARRY_IS_TRUSTED : 0),
        run->msg);
    cluster_map_unref(call.map);
    return rc;
}

int backup_access_restore(const struct command_run *run,
                          const struct command_archive *source,
                          const struct backup *backup,
                          struct backup_access *access)
{
    struct backup_identity identity;
    bool is_own = true;
    int rc = backup_identity_read(run, &identity);

    if (rc != 0 || identity.is_client) {
        return rc;
    }
    find_roots(run, source, backup, access);
    if (identity.authority != 0) {
        rc = check_own(run, &source->archive, &is_own);
    }
    if (rc == 0 && !is_own) {
        rc = apply(run, access->newest.carried, identity.authority,
                   access->newest.created_ms);
    }
    return rc != 0 ? rc : revoke_s3(run, access);
}

/* A backup of release 0.6.0 can remove only the users that already exist. */
int backup_access_finish(const struct command_run *run,
                         const struct backup_access *access)
{
    if (!has_users(run, access)) {
        return 0;
    }
    (void)fprintf(stderr,
                  "gabion: warning: the revocations of S3 users and keys are "
                  "known up to the backup of %s: repeat any later gabion s3 "
                  "user remove, remove-key and rotate\n",
                  snapshot_time_text(access->newest.created_ms).text);
    return access->users.carried != access->newest.carried
               ? revoke_s3(run, access)
               : 0;
}
