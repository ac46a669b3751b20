/* Sends log lines to the systemd journal as entries with searchable fields. The
 * line
 *
 *   block damaged node=3 error="No data"
 *
 * becomes the MESSAGE and yields GABION_EVENT=block damaged, GABION_NODE=3 and
 * GABION_ERROR=No data. The prefix prevents a name or path in a line from
 * spoofing one of the journal's own fields (systemd.journal-fields(7)).
 * Thread-safe. */
#pragma once

#include "common/err.h"

/* Maximum key=value pairs that become fields. Further pairs appear only in the
 * MESSAGE. */
constexpr unsigned JOURNAL_PAIRS_MAX = 24;

/* A log_sender (common/log.h).
 * Errors: -ENOENT, -EACCES journald's socket is not accessible; -ENOMEM; those
 *         of sd_journal_sendv(3) */
MUST_CHECK int journal_send(int priority, const char *message);
