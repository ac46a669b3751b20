/* Error conventions.
 *
 * A fallible function returns 0 or a negative errno, with these meanings
 * everywhere in Gabion:
 *
 *   -EINVAL        The caller's argument is out of its documented range.
 *   -ENOMEM        Out of memory.
 *   -ENOENT        No such block, object, name or inode.
 *   -EEXIST        The item already exists.
 *   -EBADMSG       Bytes from a disk or a peer fail their checksum or format.
 *   -EIO           The device failed, or too many blocks of a stripe are lost.
 *   -ENOSPC        Not enough space on the nodes that would store the data.
 *   -ETIMEDOUT     No reply within the deadline.
 *   -EHOSTUNREACH  The peer cannot be reached now.
 *   -ESTALE        Wrong cluster, or the session has expired.
 *   -EPROTO        The peer sent an invalid reply.
 *   -ECANCELED     Cancelled at the caller's request.
 *   -ENOKEY        The key for encryption or decryption is unavailable.
 *   -ENOEXEC       SQLite rejects one of our statements. That is not damage.
 *   -EREMCHG       This replica is not, or no longer, the shard's leader.
 *
 * Start-up and command-line code also fills a `struct errmsg`, which explains
 * to the user what is wrong, where, and what to do. */
#pragma once

#include <errno.h>
#include <stdarg.h>

/* Conditions that have no errno of their own. The values are part of the
 * protocol, so the schemas name those. */
/* A client's cache or lease is not enough. */
constexpr int ERR_NEEDS_SHARD = EREMOTE;
constexpr int ERR_CROSS_SHARD = EREMOTE; /* the op needs a transaction */

/* An S3 server has named another endpoint. */
constexpr int ERR_REDIRECTED = EREMOTE;

/* No effect; route again with a newer map. */
constexpr int ERR_SLOT_MOVED = EBADSLT;

constexpr int ERR_MUST_COPY = ETIME; /* the extents cannot be shared any more */

/* A certificate is ahead of this clock. */
constexpr int ERR_NOT_YET_VALID = ETIME;

constexpr int ERR_NO_AGREED_TIME = ETIME; /* the nodes agree on no time */
constexpr int ERR_DORMANT = ENOLINK;      /* the session must be woken first */
constexpr int ERR_DUPLICATE = EALREADY; /* a journal's marks cover the change */
constexpr int ERR_TOO_WIDE = ECHRNG; /* the nodes suffice for a narrower code */

#define MUST_CHECK __attribute__((warn_unused_result))
#define PRINTF_LIKE(format_index, first_index) \
    __attribute__((format(printf, format_index, first_index)))

/* A one-line message for the user, without a newline. */
struct errmsg {
    char text[512]; /* NUL-terminated; "" if no message is set */
};

/* Format the message, truncate it to fit, and sanitise it with
 * err_sanitize(). `msg` may be NULL. */
void errmsg_set(struct errmsg *msg, const char *format, ...) PRINTF_LIKE(2, 3);

/* Replace control characters, so that text from a peer cannot start a new line
 * in a log or move a terminal's cursor. */
void err_sanitize(char *text);

/* Describe a negative or positive errno, with the meanings listed at the top of
 * this file. Thread-safe. Returns a static string, never NULL. */
const char *err_text(int error);

/* As err_text(), for an error of execve(2) or posix_spawn(3). There, ENOEXEC
 * has the system's meaning: the file is not a program. */
const char *err_exec_text(int error);
