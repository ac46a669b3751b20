/* gabion receive with --from, --local or --path. */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "common/terminal/path_print.h"
#include "ctl/util/json.h"
#include "ctl/util/size_text.h"

#include "transfer/archive_command.h"
#include "transfer/extract/cluster_target.h"
#include "transfer/extract/local_target.h"
#include "transfer/stream/stream_file.h"
#include "transfer/stream_command.h"

struct retrieval {
    const struct command_run *run; /* borrowed */
    struct command_archive source;
    struct backup *backup; /* borrowed; NULL: read standard input */
    struct stream_file input;
    struct stream_reader *stream;       /* owned: of `input` */
    struct command_receiving receiving; /* zeroed with --local */

    struct meter_amount contents;
    size_t n_received;
    uint64_t n_problems;
};

static const char *option(const struct retrieval *work, const char *name)
{
    return tree_call_option(&work->run->arguments->tree, name);
}

static int open_source(struct retrieval *work)
{
    const struct command_run *run = work->run;
    const struct archive *archive = &work->source.archive;
    int rc = command_archive_init(&work->source, run, option(work, "from"));

    if (rc != 0) {
        return rc;
    }
    if (archive->store != NULL) {
        rc = archive_find(archive, option(work, "snapshot"), &work->backup,
                          run->msg);
        /* A path may be readable although a later part is missing. */
        return rc != 0 || (option(work, "path") != NULL &&
                           work->backup->chain_length > 0)
                   ? rc
                   : archive_check_chain(archive, work->backup, run->msg);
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

static int extract(struct retrieval *work)
{
    const struct command_run *run = work->run;
    struct extraction extraction = { .path = option(work, "path"),
                                     .progress = run->progress,
                                     .msg = run->msg };
    struct receive_totals totals = { 0 };
    int rc = work->backup != NULL
                 ? extract_open_backup(&extraction, &work->source.reader,
                                       work->backup)
                 : extract_open_stream(&extraction, work->stream);

    if (rc == 0 && option(work, "local") != NULL) {
        rc = local_target_write(&extraction, run->arguments->tree.operands[0],
                                stderr, &work->n_problems);
    } else if (rc == 0) {
        rc = cluster_target_write(&extraction, &work->receiving.directory,
                                  work->receiving.config, &totals);
    }
    progress_clear(run->progress);
    command_print_notes(&totals);
    work->contents = extraction.totals;
    work->n_received = work->backup != NULL ? work->backup->chain_length : 1;
    return extract_close(&extraction, rc);
}

/* Find how much of the chain the directory has received before. */
static int count_received(const struct retrieval *work, size_t *ret_n)
{
    uint64_t root = work->receiving.config.root;
    Gabion__ListSnapshotsReply *list = NULL;
    int rc =
        snapshot_client_list(&work->run->cluster, false, &list, work->run->msg);

    *ret_n = 0;
    for (const struct backup *backup = work->backup;
         rc == 0 && backup != NULL && *ret_n == 0; backup = backup->base) {
        for (size_t i = 0; i < list->n_snapshot; i++) {
            if (send_origin(list->snapshot[i], root) ==
                backup->manifest.origin) {
                *ret_n = backup->chain_length;
            }
        }
    }
    snapshot_list_free(list);
    return rc;
}

/* A backup whose start is refused leaves no directory behind. */
static int receive_backup(struct retrieval *work, const struct backup *backup)
{
    struct part_reader *reader = &work->source.reader;
    struct errmsg *msg = work->run->msg;
    struct receive_totals totals = { 0 };
    const struct stream_plan *plan;
    int rc = part_reader_open(reader, backup, msg);

    if (rc == 0) {
        rc = stream_reader_plan(reader->stream, &plan);
    }
    if (rc == 0) {
        rc = command_create_target(work->run, &work->receiving);
    }
    if (rc == 0) {
        rc = receive_stream(&work->receiving.config, reader->stream, &totals,
                            msg);
    }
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
    return part_reader_close(reader, rc, msg);
}

static int receive_chain(struct retrieval *work)
{
    size_t next;
    int rc = count_received(work, &next);

    if (rc == 0 && next == work->backup->chain_length &&
        work->receiving.config.is_forced) {
        errmsg_set(work->run->msg,
                   "%s still has the snapshot %s: use gabion snapshot rollback",
                   work->receiving.config.path, work->backup->manifest.name);
        return -EALREADY;
    }
    for (; rc == 0 && next < work->backup->chain_length; next++) {
        rc = receive_backup(work, archive_chain_member(work->backup, next));
    }
    return rc;
}

static void print_result(const struct retrieval *work)
{
    const struct tree_call *call = &work->run->arguments->tree;
    const char *path = option(work, "local") != NULL
                           ? call->operands[0]
                           : work->receiving.directory.path;
    const char *name = work->backup != NULL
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

int command_receive_from(const struct command_run *run)
{
    struct retrieval work = { .run = run };
    bool is_local = option(&work, "local") != NULL;
    int rc = open_source(&work);

    if (rc == 0 && !is_local) {
        rc = command_prepare_receive(run, &work.receiving);
    }
    if (rc == 0) {
        rc = is_local || work.backup == NULL || option(&work, "path") != NULL
                 ? extract(&work)
                 : receive_chain(&work);
    }
    if (rc == 0) {
        print_result(&work);
    }
    if (rc == 0 && work.n_problems > 0) {
        errmsg_set(run->msg,
                   "all data is restored, but the attributes or types of some "
                   "files (%" PRIu64 ") are not",
                   work.n_problems);
        rc = -EPERM;
    }
    command_close_receive(&work.receiving);
    stream_reader_free(work.stream);
    command_archive_close(&work.source);
    return rc;
}
