/* gabion send */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "common/container.h"

#include "client/api/snapshot_find.h"
#include "transfer/apply/properties.h"
#include "transfer/backup/archive_command.h"
#include "transfer/command/read_hold.h"
#include "transfer/replication/stream_command.h"
#include "transfer/send/send_memo.h"
#include "transfer/stream/stream_file.h"

int command_read_key(const struct command_run *run,
                     struct stream_key *storage,
                     const struct stream_key **ret_key)
{
    const char *path = tree_call_option(run->call, "key-file");

    *ret_key = path != nullptr ? storage : nullptr;
    return path != nullptr ? stream_file_read_key(path, storage, run->msg) : 0;
}

static int find_number(const struct command_run *run,
                       const struct command_sending *sending,
                       uint64_t number,
                       const Gabion__Snapshot **ret_snapshot)
{
    for (size_t i = 0; i < sending->list->n_snapshot; i++) {
        if (sending->list->snapshot[i]->number == number) {
            *ret_snapshot = sending->list->snapshot[i];
            return 0;
        }
    }
    errmsg_set(run->msg, "%s", diff_error_text(-ESTALE));
    return -ESTALE;
}

/* `since` is NAME, @NAME or DIR@NAME. */
static int find_base(const struct command_run *run,
                     struct command_sending *sending,
                     const char *since)
{
    const char *at = strrchr(since, '@');
    struct snapshot_inode found = { 0 };
    bool is_same_path = true;
    int rc;

    if (at != nullptr && at != since) {
        struct command_version base = { 0 };

        rc = command_find_version(run, since, &base);
        found.snapshot = base.root.snapshot;
        found.attr.ino = base.root.ino;
        is_same_path = strcmp(base.live.path, sending->config.path) == 0;
    } else {
        rc = snapshot_find_path(
            run->meta, FILESYSTEM_ROOT, sending->config.path + 1,
            at != nullptr ? at + 1 : since, &found, run->msg);
    }
    if (rc == 0 && is_same_path &&
        ino_realm(found.attr.ino) != ino_realm(sending->config.root) &&
        tree_call_option(run->call, "to") == nullptr) {
        sending->config.base_root = found.attr.ino;
    } else if (rc == 0 && found.attr.ino != sending->config.root) {
        errmsg_set(run->msg,
                   "the snapshot %s has another directory than %s@%s: send "
                   "without --since",
                   since, sending->config.path, sending->version.name);
        return -ESTALE;
    }
    return rc != 0 ? rc
                   : find_number(run, sending, found.snapshot,
                                 &sending->config.base);
}

/* A token also specifies the base. An empty one, as `gabion receive --token`
 * prints it if nothing is unfinished, is ignored. */
static int take_token(const struct command_run *run,
                      struct command_sending *sending)
{
    const char *text = tree_call_option(run->call, "resume");
    struct send_config *config = &sending->config;

    if (text == nullptr || text[0] == '\0') {
        return 0;
    }
    if (stream_token_parse(text, &sending->token) != 0) {
        errmsg_set(
            run->msg,
            "invalid resume token '%s': gabion receive --token prints it",
            text);
        return -EINVAL;
    }
    config->resume = &sending->token;
    for (size_t i = 0; config->base == nullptr && i < sending->list->n_snapshot;
         i++) {
        if (send_origin(sending->list->snapshot[i], config->root) ==
            sending->token.base_origin) {
            config->base = sending->list->snapshot[i];
        }
    }
    return 0;
}

int command_find_snapshots(const struct command_run *run,
                           const char *operand,
                           struct command_sending *sending)
{
    const struct tree_call *call = run->call;
    const char *since = tree_call_option(call, "since");
    struct command_version *version = &sending->version;
    int rc = command_find_version(run, operand, version);

    if (rc == 0) {
        sending->config.root = version->root.ino;
        rc = command_check_directory(run, version, false);
    }
    if (rc == 0) {
        rc = snapshot_client_list(&run->cluster, false, &sending->list,
                                  run->msg);
    }
    if (rc == 0) {
        rc = find_number(run, sending, version->root.snapshot,
                         &sending->config.snapshot);
    }
    if (rc == 0 && since != nullptr) {
        rc = find_base(run, sending, since);
    }
    return rc != 0 ? rc : take_token(run, sending);
}

/* Two steps that run concurrently, since each takes about ten round trips. */
struct preparation {
    const struct command_run *run;   /* borrowed */
    struct command_sending *sending; /* borrowed */
    int connect_rc;
    struct errmsg connect_msg;
};

static int prepare(void *context, size_t step)
{
    struct preparation *work = context;
    struct command_run run = *work->run;

    if (step == 0) {
        return command_find_snapshots(&run, run.call->operands[0],
                                      work->sending);
    }
    run.msg = &work->connect_msg;
    work->connect_rc =
        command_connect(&run, true, &work->sending->config.client);
    return 0;
}

int command_init_send(const struct command_run *run,
                      struct command_sending *ret_sending)
{
    struct send_config *config = &ret_sending->config;

    *ret_sending = (struct command_sending){ 0 };
    config->path = ret_sending->version.live.path;
    config->allows_plaintext =
        tree_call_option(run->call, "plaintext") != nullptr;
    config->progress = run->progress;
    return command_read_key(run, &ret_sending->key, &config->key);
}

static int prepare_send(const struct command_run *run,
                        struct command_sending *ret_sending)
{
    struct preparation work = { .run = run, .sending = ret_sending };
    int rc = command_init_send(run, ret_sending);

    if (rc == 0) {
        rc = parallel_for(2, prepare, &work);
    }
    if (rc == 0) {
        *run->msg = work.connect_msg;
        rc = work.connect_rc;
    }
    return rc;
}

void command_close_send(struct command_sending *sending)
{
    (void)fs_disconnect(sending->config.client);
    snapshot_list_free(sending->list);
    explicit_bzero(&sending->key, sizeof sending->key);
}

static void print_json(const struct send_config *config,
                       const struct send_totals *totals)
{
    json_t *result = json_object();

    json_put(&result, "path", json_text(config->path));
    json_put(&result, "snapshot", json_text(config->snapshot->name));
    json_put(&result, "since",
             config->base != nullptr ? json_text(config->base->name)
                                     : json_null());
    json_put(&result, "files", json_uint(totals->contents.n_files));
    json_put(&result, "data_bytes", json_uint(totals->contents.size));
    json_put(&result, "stream_bytes", json_uint(totals->stream_size));
    json_put(&result, "unreadable_files", json_uint(totals->n_unreadable));
    json_print(result, stderr);
}

/* The receiver waits for the end of its input, so that comes before the slower
 * end of the session. A network filesystem may report write errors only now. */
static int close_output(struct errmsg *msg)
{
    int copy = dup(STDOUT_FILENO);
    int rc = copy >= 0 && close(copy) != 0 ? -errno : 0;

    (void)dup2(STDERR_FILENO, STDOUT_FILENO);
    if (rc != 0) {
        errmsg_set(msg, "cannot write the stream: %s", strerrordesc_np(-rc));
    }
    return rc;
}

struct output {
    struct stream_file file;
    uint64_t origin;
};

/* send_config.note_unreadable. A failure must not cost the other files. */
static int remember(void *file, uint64_t ino, struct errmsg *)
{
    int rc =
        send_memo_add(CONTAINER_OF(file, struct output, file)->origin, ino);

    if (rc != 0) {
        (void)fprintf(
            stderr,
            "gabion: warning: cannot note that file in $XDG_STATE_HOME, so "
            "increments will not send it again: %s\n",
            strerrordesc_np(-rc));
    }
    return 0;
}

static int write_output(const struct command_run *run,
                        struct send_config config)
{
    struct output output = { { STDOUT_FILENO, run->is_interrupted },
                             send_origin(config.snapshot, config.root) };
    struct send_totals totals;
    uint64_t *resent = nullptr;
    int rc = config.base != nullptr
                 ? send_memo_read(send_origin(config.base, config.root),
                                  &resent, &config.n_resent)
                 : 0;

    (void)signal(SIGPIPE, SIG_IGN);
    config.sink = stream_file_sink(&output.file);
    config.note_unreadable = remember;
    config.resent = resent;
    if (rc == 0) {
        rc = send_stream(&config, &totals, run->msg);
    }
    if (rc == 0) {
        rc = close_output(run->msg);
    }
    if (rc == 0 && run->call->json) {
        print_json(&config, &totals);
    }
    if (rc == 0 && totals.n_unreadable > 0) {
        errmsg_set(run->msg,
                   "the stream has all of %s@%s except %" PRIu64
                   " unreadable file%s",
                   config.path, config.snapshot->name, totals.n_unreadable,
                   totals.n_unreadable == 1 ? "" : "s");
        rc = -EIO;
    }
    free(resent);
    return rc;
}

int command_send(const struct command_run *run)
{
    struct read_hold hold = { .run = run, .command = "send" };
    struct command_sending sending;
    int rc;

    if (tree_call_option(run->call, "to") != nullptr) {
        return command_send_to(run);
    }
    if (isatty(STDOUT_FILENO) == 1) {
        errmsg_set(run->msg, "standard output is a terminal: pipe the stream "
                             "into gabion receive, or redirect it to a file");
        return -EINVAL;
    }
    rc = prepare_send(run, &sending);
    if (rc == 0) {
        rc = read_hold_add(&hold, sending.config.snapshot->number);
    }
    if (rc == 0 && sending.config.base != nullptr) {
        rc = read_hold_add(&hold, sending.config.base->number);
    }
    if (rc == 0) {
        rc = write_output(run, sending.config);
    }
    read_hold_close(&hold, true);
    command_close_send(&sending);
    return rc;
}
