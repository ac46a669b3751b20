/* The recovery points of a cluster's mirrors, for status and the dashboard. */
#pragma once

#include "cli/output/json.h"
#include "common/config.h"

/* A running service reports at least this often. */
constexpr int64_t MIRROR_REPORT_MS = 60000;

struct mirror_figures {
    uint64_t n_mirrors;
    uint64_t n_late;
    uint64_t age_ms; /* of the oldest recovery point */
};

/* Print a line, or add "mirrors", if there is a mirror. */
void mirror_figures_print(struct mirror_figures figures, FILE *file);
void mirror_figures_put(struct mirror_figures figures, json_t **object);

/* Such as "45 s" or "3 h". */
struct config_text mirror_age_text(uint64_t age_ms);
