/* The mount options, as given with -o or in client.conf. */
#pragma once

#include "fusefs/options.h"

/* The options that are also keys of client.conf, and all others. Their target
 * is a struct options. */
extern const struct setting_table option_list_conf;
extern const struct setting_table option_list_mount;

/* Apply a comma-separated list of "name" and "name=value" items. Commas between
 * double quotes are not separators. If `only` is not NULL, apply only the
 * options of that name.
 * Errors: -EINVAL  unknown option (unless options->sloppy) or invalid value:
 *                  see `msg`
 *         -ENOMEM */
MUST_CHECK int option_list_apply(struct options *options,
                                 const char *list,
                                 const char *only,
                                 struct errmsg *msg);

/* Append `text` to a comma-separated list on the heap, which may be NULL.
 * Errors: -ENOMEM */
MUST_CHECK int option_list_append(char **list, const char *text);
