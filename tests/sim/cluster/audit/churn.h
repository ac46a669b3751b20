/* Programs that keep writing and deleting, on the audit's own mount. Background
 * jobs must finish their older work nevertheless. */
#pragma once

#include "tests/sim/cluster/mount/syscall.h"

#define CHURN_DIRECTORY "/audit"

/* Mount, and create the directory. Returns a program for the caller. */
struct program *churn_prepare(void);

/* Replace a file every `gap_ns`. Errors are ignored. */
void churn_start(int64_t gap_ns);
void churn_stop(void);

/* Remove the directory with all its files, free the program, and unmount. */
void churn_remove(struct program *program);

/* Write the next `size` bytes of `rng` to a file, and sync it. Returns whether
 * that has succeeded. */
bool churn_store(struct program *program,
                 const char *path,
                 size_t size,
                 struct rng *rng);

/* Check that a file begins with the next `size` bytes of `rng`.
 * Errors: -EBADMSG it does not; those of open and read */
int churn_verify(struct program *program,
                 const char *path,
                 size_t size,
                 struct rng *rng);
