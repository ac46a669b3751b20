#include "tests/sim/cluster/audit/narrow.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/run/report.h"

/* The scan for narrow data backs off for up to two minutes, and a loan of an
 * object can last half a minute longer. */
constexpr int64_t CONVERSION_NS = 200 * SECOND;

constexpr int64_t SETUP_NS = 150 * SECOND;
constexpr unsigned N_FILES = 4;

/* verdict_condition. Status must not hide a narrow object, so the databases are
 * searched too. */
static char *is_converted(const struct claim *claim,
                          const struct sim_census *,
                          void *)
{
    int64_t n = claim->n_narrow;

    for (unsigned i = 0; n == 0 && i < claim->n_shards; i++) {
        sqlite3 *database =
            database_of_shard(&sim_cluster.nodes[claim->shards[i].newest], i);

        if (database != nullptr) {
            n = database_number(database,
                                "SELECT count(*) FROM object JOIN extent"
                                " USING (session, serial) WHERE unit >> 32");
        }
        (void)sqlite3_close(database);
    }
    return n == 0 ? nullptr
                  : sim_format("%" PRId64 " objects or extents are narrow", n);
}

void narrow_await_conversion(void)
{
    verdict_await("narrow data stays", CONVERSION_NS, is_converted, nullptr);
}

/* verdict_condition */
static char *is_shown(const struct claim *claim,
                      const struct sim_census *,
                      void *)
{
    return claim->n_narrow > 0 ? nullptr : sim_format("status shows none");
}

struct sample {
    char path[32];
    size_t size;
    struct rng content;
};

static struct sample sample_of(unsigned index)
{
    struct sample sample;

    (void)snprintf(sample.path, sizeof sample.path,
                   CHURN_DIRECTORY "/narrow-%u", index);
    sample.content = rng_named(sample.path, 0);
    sample.size = (size_t)rng_scale(&sample.content, 70000, 1 << 20);
    return sample;
}

/* A new mount has nothing cached. */
static void read_files(const char *name)
{
    struct mount *mount = mount_new(name, MOUNT_PLAIN);
    struct program *program;

    (void)mount_await(mount, now_ns() + SETUP_NS);
    program = program_new(mount, 0);
    for (unsigned i = 0; i < N_FILES; i++) {
        struct sample file = sample_of(i);
        int rc = churn_verify(program, file.path, file.size, &file.content);

        if (rc != 0) {
            sim_fail("narrow data is wrong", "%s on %s: %s", file.path, name,
                     strerrorname_np(-rc));
        }
    }
    program_free(program);
    (void)mount_unmount(mount);
}

/* The policy has one parity block, and needs every node. */
static void write_without(struct program *program, const struct sim_node *node)
{
    service_stop(node);
    for (unsigned i = 0; i < N_FILES; i++) {
        struct sample file = sample_of(i);

        if (!churn_store(program, file.path, file.size, &file.content)) {
            sim_fail("a write needs its full code", "%s without node %u",
                     file.path, node->id);
        }
    }
    verdict_await("narrow data is hidden", SETUP_NS, is_shown, nullptr);
    read_files("narrow");
    service_release(node);
    services_await();
}

void narrow_check(void)
{
    struct rng rng = rng_named("narrow", 0);
    struct program *program;

    if (claim_latest()->n_losable[DOMAIN_NODE] < 1 || cluster_size() < 3) {
        return;
    }
    (void)gabion_require(SETUP_NS, "config set strict_policy no");
    program = churn_prepare();
    if (gabion_run(SETUP_NS, "policy " CHURN_DIRECTORY " ec:%u+1%s%s",
                   cluster_size() - 1, rng_one_in(&rng, 3) ? ",zstd" : "",
                   sim_cluster.has_keys && rng_one_in(&rng, 2) ? ",encrypted"
                                                               : "")
            ->status == 0) {
        report_count("fault.narrow");
        write_without(program, cluster_pick(&rng));
        narrow_await_conversion();
        read_files("converted");
    }
    churn_remove(program);
}
