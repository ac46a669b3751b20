/* One call of the driver, or one step of its background work. A call belongs to
 * one thread.
 *
 * All functions of the driver describe their errors in the call's `msg`. These
 * errors stand for the status codes of the specification, and all others for
 * INTERNAL:
 *
 *   -EINVAL        INVALID_ARGUMENT
 *   -ENOENT        NOT_FOUND
 *   -EEXIST        ALREADY_EXISTS
 *   -ENOSPC        RESOURCE_EXHAUSTED
 *   -EBUSY         FAILED_PRECONDITION
 *   -EAGAIN        ABORTED
 *   -ERANGE        OUT_OF_RANGE
 *   -EHOSTUNREACH  UNAVAILABLE */
#pragma once

#include "common/err.h"
#include "common/memory/arena.h"

/* The subdirectory of the driver's directory that has all claims. */
#define CLAIMS "claims"

/* The driver's configuration. All pointers are borrowed. */
struct driver {
    const char *name;
    const char *directory;        /* absolute; on a Gabion mount */
    const char *node;             /* NULL: there is no Node service */
    const char *kubelet_endpoint; /* the socket's path for the kubelet */
    struct remover *remover;      /* NULL: there is no Controller service */
};

struct call {
    const struct driver *driver; /* borrowed */
    struct arena arena;
    struct errmsg msg;

    /* Set by call_enter(). */
    int directory;     /* the driver's; -1 before */
    const char *hosts; /* in the arena: the source of the mount */
    const char
        *cluster_path; /* in the arena: of `directory`; "" for the root */

    int locks; /* the descriptor that has the call's locks, or -1 */
};

void call_init(struct call *call, const struct driver *driver);

/* Release the call's memory, descriptors and locks. */
void call_close(struct call *call);

/* Describe an error, and return it. */
#define CALL_FAIL(call, rc, ...) (errmsg_set(&(call)->msg, __VA_ARGS__), (rc))

/* Describe the failure of a system call as "cannot VERB PATH: ...".
 * Errors: -ENOSPC; -EHOSTUNREACH the mount is dead or cut off; otherwise -EIO
 */
MUST_CHECK int call_fail_system(struct call *call,
                                int error,
                                const char *verb,
                                const char *path);

/* Errors: -EINVAL `value` is empty */
MUST_CHECK int call_require(struct call *call,
                            const char *field,
                            const char *value);

/* Have call_close() close `fd`, unless that is negative. Returns `fd`, and
 * leaves errno alone. */
int call_keep(struct call *call, int fd);

/* Open the driver's directory. Everything below it is reached through that
 * descriptor, so the local disk is never touched, even if the mount goes away.
 *
 * Errors: -EBUSY it is not on a Gabion mount; those of call_fail_system() */
MUST_CHECK int call_enter(struct call *call);

/* Errors: -EHOSTUNREACH the mount that the call has entered is detached */
MUST_CHECK int call_check_mounted(struct call *call);

/* Open a directory below the driver's, without following a symbolic link or
 * entering another mount. Returns a descriptor that the call owns.
 *
 * Errors: -ENOENT it is no such directory; those of call_fail_system() */
MUST_CHECK int call_open(struct call *call, const char *path);

/* Exclude all other calls that lock `key`, also those of other processes and
 * machines. This waits for a few seconds if `waits` is set.
 *
 * Errors: -EAGAIN another call has it; those of call_fail_system() */
MUST_CHECK int call_lock(struct call *call, const char *key, bool waits);
void call_unlock(struct call *call, const char *key);

/* Return an initialized message in the call's arena. */
#define CALL_NEW(call, Type, name) \
    ((Csi__##Type *)call_new_message(call, &csi__##name##__descriptor))
void *call_new_message(struct call *call,
                       const ProtobufCMessageDescriptor *type);
