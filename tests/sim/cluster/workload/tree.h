/* The names that the programs share. The top directories and a few files are
 * permanent. Every directory has the same few other names. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

void tree_create(struct actor *actor);

/* Create a permanent directory in WORK_DIRECTORY, or file in `directory`. */
struct handle tree_add_directory(struct actor *actor, const char *name);
struct handle tree_add_file(struct actor *actor,
                            const struct handle *directory,
                            const char *name);

/* Open a permanent file or directory. */
bool tree_open(struct actor *actor,
               const struct handle *permanent,
               int flags,
               struct handle *ret_handle);

/* Each top directory has a data file and an empty lock file. */
struct top {
    struct handle directory;
    struct handle file;
    struct handle lock;
};

unsigned tree_count(void);
const struct top *tree_get(unsigned index);

/* An actor stays with one for a while, so that its mount takes leases. */
const struct top *tree_pick_top(struct actor *actor);

/* A top directory, or the one that the actor has open. */
const struct handle *tree_pick_directory(struct actor *actor);
struct place tree_pick_place(struct actor *actor, bool is_directory);

/* The shared file name that some mount has changed last, as a program would
 * pick that watches for changes. */
void tree_note_change(const struct actor *actor, const struct place *place);
struct place tree_pick_news(struct actor *actor);

/* A name that no other step uses. */
struct place tree_private_place(const struct handle *directory);
