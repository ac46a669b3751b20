/* What the implementations of the system calls share. Each has this form:
 *
 *     while (syscall_tries(program, KIND)) {
 *         program->result = ...;
 *     }
 *     return syscall_end(program, "name %s", path);
 *
 * The references and locks that an attempt takes last until its end. */
#pragma once

#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/run/report.h"

#include "client/api/system_call.h"

constexpr int DESCRIPTORS_MAX = 64;
constexpr unsigned HELD_MAX = 256;
constexpr unsigned LOCKED_MAX = 4;

struct open_file {
    struct knode *knode; /* counted; NULL: the descriptor is free */
    int flags;
    struct fuse_open_out opened;
    int64_t opened_ns;    /* with CREATE or TMPFILE: when the call began */
    uint64_t flock_owner; /* 0: flock(2) has not been called */
};

struct program {
    struct mount *mount; /* borrowed */
    uint32_t pid;
    uid_t uid;
    gid_t gid;
    int64_t alarm_ns;
    struct open_file files[DESCRIPTORS_MAX];
    LIST_ENTRY(program) link;

    /* The call in progress. */
    struct kernel *kernel; /* borrowed */
    struct system_call call;
    int64_t began_ns;
    unsigned n_attempts;
    bool may_repeat;  /* after ESTALE */
    bool revalidates; /* LOOKUP_REVAL */
    int64_t result;
    struct knode *held[HELD_MAX]; /* counted */
    unsigned n_held;
    struct knode *locked[LOCKED_MAX]; /* borrowed */
    unsigned n_locked;
};

/* ---------------------------------------------------------------- program.c */

/* Whether a descriptor of the inode has been open since that time. */
bool programs_keep_open(const struct knode *knode, int64_t since_ns);

bool syscall_tries(struct program *program, enum system_call_kind kind);

/* `format` begins with the name of the call. Returns the result. */
PRINTF_LIKE(2)
int syscall_end(struct program *program, const char *format, ...);

/* Take over a reference. */
struct knode *syscall_hold(struct program *program, struct knode *knode);

/* Lock inodes exclusively. They may be the same, or NULL. */
void syscall_lock(struct program *program, struct knode *a, struct knode *b);
void syscall_lock_shared(struct program *program, struct knode *knode);

/* Release the latest lock. */
void syscall_unlock(struct program *program);

/* Returns the size of the reply, or a negative errno. */
int syscall_request(const struct program *program,
                    const struct knode *knode,
                    uint32_t opcode,
                    struct request *request);

/* Errors: -EBADF; -ENOTCONN it is from before a loss */
int syscall_file(struct program *program, int fd, struct open_file **ret_file);

/* ------------------------------------------------------------------- walk.c */

/* The last name of a path. */
struct place {
    struct knode *parent; /* borrowed */
    const char *name;     /* borrowed */
    struct knode *knode;  /* borrowed; NULL: it does not exist */
};

/* Fetch the attributes if any of those in `needed` is invalid. `file` and
 * `ret_attr` may be NULL. */
int walk_refresh(const struct program *program,
                 struct knode *knode,
                 unsigned needed,
                 const struct open_file *file,
                 struct fuse_attr *ret_attr);

/* The request that a check of permissions takes. */
int walk_permit(const struct program *program, struct knode *knode);

/* The descriptor if the path is only that, or else -1. */
int walk_descriptor(const char *path);

int walk_path(struct program *program,
              const char *path,
              struct knode **ret_knode);

/* Find the parent. The caller locks it, and then calls walk_last(), for which a
 * missing name is no error. `is_forced`: a cached name is not trusted. */
int walk_parent(struct program *program,
                const char *path,
                struct place *ret_place);
int walk_last(struct program *program, struct place *place, bool is_forced);

/* Cache the entry of a reply, and set `place->knode`. */
int walk_enter(struct program *program,
               struct place *place,
               const struct request *request,
               const struct fuse_entry_out *entry);

/* This kernel has changed the entries of the directory. */
void walk_note_change(struct knode *directory);

/* --------------------------------------------------------------- sys_open.c */

/* Open and close a file that has no descriptor. */
int open_file_init(struct program *program,
                   const char *path,
                   int flags,
                   mode_t mode,
                   struct open_file *ret_file);
void open_file_close(struct open_file *file);
