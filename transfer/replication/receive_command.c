/* gabion receive */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/volume.h"
#include "cli/output/json.h"
#include "common/config.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "client/api/fs_whole.h"
#include "transfer/backup/archive_command.h"
#include "transfer/replication/stream_command.h"
#include "transfer/stream/stream_file.h"

constexpr unsigned MAX_LOCK_S = 36500u * 86400u;

int command_parse_lock_cap(const struct tree_call *call,
                           uint32_t *ret_cap,
                           struct errmsg *msg)
{
    const char *text = tree_call_option(call, "max-lock");
    uint32_t seconds = 0;

    if (text != nullptr &&
        (config_parse_seconds(text, 0, MAX_LOCK_S, &seconds) != 0 ||
         (seconds > 0 && text[strspn(text, "0123456789")] == '\0'))) {
        errmsg_set(msg,
                   "invalid --max-lock '%s': expected 0, or a time with a unit "
                   "up to 36500d, such as 90d",
                   text);
        return -EINVAL;
    }
    *ret_cap = text != nullptr ? 1 + seconds : 0;
    return 0;
}

int command_prepare_receive(const struct command_run *run,
                            struct command_receiving *ret_receiving)
{
    const struct tree_call *call = run->call;
    struct receive_config *config = &ret_receiving->config;
    struct tree_path *directory = &ret_receiving->directory;
    int rc;

    *ret_receiving = (struct command_receiving){ 0 };
    config->cluster = &run->cluster;
    config->path = directory->path;
    config->is_forced = tree_call_option(call, "force") != nullptr;
    config->allows_plaintext = tree_call_option(call, "plaintext") != nullptr;
    config->progress = run->progress;
    if (command_parse_lock_cap(call, &config->lock_cap, run->msg) != 0) {
        return -EINVAL;
    }
    rc =
        command_read_key(run, &ret_receiving->key_storage, &ret_receiving->key);
    if (rc == 0) {
        rc = tree_path_find(run->cluster.rpc, run->cluster.map,
                            call->operands[0], directory, run->msg);
    }
    if (rc == 0 && directory->ino != 0 && !S_ISDIR(directory->type)) {
        errmsg_set(run->msg, "%s already exists, and is not a directory",
                   directory->path);
        return -ENOTDIR;
    }
    config->root = directory->ino;
    return rc != 0 ? rc : command_connect(run, false, &config->client);
}

void command_close_receive(struct command_receiving *receiving)
{
    (void)fs_disconnect(receiving->config.client);
    explicit_bzero(&receiving->key_storage, sizeof receiving->key_storage);
}

static int create_directory(const struct command_run *run,
                            struct command_receiving *receiving)
{
    struct tree_path path = receiving->directory;
    char *rest = path.path + path.directory_length + 1;
    struct fs_info info = { .ino = path.directory };

    while (receiving->config.root == 0) {
        const struct fs_name name = { info.ino, strsep(&rest, "/") };
        const struct fs_properties properties = { .mode = rest != nullptr
                                                              ? 0755
                                                              : 0700 };
        int rc = fs_whole_mkdir(receiving->config.client, name, &properties,
                                nullptr, &info);

        if (rc != 0) {
            errmsg_set(run->msg, "cannot create %s: %s", receiving->config.path,
                       diff_error_text(rc));
            return rc;
        }
        receiving->config.root = rest == nullptr ? info.ino : 0;
    }
    return 0;
}

static int create_volume(const struct command_run *run,
                         struct client *client,
                         struct tree_path *directory)
{
    struct cluster_map *map = fs_whole_map(client);
    const struct tree_call call = { .rpc = run->cluster.rpc, .map = map };
    int rc = volume_create(&call, directory, 0700, run->msg);

    directory->ino = rc == 0 ? directory->ino : 0;
    cluster_map_unref(map);
    return rc;
}

/* As for the volumes in the tree, a plain directory will do if it must. */
static int make_volume(const struct command_run *run,
                       struct command_receiving *receiving)
{
    struct tree_path *directory = &receiving->directory;
    int rc = directory->ino != 0
                 ? command_convert_unused(run, directory)
                 : create_volume(run, receiving->config.client, directory);

    PROPERTY_ASSERT(VOLUME, SEND, COPY);
    receiving->config.root = directory->ino;
    fs_whole_refresh_map(receiving->config.client);
    if (rc != -ENOTEMPTY && rc != -EUSERS && rc != -EINVAL) {
        return rc;
    }
    (void)fputs("gabion: warning: unlike its original, ", stderr);
    path_print(directory->path, stderr);
    (void)fputs(" is not a volume: see gabion volume convert\n", stderr);
    return 0;
}

int command_create_target(const struct command_run *run,
                          struct command_receiving *receiving,
                          bool is_volume)
{
    int rc = is_volume ? make_volume(run, receiving) : 0;

    return rc != 0 ? rc : create_directory(run, receiving);
}

/* ---------------------------------------------------------------- a stream */

static void print_json(const char *path,
                       const struct stream_reader *reader,
                       const struct receive_totals *totals)
{
    const struct stream_header *header = stream_reader_header(reader);
    json_t *result = json_object();

    json_put(&result, "path", json_text(path));
    json_put(&result, "snapshot", json_text(header->name));
    json_put(&result, "since",
             header->base_origin != 0 ? json_text(header->base_name)
                                      : json_null());
    json_put(&result, "previous_snapshot",
             totals->previous[0] != '\0' ? json_text(totals->previous)
                                         : json_null());
    json_put(&result, "files", json_uint(totals->contents.n_files));
    json_put(&result, "data_bytes", json_uint(totals->contents.size));
    json_put(&result, "stream_bytes", json_uint(stream_reader_size(reader)));
    json_put(&result, "lost_files", json_uint(totals->n_lost));
    json_print(result, stdout);
}

static void print_text(const char *path,
                       const struct stream_reader *reader,
                       const struct receive_totals *totals)
{
    (void)fputs("received ", stdout);
    path_print(path, stdout);
    (void)printf("@%s: %" PRIu64 " file%s, %s of data, %s of stream\n",
                 stream_reader_header(reader)->name, totals->contents.n_files,
                 totals->contents.n_files == 1 ? "" : "s",
                 size_text(totals->contents.size).text,
                 size_text(stream_reader_size(reader)).text);
}

void command_print_notes(const struct receive_totals *totals)
{
    if (totals->previous[0] != '\0') {
        (void)fprintf(stderr,
                      "gabion: the previous state is kept as the snapshot %s\n",
                      totals->previous);
    }
    if (totals->n_leftovers > 0) {
        (void)fputs("gabion: warning: the directory " RECEIVE_LEFTOVERS_TEXT
                    "\n",
                    stderr);
    }
    if (totals->has_decrypted) {
        (void)fputs(
            "gabion: warning: this cluster has no encryption key, so it "
            "stores the encrypted files as plaintext\n",
            stderr);
    }
    if (totals->token.origin != 0) {
        (void)fprintf(stderr,
                      "gabion: the transfer is unfinished; to continue it, run "
                      "gabion send with --resume %s\n",
                      stream_token_print(&totals->token).text);
    }
}

/* A stream whose start is refused leaves no directory behind. */
static int create_for(const struct command_run *run,
                      struct command_receiving *receiving,
                      struct stream_reader *reader)
{
    const struct stream_header *header = stream_reader_header(reader);
    const struct stream_plan *plan;
    int rc;

    if (header->base_origin != 0) {
        errmsg_set(run->msg,
                   "the stream is incremental, but %s does not exist: send its "
                   "base, the snapshot %s, first",
                   receiving->config.path, header->base_name);
        return -ENOENT;
    }
    rc = stream_reader_plan(reader, &plan);
    return rc != 0 ? rc
                   : command_create_target(run, receiving,
                                           plan->nodes[0].is_volume);
}

static int receive_input(const struct command_run *run,
                         struct command_receiving *receiving)
{
    struct stream_file input = { STDIN_FILENO, run->is_interrupted };
    struct receive_totals totals = { 0 };
    struct stream_reader *reader = nullptr;
    int rc;

    if (isatty(input.fd) == 1) {
        errmsg_set(run->msg, "standard input is a terminal: pipe the output of "
                             "gabion send into this command");
        return -EINVAL;
    }
    rc = stream_reader_new(stream_file_source(&input), receiving->key, &reader,
                           run->msg);
    if (rc == 0 && (receiving->config.root == 0 ||
                    stream_reader_header(reader)->base_origin == 0)) {
        rc = create_for(run, receiving, reader);
    }
    if (rc == 0) {
        rc = receive_stream(&receiving->config, reader, &totals, run->msg);
    }
    command_print_notes(&totals);
    if (rc == 0) {
        (run->call->json ? print_json : print_text)(receiving->config.path,
                                                    reader, &totals);
    }
    if (rc == 0 && totals.n_lost > 0) {
        *run->msg = totals.loss;
        rc = -EIO;
    }
    stream_reader_free(reader);
    return rc;
}

/* -------------------------------------------------- an unfinished transfer */

int command_abort_receive(const struct receive_config *config,
                          struct errmsg *msg)
{
    struct receive_totals totals;
    int rc = receive_abort(config, &totals, msg);

    totals.token.origin = 0; /* it cannot be resumed */
    command_print_notes(&totals);
    return rc;
}

static int show_or_abort(const struct command_run *run,
                         const struct receive_config *config,
                         bool aborts)
{
    struct stream_token token = { 0 };
    int rc = config->root != 0 ? receive_get_token(config, &token) : 0;
    const struct stream_token_text text = stream_token_print(&token);
    bool is_unfinished = token.origin != 0;

    if (rc != 0) {
        errmsg_set(run->msg, "%s: %s", config->path, diff_error_text(rc));
    } else if (aborts && config->root != 0) {
        rc = command_abort_receive(config, run->msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (run->call->json) {
        json_print(aborts ? json_pack("{s:b}", "aborted", is_unfinished)
                          : json_pack("{s:s?}", "token",
                                      is_unfinished ? text.text : nullptr),
                   stdout);
    } else if (aborts) {
        (void)puts(is_unfinished ? "rolled back the unfinished transfer"
                                 : "there is no unfinished transfer");
    } else if (is_unfinished) {
        (void)puts(text.text);
    }
    return 0;
}

int command_receive(const struct command_run *run)
{
    const struct tree_call *call = run->call;
    bool shows = tree_call_option(call, "token") != nullptr;
    bool aborts = tree_call_option(call, "abort") != nullptr;
    struct command_receiving receiving;
    int rc;

    if (tree_call_option(call, "from") != nullptr ||
        tree_call_option(call, "local") != nullptr ||
        tree_call_option(call, "path") != nullptr) {
        return command_receive_from(run);
    }
    if (shows && aborts) {
        errmsg_set(run->msg, "give either --token or --abort");
        return -EINVAL;
    }
    rc = command_prepare_receive(run, &receiving);
    if (rc == 0) {
        rc = shows || aborts ? show_or_abort(run, &receiving.config, aborts)
                             : receive_input(run, &receiving);
    }
    command_close_receive(&receiving);
    return rc;
}
