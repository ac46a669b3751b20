#include "ctl/status/status_durability.h"

#include <inttypes.h>
#include <math.h>

#include "cluster/conditions/finders.h"
#include "common/object/policy.h"
#include "common/text/size_text.h"
#include "ctl/status/policy_choice.h"
#include "ctl/status/status_conditions.h"

#define INDENT "  "

/* With this many nines, only the policy of a new cluster gets a suggestion. */
constexpr int AMPLE_NINES = 11;

static const char *name_of(uint32_t policy, struct arena *arena)
{
    char *text = arena_alloc(arena, POLICY_TEXT_SIZE);

    policy_print_full(policy, text);
    return text;
}

static bool suffers_from_sharing(const struct durability *estimate)
{
    return estimate->separate_nines > estimate->nines + 0.1;
}

static struct policy_suggestion suggest(const struct cluster_map *map,
                                        const struct durability_list *list)
{
    const struct durability *usual = &list->rows[0].estimate;
    bool is_content =
        map->min_nines != 0
            ? usual->separate_nines >= map->min_nines
            : usual->separate_nines >= AMPLE_NINES && map->policy.m > 2;

    return is_content
               ? (struct policy_suggestion){ .command = "" }
               : policy_choice_suggest(list->rows[0].basis, usual->policy);
}

static const char *describe_measurement(const struct durability_basis *basis,
                                        struct arena *arena)
{
    if (basis->measured_bytes == 0) {
        return "not measured";
    }
    return arena_printf(arena, "%s %s",
                        basis->is_measured
                            ? "measured over"
                            : "assumed; a higher rate was measured over only",
                        size_text(basis->measured_bytes).text);
}

static const char *describe_disks(const struct durability_basis *basis,
                                  struct arena *arena)
{
    return arena_printf(
        arena,
        "%" PRIu32 " full disk%s of up to %s%s, rebuilt at %.0f MB/s (%s)",
        basis->pool.n_disks, basis->pool.n_disks == 1 ? "" : "s",
        size_text(basis->pool.largest_bytes).text,
        basis->n_down > 0
            ? arena_printf(arena, " (%" PRIu32 " inferred from the others)",
                           basis->n_down)
            : "",
        basis->assumed.bytes_per_s / 1e6, describe_measurement(basis, arena));
}

static const char *describe_failures(const struct loss_assumptions *assumed,
                                     struct arena *arena)
{
    return arena_printf(arena,
                        "%g %% of the disks fail each year, independently, and "
                        "are replaced within %g h",
                        assumed->loss_percent, assumed->replace_s / 3600);
}

/* --------------------------------------------------------------------- text */

void status_durability_print_sharing(const struct durability *estimate,
                                     FILE *file)
{
    if (suffers_from_sharing(estimate)) {
        (void)fprintf(file,
                      INDENT "nodes share a filesystem, which counts as one "
                             "disk; otherwise %.1f nines\n",
                      estimate->separate_nines);
    }
}

/* This is worth a line if the blocks survive as many failures. */
static void print_majority(const struct durability_row *row, FILE *file)
{
    uint32_t n = durability_majority_disks(row->basis);

    if (n <= policy_m(row->estimate.policy) &&
        n + row->basis->n_shared_replicas < row->basis->n_replicas) {
        (void)fprintf(file,
                      INDENT
                      "and if losing %" PRIu32
                      " metadata disk%s undoes at most %u min of changes\n",
                      n, n == 1 ? "" : "s at once", LOSS_LAG_S / 60);
    }
}

void status_durability_print(const struct cluster_status *status,
                             const struct loss_assumptions *given,
                             FILE *file)
{
    struct arena arena = { 0 };
    const struct durability_list list = durability_list(status, given, &arena);

    for (size_t i = 0; i < list.n; i++) {
        const struct durability_basis *basis = list.rows[i].basis;
        const struct durability *estimate = &list.rows[i].estimate;

        (void)fprintf(file,
                      "durability: %s has about %.1f nines a year for an "
                      "object, %.1f for all data\n",
                      name_of(estimate->policy, &arena), estimate->nines,
                      estimate->any_nines);
        status_durability_print_sharing(estimate, file);
        if (i + 1 == list.n || list.rows[i + 1].basis != basis) {
            (void)fprintf(file, INDENT "with %s\n",
                          describe_disks(basis, &arena));
        }
    }
    if (list.n > 0) {
        const struct policy_suggestion better = suggest(status->map, &list);

        (void)fprintf(file, INDENT "if %s\n",
                      describe_failures(&list.rows[0].basis->assumed, &arena));
        print_majority(&list.rows[0], file);
        if (better.choice.policy != 0) {
            (void)fprintf(
                file, "hint: %s has %.1f nines%s in no more space: %s\n",
                name_of(better.choice.policy, &arena), better.choice.nines,
                suffers_from_sharing(&list.rows[0].estimate)
                    ? " on separate disks,"
                    : "",
                better.command);
        }
    }
    arena_close(&arena);
}

void status_durability_print_all(const struct cluster_status *status,
                                 const struct loss_assumptions *given,
                                 FILE *file)
{
    struct arena arena = { 0 };
    struct findings findings = { .status = status,
                                 .arena = &arena,
                                 .n_max = SIZE_MAX };

    status_durability_print(status, given, file);
    find_durability(&findings);
    status_conditions_print(&findings, false, file);
    arena_close(&arena);
}

/* --------------------------------------------------------------------- JSON */

static json_t *row_json(const struct durability_row *row, struct arena *arena)
{
    const struct durability_basis *basis = row->basis;
    json_t *object = json_object();

    json_put(&object, "coding",
             json_text(name_of(row->estimate.policy, arena)));
    json_put(&object, "nines", json_real(row->estimate.nines));
    json_put(&object, "all_data_nines", json_real(row->estimate.any_nines));
    json_put(&object, "nines_on_separate_disks",
             json_real(row->estimate.separate_nines));
    json_put(&object, "disks", json_uint(basis->pool.n_disks));
    json_put(&object, "disk_bytes", json_uint(basis->pool.largest_bytes));
    json_put(&object, "rebuild_bytes_per_s",
             json_real(round(basis->assumed.bytes_per_s)));
    json_put(&object, "rebuild_measured", json_boolean(basis->is_measured));
    json_put(&object, "rebuild_measured_bytes",
             json_uint(basis->measured_bytes));
    return object;
}

static json_t *list_json(const struct cluster_map *map,
                         const struct durability_list *list,
                         struct arena *arena)
{
    const struct durability_basis *basis = list->rows[0].basis;
    const struct policy_suggestion better = suggest(map, list);
    json_t *object = json_object();
    json_t *rows = json_array();

    for (size_t i = 0; i < list->n; i++) {
        json_append(&rows, row_json(&list->rows[i], arena));
    }
    json_put(&object, "nines", json_real(list->weakest->estimate.nines));
    json_put(&object, "min_nines", json_uint(map->min_nines));
    json_put(&object, "codings", rows);
    json_put(&object, "metadata_replicas", json_uint(basis->n_replicas));
    json_put(&object, "replica_lag_s", json_uint(LOSS_LAG_S));
    json_put(&object, "loss_percent", json_real(basis->assumed.loss_percent));
    json_put(&object, "replace_s", json_real(basis->assumed.replace_s));
    json_put(&object, "rot_per_tb_year", json_real(basis->assumed.rot));
    if (better.choice.policy != 0) {
        json_put(&object, "suggestion",
                 json_pack("{s:s, s:f, s:s}", "coding",
                           name_of(better.choice.policy, arena), "nines",
                           better.choice.nines, "command", better.command));
    }
    return object;
}

json_t *status_durability_json(const struct cluster_status *status,
                               const struct loss_assumptions *given)
{
    struct arena arena = { 0 };
    const struct durability_list list = durability_list(status, given, &arena);
    json_t *value =
        list.n > 0 ? list_json(status->map, &list, &arena) : json_null();

    arena_close(&arena);
    return value;
}
