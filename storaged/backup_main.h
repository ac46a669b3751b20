/* The command lines of `gabion backup` and `gabion restore`: exit statuses. */
#pragma once

/* "DIR IDENTITY NODE...": as `gabion backup` hands them over; no identity is
 * "". */
int backup_main(int argc, char *const *argv);

/* What follows `gabion restore`. */
int restore_main(int argc, char *const *argv);
