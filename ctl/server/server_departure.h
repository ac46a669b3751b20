/* Takes the keys off a disk that has left `gabion server`, because it was
 * replaced or its node was removed. Sealed keys (server_keys.h) need none of
 * this, unless the disk has missed their sealing. */
#pragma once

#include "ctl/server/server_nodes.h"

struct server_departure {
    uint32_t node;
    const char *path; /* borrowed from the disks; NULL: it is not known */
    bool may_have_keys;
};

/* Call this while the machine's record still has the disk of `node`. */
struct server_departure server_departure_plan(struct server_disks *disks,
                                              uint32_t node);

/* Erase the keys, provided that the disk is still at its path and the server
 * has them elsewhere. A disk that hangs delays this by half a minute. Returns
 * sentences for the owner on what the disk has now, each after a space. */
const char *server_departure_run(struct server_nodes *nodes,
                                 const struct server_departure *departure);
