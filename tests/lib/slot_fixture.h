/* The shards of slot_mover.h, with rows of SLOT in every table that moves. */
#pragma once

#include <stdint.h>

#include "tests/lib/slot_mover.h"

constexpr unsigned N_FILES = 8;

/* Shard 0. Shards 1 and 2 are new, and start without slots. */
extern struct meta_fixture *const first;
extern uint64_t directory;      /* in SLOT, like its files */
extern uint64_t files[N_FILES]; /* named "a", "b" and so on */

void slot_fixture_setup(void);
void slot_fixture_teardown(void);

/* Requests of a client. Each returns 0 or the positive errno of the reply. */
int lock_file(struct meta_fixture *f, uint64_t ino, uint64_t byte);
int write_inline(struct meta_fixture *f, uint64_t ino, uint64_t offset);
int annotate(struct meta_fixture *f, uint64_t ino);
int get_attr_error(struct meta_fixture *f, uint64_t ino);

/* Make change number `n` in the slot. Some of them fail. */
void change(uint64_t n);

/* Add a file with rows in the tables that change() does not reach. Returns its
 * inode number. */
uint64_t add_large_file(const char *name);
