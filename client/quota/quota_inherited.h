/* Allowances do not survive the crash of a mount, but its pending data does.
 * The successor therefore charges that data again, in the background.
 *
 * Thread-safe. Neither call blocks. */
#pragma once

struct quotas;

/* The client has resumed with pending data. */
void quotas_note_inherited(struct quotas *quotas);

/* Start charging that data, if there is any and the cluster is known to have
 * quotas. Call after each heartbeat. NULL is allowed. */
void quotas_check_inherited(struct quotas *quotas);
