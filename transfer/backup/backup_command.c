/* gabion send --to */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/snapshot_options.h"
#include "cli/fstab.h"
#include "cli/local_path.h"
#include "cli/output/mirror_figures.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/backup_job.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "client/api/fs_whole.h"
#include "transfer/archive/archive_hold.h"
#include "transfer/archive/archive_send.h"
#include "transfer/archive/archive_source.h"
#include "transfer/archive/part_writer.h"
#include "transfer/backup/archive_command.h"
#include "transfer/backup/backup_identity.h"
#include "transfer/backup/backup_snapshot.h"
#include "transfer/command/read_hold.h"
#include "transfer/replication/stream_command.h"

constexpr unsigned KEPT_MAX = 10000;

/* The mutexes of the jobs begin here. They belong to the cluster's root, which
 * is never replaced, removed or mirrored. */
constexpr uint64_t FIRST_MUTEX_SLOT = UINT64_C(0x6261636b) << 32;

struct backup_run {
    const struct command_run *run; /* borrowed */
    char *path;                    /* owned: the operand up to its @NAME */
    const char *name;              /* borrowed: that NAME, or NULL */
    struct tree_path directory;
    uint32_t max_age_s; /* 0: not given */
    struct backup_identity identity;
    struct backup_record record;
    bool is_displaced; /* another run has the mutex, and reports its result */
    struct fs_mutex *mutex; /* owned; may be NULL */
    struct command_sending sending;
    char *version;                     /* owned: DIR@NAME of `sending` */
    struct archive_send_config config; /* owns its store */
    struct archive_send_result result;
};

static const char *option(const struct backup_run *work, const char *name)
{
    return tree_call_option(work->run->call, name);
}

static int read_options(const struct command_run *run,
                        struct archive_send_config *config)
{
    const struct tree_call *call = run->call;
    const char *keep = tree_call_option(call, "keep");
    const char *size = tree_call_option(call, "part-size");
    uint64_t part_size = PART_SIZE_DEFAULT;
    uint64_t n_kept = 0;

    if (keep != nullptr && config_parse_uint(keep, 1, KEPT_MAX, &n_kept) != 0) {
        errmsg_set(run->msg,
                   "invalid --keep '%s': give a number of backups from 1 to %u",
                   keep, KEPT_MAX);
        return -EINVAL;
    }
    if (size != nullptr &&
        (config_parse_size(size, &part_size) != 0 ||
         part_size < PART_SIZE_MIN || part_size > PART_SIZE_MAX)) {
        errmsg_set(run->msg,
                   "invalid --part-size '%s': give a size from %s to %s", size,
                   config_print_size(PART_SIZE_MIN).text,
                   config_print_size(PART_SIZE_MAX).text);
        return -EINVAL;
    }
    config->n_kept = n_kept;
    config->part_size = part_size;
    config->is_full = tree_call_option(call, "full") != nullptr;
    config->skips_grace = tree_call_option(call, "no-grace") != nullptr;
    config->adopts = tree_call_option(call, "adopt") != nullptr;
    return 0;
}

static void print_json(const struct archive_send_config *config,
                       const struct archive_send_result *result)
{
    json_t *object = json_object();

    json_put(&object, "path", json_text(config->send->path));
    json_put(&object, "snapshot", json_text(config->send->snapshot->name));
    json_put(&object, "since",
             *result->base != '\0' ? json_text(result->base) : json_null());
    json_put(&object, "location", json_text(config->store->location));
    json_put(&object, "id", json_text(manifest_name(result->id, "").text));
    json_put(&object, "stored_bytes", json_uint(result->size));
    json_put(&object, "sent_bytes", json_uint(result->sent_size));
    json_put(&object, "resumed", json_boolean(result->has_resumed));
    json_put(&object, "unreadable_files", json_uint(result->n_unreadable));
    json_put(&object, "deleted_backups", json_uint(result->pruning.n_deleted));
    json_put(&object, "spared_backups", json_uint(result->pruning.n_spared));
    json_print(object, stdout);
}

static void print_text(const struct archive_send_config *config,
                       const struct archive_send_result *result)
{
    if (result->has_resumed) {
        (void)puts("finished an interrupted backup");
    }
    (void)fputs(result->sent_size > 0 ? "stored " : "already stored ", stdout);
    path_print(config->send->path, stdout);
    (void)putchar('@');
    path_print(config->send->snapshot->name, stdout);
    (void)fputs(" in ", stdout);
    path_print(config->store->location, stdout);
    (void)printf(": %s, %s", size_text(result->size).text,
                 *result->base != '\0' ? "incremental since " : "full");
    path_print(result->base, stdout);
    (void)putchar('\n');
    if (result->pruning.n_deleted > 0) {
        (void)printf("deleted %zu older backup%s\n", result->pruning.n_deleted,
                     result->pruning.n_deleted == 1 ? "" : "s");
    }
}

static void warn_of_spared(const struct archive_send_result *result)
{
    const struct archive_pruning *pruning = &result->pruning;

    if (pruning->n_spared > 0) {
        (void)fprintf(stderr,
                      "gabion: warning: --keep %zu is new for this location, "
                      "and will delete %zu older backup%s after %s: raise it "
                      "to prevent that, or add --no-grace to delete now\n",
                      pruning->n_kept, pruning->n_spared,
                      pruning->n_spared == 1 ? "" : "s",
                      snapshot_time_text(result->spared_until_ms).text);
    }
}

static bool has_job(const struct command_run *run, const char *path)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    struct errmsg ignored;
    bool is_found = false;

    if (snapshot_client_list(&run->cluster, true, &list, &ignored) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->n_backup; i++) {
        is_found |= strcmp(list->backup[i]->path, path) == 0;
    }
    snapshot_list_free(list);
    return is_found;
}

/* Whether an operand of the form PATH@NAME is a directory, and no snapshot. One
 * that has vanished still counts while it has a job, which must report that. */
static bool names_directory(const struct command_run *run, const char *operand)
{
    struct command_version version = { 0 };
    struct command_run quiet = *run;
    struct tree_path whole = { .ino = 0 };
    struct errmsg ignored;
    int rc = tree_path_resolve(run->cluster.rpc, run->cluster.map, operand,
                               &whole, &ignored);

    if (rc != 0 && !has_job(run, whole.path)) {
        return false;
    }
    quiet.msg = &ignored;
    rc = command_find_version(&quiet, operand, &version);
    return rc == -ENOENT || rc == -ENOTDIR || rc == -EINVAL;
}

/* The directory need not exist. */
static int read_operand(struct backup_run *work)
{
    const struct command_run *run = work->run;
    const char *operand = run->call->operands[0];
    const char *at = strrchr(operand, '@');
    char *path;
    int rc;

    if (at != nullptr && strchr(at, '/') == nullptr &&
        !names_directory(run, operand)) {
        work->name = at + 1;
        path = strndup(operand, (size_t)(at - operand));
    } else {
        path = strdup(operand);
    }
    if (path == nullptr) {
        return -ENOMEM;
    }
    rc = tree_path_find(run->cluster.rpc, run->cluster.map, path,
                        &work->directory, run->msg);
    work->path = path;
    return rc == -ENOTDIR ? 0 : rc;
}

/* An administrator can also retire the job of a client. */
static int open_record(struct backup_run *work, const char *address)
{
    struct backup_record *record = &work->record;
    char *path = work->directory.path;
    int rc = backup_record_init(record, work->run, path, address,
                                work->identity.is_client);

    if (rc == 0 && !record->is_recorded && option(work, "forget") != nullptr &&
        backup_job_find(record->schedules,
                        backup_job_key(path, address, true)) != nullptr) {
        backup_record_close(record);
        rc = backup_record_init(record, work->run, path, address, true);
    }
    return rc;
}

/* A folder is opened later, since the record decides whether to create it. To
 * forget a bucket, its address is enough. */
static int find_record(struct backup_run *work)
{
    const char *location = option(work, "to");
    char *address;
    int rc = 0;

    if (option(work, "forget") != nullptr &&
        strstr(location, " at http") != nullptr) {
        return open_record(work, location);
    }
    if (*location == '\0' || strstr(location, "://") != nullptr) {
        rc = command_connect_store(work->run, location, false,
                                   &work->config.store);
    }
    if (rc != 0) {
        return rc;
    }
    address = command_store_address(work->run, location, work->config.store);
    rc = address != nullptr ? open_record(work, address) : -ENOENT;
    free(address);
    return rc;
}

/* A read-only identity has no mutex. A sender that is disturbed by another then
 * fails its final check of the parts. */
static int lock(struct backup_run *work)
{
    struct client **client = &work->sending.config.client;
    int rc = command_connect(work->run, true, client);

    if (rc == 0 &&
        fs_whole_lock(*client, FILESYSTEM_ROOT,
                      FIRST_MUTEX_SLOT + (uint32_t)work->record.job.key, false,
                      &work->mutex) == -EBUSY) {
        errmsg_set(work->run->msg, "another gabion send is writing to %s",
                   work->record.location);
        work->is_displaced = true;
        rc = -EBUSY;
    }
    return rc;
}

static bool is_own_gateway(const struct cluster_map *map,
                           const struct store *bucket)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        Gabion__S3Key key;

        /* An imported pair may also belong to the server that it came from. */
        if (cluster_s3_find_key(&map->clients[i].s3, bucket->access_key,
                                &key) &&
            key.imported_key[0] == '\0') {
            return true;
        }
    }
    return false;
}

static bool is_own_mount(const struct command_run *run, const char *folder)
{
    struct tree_path unused;
    struct errmsg ignored;

    return local_path_is_on_mount(folder) &&
           tree_path_find(run->cluster.rpc, run->cluster.map, folder, &unused,
                          &ignored) == 0;
}

/* Whether the run may begin a new series of backups at its location. */
static bool may_begin(const struct backup_run *work)
{
    return work->record.stored.backup == 0 || work->config.adopts;
}

/* A job that finds its earlier backups below the mount point continues. */
static int check_mounted(const struct backup_run *work)
{
    struct errmsg why = { "" };
    int rc = work->config.store == nullptr
                 ? fstab_check_mounted(option(work, "to"), &why)
                 : 0;

    if (rc != 0 && may_begin(work)) {
        *work->run->msg = why;
        return rc;
    }
    if (rc != 0) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
    }
    return 0;
}

/* A job that already stores there continues, since another tool may copy its
 * backups out of the cluster. */
static int check_location(struct backup_run *work)
{
    const struct command_run *run = work->run;
    const struct store *bucket = work->config.store;
    const char *address = work->record.location;

    work->record.stored.is_in_cluster =
        bucket != nullptr ? is_own_gateway(run->cluster.map, bucket)
                          : is_own_mount(run, address);
    if (!work->record.stored.is_in_cluster) {
        return 0;
    }
    if (bucket == nullptr && work->record.stored.backup == 0 &&
        !work->config.adopts) {
        errmsg_set(
            run->msg,
            "%s is on a mount of this cluster, so its backups would be lost "
            "with the cluster: use another location, or add --adopt once",
            address);
        return -EXDEV;
    }
    (void)fprintf(stderr,
                  "gabion: warning: %s is stored in this cluster, so its "
                  "backups would be lost with the cluster\n",
                  address);
    return 0;
}

/* A client cannot set a read_hold. It keeps the snapshot with a second hold of
 * its job, which the next run moves if this one is killed. NULL releases it.
 * If holds are refused, archive_send() warns. */
static void hold_for_client(const struct backup_record *record,
                            const Gabion__Snapshot *snapshot)
{
    char name[sizeof record->name + sizeof "-run"];
    struct errmsg ignored;

    if (backup_job_is_of_client(&record->job)) {
        (void)snprintf(name, sizeof name, "%s-run", record->name);
        (void)!archive_hold_only(&record->run->cluster, name, snapshot, nullptr,
                                 &ignored);
    }
}

static int open_folder(struct backup_run *work)
{
    bool creates = may_begin(work);
    int rc = command_connect_store(work->run, option(work, "to"), creates,
                                   &work->config.store);

    return rc == -ENOENT && !creates ? archive_source_refuse_vanished(
                                           &work->record.job, work->run->msg)
                                     : rc;
}

static void clean_up(struct backup_run *work)
{
    struct errmsg why = { "" };

    if (backup_snapshot_clean(&work->record, &why) != 0) {
        (void)fprintf(stderr,
                      "gabion: warning: cannot delete the snapshots of earlier "
                      "backups: %s\n",
                      why.text);
    }
}

static int select_snapshot(struct backup_run *work)
{
    const struct command_run *run = work->run;
    const struct send_config *send = &work->sending.config;
    char chosen[NAME_MAX + 1];
    char *version;
    int rc = 0;

    if (work->name == nullptr) {
        clean_up(work); /* after runs that were killed */
        rc = tree_path_resolve(run->cluster.rpc, run->cluster.map, work->path,
                               &work->directory, run->msg);
        rc = rc != 0 ? rc
                     : backup_snapshot_choose(&work->record, &work->directory,
                                              chosen);
    }
    if (rc != 0) {
        return rc;
    }
    if (asprintf(&version, "%s@%s", work->path,
                 work->name != nullptr ? work->name : chosen) < 0) {
        return -ENOMEM;
    }
    work->version = version;
    rc = command_find_snapshots(run, version, &work->sending);
    if (rc == 0 && work->name != nullptr && send->root != work->directory.ino) {
        (void)fprintf(stderr,
                      "gabion: warning: the directory of the snapshot %s has "
                      "since been moved, removed or replaced\n",
                      work->name);
    }
    return rc != 0 ? rc
                   : backup_snapshot_check(&work->record, send->snapshot,
                                           send->root);
}

/* Repeating a command is no error. A job that has stored nothing new for longer
 * than the maximum age is. */
static int check_result(const struct backup_run *work)
{
    const struct backup_record *record = &work->record;
    int64_t now_ms = work->sending.list->now_ms;
    size_t n_unreadable = work->result.n_unreadable;
    struct errmsg *msg = work->run->msg;

    if (work->result.was_set_back && !work->config.adopts) {
        errmsg_set(
            msg,
            "the backup is stored, but the one before it is missing in %s, "
            "which has lost files or was set back: see gabion verify",
            record->location);
        return -ENOENT;
    }
    if (n_unreadable > 0) {
        errmsg_set(msg,
                   "the backup is stored, but lacks %zu unreadable file%s: see "
                   "gabion fsck",
                   n_unreadable, n_unreadable == 1 ? "" : "s");
        return -EIO;
    }
    if (work->result.sent_size > 0) {
        return 0;
    }
    errmsg_set(msg, "nothing new was stored, and the snapshot %s is %s old: %s",
               record->stored.snapshot,
               mirror_age_text(
                   backup_job_age_ms(&record->job, &record->stored, now_ms))
                   .text,
               work->name != nullptr
                   ? "omit the @ and its name to back up the present state"
                   : "see gabion mirror status");
    if (backup_job_is_late(&record->job, &record->stored, now_ms)) {
        return -ESTALE;
    }
    (void)fprintf(stderr, "gabion: warning: %s\n", msg->text);
    return 0;
}

static int store(struct backup_run *work)
{
    const struct command_run *run = work->run;
    const struct archive_send_result *result = &work->result;
    struct read_hold hold = { .run = run, .command = "send" };
    struct backup_record *record = &work->record;
    int rc = check_mounted(work);

    rc = rc != 0 ? rc : check_location(work);
    rc = rc != 0 ? rc : select_snapshot(work);
    if (rc == 0 && work->config.store == nullptr) {
        rc = open_folder(work);
    }
    if (rc == 0) {
        hold_for_client(record, work->sending.config.snapshot);
        rc = read_hold_add(&hold, work->sending.config.snapshot->number);
    }
    if (rc == 0) {
        work->sending.config.authority = work->identity.authority;
        work->config.verified = record->verified;
        work->config.schedules = record->schedules;
        rc = archive_send(&work->config, &work->result, run->msg);
        progress_clear(run->progress);
    }
    read_hold_close(&hold, true);
    hold_for_client(record, nullptr);
    if (result->id.number != 0) {
        record->job.source = result->source;
        record->stored.time_ms = result->created_ms;
        record->stored.snapshot = work->sending.config.snapshot->name;
        record->stored.backup = manifest_rank(result->id);
        record->stored.other_backup = work->result.others;
        record->stored.n_other_backup = result->n_others;
    }
    if (rc == 0) {
        (run->call->json ? print_json : print_text)(&work->config, result);
        warn_of_spared(result);
        rc = check_result(work);
    }
    return rc;
}

static int prepare(struct backup_run *work)
{
    const struct command_run *run = work->run;
    int rc = backup_identity_read(run, &work->identity);

    rc = rc != 0 ? rc : read_operand(work);
    rc = rc != 0 ? rc : read_options(run, &work->config);
    rc = rc != 0 ? rc
                 : snapshot_option_seconds(run->call, "max-age",
                                           SNAPSHOT_EVERY_S_MAX,
                                           &work->max_age_s, run->msg);
    rc = rc != 0 ? rc : find_record(work);
    rc = rc != 0 ? rc : command_init_send(run, &work->sending);
    return rc != 0 ? rc : lock(work);
}

/* With --max-age, a job is monitored even if its first run is killed. */
static int back_up(struct backup_run *work)
{
    int rc;

    if (work->max_age_s != 0) {
        work->record.stored.max_age_s = work->max_age_s;
        backup_record_save(&work->record);
    }
    rc = store(work);
    clean_up(work);
    return rc;
}

/* Find an existing job after a failure that came before find_record()'s end. */
static bool recover_record(struct backup_run *work)
{
    const struct errmsg failure = *work->run->msg;
    char *address = command_store_address(work->run, option(work, "to"),
                                          work->config.store);
    int rc;

    backup_record_close(&work->record);
    rc = address != nullptr ? open_record(work, address) : -ENOENT;
    free(address);
    *work->run->msg = failure;
    return rc == 0 && work->record.is_recorded;
}

/* Every run ends here. A mistyped command leaves no new record, unless it has
 * --max-age. */
static void report(struct backup_run *work, int rc)
{
    struct backup_record *record = &work->record;
    struct errmsg *msg = work->run->msg;

    if (work->is_displaced ||
        (record->location == nullptr && !recover_record(work))) {
        return;
    }
    if (rc == 0 || *msg->text == '\0') {
        errmsg_set(msg, "%s", rc != 0 ? err_text(rc) : "");
    }
    record->stored.failure = msg->text;
    if (record->is_recorded || record->stored.backup != 0 ||
        work->result.sent_size > 0 || work->max_age_s != 0) {
        backup_record_save(record);
    }
}

static int forget(struct backup_run *work)
{
    const struct command_run *run = work->run;
    struct backup_record *record = &work->record;
    int rc;

    hold_for_client(record, nullptr);
    rc = archive_hold_only(&run->cluster, record->name, nullptr, nullptr,
                           run->msg);
    rc = rc != 0 ? rc : backup_snapshot_clean(record, run->msg);
    if (rc == 0 && !record->is_recorded) {
        errmsg_set(
            run->msg,
            "the cluster records no backups of %s in %s: see gabion status",
            record->job.path, record->location);
        return -ENOENT;
    }
    rc = rc != 0 ? rc : backup_record_forget(record);
    if (rc == 0 && run->call->json) {
        json_t *object = json_object();

        json_put(&object, "path", json_text(record->job.path));
        json_put(&object, "location", json_text(record->location));
        json_print(object, stdout);
    } else if (rc == 0) {
        (void)fputs("forgot ", stdout);
        path_print(record->location, stdout);
        (void)puts("; its backups are unchanged");
    }
    return rc;
}

int command_send_to(const struct command_run *run)
{
    struct backup_run work = { .run = run,
                               .config = { .send = &work.sending.config,
                                           .cluster = &run->cluster,
                                           .job = &work.record.job,
                                           .hold = work.record.name,
                                           .warnings = stderr } };
    int rc = prepare(&work);

    if (option(&work, "forget") != nullptr) {
        rc = rc != 0 ? rc : forget(&work);
    } else {
        rc = rc != 0 ? rc : back_up(&work);
        report(&work, rc);
    }
    fs_whole_unlock(work.mutex);
    store_disconnect(work.config.store);
    command_close_send(&work.sending);
    backup_record_close(&work.record);
    free(work.version);
    free(work.path);
    return rc;
}
