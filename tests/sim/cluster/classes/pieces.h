/* The files of the full cluster, and their model. Each *piece* of a file has
 * the number of the write that has stored it, so the model knows the contents
 * and what clones and the snapshot share.
 *
 * Offsets and lengths count pieces. Each change uses one of two mounts, and is
 * synced. It returns false for ENOSPC, after which the file is unknown until it
 * is removed. Any other error ends the run. Threads may change different files
 * at the same time. */
#pragma once

#include "tests/sim/cluster/run/seed.h"

constexpr unsigned PIECE_SIZE = 4096;
constexpr unsigned PIECES_MAX = 32768; /* in a file */
constexpr unsigned N_FILES = 10;

struct run {
    unsigned offset;
    unsigned length;
};

/* In bytes. */
struct piece_sums {
    uint64_t written;   /* in all files */
    uint64_t distinct;  /* the same, but what they share counts once */
    uint64_t snapshot;  /* only in the snapshot */
    uint64_t unwritten; /* preallocated */
};

/* Mount, and create the directory /d. */
void pieces_start(void);

unsigned pieces_length(unsigned file);
bool pieces_is_written(unsigned file, unsigned offset);
struct piece_sums pieces_sum(void);

/* A run begins at the file's end at most. */
bool pieces_write(unsigned file,
                  const struct run *runs,
                  size_t n_runs,
                  struct rng *rng);

/* `file` is empty. */
bool pieces_preallocate(unsigned file, unsigned length, struct rng *rng);
bool pieces_clone(unsigned file, unsigned original, struct rng *rng);

/* This must work however full the disks are. */
void pieces_remove(unsigned file);

/* Note that the snapshot /d@s has been taken or deleted. */
void pieces_set_snapshot(bool exists);

/* A new mount reads all files, and those of the snapshot. */
void pieces_verify(void);
