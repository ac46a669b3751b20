/* gabion receive with --from, --local or --path. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/output/json.h"
#include "cluster/meta/property_table.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "transfer/archive/archive_rebuild.h"
#include "transfer/backup/archive_command.h"
#include "transfer/backup/backup_access.h"
#include "transfer/extract/cluster_target.h"
#include "transfer/extract/local_target.h"
#include "transfer/receive/receive_lost.h"
#include "transfer/replication/stream_command.h"
#include "transfer/stream/stream_file.h"

/* A chain may have more backups than a volume can have snapshots. */
constexpr unsigned SNAPSHOTS_KEPT = 100;

struct retrieval {
    const struct command_run *run; /* borrowed */
    struct command_archive source;
    struct backup *backup; /* borrowed; NULL: read standard input */
    struct backup_access access;
    struct stream_file input;
    struct stream_reader *stream;       /* owned: of `input` */
    struct command_receiving receiving; /* zeroed with --local */

    Gabion__ListSnapshotsReply *list; /* owned: from before the first change */
    uint64_t snapshot_id;             /* of the last backup that was received */

    struct meter_amount contents;
    size_t n_received;
    uint64_t n_problems;
    uint64_t n_lost; /* names whose file or attributes are not restored */
};

static const char *option(const struct retrieval *work, const char *name)
{
    return tree_call_option(work->run->call, name);
}

/* A missing part costs only its own files, and a missing manifest none. */
static int find_backup(struct retrieval *work)
{
    struct archive *archive = &work->source.archive;
    const char *name = option(work, "snapshot");
    struct errmsg *msg = work->run->msg;
    int rc = archive_find(archive, name, &work->backup, msg);

    if (rc != 0 || work->backup->chain_length == 0) {
        rc = archive_rebuild(archive, &work->source.reader, msg);
        rc = rc != 0 ? rc : archive_find(archive, name, &work->backup, msg);
    }
    if (rc != 0 || work->backup->chain_length == 0) {
        return rc != 0 ? rc : archive_check_chain(archive, work->backup, msg);
    }
    for (const struct backup *backup = work->backup; backup != nullptr;
         backup = backup->base) {
        if (backup->is_repaired) {
            (void)fputs("gabion: warning: ", stderr);
            path_print(archive->store->location, stderr);
            (void)fprintf(
                stderr, "/%s is damaged or missing, which costs no file\n",
                manifest_name(backup->manifest.id, MANIFEST_COMPLETE).text);
        }
    }
    msg->text[0] = '\0';
    return 0;
}

static int open_source(struct retrieval *work)
{
    const struct command_run *run = work->run;
    const struct archive *archive = &work->source.archive;
    int rc = command_archive_init(&work->source, run, option(work, "from"));

    if (rc != 0) {
        return rc;
    }
    if (archive->store != nullptr) {
        return find_backup(work);
    }
    if (isatty(STDIN_FILENO) == 1) {
        errmsg_set(
            run->msg,
            "standard input is a terminal: give the backups with --from");
        return -EINVAL;
    }
    work->input = (struct stream_file){ STDIN_FILENO, run->is_interrupted };
    return stream_reader_new(stream_file_source(&work->input),
                             work->source.reader.key, &work->stream, run->msg);
}

/* A merged_lost_cb. */
static void print_lost(void *context, const char *path, bool is_file)
{
    struct retrieval *work = context;

    (void)fprintf(stderr, "gabion: cannot restore the %s ",
                  is_file ? "file" : "attributes of");
    path_print(path, stderr);
    (void)fputc('\n', stderr);
    work->n_lost++;
}

static int extract(struct retrieval *work)
{
    const struct command_run *run = work->run;
    struct extraction extraction = { .path = option(work, "path"),
                                     .progress = run->progress,
                                     .msg = run->msg };
    struct receive_totals totals = { 0 };
    int rc = work->backup != nullptr
                 ? extract_open_backup(&extraction, &work->source.reader,
                                       work->backup)
                 : extract_open_stream(&extraction, work->stream);

    if (rc == 0 && option(work, "local") != nullptr) {
        rc = local_target_write(&extraction, run->call->operands[0], stderr,
                                &work->n_problems);
    } else if (rc == 0) {
        rc = cluster_target_write(&extraction, &work->receiving.directory,
                                  work->receiving.config, &totals);
    }
    progress_clear(run->progress);
    command_print_notes(&totals);
    if (rc == 0) {
        rc = merged_tree_visit_lost(&extraction.tree, print_lost, work);
    }
    work->contents = extraction.totals;
    work->n_received = work->backup != nullptr ? work->backup->chain_length : 1;
    return extract_close(&extraction, rc);
}

/* How much of the chain the directory has received before. */
static size_t count_received(const struct retrieval *work)
{
    uint64_t root = work->receiving.config.root;

    for (const struct backup *backup = work->backup; backup != nullptr;
         backup = backup->base) {
        for (size_t i = 0; i < work->list->n_snapshot; i++) {
            if (send_origin(work->list->snapshot[i], root) ==
                backup->manifest.origin) {
                return backup->chain_length;
            }
        }
    }
    return 0;
}

/* Whether a later backup or an existing snapshot has the backup's name. */
static bool is_name_taken(const struct retrieval *work,
                          const struct backup *backup)
{
    const char *name = backup->manifest.name;

    for (const struct backup *later = work->backup; later != backup;
         later = later->base) {
        if (strcmp(later->manifest.name, name) == 0) {
            return true;
        }
    }
    return snapshot_list_find(work->list, work->receiving.config.root, name) !=
           nullptr;
}

static int receive_named(const struct retrieval *work,
                         const struct backup *backup,
                         struct receive_totals *ret_totals)
{
    struct receive_config config = work->receiving.config;
    char name[NAME_MAX + 1];

    (void)snprintf(name, sizeof name, "%.240s-%08" PRIx32,
                   backup->manifest.name, backup->manifest.id.random);
    config.name = is_name_taken(work, backup) ? name : nullptr;
    config.is_intermediate = backup != work->backup;
    config.goal = work->backup->manifest.name;
    config.users = work->access.users.carried;
    return receive_stream(&config, work->source.reader.stream, ret_totals,
                          work->run->msg);
}

static int delete_snapshot(const struct command_run *run, uint64_t id)
{
    return SNAPSHOT_CHANGE(&run->cluster, SNAPSHOT_DELETE, run->msg, .id = id);
}

/* A full backup of release 0.4.0 does not record that its top is a volume, but
 * its later increments do. Damage is reported when their turn comes. */
static bool ends_as_volume(const struct retrieval *work)
{
    const struct part_reader *source = &work->source.reader;
    struct part_reader reader = { .store = source->store,
                                  .key = source->key,
                                  .is_selective = true,
                                  .is_interrupted = source->is_interrupted };
    const struct stream_plan *plan;
    struct errmsg unused;
    bool is_volume = part_reader_open(&reader, work->backup, &unused) == 0 &&
                     stream_reader_plan(reader.stream, &plan) == 0 &&
                     plan->nodes[0].is_volume;

    return part_reader_close(&reader, 0, &unused) == 0 && is_volume;
}

/* A backup whose start is refused leaves no directory behind. */
static int receive_backup(struct retrieval *work, const struct backup *backup)
{
    struct part_reader *reader = &work->source.reader;
    struct errmsg *msg = work->run->msg;
    struct receive_totals totals = { 0 };
    const struct stream_plan *plan;
    bool is_full = backup->chain_length == 1;
    bool is_volume = is_full && backup != work->backup && ends_as_volume(work);
    int rc = part_reader_open(reader, backup, msg);

    if (rc == 0) {
        rc = stream_reader_plan(reader->stream, &plan);
    }
    if (rc == 0 && is_full) {
        rc = command_create_target(work->run, &work->receiving,
                                   is_volume || plan->nodes[0].is_volume);
    }
    if (rc == 0) {
        rc = receive_named(work, backup, &totals);
    }
    if (rc == 0 && work->snapshot_id != 0 &&
        backup->chain_length - 1 + SNAPSHOTS_KEPT <=
            work->backup->chain_length) {
        rc = delete_snapshot(work->run, work->snapshot_id);
    }
    work->snapshot_id = totals.snapshot_id;
    if (totals.token.origin != 0) {
        (void)fputs("gabion: the transfer is unfinished; run the command again "
                    "to continue it\n",
                    stderr);
        totals.token.origin = 0;
    }
    command_print_notes(&totals);
    work->contents.n_files += totals.contents.n_files;
    work->contents.size += totals.contents.size;
    work->n_received++;
    rc = part_reader_close(reader, rc, msg);
    /* A file that only an older backup has never had is no failure. */
    if (backup == work->backup || reader->damage.text[0] != '\0') {
        work->n_lost = MAX(work->n_lost, totals.n_lost);
    }
    return rc;
}

/* Repeating an incomplete restore must not turn it into a success. */
static int report_earlier_losses(struct retrieval *work)
{
    const struct diff_root live = { 0, work->receiving.config.root, S_IFDIR };
    struct receive_lost lost = { 0 };
    int rc = receive_lost_find(work->run->meta, live, &lost);

    for (size_t i = 0; rc == 0 && i < lost.n_paths; i++) {
        print_lost(work, lost.paths[i] + 1, true);
    }
    receive_lost_clear(&lost);
    return rc;
}

/* Lost attributes leave no placeholder, so no later stream reports them. */
static int report_earlier_attributes(struct retrieval *work)
{
    char *path;
    int rc =
        receive_lost_attributes(work->run->meta, work->receiving.config.root,
                                work->backup->manifest.name, &path);

    if (path != nullptr) {
        print_lost(work, path, false);
    }
    free(path);
    return rc;
}

static int receive_chain(struct retrieval *work)
{
    int rc = snapshot_client_list(&work->run->cluster, false, &work->list,
                                  work->run->msg);
    size_t next;

    assert(work->backup != nullptr);
    next = rc == 0 ? count_received(work) : 0;
    if (rc == 0 && next == work->backup->chain_length &&
        work->receiving.config.is_forced) {
        errmsg_set(work->run->msg,
                   "%s still has the snapshot %s: use gabion snapshot rollback",
                   work->receiving.config.path, work->backup->manifest.name);
        return -EALREADY;
    }
    if (rc == 0 && next > 0) {
        rc = report_earlier_attributes(work);
    }
    for (; rc == 0 && next < work->backup->chain_length; next++) {
        rc = receive_backup(work, archive_chain_member(work->backup, next));
    }
    return rc == 0 && work->n_received == 0 ? report_earlier_losses(work) : rc;
}

static void print_result(const struct retrieval *work)
{
    const struct tree_call *call = work->run->call;
    const char *path = option(work, "local") != nullptr
                           ? call->operands[0]
                           : work->receiving.directory.path;
    const char *name = work->backup != nullptr
                           ? work->backup->manifest.name
                           : stream_reader_header(work->stream)->name;

    if (call->json) {
        json_t *result = json_object();

        json_put(&result, "path", json_text(path));
        json_put(&result, "snapshot", json_text(name));
        json_put(&result, "received_backups", json_uint(work->n_received));
        json_put(&result, "files", json_uint(work->contents.n_files));
        json_put(&result, "data_bytes", json_uint(work->contents.size));
        json_put(&result, "problems", json_uint(work->n_problems));
        json_put(&result, "lost_files", json_uint(work->n_lost));
        json_print(result, stdout);
        return;
    }
    (void)fputs(work->n_received > 0 ? "restored " : "nothing was changed: ",
                stdout);
    path_print(path, stdout);
    (void)fputs(work->n_received > 0 ? " from the snapshot "
                                     : " already has the snapshot ",
                stdout);
    path_print(name, stdout);
    if (work->n_received > 0) {
        (void)printf(": %" PRIu64 " file%s, %s\n", work->contents.n_files,
                     work->contents.n_files == 1 ? "" : "s",
                     size_text(work->contents.size).text);
    } else {
        (void)puts(", to which gabion snapshot rollback returns it");
    }
}

static void print_omissions(void)
{
    PROPERTY_ASSERT(SCHEDULE, SEND, DROP);
    PROPERTY_ASSERT(POLICY, SEND, DROP);
    PROPERTY_ASSERT(TIERS, SEND, DROP);
    (void)fputs(
        "gabion: a backup has no snapshot schedules, storage policies or cold "
        "policies: "
        "set them again with gabion snapshot schedule and gabion policy\n",
        stderr);
}

int command_receive_from(const struct command_run *run)
{
    struct retrieval work = { .run = run };
    bool is_local = option(&work, "local") != nullptr;
    int rc = open_source(&work);

    if (rc == 0 && !is_local) {
        rc = command_prepare_receive(run, &work.receiving);
    }
    if (rc == 0 && !is_local && work.backup != nullptr) {
        work.access.client = work.receiving.config.client;
        rc =
            backup_access_restore(run, &work.source, work.backup, &work.access);
    }
    if (rc == 0) {
        rc = is_local || work.backup == nullptr ||
                     option(&work, "path") != nullptr
                 ? extract(&work)
                 : receive_chain(&work);
    }
    if (rc == 0) {
        print_result(&work);
    }
    if (rc == 0 && !is_local && work.n_received > 0 &&
        option(&work, "path") == nullptr) {
        print_omissions();
        rc = backup_access_finish(run, &work.access);
    }
    if (work.source.reader.damage.text[0] != '\0') {
        (void)fprintf(stderr, "gabion: warning: %s\n",
                      work.source.reader.damage.text);
    }
    if (rc == 0 && work.n_lost > 0) {
        errmsg_set(run->msg,
                   "all is restored except the files named above, which are "
                   "damaged or were unreadable when they were sent");
        rc = -EIO;
    }
    if (rc == 0 && work.n_problems > 0) {
        errmsg_set(run->msg,
                   "all data is restored, but the attributes or types of some "
                   "files (%" PRIu64 ") are not",
                   work.n_problems);
        rc = -EPERM;
    }
    command_close_receive(&work.receiving);
    arena_close(&work.access.arena);
    snapshot_list_free(work.list);
    stream_reader_free(work.stream);
    command_archive_close(&work.source);
    return rc;
}
