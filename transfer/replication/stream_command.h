/* The command lines of `gabion send` and `gabion receive`, apart from where the
 * stream goes or comes from. Errors are as in command.h. */
#pragma once

#include "transfer/command/command.h"
#include "transfer/receive/receive.h"
#include "transfer/send/send.h"

/* Read --key-file. `*ret_key` is `storage` or, without the option, NULL. */
MUST_CHECK int command_read_key(const struct command_run *run,
                                struct stream_key *storage,
                                const struct stream_key **ret_key);

struct command_sending {
    struct send_config config; /* without a sink; owns its client */
    struct command_version version;
    Gabion__ListSnapshotsReply *list; /* owned */
    struct stream_key key;
    struct stream_token token;
};

/* Read the options. The caller closes the result also after an error. */
MUST_CHECK int command_init_send(const struct command_run *run,
                                 struct command_sending *ret_sending);
void command_close_send(struct command_sending *sending);

/* Find the snapshot of an operand DIR@NAME, and the base that the options give.
 */
MUST_CHECK int command_find_snapshots(const struct command_run *run,
                                      const char *operand,
                                      struct command_sending *sending);

struct command_receiving {
    /* Owns its client. The root is 0 until the directory exists. */
    struct receive_config config;
    struct tree_path directory;
    const struct stream_key *key; /* borrowed: `key_storage`, or NULL */
    struct stream_key key_storage;
};

/* The caller closes the result also after an error. */
MUST_CHECK int command_prepare_receive(const struct command_run *run,
                                       struct command_receiving *ret_receiving);
void command_close_receive(struct command_receiving *receiving);

/* Create the directory and its ancestors, unless it exists. With `is_volume`,
 * which is for a full stream, a new or unused directory becomes a volume. */
MUST_CHECK int command_create_target(const struct command_run *run,
                                     struct command_receiving *receiving,
                                     bool is_volume);

/* Print to standard error what the user must know about a transfer. */
void command_print_notes(const struct receive_totals *totals);

/* receive_abort(), with its notes. */
MUST_CHECK int command_abort_receive(const struct receive_config *config,
                                     struct errmsg *msg);

/* Read --max-lock as a receive_config.lock_cap. Errors, in `msg`: -EINVAL */
MUST_CHECK int command_parse_lock_cap(const struct tree_call *call,
                                      uint32_t *ret_cap,
                                      struct errmsg *msg);
