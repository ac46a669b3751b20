/* Dates for people and for names. */
#pragma once

#include <stdint.h>
#include <time.h>

struct time_text {
    char text[32];
};

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* checked at the call */
/* Seconds since the epoch, in UTC. A time that is out of range gives "?". */
__attribute__((format(strftime, 1, 0))) static inline struct time_text
time_text(const char *format, int64_t time_s)
{
    struct time_text out;
    struct tm parts;

    return gmtime_r(&(time_t){ time_s }, &parts) != nullptr &&
                   strftime(out.text, sizeof out.text, format, &parts) > 0
               ? out
               : (struct time_text){ "?" };
}
#pragma GCC diagnostic pop
