/* What the commands of `gabion s3 user` share that run in gabion-transfer. */
#pragma once

#include "ctl/identity/s3_key.h"

#include "transfer/command/command.h"

/* Call s3_edit_run() with the connection of `run`. */
MUST_CHECK int identity_command_edit(const struct command_run *run,
                                     s3_edit_cb *edit);

/* Read and check an identity policy. `*ret_policy` is its compact form.
 * Errors, described in `msg`: those of text_file_read(); -EINVAL */
MUST_CHECK int identity_command_read_policy(struct arena *arena,
                                            const char *path,
                                            char **ret_policy,
                                            struct errmsg *msg);
