/* Who somebody is to the cluster: "node/3", "admin/ann",
 * "client/laptop/1f0c55a2e5d3b780". */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

enum role_kind {
    ROLE_NODE,   /* keeps data and metadata */
    ROLE_CLIENT, /* mounts */
    ROLE_ADMIN,  /* looks after the cluster, and mounts */
};

/* Room for every name, and for every role as text, the NUL included. That is as
 * much as the name of a certificate may have. */
#define ROLE_NAME_SIZE 40
#define ROLE_TEXT_SIZE 64

struct role {
    enum role_kind kind;
    uint64_t id; /* of a node: its id; of a client: another one each time that
                    its name is given to somebody, not 0; of an admin: 0 */
    char name[ROLE_NAME_SIZE]; /* of a client or an admin; else "" */
};

/* Whether clients and admins may be called that: letters, digits and "-_.", a
 * letter or digit first. */
bool role_is_name(const char *text);

/* Understand "node/ID", "admin/NAME", "client/NAME/ID", the last in 16
 * hexadecimal digits. Errors: -EINVAL */
MUST_CHECK int role_parse(const char *text, struct role *ret_role);

/* As role_parse() takes it; `text` has room for ROLE_TEXT_SIZE bytes. */
void role_print(const struct role *role, char *text);
