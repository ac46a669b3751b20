/* The commands on stored backups. */
#pragma once

#include "transfer/archive/part_reader.h"
#include "transfer/command/command.h"

/* gabion send --to; gabion receive with --from, --local or --path; gabion
 * verify. */
MUST_CHECK int command_send_to(const struct command_run *run);
MUST_CHECK int command_receive_from(const struct command_run *run);

/* store_connect() with the command's options. */
MUST_CHECK int command_connect_store(const struct command_run *run,
                                     const char *location,
                                     bool creates,
                                     struct store **ret_store);

/* The address of `store` or, if that is NULL, store_find_address() with the
 * command's options. The caller frees it. NULL: it is unknown. */
char *command_store_address(const struct command_run *run,
                            const char *location,
                            const struct store *store);

/* An archive that a command reads. It must not be moved. */
struct command_archive {
    struct archive archive;
    struct part_reader reader; /* its store is owned */
    struct stream_key key;     /* of --key-file */
};

/* Without a `location`, only read the key. The caller closes the archive also
 * after an error. */
MUST_CHECK int command_archive_init(struct command_archive *source,
                                    const struct command_run *run,
                                    const char *location);
void command_archive_close(struct command_archive *source);
