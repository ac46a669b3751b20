/* Parsers for the values that several commands take.
 *
 * `what` names the option or operand in a message. Errors of all functions:
 * -EINVAL, described in `msg`; -ENOMEM */
#pragma once

#include <stdint.h>

#include "cli/tree_command.h"
#include "cluster/map/zone.h"
#include "common/err.h"

/* Add a list of addresses to the seeds. */
MUST_CHECK int argument_add_seeds(struct tree_call *call,
                                  const char *what,
                                  const char *list,
                                  struct errmsg *msg);

MUST_CHECK int argument_parse_number(const char *what,
                                     const char *text,
                                     uint32_t min,
                                     uint32_t max,
                                     uint32_t *ret_number,
                                     struct errmsg *msg);

/* Parse a duration from 1 s to `max_s`. */
MUST_CHECK int argument_parse_seconds(const char *what,
                                      const char *text,
                                      uint32_t max_s,
                                      uint32_t *ret_seconds,
                                      struct errmsg *msg);

/* Whether the text is a date in UTC, with or without a time, and if so, set its
 * seconds since the epoch. */
bool argument_is_date(const char *text, int64_t *ret_time_s);

/* Check the storage policy of a file. A tree_parse_fn. */
MUST_CHECK int argument_check_policy(struct tree_call *call,
                                     const char *text,
                                     struct errmsg *msg);

MUST_CHECK int argument_parse_zone(const char *what,
                                   const char *text,
                                   struct zone *ret_zone,
                                   struct errmsg *msg);

/* Copy a pasted token without quotes and white space, such as the line break
 * that a mail program has inserted. */
char *argument_clean_token(struct arena *arena, const char *text);

/* Return -EINVAL, with this reason or for a missing operand. */
MUST_CHECK int argument_refuse(const char *reason, struct errmsg *msg);
MUST_CHECK int argument_missing(const char *what, struct errmsg *msg);
