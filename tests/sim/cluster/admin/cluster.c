#include "tests/sim/cluster/admin/cluster.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/disk/disk.h"

constexpr unsigned FIRST_PORT = 7700;
constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr int64_t FORM_NS = 60 * SECOND;
#define KEY_FILE "/etc/gabion/data.key"
#define KEY      "000102030405060708090a0b0c0d0e0f"

struct sim_cluster sim_cluster;

static char *first_conf; /* cluster.conf */
static unsigned n_first_nodes;
static uint64_t plain_capacity; /* 0: the seed chooses the disks */

/* ------------------------------------------------------------------ choices */

static void choose_coding(unsigned n_nodes)
{
    struct sim_cluster *c = &sim_cluster;
    /* Most clusters can write while a node is down. */
    unsigned m_min = choose_flag("shape.single_parity", 20) ? 1 : 2;
    unsigned m_max = MIN(m_min + (n_nodes > 6), n_nodes - 1);

    c->m = (unsigned)choose("shape.m", MIN(m_min, m_max), m_max);
    c->k = (unsigned)choose("shape.k", 1, MIN(n_nodes - c->m, 6));
    c->min_write =
        c->k + (choose_flag("shape.writes_all", 10) ? c->m : c->m > 0);
    c->unit = 4096u << choose("shape.unit_shift", 0, 6);
    c->n_replicas = n_nodes < 3 ? 1 : 3;
    if (n_nodes >= 5 &&
        choose_flag("shape.five_replicas", run_is_tolerant() ? 85 : 50)) {
        c->n_replicas = 5;
    }
    c->n_needed = MAX(c->k + c->m, c->n_replicas);
    c->n_fewest = c->n_needed;
    c->may_need_all = c->min_write == c->k + c->m;
}

static void choose_settings(void)
{
    struct sim_cluster *c = &sim_cluster;

    c->has_keys = choose_flag("shape.keys", 40);
    c->is_strict = choose_flag("setting.strict_policy", 25);
    c->dead_after_ns = choose_scale("setting.dead_after", 3, 40) * SECOND;
    c->orphan_after_ns = choose_scale("setting.orphan_after", 10, 40) * SECOND;
    c->rewrite_after_ns = choose_scale("setting.rewrite_after", 1, 20) * SECOND;
    c->scrub_period_ns =
        choose_flag("setting.scrubs", 25)
            ? choose_scale("setting.scrub_period", 10, 100) * SECOND
            : SECOND * 3600 * 24 * 14;
}

/* ------------------------------------------------------ configuration files */

static char *print_cluster_conf(void)
{
    const struct sim_cluster *c = &sim_cluster;
    struct rng rng = rng_named("cluster id", 0);
    char *text;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    (void)fprintf(file,
                  "[cluster]\nid = %016" PRIx64 "\npolicy = ec:%u+%u\n"
                  "min_write = %u\nunit = %u\nshards = %u\nreplicas = %u\n",
                  rng_next(&rng), c->k, c->m, c->min_write, c->unit,
                  c->n_shards, c->n_replicas);
    (void)fprintf(file,
                  "dead_after = %" PRId64 "\norphan_after = %" PRId64 "\n"
                  "rewrite_after = %" PRId64 "\nscrub_period = %" PRId64 "\n",
                  c->dead_after_ns / SECOND, c->orphan_after_ns / SECOND,
                  c->rewrite_after_ns / SECOND, c->scrub_period_ns / SECOND);
    if (c->is_strict) {
        (void)fputs("strict_policy = yes\n", file);
    }
    for (unsigned i = 0; i < c->n_nodes; i++) {
        (void)fprintf(file, "[node %u]\naddress = %s\n", c->nodes[i].id,
                      c->nodes[i].address);
    }
    (void)fclose(file);
    return text;
}

static void write_conf(const struct sim_node *node,
                       const char *name,
                       char *text)
{
    char *path = sim_format("/etc/gabion/%s-%u.conf", name, node->id);

    files_write(node->machine, path, text);
    free(path);
    free(text);
}

static void configure(const struct sim_node *node)
{
    int64_t timeout_s = choose_scale("setting.disk_timeout", 3, 20);
    bool is_verbose = choose_flag("setting.debug_log", 0);

    write_conf(node, "cluster",
               node->id <= n_first_nodes
                   ? sim_format("%s", first_conf)
                   : sim_format("%s[node %u]\naddress = %s\n", first_conf,
                                node->id, node->address));
    write_conf(node, "storaged",
               sim_format("[node]\nid = %u\ndata = %s\n%s%s\n%s\n"
                          "cluster = /etc/gabion/cluster-%u.conf\n"
                          "identity = none\nmetrics = no\nlog_level = %s\n"
                          "disk_timeout = %" PRId64 "\n",
                          node->id, node->data,
                          node->ssd != nullptr ? "metadata = " : "",
                          node->metadata,
                          sim_cluster.has_keys ? "keys = " KEY_FILE : "",
                          node->id, is_verbose ? "debug" : "info", timeout_s));
}

/* ---------------------------------------------------------- hosts and nodes */

struct machine *cluster_add_host(void)
{
    char *name = sim_format("host%u", sim_cluster.n_hosts + 1);
    struct machine *host = machine_new(name);

    assert(sim_cluster.n_hosts < MANY_NODES_MAX);
    sim_cluster.hosts[sim_cluster.n_hosts++] = host;
    files_write(host, KEY_FILE, "1 " KEY KEY "\n");
    free(name);
    return host;
}

char *cluster_next_address(const struct machine *host)
{
    return sim_format("%s:%u", host->address,
                      FIRST_PORT + sim_cluster.n_nodes + 1);
}

static struct sim_node *make_node(struct machine *host)
{
    struct sim_node *node = &sim_cluster.nodes[sim_cluster.n_nodes];
    struct rng rng = rng_named("node", sim_cluster.n_nodes);
    uint64_t capacity = choose_scale("shape.disk_mib", 1024, 16384) * MIB;
    char *address = cluster_next_address(host);
    char *seeds = sim_cluster.seeds;

    assert(sim_cluster.n_nodes < MANY_NODES_MAX);
    node->id = ++sim_cluster.n_nodes;
    node->machine = host;
    (void)snprintf(node->address, sizeof node->address, "%s", address);
    (void)snprintf(node->data, sizeof node->data, "/srv/disk%u", node->id);
    if (plain_capacity != 0) {
        capacity = plain_capacity;
    } else if (choose_flag("shape.unequal_disks", 20)) {
        capacity *= 1 + rng_below(&rng, 3);
    }
    node->disk = disk_new(host, node->data, capacity);
    if (plain_capacity == 0 && choose_flag("shape.ssd", 20)) {
        (void)snprintf(node->metadata, sizeof node->metadata, "/srv/ssd%u",
                       node->id);
        node->ssd = disk_new(host, node->metadata, capacity);
    }
    if (node->id <= NODES_MAX) {
        sim_cluster.seeds = seeds == nullptr
                                ? sim_format("%s", address)
                                : sim_format("%s,%s", seeds, address);
    }
    free(address);
    return node;
}

struct sim_node *cluster_add_node(struct machine *host)
{
    struct sim_node *node = make_node(host);

    configure(node);
    return node;
}

void cluster_wipe(const struct sim_node *node)
{
    disk_replace(node->disk);
    if (node->ssd != nullptr) {
        disk_replace(node->ssd);
    }
}

bool cluster_has(const struct sim_node *node)
{
    return !node->is_lost && !node->is_removed;
}

unsigned cluster_size(void)
{
    unsigned n = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        n += cluster_has(&sim_cluster.nodes[i]);
    }
    return n;
}

unsigned cluster_nodes_on(const struct machine *machine)
{
    unsigned nodes = 0;

    for (unsigned i = 0; i < MIN(sim_cluster.n_nodes, NODES_MAX); i++) {
        nodes |= machine == nullptr || sim_cluster.nodes[i].machine == machine
                     ? 1u << i
                     : 0;
    }
    return nodes;
}

struct sim_node *cluster_pick(struct rng *rng)
{
    /* The result changes little if a reduced run lacks an added node. */
    struct rng own = { rng_next(rng) };

    for (;;) {
        struct sim_node *node = &sim_cluster.nodes[rng_below(&own, NODES_MAX)];

        if (node->id != 0 && cluster_has(node)) {
            return node;
        }
    }
}

static void start_nodes(unsigned n_hosts)
{
    struct sim_cluster *c = &sim_cluster;

    choose_coding(n_first_nodes);
    choose_settings();
    for (unsigned i = 0; i < n_first_nodes; i++) {
        (void)make_node(i < n_hosts ? cluster_add_host()
                                    : c->hosts[i % c->n_hosts]);
    }
    c->console = machine_new("console");
    first_conf = print_cluster_conf();
    for (unsigned i = 0; i < c->n_nodes; i++) {
        configure(&c->nodes[i]);
        service_enable(&c->nodes[i]);
    }
}

void cluster_form(void)
{
    struct sim_cluster *c = &sim_cluster;
    bool is_large = choose_flag("shape.large", 4);
    unsigned n_hosts;

    n_first_nodes = (unsigned)choose("shape.nodes", 3, is_large ? 10 : 6);
    n_hosts = choose_flag("shape.shared_hosts", 25)
                  ? (unsigned)choose("shape.hosts", 1, n_first_nodes)
                  : n_first_nodes;
    c->n_shards = (unsigned)choose("shape.shards", 1, is_large ? 8 : 3);
    start_nodes(n_hosts);
    faults_disturb_formation();
    services_await();
    (void)gabion_require(FORM_NS, "status");
}

void cluster_form_plain(unsigned n_nodes, uint64_t capacity)
{
    n_first_nodes = n_nodes;
    plain_capacity = capacity;
    sim_cluster.n_shards = (unsigned)choose("shape.shards", 1, 2);
    start_nodes(n_nodes);
    services_await();
    (void)gabion_require(FORM_NS, "status");
}
