/* What backups need to know about the identity that a command runs with. */
#pragma once

#include "transfer/command/command.h"

struct backup_identity {
    bool is_client;
    uint64_t authority; /* certificate_authority_id() */
};

/* The result is zeroed if the cluster has no TLS.
 * Errors, described in `run->msg`: those of identity_load() */
MUST_CHECK int backup_identity_read(const struct command_run *run,
                                    struct backup_identity *ret_identity);
