/* Keeps programs behind the echo (docs/design/inotify.md).
 *
 * The kernel raises the creation of a name only while it has no entry of that
 * name, and it raises the events of local changes at once. A program that uses
 * another mount's change before its echo would thus delay or overtake the
 * event.
 *
 * The kernel checks a directory's permissions before it looks up a name there,
 * and holds no lock meanwhile. That GETATTR therefore waits at the *gate* until
 * the echo has passed the directory's ctime. The wait is short, and a change
 * can come between the two requests, so the echo must still expect names that
 * are ahead of it.
 *
 * The state belongs to the process. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#include "client/api/fs.h"

/* ------------------------------------------------------------- for requests */

/* Call before a GETATTR of this thread without a handle is served. */
void echo_gate_wait(struct client *client, uint32_t thread, uint64_t ino);

/* How long the kernel may cache these attributes. Those that are ahead of the
 * echo would let programs bypass the gate. */
int64_t echo_gate_cache_ms(const struct fs_attr *attr);

/* Call before the reply to a request that may have changed the directory, and
 * unless `name` is NULL, that entry. */
void echo_gate_note_own(uint64_t directory, const char *name);

/* ------------------------------------------------------------- for the echo */

/* `client` is borrowed while the echo runs. With NULL, no request waits. */
void echo_gate_set_running(struct client *client);

/* All changes of the directory up to this ctime have been taken from the feed.
 */
void echo_gate_pass(uint64_t directory, int64_t ctime_ns);

/* Name the one directory with a change that has been taken and not raised, or
 * 0.
 */
void echo_gate_set_pending(uint64_t directory);

/* Whether a program may have changed the entry since that time of
 * clock_mono_ms(). */
bool echo_gate_is_own_since(uint64_t directory,
                            const char *name,
                            int64_t since_ms);
