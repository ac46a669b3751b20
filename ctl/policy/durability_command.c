/* `gabion durability`: the estimate for this cluster or for a planned one, and
 * choosing the default policy by it. */
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/admin/newest_map.h"
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/consent.h"
#include "cli/help_options.h"
#include "common/clock.h"
#include "ctl/policy/nines.h"
#include "ctl/status/status_durability.h"

constexpr int STATS_TIMEOUT_MS = 3000;
constexpr double TB = 1e12;
constexpr int TABLE_NINES = 11;

/* clang-format off */
static const char help[] =
    "gabion durability [--policy POLICY] [ASSUMPTIONS] [--json]\n"
    "gabion durability --nines N [--dry-run] [--yes] [ASSUMPTIONS] [--json]\n"
    "gabion durability --nodes N [--hosts N] [--data TB]\n"
    "                  [--policy POLICY | --nines N] [ASSUMPTIONS] [--json]\n"
    "gabion durability --table [--data TB] [ASSUMPTIONS]\n"
    "\n"
    "Estimate how likely failing disks are to lose data. With N nines, a given object\n"
    "is lost within a year with a probability of 10^-N. The estimate leaves out\n"
    "disasters, mistakes and bugs, so it is no substitute for backups.\n"
    "\n"
    "Options:\n"
    "  --nines N        set the default policy to the cheapest one that has N nines\n"
    "                   and accepts writes while a host is down, or name the hardware\n"
    "                   that is missing. From then on, status warns below N nines\n"
    "  --dry-run        only show the choice\n"
    "  --yes            do not ask before choosing a policy with less parity\n"
    "  --policy POLICY  only show the estimate for ec:K+M or copies:N\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Planning, without a cluster:\n"
    "  --nodes N        the number of disks\n"
    "  --hosts N        the hosts that share them (default: one for each disk)\n"
    "  --data TB        the data on each disk (default: 20)\n"
    "  --table          list typical clusters\n"
    "\n"
    "Assumptions:\n"
    "  --loss PERCENT   disks that lose their data within a year (default: 2)\n"
    "  --speed MB/s     the rebuild rate of one disk (default: as measured, or 50)\n"
    "  --replace HOURS  the time to replace a disk, if too few are left (default: 24)\n"
    "  --rot PLACES     undetected corruptions per TB and year (default: 0.1)\n"
    "  --dead-after SECONDS\n"
    "                   instead of the setting dead_after\n"
    "  --scrub-period SECONDS\n"
    "                   instead of the setting scrub_period; 0 counts as ten years\n"
    "\n"
    "Exit status: 0 success; 1 failure, or hardware is missing; 2 cluster\n"
    "unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion durability --nines 11 --cluster host1\n"
    "  gabion durability --nodes 12 --hosts 4 --data 20 --nines 11\n";
/* clang-format on */

struct request {
    struct loss_assumptions given; /* negative: not given */
    double node_bytes;
    uint32_t n_nodes, n_hosts; /* 0: not given */
    uint32_t policy, nines;    /* 0: not given */
};

/* --------------------------------------------------------- the command line */

static int parse_reals(const struct tree_call *call, struct errmsg *msg)
{
    struct request *request = call->request;
    struct loss_assumptions *given = &request->given;
    const struct {
        const char *option;
        double min, max, unit;
        double *value;
    } rows[] = {
        { "loss", 1e-6, 99.9999, 1, &given->loss_percent },
        { "speed", 1e-6, 1e9, 1e6, &given->bytes_per_s },
        { "replace", 1e-6, 1e9, 3600, &given->replace_s },
        { "rot", 0, 1e9, 1, &given->rot },
        { "dead-after", 0, 1e12, 1, &given->dead_after_s },
        { "scrub-period", 0, 1e12, 1, &given->scrub_s },
        { "data", 1e-9, 1e6, TB, &request->node_bytes },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const char *text = tree_call_option(call, rows[i].option);
        char *end = nullptr;
        double value = text != nullptr ? strtod(text, &end) : -1;

        if (text != nullptr &&
            (end == text || *end != '\0' ||
             !(value >= rows[i].min && value <= rows[i].max))) {
            errmsg_set(msg,
                       "invalid --%s '%s': expected a number from %g to %g, "
                       "without a unit",
                       rows[i].option, text, rows[i].min, rows[i].max);
            return -EINVAL;
        }
        *rows[i].value = value * rows[i].unit;
    }
    given->repair_limit = -1;
    request->node_bytes =
        request->node_bytes > 0 ? request->node_bytes : 20 * TB;
    return 0;
}

static int parse_nodes(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct request *request = call->request;

    return argument_parse_number("--nodes", text, 1, 1000000, &request->n_nodes,
                                 msg);
}

static int parse_hosts(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct request *request = call->request;

    return argument_parse_number("--hosts", text, 1, 1000000, &request->n_hosts,
                                 msg);
}

static int parse_policy(struct tree_call *call,
                        const char *text,
                        struct errmsg *msg)
{
    struct request *request = call->request;
    uint32_t k, m;
    int rc = policy_parse(text, &k, &m, msg);

    request->policy = rc == 0 ? policy_pack(k, m) : 0;
    return rc;
}

static int check(struct tree_call *call, struct errmsg *msg)
{
    struct request *request = call->request;
    bool is_table = tree_call_has(call, "table");
    int rc = nines_parse(call, &request->nines, msg);

    if (rc != 0) {
        return rc;
    }
    if (is_table && (call->json || request->nines + request->n_hosts > 0)) {
        return argument_refuse(
            "--table cannot be combined with --json, --nines or --hosts", msg);
    }
    if (request->n_hosts > request->n_nodes) {
        return argument_refuse("--hosts needs at least as many --nodes", msg);
    }
    if (is_table || request->n_nodes > 0) {
        call->flags |= TREE_LOCAL;
    } else if (tree_call_has(call, "data")) {
        return argument_refuse("--data needs --nodes or --table", msg);
    }
    return parse_reals(call, msg);
}

/* --------------------------------------------------------------- one policy */

/* The replicas that `gabion config set policy` would leave. It adds none to a
 * cluster that has chosen fewer than its policy suggests. */
static uint32_t count_replicas(const struct tree_call *call,
                               const struct durability_basis *basis,
                               uint32_t policy)
{
    const struct cluster_map *map = call->map;

    return map != nullptr && map->n_replicas < 2 * map->policy.m + 1
               ? basis->n_replicas
               : MAX(basis->n_replicas,
                     policy_choice_full_replicas(basis, policy));
}

/* Show the policy that the request names or implies. `current` is the default.
 */
static int show_policy(const struct tree_call *call,
                       struct durability_basis basis,
                       uint32_t current,
                       struct errmsg *msg)
{
    const struct request *request = call->request;
    struct policy_choice choice = { .policy = request->policy != 0
                                                  ? request->policy
                                                  : current };
    uint32_t n_blocks = policy_k(choice.policy) + policy_m(choice.policy);
    struct durability estimate;
    char text[POLICY_TEXT_SIZE];
    double overhead;

    choice.n_replicas = count_replicas(call, &basis, choice.policy);
    if (request->nines > 0) {
        int rc =
            policy_choice_find(&basis, current, request->nines, &choice, msg);

        if (rc != 0) {
            return rc;
        }
    } else if (n_blocks > basis.pool.n_disks) {
        policy_print_full(choice.policy, text);
        errmsg_set(msg, "%s needs %" PRIu32 " nodes", text, n_blocks);
        return -EINVAL;
    }
    basis.n_replicas = choice.n_replicas;
    estimate = durability_estimate(&basis, choice.policy);
    policy_print_full(choice.policy, text);
    overhead = 1 + (double)policy_m(choice.policy) / policy_k(choice.policy);
    if (call->json) {
        json_print(json_pack("{s:s, s:f, s:I, s:f, s:f, s:f}", "coding", text,
                             "overhead", overhead, "metadata_replicas",
                             (json_int_t)choice.n_replicas, "nines",
                             estimate.nines, "all_data_nines",
                             estimate.any_nines, "nines_on_separate_disks",
                             estimate.separate_nines),
                   call->file);
        return 0;
    }
    if (request->nines > 0) {
        (void)fprintf(
            call->file,
            "policy: %s, which takes %.3g times the size of a file; %" PRIu32
            " metadata replicas\n",
            text, overhead, choice.n_replicas);
    }
    (void)fprintf(call->file,
                  "an object is lost within a year:  %.1e, %.1f nines\n"
                  "any data is lost within a year:   %.1e, %.1f nines\n",
                  pow(10, -estimate.nines), estimate.nines,
                  pow(10, -estimate.any_nines), estimate.any_nines);
    status_durability_print_sharing(&estimate, call->file);
    return 0;
}

/* --------------------------------------------------------- planned clusters */

static struct durability_basis plan(const struct request *request,
                                    uint32_t n_nodes,
                                    struct arena *arena)
{
    struct pool_disk *disks = ARENA_NEW(arena, struct pool_disk, n_nodes);
    struct durability_basis basis;

    for (uint32_t i = 0; i < n_nodes; i++) {
        uint32_t host = request->n_hosts > 0 ? i % request->n_hosts : i;

        disks[i] =
            (struct pool_disk){ host, host, 0, (uint64_t)request->node_bytes };
    }
    basis = durability_plan(disks, n_nodes);
    durability_override(&basis, &request->given);
    return basis;
}

/* The most TB on a node with which the policy has TABLE_NINES, by bisection. */
static double find_most_tb(struct durability_basis basis, uint32_t policy)
{
    double low = TB / 1000;
    double high = TB * 1000;

    while (high > low * 1.00001) {
        double middle = sqrt(low * high);

        basis.pool.largest_bytes = (uint64_t)middle;
        *(durability_estimate(&basis, policy).nines >= TABLE_NINES ? &low
                                                                   : &high) =
            middle;
    }
    return low / TB;
}

static void print_table(const struct tree_call *call, struct arena *arena)
{
    static const struct {
        uint32_t k, m, n_nodes;
    } rows[] = { { 4, 2, 6 },   { 4, 2, 7 },  { 4, 2, 8 },  { 4, 2, 12 },
                 { 4, 2, 100 }, { 8, 3, 12 }, { 8, 3, 14 }, { 8, 3, 100 },
                 { 8, 4, 12 },  { 1, 2, 6 },  { 1, 2, 12 }, { 1, 2, 100 } };

    (void)fputs("policy     nodes  an object, nines  any data, nines  TB a "
                "node for 11 nines\n",
                call->file);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint32_t policy = policy_pack(rows[i].k, rows[i].m);
        struct durability_basis basis =
            plan(call->request, rows[i].n_nodes, arena);
        struct durability estimate;
        char text[POLICY_TEXT_SIZE];

        basis.n_replicas = count_replicas(call, &basis, policy);
        estimate = durability_estimate(&basis, policy);
        policy_print_full(policy, text);
        (void)fprintf(call->file,
                      "%-10s %5" PRIu32 "  %16.1f  %15.1f  %22.1f\n", text,
                      rows[i].n_nodes, estimate.nines, estimate.any_nines,
                      find_most_tb(basis, policy));
    }
}

/* ------------------------------------------------------ the running cluster */

static int collect(const struct tree_call *call,
                   struct cluster_status *status,
                   struct errmsg *msg)
{
    struct cluster_map *map = cluster_map_ref(call->map);
    int rc = status->map != nullptr ? newest_map(call->rpc, &map) : 0;

    status_clear(status);
    if (rc == 0) {
        rc = status_collect(call->rpc, map, clock_mono_ms() + STATS_TIMEOUT_MS,
                            status);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot query the nodes: %s", err_text(rc));
    }
    cluster_map_unref(map);
    return rc;
}

static int change(const struct tree_call *call,
                  struct cluster_status *status,
                  struct errmsg *msg)
{
    const struct request *request = call->request;
    struct policy_choice choice;
    int rc =
        nines_choose(status, &request->given, request->nines, &choice, msg);

    if (rc == 0 && policy_m(choice.policy) < call->map->policy.m) {
        char text[POLICY_TEXT_SIZE];
        struct errmsg warning;

        policy_print_full(choice.policy, text);
        errmsg_set(&warning,
                   "%s is enough, but survives fewer failures than the current "
                   "default",
                   text);
        rc = consent_ask(warning.text, tree_call_has(call, "yes"), msg);
    }
    if (rc == 0) {
        rc = nines_apply(call, &choice, request->nines, msg);
    }
    if (rc == 0 && !call->json) {
        nines_print_applied(call->map, &choice, call->file);
    }
    return rc == 0 ? collect(call, status, msg) : rc;
}

static int run_on_cluster(const struct tree_call *call,
                          struct cluster_status *status,
                          struct arena *arena,
                          struct errmsg *msg)
{
    const struct request *request = call->request;
    bool changes = request->nines > 0 && !tree_call_has(call, "dry-run");
    struct durability_list list;
    int rc = collect(call, status, msg);

    if (rc == 0 && changes) {
        rc = change(call, status, msg);
    }
    if (rc != 0) {
        return rc;
    }
    list = durability_list(status, &request->given, arena);
    if (list.n == 0) {
        errmsg_set(msg, "no node reports the size of its disk");
        return -EHOSTUNREACH;
    }
    if (!changes && request->policy + request->nines > 0) {
        return show_policy(call, *list.rows[0].basis,
                           list.rows[0].estimate.policy, msg);
    }
    if (call->json) {
        json_print(status_durability_json(status, &request->given), call->file);
    } else {
        status_durability_print_all(status, &request->given, call->file);
    }
    return 0;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    const struct request *request = call->request;
    struct cluster_status status = { 0 };
    struct arena arena = { 0 };
    int rc = 0;

    if (tree_call_has(call, "table")) {
        print_table(call, &arena);
    } else if (request->n_nodes > 0) {
        rc = show_policy(call, plan(request, request->n_nodes, &arena),
                         policy_choice_default(request->n_nodes), msg);
    } else {
        rc = run_on_cluster(call, &status, &arena, msg);
    }
    status_clear(&status);
    arena_close(&arena);
    return rc;
}

static const struct tree_parser parsers[] = {
    { "nodes", parse_nodes },
    { "hosts", parse_hosts },
    { "policy", parse_policy },
    { 0 },
};

const struct tree_group durability_group = {
    .name = "durability",
    .summary = "estimate the risk of data loss, or choose the policy by it",
    .help = help,
    .command = { .options = { "nines=", "dry-run", "yes",
                              "policy=", "nodes=", "hosts=", "data=", "table",
                              "loss=", "speed=", "replace=", "rot=",
                              "dead-after=", "scrub-period=" },
                 .check = check,
                 .run = run },
    .parsers = parsers,
    .request_size = sizeof(struct request),
};
