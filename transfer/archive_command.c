/* gabion send --to, and the options that select a store. */
#include "transfer/archive_command.h"

#include <errno.h>
#include <string.h>

#include "common/config.h"
#include "common/terminal/path_print.h"
#include "ctl/util/json.h"
#include "ctl/util/size_text.h"

#include "transfer/archive/archive_send.h"
#include "transfer/archive/part_writer.h"
#include "transfer/read_hold.h"
#include "transfer/stream_command.h"

#define KEPT_MAX 10000u

static int connect_store(const struct command_run *run,
                         const char *location,
                         bool creates,
                         struct store **ret_store)
{
    const struct tree_call *call = &run->arguments->tree;
    const struct store_config config = {
        .location = location,
        .endpoint = tree_call_option(call, "endpoint"),
        .region = tree_call_option(call, "region"),
        .credentials = tree_call_option(call, "credentials"),
        .is_interrupted = run->is_interrupted,
        .creates = creates,
    };

    return store_connect(&config, ret_store, run->msg);
}

int command_archive_init(struct command_archive *source,
                         const struct command_run *run,
                         const char *location)
{
    int rc;

    *source = (struct command_archive){ .reader.is_interrupted =
                                            run->is_interrupted };
    rc = command_read_key(run, &source->key, &source->reader.key);
    if (rc != 0 || location == NULL) {
        return rc;
    }
    rc = connect_store(run, location, false, &source->reader.store);
    return rc != 0
               ? rc
               : archive_init(&source->archive, source->reader.store, run->msg);
}

void command_archive_close(struct command_archive *source)
{
    archive_close(&source->archive);
    store_disconnect(source->reader.store);
    explicit_bzero(source, sizeof *source);
}

static int read_options(const struct command_run *run,
                        struct archive_send_config *config)
{
    const struct tree_call *call = &run->arguments->tree;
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

int command_send_to(const struct command_run *run)
{
    const struct tree_call *call = &run->arguments->tree;
    struct read_hold hold = { .run = run, .command = "send" };
    struct command_sending sending = { 0 };
    struct archive_send_config config = { .send = &sending.config,
                                          .cluster = &run->cluster,
                                          .warnings = stderr };
    struct archive_send_result result;
    int rc = read_options(run, &config);

    if (rc == 0) {
        rc = command_prepare_send(run, &sending);
    }
    if (rc == 0) {
        rc = read_hold_add(&hold, sending.config.snapshot->number);
    }
    if (rc == 0) {
        rc = connect_store(run, tree_call_option(call, "to"), true,
                           &config.store);
    }
    if (rc == 0) {
        rc = archive_send(&config, &result, run->msg);
        progress_clear(run->progress);
    }
    if (rc == 0) {
        (call->json ? print_json : print_text)(&config, &result);
    }
    store_disconnect(config.store);
    read_hold_close(&hold, true);
    command_close_send(&sending);
    return rc;
}
