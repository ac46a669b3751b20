/* The date formats of the S3 protocol. Times count from the epoch, in UTC. */
#pragma once

#include <stdint.h>

#include "common/memory/arena.h"

constexpr int64_t NS_PER_S = 1000000000;
constexpr int64_t MS_PER_S = 1000;
constexpr int64_t S_PER_DAY = 86400;

/* Format for a header: "Sun, 06 Nov 1994 08:49:37 GMT". */
char *date_format_http(struct arena *arena, int64_t time_ns);

/* Format for XML: "1994-11-06T08:49:37.000Z". Like S3, this drops the fraction
 * of a second, so that a listing and a header give the same time. */
char *date_format_iso(struct arena *arena, int64_t time_ns);

/* Parse any of the three formats of RFC 9110, section 5.6.7. The zone may also
 * be "UTC" or an offset such as "+0000". Returns false if `text` is invalid. */
bool date_parse_http(const char *text, int64_t *ret_time_s);

/* Parse "19941106T084937Z", or "1994-11-06T08:49:37Z" with an optional fraction
 * of a second, which is ignored. Returns false if `text` is invalid. */
bool date_parse_iso(const char *text, int64_t *ret_time_s);

/* The ISO formats with milliseconds, for dates up to the year 9999. The parser
 * also accepts an offset such as "+01:00". `time_ms` must not be negative. */
char *date_format_iso_ms(struct arena *arena, int64_t time_ms);
bool date_parse_iso_ms(const char *text, int64_t *ret_time_ms);
