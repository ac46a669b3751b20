/* When each fault was active. The checks decide by this whether the manual
 * allows a result. A fault of a node lasts until the node is ready again. The
 * caller adds the time that the cluster may take to recover. */
#pragma once

#include "tests/sim/cluster/admin/cluster.h"

enum event_kind {
    EVENT_NODE_DOWN = 1 << 0,   /* for any reason, or paused */
    EVENT_NODE_KILLED = 1 << 1, /* also by a restart in place or a power cut */
    EVENT_NODE_POWER = 1 << 2,  /* unsynced writes of a node may be lost */
    EVENT_NETWORK = 1 << 3,     /* cut, loss, delay or reset */
    EVENT_DISK_FULL = 1 << 4,
    EVENT_DISK_SLOW = 1 << 5,    /* or hung */
    EVENT_DISK_FAILING = 1 << 6, /* calls fail */
    EVENT_DAMAGE = 1 << 7,       /* stored data is destroyed, until healed */
    EVENT_CLOCK = 1 << 8,        /* a wall clock is wrong */
    EVENT_MOUNT_PAUSED = 1 << 9,
    EVENT_MOUNT_DOWN = 1 << 10, /* crash, respawn, upgrade or remount */
    EVENT_EVICTION = 1 << 11,
    EVENT_ANY_FAULT = (1 << 12) - 1,

    /* No fault: a command that changes nodes, shards, policies or settings. */
    EVENT_CHANGE = 1 << 12,

    /* A listener is paused or cut off, which excuses nothing for the programs.
     */
    EVENT_LISTENER = 1 << 13,

    /* What can keep any mount from reaching a shard. */
    EVENT_OUTAGE = EVENT_NODE_DOWN | EVENT_NETWORK | EVENT_DISK_FULL |
                   EVENT_DISK_SLOW | EVENT_DISK_FAILING | EVENT_DAMAGE,

    /* What can hold up a call. */
    EVENT_DELAY = EVENT_ANY_FAULT & ~EVENT_CLOCK,
};

struct event;

/* `kinds` is a set of event_kind. `machine` is NULL if it affects several. */
struct event *event_begin(unsigned kinds, const struct machine *machine);
struct event *event_begin_on(unsigned kinds, const struct sim_node *node);
void event_end(struct event *event);

/* Whether an event of one of the `kinds` was active at some time from `from_ns`
 * to `to_ns`. With a `machine`, those of single other machines do not count. */
bool events_between(unsigned kinds,
                    const struct machine *machine,
                    int64_t from_ns,
                    int64_t to_ns);

/* The nodes that such events have affected, with a bit for each index. */
unsigned events_nodes(unsigned kinds, int64_t from_ns, int64_t to_ns);
