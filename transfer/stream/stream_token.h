/* How far a receiver has come with a stream. As text, this is the *resume
 * token*, which the receiver stores and the user passes to the sender. */
#pragma once

#include "transfer/stream/stream.h"

/* The start of the names of the xattrs that store tokens. */
#define STREAM_TOKEN_XATTR "trusted.gabion-receive"

struct stream_token {
    uint64_t origin; /* 0: there is no unfinished transfer */
    uint64_t base_origin;
    uint64_t numbering; /* of the plan; 0: it has not been applied completely */
    struct stream_position next; /* the contents before this are durable */
};

struct stream_token_text {
    char text[96];
};

struct stream_token_text stream_token_print(const struct stream_token *token);

/* Errors: -EINVAL it is malformed, or fails its checksum */
MUST_CHECK int stream_token_parse(const char *text,
                                  struct stream_token *ret_token);
