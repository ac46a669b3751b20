/* Parsers for the values on the command line of `gabion`.
 *
 * `what` names the option or operand in a message. Errors of all functions:
 * -EINVAL, described in `msg`; -ENOMEM */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "ctl/arguments.h"

/* Parse "HOST[:PORT]". The caller frees the address. */
MUST_CHECK int argument_parse_address(const char *what,
                                      const char *text,
                                      char **ret_address,
                                      struct errmsg *msg);

/* Add a list of addresses to the seeds. */
MUST_CHECK int argument_add_seeds(struct arguments *arguments,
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

/* Set the subtree to the value of --path, without redundant slashes. */
MUST_CHECK int argument_parse_subtree(const char *path,
                                      struct arguments *arguments,
                                      struct errmsg *msg);

/* Set the owner to "USER[:GROUP]". */
MUST_CHECK int argument_parse_owner(const char *text,
                                    struct arguments *arguments,
                                    struct errmsg *msg);

/* Parse the value of --mode. */
MUST_CHECK int argument_parse_mode(const char *text,
                                   bool *ret_is_read_only,
                                   struct errmsg *msg);

/* Parse the value of --squash to a Squash of cluster.proto. */
MUST_CHECK int argument_parse_squash(const char *text,
                                     uint32_t *ret_squash,
                                     struct errmsg *msg);

/* Parse a client's rate limits; 0 is no limit. */
MUST_CHECK int argument_parse_ops(const char *text,
                                  uint32_t *ret_ops,
                                  struct errmsg *msg);
MUST_CHECK int argument_parse_bytes(const char *text,
                                    uint64_t *ret_bytes,
                                    struct errmsg *msg);

/* Parse the role of a node or an administrator. */
MUST_CHECK int argument_parse_role(const char *text,
                                   struct role *ret_role,
                                   struct errmsg *msg);

/* Check the name of a client or user. */
MUST_CHECK int argument_check_name(const char *what,
                                   const char *name,
                                   struct errmsg *msg);

/* Check the storage policy of a file. */
MUST_CHECK int argument_check_policy(const char *text, struct errmsg *msg);

/* Copy a pasted token without quotes and white space, such as the line break
 * that a mail program has inserted. The caller frees it. */
MUST_CHECK int argument_clean_token(const char *text, char **ret_token);

MUST_CHECK int argument_parse_zone(const char *what,
                                   const char *text,
                                   struct zone *ret_zone,
                                   struct errmsg *msg);

MUST_CHECK int argument_parse_weight(const char *what,
                                     const char *text,
                                     struct weight *ret_weight,
                                     struct errmsg *msg);

/* Set the node and the number of disks to "ID" or "FIRST-LAST". */
MUST_CHECK int argument_parse_node_range(const char *text,
                                         struct arguments *arguments,
                                         struct errmsg *msg);

/* Add "ADDRESS[,ADDRESS...][,disks=N][,zone=NAME]" to the seeds and the hosts.
 */
MUST_CHECK int argument_add_hosts(struct arguments *arguments,
                                  const char *text,
                                  struct errmsg *msg);

/* Give every seed a host, and every host its number of disks and its zone. */
MUST_CHECK int argument_complete_hosts(struct arguments *arguments);
