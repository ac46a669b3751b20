/* gabion send --to */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/backup_job.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"
#include "common/feature.h"
#include "common/terminal/path_print.h"
#include "ctl/tree/snapshot.h"
#include "ctl/util/mirror_figures.h"
#include "ctl/util/size_text.h"

#include "client/fs_whole.h"
#include "transfer/apply/properties.h"
#include "transfer/archive/archive_send.h"
#include "transfer/archive/archive_source.h"
#include "transfer/archive/part_writer.h"
#include "transfer/archive_command.h"
#include "transfer/backup_snapshot.h"
#include "transfer/read_hold.h"
#include "transfer/stream_command.h"

#define KEPT_MAX 10000u

/* The mutexes of the jobs begin here. They belong to the cluster's root, which
 * is never replaced, removed or mirrored. */
#define FIRST_MUTEX_SLOT (UINT64_C(0x6261636b) << 32)

struct backup_run {
    const struct command_run *run; /* borrowed */
    char *path;                    /* owned: the operand up to its @NAME */
    const char *name;              /* borrowed: that NAME, or NULL */
    struct tree_path directory;
    uint32_t max_age_s; /* 0: not given */
    struct backup_record record;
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

    if (keep != NULL && config_parse_uint(keep, 1, KEPT_MAX, &n_kept) != 0) {
        errmsg_set(run->msg,
                   "invalid --keep '%s': give a number of backups from 1 to %u",
                   keep, KEPT_MAX);
        return -EINVAL;
    }
    if (size != NULL &&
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
    config->is_full = tree_call_option(call, "full") != NULL;
    config->adopts = tree_call_option(call, "adopt") != NULL;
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
    json_put(&object, "deleted_backups", json_uint(result->n_deleted));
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
    (void)printf("@%s in %s: %s, %s", config->send->snapshot->name,
                 config->store->location, size_text(result->size).text,
                 *result->base != '\0' ? "incremental since " : "full");
    path_print(result->base, stdout);
    (void)putchar('\n');
    if (result->n_deleted > 0) {
        (void)printf("deleted %zu older backup%s\n", result->n_deleted,
                     result->n_deleted == 1 ? "" : "s");
    }
}

/* The directory need not exist. */
static int read_operand(struct backup_run *work)
{
    const struct command_run *run = work->run;
    const char *operand = run->call->operands[0];
    const char *at = strrchr(operand, '@');
    char *path;
    int rc;

    work->name = at != NULL && strchr(at, '/') == NULL ? at + 1 : NULL;
    path = work->name != NULL ? strndup(operand, (size_t)(at - operand))
                              : strdup(operand);
    if (path == NULL) {
        return -ENOMEM;
    }
    rc = tree_path_find(run->cluster.rpc, run->cluster.map, path,
                        &work->directory, run->msg);
    work->path = path;
    return rc == -ENOTDIR ? 0 : rc;
}

/* A folder is opened later, since the record decides whether to create it. To
 * forget a bucket, its address is enough. */
static int find_record(struct backup_run *work)
{
    const char *address = option(work, "to");
    char *folder = NULL;
    int rc = 0;

    if (*address != '\0' && strstr(address, "://") == NULL) {
        rc = store_folder_address(address, &folder);
        address = folder;
    } else if (option(work, "forget") == NULL ||
               strstr(address, " at http") == NULL) {
        rc = command_connect_store(work->run, address, false,
                                   &work->config.store);
        address = rc == 0 ? store_address(work->config.store) : NULL;
    }
    if (rc == 0) {
        rc = backup_record_init(&work->record, work->run, work->directory.path,
                                address);
    }
    free(folder);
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
        rc = -EBUSY;
    }
    return rc;
}

static int open_folder(struct backup_run *work)
{
    bool creates = work->record.stored.backup == 0 || work->config.adopts;
    int rc = command_connect_store(work->run, option(work, "to"), creates,
                                   &work->config.store);

    return rc == -ENOENT && !creates ? archive_source_refuse_vanished(
                                           &work->record.job, work->run->msg)
                                     : rc;
}

static void clean_up(struct backup_run *work)
{
    struct errmsg why = { "" };

    if (backup_snapshot_clean(&work->record, false, &why) != 0) {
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

    if (work->name == NULL) {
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
                 work->name != NULL ? work->name : chosen) < 0) {
        return -ENOMEM;
    }
    work->version = version;
    rc = command_find_snapshots(run, version, &work->sending);
    if (rc == 0 && work->name != NULL && send->root != work->directory.ino) {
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
               work->name != NULL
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
    int rc = select_snapshot(work);

    if (rc == 0 && work->config.store == NULL) {
        rc = open_folder(work);
    }
    if (rc == 0) {
        rc = read_hold_add(&hold, work->sending.config.snapshot->number);
    }
    if (rc == 0) {
        work->config.damaged = record->damaged;
        work->config.schedules = record->schedules;
        rc = archive_send(&work->config, &work->result, run->msg);
        progress_clear(run->progress);
    }
    read_hold_close(&hold, true);
    if (result->id.number != 0) {
        record->job.source = result->source;
        record->stored.time_ms = result->created_ms;
        record->stored.snapshot = work->sending.config.snapshot->name;
        record->stored.backup = manifest_rank(result->id);
    }
    if (rc == 0) {
        (run->call->json ? print_json : print_text)(&work->config, result);
        rc = check_result(work);
    }
    return rc;
}

/* A mistyped command leaves no record. With --max-age, a job is monitored even
 * if it never succeeds. */
static int back_up(struct backup_run *work)
{
    struct backup_record *record = &work->record;
    struct errmsg *msg = work->run->msg;
    int rc;

    if (work->max_age_s != 0) {
        record->stored.max_age_s = work->max_age_s;
        backup_record_save(record);
    }
    rc = store(work);
    if (rc == 0 || *msg->text == '\0') {
        errmsg_set(msg, "%s", rc != 0 ? err_text(rc) : "");
    }
    record->stored.failure = msg->text;
    if (record->is_recorded || record->stored.backup != 0 ||
        work->result.sent_size > 0) {
        backup_record_save(record);
    }
    clean_up(work);
    return rc;
}

static int forget(struct backup_run *work)
{
    const struct command_run *run = work->run;
    struct backup_record *record = &work->record;
    int rc = backup_snapshot_clean(record, true, run->msg);

    if (rc == 0 && !record->is_recorded &&
        run->cluster.map->feature_level >= FEATURE_LEVEL_BACKUP_JOBS) {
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
        (void)printf("forgot %s; its backups are unchanged\n",
                     record->location);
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
    int rc = read_options(run, &work.config);

    rc = rc != 0 ? rc
                 : snapshot_option_seconds(run->call, "max-age",
                                           SNAPSHOT_EVERY_S_MAX,
                                           &work.max_age_s, run->msg);
    rc = rc != 0 ? rc : command_init_send(run, &work.sending);
    rc = rc != 0 ? rc : read_operand(&work);
    rc = rc != 0 ? rc : find_record(&work);
    rc = rc != 0 ? rc : lock(&work);
    if (rc == 0) {
        rc = option(&work, "forget") != NULL ? forget(&work) : back_up(&work);
    }
    fs_whole_unlock(work.mutex);
    store_disconnect(work.config.store);
    command_close_send(&work.sending);
    backup_record_close(&work.record);
    free(work.version);
    free(work.path);
    return rc;
}
