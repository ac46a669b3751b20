/* The estimated durability, as text and as JSON. `given` is as for
 * durability_list(). */
#pragma once

#include "cluster/health/durability.h"
#include "ctl/status/status.h"

/* Print the estimate for each policy, its assumptions, and any better policy.
 */
void status_durability_print(const struct cluster_status *status,
                             const struct loss_assumptions *given,
                             FILE *file);

/* Return that as an object, or as JSON's null if there is no estimate. */
json_t *status_durability_json(const struct cluster_status *status,
                               const struct loss_assumptions *given);

/* Print a line if shared filesystems lower the estimate. */
void status_durability_print_sharing(const struct durability *estimate,
                                     FILE *file);

/* Print the estimates, and then the warnings of min_nines, which ignore
 * `given`. */
void status_durability_print_all(const struct cluster_status *status,
                                 const struct loss_assumptions *given,
                                 FILE *file);
