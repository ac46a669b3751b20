/* Lets one of two disks continue without the other, and keeps them from having
 * two histories. docs/design/server.md has the invariants P1 and P2.
 *
 * In a *takeover*, a node becomes the only member of all Raft groups. The file
 * DIR/takeovers has a line with the cluster's id and a random number for each
 * takeover that the disk knows of: its *history*. The server's directory has
 * the newest one. A disk is *outdated* if its history is a proper prefix of
 * that. DIR/taking-over exists from the decision until the history has its new
 * line.
 *
 * All functions describe their errors in `msg`. */
#pragma once

#include "ctl/server/server_disks.h"

/* Set `disks->history` to the one that the machine remembers.
 * Errors: -EBADMSG; those of the filesystem */
MUST_CHECK int server_history_open(struct server_disks *disks,
                                   struct errmsg *msg);

/* Whether the disk, in any state, has a shorter history than the newest. */
bool server_history_is_behind(struct server_disks *disks,
                              const struct server_disk *disk);

/* Decide on a takeover by an OPEN disk, which server_history_admit() performs.
 * Only a command can decide although the machine cannot record it.
 * Errors: -ECHILD the disk may lack acknowledged changes; those of the
 * filesystem
 * `witness` is the OPEN disk of a third member, or NULL. */
MUST_CHECK int server_history_begin_takeover(struct server_disks *disks,
                                             const struct server_disk *disk,
                                             const struct server_disk *witness,
                                             bool is_automatic,
                                             struct errmsg *msg);

/* Give all prepared OPEN disks the newest history, or leave them out. Disks
 * that are in use with an outdated history are released. Errors: -EEXIST two
 * histories have diverged, and nothing was changed */
MUST_CHECK int server_history_admit(struct server_disks *disks,
                                    struct errmsg *msg);
