/* The options that select a store. */
#include "transfer/backup/archive_command.h"

#include <string.h>

#include "transfer/replication/stream_command.h"

int command_connect_store(const struct command_run *run,
                          const char *location,
                          bool creates,
                          struct store **ret_store)
{
    const struct tree_call *call = run->call;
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

char *command_store_address(const struct command_run *run,
                            const char *location,
                            const struct store *store)
{
    const struct store_config config = { .location = location,
                                         .endpoint = tree_call_option(
                                             run->call, "endpoint") };
    char *address;

    if (store != nullptr) {
        return strdup(store_address(store));
    }
    return store_find_address(&config, &address) == 0 ? address : nullptr;
}

int command_archive_init(struct command_archive *source,
                         const struct command_run *run,
                         const char *location)
{
    int rc;

    *source = (struct command_archive){ .reader.is_interrupted =
                                            run->is_interrupted };
    rc = location != nullptr ? command_connect_store(run, location, false,
                                                     &source->reader.store)
                             : 0;
    if (rc == 0) {
        rc = command_read_key(run, &source->key, &source->reader.key);
    }
    return rc != 0 || location == nullptr
               ? rc
               : archive_init(&source->archive, source->reader.store, run->msg);
}

void command_archive_close(struct command_archive *source)
{
    archive_close(&source->archive);
    store_disconnect(source->reader.store);
    explicit_bzero(source, sizeof *source);
}
