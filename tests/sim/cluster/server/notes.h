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
