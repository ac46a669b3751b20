/* An *actor* is a program whose calls the model follows. This header has what
 * all its calls share. */
#pragma once

#include "tests/sim/cluster/mount/gateway.h"
#include "tests/sim/cluster/workload/inode.h"

constexpr unsigned ACTOR_FILES = 3;
constexpr unsigned PLACE_PATH_MAX = 96;

/* An open file or directory, or a directory whose path never changes. */
struct handle {
    struct inode *inode; /* borrowed; NULL: it is closed */
    char path[PLACE_PATH_MAX];
    int fd; /* -1: it has only a path */
    int flags;
    int64_t opened_ns;       /* when open(2) began */
    int64_t clean_ns;        /* since when it is open and no fsync has failed */
    int64_t named_ns;        /* that of the inode before the last write */
    int64_t synced_ns;       /* when the last successful fsync began, or 0 */
    int64_t mount_synced_ns; /* that of open(2) */
    bool is_creator;
    bool has_written;
    bool has_failed;
    bool is_fenced; /* another program has got its lock */
};

/* A name in a directory. */
struct place {
    struct inode *directory; /* borrowed */
    struct cell *cell;       /* borrowed */
    bool is_fixed;           /* the directory is never moved or removed */
    bool is_private;         /* one program creates the name, once */
    char path[PLACE_PATH_MAX];
};

struct actor {
    unsigned number;
    struct mount *mount;         /* borrowed */
    struct program *program;     /* owned; NULL on a gateway */
    const struct moment *moment; /* borrowed: of the snapshot that it reads */
    struct rng rng;              /* of the current step */
    unsigned life;               /* the mount's `n_losses` when that began */
    struct call *latest;         /* borrowed */
    const struct call *failed;   /* borrowed: the last that a fault has hit */
    int error;                   /* of that call */
    uint64_t digest;             /* of the data and attributes that it reads */

    /* What it keeps from one step to the next. */
    unsigned top; /* the index of the top directory in which it works */
    struct handle files[ACTOR_FILES];
    struct handle directory;
    struct handle log;
    struct place result; /* its latest private file; `cell` may be NULL */
    struct place marker;
};

void path_join(const char *directory,
               const char *name,
               char ret_path[PLACE_PATH_MAX]);
struct place place_in(const struct handle *directory, const char *name);

/* A random number from 0 to n - 1, and whether that is 0. */
unsigned actor_pick(struct actor *actor, unsigned n);
bool actor_one_in(struct actor *actor, unsigned n);

void actor_digest(struct actor *actor, uint64_t value);

PRINTF_LIKE(2)
struct call *actor_begin(struct actor *actor, const char *format, ...);

/* End a call, and return whether it has succeeded. The run fails unless a fault
 * explains a negative `rc`, so the caller first handles the errors that depend
 * on the state of the files. `handle` is NULL for a call by name. */
bool actor_end(struct actor *actor,
               struct call *call,
               struct handle *handle,
               int rc);

/* End a call with an error that needs no explanation. */
void actor_fail(struct actor *actor,
                struct call *call,
                struct handle *handle,
                int rc);

/* Fill in a handle for the descriptor that `open` has returned. */
void handle_init(struct handle *handle,
                 const struct call *open,
                 int fd,
                 int flags);

/* fsync(2) and close(2). Closing a closed handle succeeds. */
bool handle_sync(struct actor *actor, struct handle *handle);
bool handle_close(struct actor *actor, struct handle *handle);
