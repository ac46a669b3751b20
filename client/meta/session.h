/* The registration of this mount with the metadata service: its number, the
 * ops it submits, the numbers it may give to inodes and objects.
 *
 * Shard 0 gives the session its number. Any other shard is told of it before
 * the first call there, reads included; ops are numbered for each shard by
 * itself, from 1, which is this telling.
 *
 * A thread of its own (the keeper) tells these shards that the session lives,
 * asks which inodes have lost their last name, answers which of them are open
 * here, and fetches inode numbers ahead of need. When one of them has forgotten
 * the session, a new one is opened for all: the mount goes on, and keeps its
 * unlinked files if it returns within the shards' grace period
 * (storaged/meta/session/sessions.h). Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "proto/metadata.pb-c.h"
#include "proto/validate.h"

#include "client/meta/meta_client.h"

struct session;

struct session_config {
    struct meta_client *meta; /* borrowed for the life of the session, which
                                 sets what it calls before reads */
    const char *host;         /* for people; copied */
    /* The inode has no name any more: is it in use here? If not, it must not be
     * opened again. Called by the keeper, often. */
    bool (*is_open)(void *context, uint64_t ino);
    /* Whether the victim of a deferred unlink is still in use when the op is
     * sent. Must not call the session. May be NULL. */
    bool (*is_referenced)(void *context, uint64_t ino);
    /* A deferred op has been refused by its shard, with `rc` (a negative
     * errno), although its program has been told that it is done. Must not call
     * the session. NULL if nothing is deferred. */
    void (*refused)(void *context, const Gabion__Op *op, int rc);
    /* A deferred op has been answered, or refused, which told before: the
     * inodes that it concerns, at most `n`, the first 0 ends them. Must not
     * call the session. NULL if nothing is deferred. */
    void (*arrived)(void *context, const uint64_t *inos, size_t n);
    /* Bring to the shard of the inode, 0: to all, what has been deferred, and
     * the bytes that belong to it. Called before a shard is asked for an inode
     * that some of it concerns, or gets an op about its locks, lease or atime;
     * and by session_settle(). NULL if nothing is deferred. */
    int (*settle)(void *context, uint64_t ino);
    /* Until then (clock_boot_ms()) no shard takes the session for dead. Told
     * with each heartbeat. May be NULL. */
    void (*alive)(void *context, int64_t until_ms);
    /* The session is lost and a new one, `number`, is about to take its place:
     * leases are gone. May be NULL. */
    void (*lost)(void *context, uint64_t number);
    /* The shard has come to know the session, after `since_ms`
     * (clock_boot_ms()). Must not call the session. NULL: it takes no shared
     * leases. */
    void (*attached)(void *context,
                     uint32_t shard,
                     uint64_t number,
                     int64_t since_ms);
    /* An op has been given up without an answer of the shard. May be NULL. */
    void (*unanswered)(void *context, uint32_t shard);
    /* Whether the op must fail with -EIO because a lock has expired. Called
     * after the op has been given its session. May be NULL. */
    bool (*is_fenced)(void *context, const Gabion__Op *op);
    void *context; /* borrowed, for all */
    /* Borrowed, atomic: calls a second that the cluster lets this client make;
     * 0 any number. No more are deferred at a shard, so that what waits for
     * them does so for about a second. May be NULL. */
    const uint32_t *ops_max;
};

/* Register the mount and start the keeper.
 * Errors: those of meta_client_submit(), -EAGAIN no thread; with the reason in
 * `msg` */
MUST_CHECK int session_open(const struct session_config *config,
                            struct session **ret_session,
                            struct errmsg *msg);

/* Take leave of the shards, end the keeper, free. No call of the meta_client
 * may be running. Returns what the leave-taking met first: the shards expire
 * the session anyway. NULL is allowed. */
int session_close(struct session *session);

/* The current number. */
uint64_t session_number(struct session *session);

/* Whether the number is the current one and no other is about to take its
 * place: session_config.lost has not been called since, and will be before that
 * happens. */
bool session_is_current(struct session *session, uint64_t number);

/* Until when (clock_boot_ms()) no shard takes the session for dead. */
int64_t session_alive_until(struct session *session);

/* What came of an op. */
struct session_result {
    Gabion__SubmitReply *reply; /* owned; NULL after an error */
    const Gabion__OpResult *op; /* borrowed from reply; NULL after an error */
};

/* Submit one op to the shard of `ino`, applied exactly once, and durable when
 * it is answered. What has been deferred does not go before it, unless it
 * concerns that inode: who wants more brings it there. Fills in the op's
 * session, sequence, acked and (where it is 0) time. `ret_result` is always
 * set; the caller ends with session_result_clear(), which is harmless on
 * errors.
 *
 * Errors: those of meta_client_submit() and of the op; -EIO the session was
 * lost while the op was under way, which may have been applied or not. */
MUST_CHECK int session_submit(struct session *session,
                              uint64_t ino,
                              Gabion__Op *op,
                              struct session_result *ret_result);
void session_result_clear(struct session_result *result);

/* As session_submit() for the first of `n` ops. As many of the others as there
 * is room for go along in its message: the result's reply tells what came of
 * them. Nothing that is deferred may concern those. */
MUST_CHECK int session_submit_along(struct session *session,
                                    uint64_t ino,
                                    Gabion__Op *ops,
                                    size_t n,
                                    struct session_result *ret_result);

/* As session_submit(), for a CommitWrites, of files of one shard. What has been
 * deferred there up to `last` (session_last_deferred()) goes before it, the end
 * of that in the same message: see session_reach(). The op is sent under one
 * session only, `op->session` unless that is 0; if that is lost: -EIO. Its
 * sequence stays 0 if it has not been sent. */
MUST_CHECK int session_submit_writes(struct session *session,
                                     Gabion__Op *op,
                                     uint64_t last,
                                     struct session_result *ret_result);

/* Inodes that a deferred op may concern. */
#define SESSION_CONCERNS_MAX 4u

/* The greatest `last` with which session_submit_writes() to the shard of the
 * inode sends all from the deferred op `first` on in one message. */
uint64_t session_reach(struct session *session, uint64_t ino, uint64_t first);

/* The latest op up to `last` that concerns the inode and is still deferred; 0:
 * there is none. */
uint64_t session_last_about(struct session *session,
                            uint64_t ino,
                            uint64_t last);

/* Submit the op later, by session_flush(), in the order of the calls. The op is
 * copied, its time is now; it must not concern other shards. `inos`: the inodes
 * that it concerns, the first of them in the shard that is meant. Does not
 * wait.
 *
 * Errors: -EAGAIN too much has been deferred, or the shard did not take it
 *         lately: submit the op instead
 *         -ENOMEM */
MUST_CHECK int session_defer(struct session *session,
                             const Gabion__Op *op,
                             const uint64_t *inos,
                             size_t n_inos);

/* How many ops have been deferred and are not at their shards. */
size_t session_n_deferred(struct session *session);

/* Whether some shard is away: for longer than an election takes it has not
 * answered heartbeats, or what was deferred; or the last attempt to send that
 * has failed, be it by an interruption. */
bool session_lacks_shard(struct session *session);

/* While a shard has not answered for longer than an election takes: which
 * others have lately, so that who brings them something is not held up. Returns
 * how many; 0 also when none is away. */
size_t session_list_others(struct session *session,
                           uint32_t ret_shards[SHARDS_MAX]);

/* How many deferred ops shards have refused, ever. Their programs have been
 * told that they are done. */
uint64_t session_n_lost(struct session *session);

/* Whether an op that concerns the inode has been deferred. Now and then true of
 * others. */
bool session_defers(struct session *session, uint64_t ino);

/* Call session_config.settle, for all. */
MUST_CHECK int session_settle(struct session *session);

/* The latest op that has been deferred, for session_flush(). */
uint64_t session_last_deferred(struct session *session);

/* Submit what has been deferred up to that op at the shards that answer: others
 * are not waited for. */
void session_flush_reachable(struct session *session, uint64_t last);

/* Submit what has been deferred up to that op, `last`, at the shard,
 * UINT32_MAX: at any. It is durable then, but for what session_n_lost() tells.
 * Errors: those of meta_client_submit(); the rest is tried again by the next
 * call. */
MUST_CHECK int session_flush(struct session *session,
                             uint32_t shard,
                             uint64_t last);

/* The attributes that the op's result has of the inode, or NULL. Borrowed. */
const Gabion__Attr *session_result_attr(const struct session_result *result,
                                        uint64_t ino);

/* A number for a new inode in the slot. Errors: those of session_submit() when
 * the numbers at hand have run out. */
MUST_CHECK int session_new_ino(struct session *session,
                               unsigned slot,
                               uint64_t *ret_ino);

/* An id for a new object of files of the shard. Never waits, never fails. */
void session_new_object(struct session *session,
                        uint32_t shard,
                        struct object_id *ret_id);
