/* The mount options, as given with -o or in client.conf. */
#pragma once

#include "fusefs/options/options.h"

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

struct setting;
struct suggestion;

/* Errors: any, described in `msg` */
typedef int option_list_visitor(const void *context,
                                const struct setting *setting,
                                struct errmsg *msg);

/* Call `visit` for each known option of such a list.
 * Errors: the last of `visit`, since later options override earlier ones;
 * -ENOMEM */
MUST_CHECK int option_list_visit(const char *list,
                                 option_list_visitor *visit,
                                 const void *context,
                                 struct errmsg *msg);

/* A line "NAME=VALUE" for each option that sets a member, with that member as a
 * decimal number or a text. The caller frees it. NULL: out of memory. */
char *option_list_describe(const struct options *options);

/* Append `text` to a comma-separated list on the heap, which may be NULL.
 * Errors: -ENOMEM */
MUST_CHECK int option_list_append(char **list, const char *text);

/* As setting_find(), in both tables. */
const struct setting *option_list_find(const char *name,
                                       struct suggestion *near);

/* The length of the first option. A comma between double quotes, as in a label
 * of SELinux, does not end it. */
size_t option_list_first_length(const char *text);
