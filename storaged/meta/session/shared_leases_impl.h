/* Private to shared_leases.c and running_programs.c. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "storaged/meta/session/recall_waits.h"
#include "storaged/meta/session/shared_leases.h"

/* A session and its recalls, which are numbered consecutively. */
struct holder {
    struct hash_link link;
    uint64_t session;
    int64_t until_ms;          /* end of its term */
    LIST_HEAD(, share) shares; /* owned */
    size_t n_shares;
    uint64_t last;  /* number of the latest recall */
    uint64_t all;   /* number of the latest recall of all its shares */
    uint64_t acked; /* recalls up to this number are acknowledged */
    uint64_t due;   /* ... and must be up to this one by `due_ms` */
    int64_t due_ms;
    uint64_t ended; /* shares granted before this recall are released */
    uint64_t *inos; /* owned: of the recalls after both `all` and `acked` */
    size_t n_inos;
    uint64_t *programs; /* owned, ascending: see running_programs.h */
    size_t n_programs;
    bool is_idle;    /* see shared_leases_set_idle() */
    bool is_dormant; /* see shared_leases_set_dormant() */
    bool is_listed;  /* in shared_leases.news */
};

/* The shares of an inode form a ring. One of them is in shared_leases.by_ino
 * and the others are in shared_leases.by_holder, so that no hash chain grows
 * with the number of holders. */
struct share {
    struct hash_link link;
    struct share *next; /* in the ring */
    struct share *previous;
    LIST_ENTRY(share) of_holder;
    struct holder *holder; /* borrowed */
    uint64_t ino;
    uint64_t granted;  /* holder->last at the latest grant */
    uint64_t recalled; /* number of its latest recall; 0: none */
    int64_t until_ms;  /* when that recall times out */
};

struct shared_leases {
    int64_t (*mono_ms)(void);
    shared_leases_disclosed *disclosed; /* may be NULL */
    void *context;                      /* borrowed, for disclosed */
    pthread_mutex_t lock;               /* guards all below */
    /* Owned; NULL unless this replica is the leader. For each slot, the first
     * commit_seq that includes the latest change of any inode that hashes to
     * it. */
    uint64_t *changed;
    struct hash_table holders;   /* owned, by session */
    struct hash_table by_ino;    /* borrowed: struct share */
    struct hash_table by_holder; /* borrowed: struct share */
    struct recall_waits waits;
    uint64_t *news; /* owned: sessions for shared_leases_take_news() */
    size_t n_news;
    uint64_t evicted;      /* the session that make_room_locked() chose last */
    uint64_t first_number; /* see NUMBER_SHIFT */
    uint64_t first_moment; /* of this leader */
    uint64_t first_ticket; /* of this leader */
};

static inline struct holder *find_holder_locked(
    const struct shared_leases *shared_leases,
    uint64_t session)
{
    return HASH_ENTRY(
        hash_table_find(&shared_leases->holders, hash_u64(session)),
        struct holder, link);
}

/* Recall the holder's share of an inode that has not changed, and make
 * `session` wait for that. With `is_forced`, the holder gets a recall even if
 * it has no share. */
void shared_leases_recall_locked(struct shared_leases *shared_leases,
                                 uint64_t session,
                                 struct holder *holder,
                                 uint64_t ino,
                                 bool is_forced);
