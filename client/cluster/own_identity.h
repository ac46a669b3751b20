/* Who a mount is to its cluster: takes what is put in the place of its identity
 * file, and renews the certificate in time. The new one replaces that file or,
 * where it cannot be written, lasts as long as the mount. One thread. */
#pragma once

#include "proto/renewal.h"

struct own_identity {
    const char *path;            /* borrowed: the file; NULL: it is nobody */
    struct identity *identity;   /* counted: what counts now; NULL at first */
    struct identity_stamp stamp; /* of the file at the last look */
    struct renewal renewal;
    bool (*is_over)(void *context); /* whether to give up what is under way */
    void *context;                  /* borrowed, for is_over */
};

/* Begin with the identity in the file, which `rpc` shows already. All is
 * borrowed; `path` may be NULL. */
void own_identity_init(struct own_identity *own,
                       const char *path,
                       struct rpc_client *rpc,
                       bool (*is_over_now)(void *context),
                       void *context);

void own_identity_close(struct own_identity *own);

/* Do what is to be done now. What goes wrong is logged, and the mount goes on
 * with what it has. */
void own_identity_look(struct own_identity *own, const struct cluster_map *map);
