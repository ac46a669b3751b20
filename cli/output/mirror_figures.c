#include "cli/output/mirror_figures.h"

#include <inttypes.h>

struct config_text mirror_age_text(uint64_t age_ms)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {
        { 86400000, "days" }, { 3600000, "h" }, { 60000, "min" }, { 1000, "s" }
    };
    struct config_text out;
    size_t i = 0;

    while (i + 1 < sizeof units / sizeof *units && age_ms < 2 * units[i].ms) {
        i++;
    }
    (void)snprintf(out.text, sizeof out.text, "%" PRIu64 " %s",
                   age_ms / units[i].ms, units[i].name);
    return out;
}

void mirror_figures_print(struct mirror_figures figures, FILE *file)
{
    if (figures.n_mirrors > 0) {
        (void)fprintf(
            file, "mirrors: %" PRIu64 ", the oldest recovery point is %s old\n",
            figures.n_mirrors, mirror_age_text(figures.age_ms).text);
    }
}

void mirror_figures_put(struct mirror_figures figures, json_t **object)
{
    if (figures.n_mirrors > 0) {
        json_t *mirrors = json_object();

        json_put(&mirrors, "count", json_uint(figures.n_mirrors));
        json_put(&mirrors, "late", json_uint(figures.n_late));
        json_put(&mirrors, "age_ms", json_uint(figures.age_ms));
        json_put(object, "mirrors", mirrors);
    }
}
