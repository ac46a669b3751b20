/* The files of the server's scenario. One mount keeps writing new ones, and
 * syncs each. A file whose fsync(2) has succeeded is a *note*, and must stay
 * whole. A write may fail while no check is in progress. */
#pragma once

/* Mount the server, and start writing. */
void notes_start(const char *seeds);

/* Write the next few files without a pause, so that a fault meets them. */
void notes_hurry(void);

/* The server must serve now: a new file is synced in time, and a new mount then
 * reads all notes without an error. `occasion` is for the failure's text. */
void notes_check(const char *occasion);

/* For a thread of any process that has received a map that requires a second
 * copy. In some runs, that of the writing mount then sleeps for seconds. */
void notes_delay_map(void);

/* In such a run, return at the moment when a new file has been synced that is
 * too large to be metadata. Repair has then had no time to add a copy. */
void notes_await_if_late(void);
