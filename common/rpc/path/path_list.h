/* The paths that a client watches. Some are permanent. In a large cluster, the
 * others exist only while there is a cause.
 *
 * For path_watch.c. Not thread-safe. A pointer to a path is valid until the
 * list changes. */
#pragma once

#include "common/rpc/path/pace_query.h"
#include "common/rpc/path/path_exam.h"
#include "common/rpc/path/path_watch.h"

struct path {
    struct rpc_peer *peer;   /* borrowed */
    struct path_exam *exam;  /* owned; NULL: none is running */
    struct pace_query *pace; /* owned */
    bool is_listed;   /* false: the node has left, or has another address */
    bool is_used;     /* this process has had symptoms of its own */
    int64_t until_ms; /* when it may be dropped; INT64_MAX: it is permanent */
    uint32_t distance_us;   /* the shortest round trip so far; 0: unknown */
    uint32_t round_trip_ms; /* the latest one, as in rpc_distance.h */

    /* Of the last examination. */
    bool can_relay; /* `witness` can be the relay */
    enum path_fault fault;
    struct rpc_peer *witness; /* borrowed: reaches the peer; may be NULL */
    unsigned n_repeats;       /* earlier ones in a row with this result */
    uint32_t loss_percent;
    int64_t begin_ms;
    int64_t end_ms; /* 0: there was none */
};

/* The caller zeroes it and sets the first three fields, which are borrowed. */
struct path_list {
    struct rpc_client *client;
    struct rpc_timer *timer;     /* runs when a path gets a symptom */
    struct rpc_timer *admission; /* runs when any other peer gets one */
    struct path *items;          /* owned */
    size_t n;
    uint32_t self;
    struct path_directory others;
};

/* After the timers have stopped. */
void path_list_close(struct path_list *list);

/* Switch to `nodes`, and take over their directory. Errors: -ENOMEM some
 * permanent paths are missing */
MUST_CHECK int path_list_set(struct path_list *list,
                             const struct path_nodes *nodes);

/* The directory may be zeroed. */
void path_list_release_directory(const struct path_directory *directory);

/* The node's path, or NULL. */
struct path *path_list_find(const struct path_list *list, uint32_t node);

/* Find or add the node's path, and keep it for a while. Returns NULL if the
 * node is unknown, or when out of memory. */
struct path *path_list_need(struct path_list *list, uint32_t node);

/* Add a path for each peer that has symptoms. */
void path_list_add_suspects(struct path_list *list);

/* As rpc_peer_take_symptoms(). A path that has any is kept for a while. */
unsigned path_list_take_symptoms(struct path *path);

/* Drop the paths that have had no cause for a while. */
void path_list_expire(struct path_list *list, int64_t now_ms);
