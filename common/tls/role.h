/* The role of a principal in the cluster: "node/3", "admin/ann",
 * "client/laptop/1f0c55a2e5d3b780". */
#pragma once

#include <stdint.h>

#include "common/err.h"

enum role_kind {
    ROLE_NODE,   /* stores data and metadata */
    ROLE_CLIENT, /* mounts */
    ROLE_ADMIN,  /* administers the cluster, and mounts */
};

/* Buffer sizes for any name and for any role as text, including the NUL. They
 * match the length limit of a certificate's name. */
constexpr int ROLE_NAME_SIZE = 40;
constexpr int ROLE_TEXT_SIZE = 64;

struct role {
    enum role_kind kind;
    /* Node: its id. Client: a nonzero id that changes whenever the name is
     * assigned again. Admin: 0. */
    uint64_t id;
    char name[ROLE_NAME_SIZE]; /* of a client or an admin; else "" */
};

/* Whether `text` is a valid client or admin name: letters, digits and "-_.",
 * beginning with a letter or digit. */
bool role_is_name(const char *text);

/* Parse "node/ID", "admin/NAME" or "client/NAME/ID", where a client's ID is 16
 * hexadecimal digits. Errors: -EINVAL */
MUST_CHECK int role_parse(const char *text, struct role *ret_role);

/* Format a role as role_parse() reads it. `text` has room for ROLE_TEXT_SIZE
 * bytes. */
void role_print(const struct role *role, char *text);
