/* The command line of `gabion client`, which `gabion s3 user` shares. */
#pragma once

#include "ctl/identity/client.h"

/* The tree_call.request of both groups. */
struct client_request {
    struct client_new client;
    struct client_limits limits;
    struct access_key_pair pair; /* to import; its id is NULL if none */
};

/* Their tree_group.parsers and tree_command.parse_operand. */
extern const struct tree_parser client_parsers[];
MUST_CHECK int client_parse_name(struct tree_call *call,
                                 const char *text,
                                 struct errmsg *msg);
