/* Decides which notices the owner gets, and delivers them.
 *
 * A notice is due once the condition has differed from the last delivered one
 * for the whole delay. So the restart of a node causes none, but a cluster that
 * alternates between two faults does. A notice is recorded only after the
 * command has succeeded, so a crash can repeat it but not lose it.
 *
 * Not thread-safe. */
#pragma once

#include "ctl/notify/notice.h"

/* The least delay of a provisional notice. */
constexpr int64_t NOTICE_SENDER_PROVISIONAL_MS = 3600000;

constexpr int64_t NOTICE_SENDER_REMINDER_MS = 86400000;
constexpr int64_t NOTICE_SENDER_RETRY_MS_MIN = 10000;
constexpr int64_t NOTICE_SENDER_RETRY_MS_MAX = 600000;

/* The caller zeroes it, sets the first four members and calls
 * notice_sender_init(). The pointers are borrowed and may be NULL. Times are of
 * clock_mono_ms(). */
struct notice_sender {
    const char *command;
    const char *state; /* the file that keeps `delivered` across restarts */
    FILE *file;        /* gets the subject of each delivered notice */
    int64_t delay_ms;

    uint32_t delivered;   /* the condition that the owner knows */
    int64_t delivered_ms; /* or the start of the sender */
    int64_t changed_ms;   /* since when it differs; INT64_MAX: it does not */
    int64_t retry_ms;     /* no attempt before this time */
    int64_t pause_ms;     /* after the last failure; 0: none */
};

/* Read the state file. One that is unusable is reported and left alone. */
void notice_sender_init(struct notice_sender *sender, int64_t now_ms);

/* Take the current condition, and deliver the notice if it is due. A failure is
 * logged, and a later call tries again. */
void notice_sender_update(struct notice_sender *sender,
                          const struct notice *notice,
                          int64_t now_ms);
