/* Raft nodes in one process, joined by a network that can be cut, with state
 * machines that remember what they apply, and survive their node. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "storaged/raft/raft_node.h"

constexpr unsigned NODES_MAX = 5;
constexpr unsigned GROUPS_MAX = 3;
constexpr unsigned NODES_CLUSTER = 0x77aa;
constexpr unsigned ELECTION_MS = 300;
constexpr unsigned HEARTBEAT_MS = 60;
constexpr unsigned RESTART_MS = 200;
constexpr unsigned QUIET_MS = 100;
constexpr uint64_t FAKE_MEMORY = UINT64_C(1) << 20;

struct fake_entry {
    uint64_t term;
    uint64_t value; /* the first bytes of its data; 0: not for the machine */
};

struct fake_machine {
    struct fake_node *node;      /* borrowed */
    uint32_t group;              /* 1.. */
    uint64_t replica;            /* id */
    _Atomic uint64_t backlog;    /* that it reports */
    _Atomic uint64_t n_quiet;    /* calls of quiet() */
    _Atomic uint64_t trim_index; /* the last one that was not 0 */
    pthread_mutex_t lock;        /* guards what follows */
    uint64_t applied;
    struct fake_entry *entries; /* owned, by index */
    size_t capacity;
    enum group_role role;
    uint64_t term;    /* of the role */
    uint64_t install; /* what is wanted, 0: nothing */
    uint64_t install_from;
    uint32_t install_node;
    unsigned n_starts;
    unsigned n_failed;
    unsigned refuse_starts; /* so many are to fail */
    struct errmsg why;      /* it failed last */
    bool is_running;        /* between start and failed */
    bool has_gap;           /* was handed what does not follow */
};

struct fake_node {
    struct fake_world *world; /* borrowed */
    uint32_t number;          /* 1.. */
    char path[300];
    struct raft_node *raft; /* owned; NULL: down. Guarded by the world's lock */
    struct fake_machine machine[GROUPS_MAX + 1]; /* by group, from 1 */
};

struct fake_world {
    unsigned n_nodes;
    unsigned n_groups;
    unsigned n_voters; /* the first nodes */
    char folder[64];
    struct fake_node node[NODES_MAX + 1];   /* from 1 */
    pthread_mutex_t lock;                   /* guards what follows */
    bool cut[NODES_MAX + 1][NODES_MAX + 1]; /* from, to */
    unsigned loss;                          /* frames of a hundred */
    unsigned random;
    uint64_t n_frames;
};

/* Make nodes, and on the first `n_voters` of them replicas of all groups; start
 * them. */
void fake_open(struct fake_world *world,
               unsigned n_nodes,
               unsigned n_groups,
               unsigned n_voters);
void fake_close(struct fake_world *world);

/* Start a node with the replicas that its log has, or a new log with those of a
 * founder. */
void fake_start(struct fake_world *world, uint32_t number);
void fake_stop(struct fake_world *world, uint32_t number);

/* Cut a node off, or join it again. */
void fake_cut(struct fake_world *world, uint32_t number, bool is_cut);

extern const struct raft_machine fake_machine_functions;

/* Wait, within a bound, until `holds` does, or fail the test. */
typedef bool fake_condition(struct fake_world *world,
                            uint32_t number,
                            uint64_t value);
void fake_wait(struct fake_world *world,
               fake_condition *holds,
               uint32_t number,
               uint64_t value,
               const char *what);

/* Wait for a leader of the group among the nodes that are up, which is none of
 * `except` (0: any). */
uint32_t fake_leader(struct fake_world *world, uint32_t group, uint32_t except);

/* Submit one value on a node and wait for the answer. */
int fake_submit(struct fake_world *world,
                uint32_t number,
                uint32_t group,
                uint64_t value,
                size_t size);

/* Have the value committed, whoever leads, and applied by the leader of then.
 */
void fake_commit(struct fake_world *world, uint32_t group, uint64_t value);

/* The same with an entry of `size` bytes, at least 8. */
void fake_commit_bytes(struct fake_world *world,
                       uint32_t group,
                       uint64_t value,
                       size_t size);

/* Index at which the machine has applied the value; 0: it has not. */
uint64_t fake_find(struct fake_machine *machine, uint64_t value);

/* Fail the test if two machines have applied different things, or one has been
 * handed entries with a gap. */
void fake_check(struct fake_world *world, uint32_t group);
