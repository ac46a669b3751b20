/* Log lines as entries of systemd's journal, with fields to search by:
 *
 *   block damaged node=3 error="No data"
 *
 * is the MESSAGE, and gives GABION_EVENT=block damaged, GABION_NODE=3 and
 * GABION_ERROR=No data. By that prefix no name or path in a line can pose as a
 * field of the journal's own (systemd.journal-fields(7)). Thread-safe. */
#pragma once

#include "common/err.h"

/* Further pairs of a line are in its MESSAGE only. */
#define JOURNAL_PAIRS_MAX 24u

/* A log_sender (common/log.h). Errors: -ENOENT, -EACCES journald's socket is
 * out of reach; -ENOMEM; those of sd_journal_sendv(3) */
MUST_CHECK int journal_send(int priority, const char *message);
