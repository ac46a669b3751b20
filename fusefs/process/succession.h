/* What connects the successive processes of one mount
 * (docs/design/handover.md). A successor is started with the arguments of the
 * first process, after one that lists the descriptors which it inherits. */
#pragma once

#include <sys/types.h>

#include "client/ledger/handover_marks.h"
#include "client/ledger/saved.h"

constexpr unsigned SUCCESSION_FORMAT = 1; /* MountOrigin.format */

enum succession_fd {
    SUCCESSION_DEVICE,
    SUCCESSION_ORIGIN, /* a memfd with a MountOrigin */
    SUCCESSION_LEDGER, /* a memfd: see client/ledger/ledger.h */
    SUCCESSION_PARENT, /* a socket to the process of fusefs/process/respawn.h */
    SUCCESSION_PEER,   /* in an upgrade: a socket to the old process */
    SUCCESSION_STATE,  /* in an upgrade: a memfd for a SavedMount */
    SUCCESSION_N_FDS
};

struct succession {
    int fds[SUCCESSION_N_FDS] RECOVERED; /* -1: none */
    /* Borrowed, or -1: ledger_journal_lock(). The parent holds a copy, so that
     * no other mount replays the journal between two clients. */
    _Atomic int journal_lock REBUILT;
    int argc REBUILT;
    char **argv REBUILT; /* borrowed: those of the first process */
    Gabion__MountOrigin *origin REBUILT; /* in `arena` */
    struct arena arena REBUILT;
    bool is_successor REBUILT;
};

/* Take over what the arguments list, or else begin an origin. Modifies `argv`.
 * Errors: described in `msg` */
MUST_CHECK int succession_init(struct succession *succession,
                               int argc,
                               char **argv,
                               struct errmsg *msg);

/* Close one descriptor, if it is open. */
void succession_close_fd(struct succession *succession,
                         enum succession_fd which);

/* Create shared memory as this descriptor.
 * Errors: -EFBIG `ulimit -f` allows no ledger; those of memfd_create(2) */
MUST_CHECK int succession_new_file(struct succession *succession,
                                   enum succession_fd which);

/* Create a pair of sockets as this descriptor and `*ret_other`.
 * Errors: those of socketpair(2) */
MUST_CHECK int succession_new_socket(struct succession *succession,
                                     enum succession_fd which,
                                     int *ret_other);

/* Make a message the contents of a memfd. Errors: -ENOMEM; those of write(2) */
MUST_CHECK int succession_write(int fd, const ProtobufCMessage *message);

/* Read that message. Returns NULL if it is invalid. */
void *succession_read(int fd,
                      const ProtobufCMessageDescriptor *type,
                      struct arena *arena);

/* For the parent: add the mount's device to `origin`, from its descriptor. */
void succession_learn_device(struct succession *succession);

/* Whether opening `path`, which may be NULL, would send a request to the mount
 * while no process serves it. */
bool succession_would_wait(const struct succession *succession,
                           const char *path);

/* Start a successor with these descriptors, in a process group of its own. Its
 * environment has no path that leads into the mount.
 * Errors: those of posix_spawn(3) */
MUST_CHECK int succession_spawn(const struct succession *succession,
                                const char *program,
                                pid_t *ret_pid);

/* Whether the filesystem still exists in the kernel. */
bool succession_is_connected(const struct succession *succession);

struct options;

/* As options_parse(). If the configuration file has become invalid, an upgrade
 * fails, but a successor after a crash uses its first contents. */
MUST_CHECK int succession_parse_options(struct succession *succession,
                                        struct options *options,
                                        struct errmsg *msg);
