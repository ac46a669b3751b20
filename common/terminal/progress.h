/* Progress display for long commands: a progress bar on a terminal, otherwise
 * an occasional plain line. */
#pragma once

#include <stdint.h>
#include <stdio.h>

struct progress {
    FILE *file;       /* borrowed; NULL: nothing is shown */
    bool is_terminal; /* false: print plain lines */
    int64_t next_ms;  /* clock_mono_ms() of the next line */
};

/* Initialise the display and detect whether `file` is a terminal. If `file` is
 * NULL, nothing is shown. */
void progress_init(struct progress *progress, FILE *file);

/* Show `done` of `total` with a short plain text, such as "3 objects left".
 * Cheap enough to be called often. */
void progress_show(struct progress *progress,
                   uint64_t done,
                   uint64_t total,
                   const char *words);

/* Erase the bar, so that other output can be printed. */
void progress_clear(struct progress *progress);
