/* Notices that the HTTPS certificate of `gabion server` has been renewed. */
#pragma once

#include <stdint.h>

struct server_https {
    const char *certificate, *key; /* borrowed paths; NULL: no HTTPS */
    uint64_t handled, seen;        /* fingerprints of the two files */
    int64_t due_ms;
};

void server_https_init(struct server_https *https,
                       const char *certificate,
                       const char *key);

/* Returns true once for each change of the files, when they have been stable
 * for a second. If they are then invalid, it prints a warning instead. */
bool server_https_is_renewed(struct server_https *https);
