/* Events: the differences between two samples that an operator wants to know
 * about. The cluster keeps no event log, so what happens while no dashboard
 * runs, or begins and ends between two samples, is not recorded. */
#pragma once

#include "ctl/dashboard/history.h"
#include "ctl/dashboard/sample.h"

/* Add the events between two samples to the history. `before` is NULL for the
 * first sample. */
void events_record(struct history *history,
                   const struct sample *before,
                   const struct sample *now);
