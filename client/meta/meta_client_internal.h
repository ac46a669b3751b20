/* Shared by the files that implement meta_client.h. */
#pragma once

#include "client/meta/meta_call.h"
#include "client/meta/meta_client.h"

struct meta_client {
    struct meta_caller caller REBUILT;
    uint64_t cluster REBUILT; /* its id */
    meta_attach attach;
    void *context REBUILT; /* borrowed, for attach */
    /* Called when a slot has moved; NULL: another thread follows the map. */
    void (*fetch_map)(void *context);
    void *fetch_context REBUILT; /* borrowed */
    _Atomic bool is_mirror REBUILT;
    _Atomic bool is_undo REBUILT;
    _Atomic bool ignores_flags REBUILT; /* as in Op */
    _Atomic bool stays_full HINT;    /* an undo has waited for space in vain */
    _Atomic unsigned n_resumed HINT; /* submissions that a wait has saved */
    _Atomic int64_t space_wait_end_ms HINT; /* of the latest wait; 0: none */
    _Atomic uint32_t stamp CACHED; /* of all ops (op_stamp.h); 0: none */
    _Atomic bool is_mirrored[MAP_CLIENTS_MAX + 1] CACHED; /* by realm */
};

/* Whether the reply is valid, or of a method that its caller validates. Drops
 * the attributes in it that are not authoritative. In meta_reply.c. */
bool meta_reply_accept(const struct meta_client *client,
                       const void *request,
                       void *reply);
