/* The accounts of space in `gabion df`, and the advice that follows from them.
 */
#pragma once

#include "cli/output/json.h"
#include "cluster/health/space_accounts.h"

void accounts_print(const struct space_accounts *accounts, FILE *file);

/* The lines of accounts_print(): an array of objects with "name", "bytes" and
 * "remedy". */
json_t *accounts_lines_json(const struct space_accounts *accounts);

/* Add the object "accounts". */
void accounts_put(const struct space_accounts *accounts, json_t **object);

/* What would make room on full disks, as in "empty the trash, or add disks". It
 * is only a reference to `gabion df` if `status` has no accounts. */
struct errmsg accounts_advise(const struct cluster_status *status);
