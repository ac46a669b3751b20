/* What a process may spend on express connections, and what has become of them.
 * They are optional, so they yield descriptors to everything else. Thread-safe.
 */
#pragma once

#include <stdio.h>

/* Why a connection has ended, or could not be opened. */
enum express_fault {
    EXPRESS_SOUND,
    EXPRESS_CLOSED,   /* by this end, with no fault */
    EXPRESS_UNOPENED, /* connecting or the handshake has failed */
    EXPRESS_LOST,     /* the other end or the network has closed it */
    EXPRESS_STALLED,  /* it has made no progress */
    EXPRESS_DAMAGED,  /* an integrity check has failed, at either end */
    EXPRESS_N_FAULTS
};

/* Set whether the process opens and accepts connections. By default it does. */
void express_budget_enable(bool is_enabled);
bool express_budget_is_enabled(void);

/* How many further connections the process can afford. */
unsigned express_budget_left(void);

/* Whether descriptors are so scarce that idle connections must be closed. */
bool express_budget_is_tight(void);

/* Count a connection while it is open. */
void express_budget_take(void);
void express_budget_return(void);

/* Count a failure for the metrics, and return its name there. */
const char *express_budget_count(enum express_fault fault);

/* Write the metrics to `page` (common/metrics.h). */
void express_budget_write_metrics(FILE *page);
