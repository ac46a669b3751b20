/* The leases of a mount, against a service that grants every lease, recalls
 * them and forgets sessions. The file store and listings are replaced. */
#pragma once

#include "tests/lib/meta_fake.h"

#include "client/lease/leases.h"

constexpr unsigned DIR = 70;
constexpr unsigned OTHER = 71;
constexpr unsigned SUB = 501;

extern struct meta_fake fake;
extern struct meta_client *meta;
extern struct session *session;
extern struct inode_table *inodes;
extern struct name_cache *name_cache;
extern struct leases *leases;
extern void (*when_committing)(void); /* may be NULL */
extern void (*when_listing)(void);    /* likewise */
extern unsigned n_commits;            /* of bytes; atomic */
extern uint32_t committed;            /* of which shard, the last time */
extern uint64_t exposed;              /* file whose bytes others may see now */
extern int64_t timeout_ms;            /* of calls */
extern int64_t writeback_ms;          /* read by set_up() */
extern size_t n_shards;
extern int listing_error;

void set_up(void);
void tear_down(void);

/* Change names in the directory until it is worth a lease. */
void work_in(uint64_t directory);

int create(uint64_t parent, const char *name, uint64_t ino);
int find(uint64_t parent, const char *name);
bool is_own(uint64_t ino);
void lose_session(void);

/* The inode is used, as by a kernel that knows it. */
void know(uint64_t ino);
