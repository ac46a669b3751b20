/* One replica of a Raft group by itself: what it asks for is noted, and the
 * test speaks for the others. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storaged/raft/raft_group_internal.h"

constexpr unsigned SELF = 11;
constexpr unsigned SENT_MAX = 256;

/* What the group has asked for. */
struct group_calls {
    Gabion__RaftMessage *sent[SENT_MAX]; /* owned */
    size_t n_sent;
    uint64_t serial; /* of the last write */
    size_t n_writes;
    bool wrote_vote;     /* in the last write */
    uint64_t wrote_from; /* likewise */
    uint64_t drop_to;    /* of the last snapshot */
    uint64_t applied;    /* last index */
    size_t n_applied;    /* entries */
    size_t n_installs;
    uint64_t install; /* index of the last one */
    enum group_role role;
};

extern struct group_calls got;
extern struct raft_group *group; /* the replica, of id SELF on node SELF - 10 */
extern struct raft_group_config config;
extern uint64_t now; /* in ms */

/* Checked fixtures; a test starts the replica itself. */
void setup(void);
void teardown(void);
void forget_sent(void);

/* Members SELF, SELF + 1, … */
struct raft_members voters(size_t n);
/* From what it has saved; closes that. */
void start(struct raft_saved *saved, uint64_t applied);
/* A voter of a new group of n. */
void bootstrap(size_t n);
/* All that it has written so far is durable. */
void persist(void);
struct raft_group_status status(void);

bool has_sent(Gabion__RaftMessage__BodyCase body);
/* What the newest answer to entries says to be stored, 0 if there is none. */
uint64_t acknowledged(void);

/* ------------------------------------------------- what the others may say */

void receive(Gabion__RaftMessage *message, uint64_t from);
void ask_for_vote(uint64_t from, uint64_t term, uint64_t last, bool pre);
void acknowledge(uint64_t from, uint64_t index);

/* Entries to send: 'o' ops, 'n' a no-op, a digit: the change to so many voters,
 * 's': to three members of whom this one is a standby. */
struct batch {
    Gabion__RaftEntry entry[8];
    Gabion__RaftEntry *list[8];
    struct buf *data[8]; /* owned: by whoever has filled it */
    size_t n;
};
void fill(struct batch *batch, const char *kinds, uint64_t term);

struct append {
    uint64_t term; /* of the leader, and of the entries */
    uint64_t prev;
    uint64_t prev_term;
    uint64_t commit;
};
void append(uint64_t from, struct append head, const char *kinds);

/* --------------------------------------------------------- what it may become
 */

void wait_for_timeout(void);
/* Let a bare majority from 12 on elect it; nothing is persisted behind the
 * vote. */
void elect(void);
/* Leader of three, all of whose log is committed. */
void lead(void);
int submit(uint64_t *ret_index);
