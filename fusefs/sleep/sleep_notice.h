/* Tells a client in a user's session that the machine is about to sleep.
 *
 * From version 256 on, systemd freezes the users' processes first, and the
 * kernel then calls sync. If that waited for the client, nothing would ever
 * thaw it. A thread therefore has a delay lock of systemd-logind, and releases
 * it once the client has been told. */
#pragma once

#include "common/err.h"

struct sleep_notice;

/* Called by that thread, with false once the machine has woken. */
typedef void sleep_notice_cb(void *context, bool is_imminent);

/* Start the thread. It ends if the machine has no system bus.
 * Errors: -EOPNOTSUPP the process is not in a user's slice; -ENOMEM; -EAGAIN no
 * thread; those of eventfd(2) */
MUST_CHECK int sleep_notice_new(sleep_notice_cb *tell,
                                void *context,
                                struct sleep_notice **ret_notice);

/* NULL is allowed. */
void sleep_notice_free(struct sleep_notice *notice);
