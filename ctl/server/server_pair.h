/* Lets one of two disks continue when the other has failed, as `gabion disk
 * detach` does. See docs/design/server.md. */
#pragma once

#include "ctl/server/server_nodes.h"

/* Zero it. */
struct server_pair {
    uint32_t lone_node;   /* see find_lone_node() */
    size_t n_active;      /* the disks in use, when that was found */
    int64_t since_ms;     /* when it was left alone */
    int64_t retry_ms;     /* of the next attempt; INT64_MAX: none is needed */
    unsigned n_errors;    /* that the nodes had reported at the last look */
    int64_t look_ms;      /* of the next look at two nodes that run */
    bool has_had_two;     /* in this run */
    unsigned n_takeovers; /* in close succession */
    int64_t takeover_ms;  /* of the last one */
};

/* Take over if that is due. This polls the nodes until it is done. */
void server_pair_follow(struct server_pair *pair, struct server_nodes *nodes);

/* A command has done the same. */
void server_pair_note_detached(struct server_pair *pair,
                               const struct server_nodes *nodes);
