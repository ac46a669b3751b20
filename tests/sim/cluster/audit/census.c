#include "tests/sim/cluster/audit/census.h"

#include <assert.h>
#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/audit/bytes.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

/* The other bits of `unit` are flags: see common/object/objio.h. */
static const char objects_query[] =
    "SELECT session, serial, live > 0, k, m,"
    " (size - 1) / (k * (unit & 0x1ff000)) + 1 FROM object";

/* The objects of the last census, without their copies. */
static struct sim_census previous;
static int64_t previous_ns;

/* Where a PutBlockRequest has its object: after the cluster's id, and the tags
 * and lengths of the key and of its first field. */
constexpr unsigned PUT_OBJECT_OFFSET = 13;

/* A power cut may take all blocks of an object before a census has seen one. */
struct first_put {
    struct object_name name;
    int64_t ns;
};

static void *first_puts; /* a tree of tsearch(3) */

/* Copies, objects and puts all begin with a name. */
static int compare_names(const void *a, const void *b)
{
    const struct object_name *first = a;
    const struct object_name *second = b;

    if (first->session != second->session) {
        return first->session < second->session ? -1 : 1;
    }
    return (first->serial > second->serial) - (first->serial < second->serial);
}

/* A total order, because qsort(3) need not be stable. */
static int compare_copies(const void *a, const void *b)
{
    const struct copy *first = a;
    const struct copy *second = b;
    int order = compare_names(a, b);

    order = order != 0 ? order : (int)first->node->id - (int)second->node->id;
    order = order != 0 ? order : strcmp(first->path, second->path);
    return order != 0 ? order : (int)first->offset - (int)second->offset;
}

static struct counted *search(struct counted *objects,
                              size_t n,
                              struct object_name name)
{
    return n > 0 ? bsearch(&name, objects, n, sizeof *objects, compare_names)
                 : nullptr;
}

static void sort_objects(struct sim_census *census)
{
    if (census->n_objects > 0) {
        qsort(census->objects, census->n_objects, sizeof *census->objects,
              compare_names);
    }
}

static void note_request(const struct machine *,
                         const char *method,
                         const uint8_t *message,
                         size_t size)
{
    const uint8_t *id;
    struct first_put *put;

    if (strcmp(method, "/gabion.Block/PutBlock") != 0) {
        return;
    }
    id = message + PUT_OBJECT_OFFSET;
    assert(size >= PUT_OBJECT_OFFSET + sizeof put->name &&
           id[-1] == sizeof put->name);
    put = sim_alloc(sizeof *put);
    *put = (struct first_put){ { big64(id), big64(id + 8) }, now_ns() };
    if (*(void **)tsearch(put, &first_puts, compare_names) != put) {
        free(put);
    }
}

void sim_census_watch_puts(void)
{
    network_observe(note_request);
}

/* For an object that the last census did not have. */
static int64_t find_unwritten_ns(struct object_name name)
{
    struct first_put **put = tfind(&name, &first_puts, compare_names);

    return put != nullptr ? MIN((*put)->ns, previous_ns) : previous_ns;
}

static struct counted *add_object(struct sim_census *census,
                                  struct object_name name)
{
    const struct counted *known = sim_census_find(&previous, name);

    census->objects =
        grown(census->objects, census->n_objects, sizeof *census->objects);
    census->objects[census->n_objects] = (struct counted){
        .name = name,
        .unwritten_ns =
            known != nullptr ? known->unwritten_ns : find_unwritten_ns(name),
        .committed_ns = known != nullptr ? known->committed_ns : NEVER,
    };
    return &census->objects[census->n_objects++];
}

static void add_row(struct sim_census *census,
                    sqlite3_stmt *row,
                    unsigned shard)
{
    const struct counted named = {
        .name = { (uint64_t)sqlite3_column_int64(row, 0),
                  (uint64_t)sqlite3_column_int64(row, 1) }
    };
    struct counted *object;

    if (counted_shard(&named) != shard) {
        return; /* it is borrowed */
    }
    object = add_object(census, named.name);
    object->state =
        sqlite3_column_int(row, 2) != 0 ? COUNTED_LIVE : COUNTED_GARBAGE;
    object->k = (unsigned)sqlite3_column_int(row, 3);
    object->m = (unsigned)sqlite3_column_int(row, 4);
    object->n_stripes = (unsigned)sqlite3_column_int(row, 5);
    if (object->committed_ns == NEVER) {
        object->committed_ns = now_ns();
    }
}

/* Returns the replica's applied index, or -1 if it cannot be read. */
static int64_t read_replica(struct sim_census *census,
                            const struct sim_node *node,
                            unsigned shard)
{
    sqlite3 *database =
        cluster_has(node) ? database_of_shard(node, shard) : nullptr;
    size_t n_before = census->n_objects;
    sqlite3_stmt *rows = nullptr;
    int64_t applied;
    int code;

    if (database == nullptr) {
        return -1;
    }
    applied = database_number(database, "SELECT applied FROM counter");
    (void)sqlite3_prepare_v2(database, objects_query, -1, &rows, nullptr);
    while ((code = sqlite3_step(rows)) == SQLITE_ROW) {
        add_row(census, rows, shard);
    }
    (void)sqlite3_finalize(rows);
    (void)sqlite3_close(database);
    if (code != SQLITE_DONE || applied < 0) {
        census->n_objects = n_before;
        return -1;
    }
    return applied;
}

static void read_shards(struct sim_census *census)
{
    const struct claim *claim = claim_latest();

    census->is_complete = true;
    for (unsigned shard = 0; shard < claim->n_shards; shard++) {
        int64_t applied = -1;

        for (unsigned i = 0; applied < 0 && i < sim_cluster.n_nodes; i++) {
            unsigned index =
                (claim->shards[shard].newest + i) % sim_cluster.n_nodes;

            applied = read_replica(census, &sim_cluster.nodes[index], shard);
        }
        census->applied[shard] = applied;
        census->is_complete &= applied >= 0;
    }
    sort_objects(census);
}

static void read_copies(struct sim_census *census)
{
    struct copies *copies = &census->copies;
    size_t n_rows = census->n_objects;
    struct counted *object = nullptr;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (cluster_has(&sim_cluster.nodes[i])) {
            copies_read(&sim_cluster.nodes[i], copies);
        }
    }
    if (copies->n > 0) {
        qsort(copies->items, copies->n, sizeof *copies->items, compare_copies);
    }
    for (size_t i = 0; i < copies->n; i++) {
        const struct copy *copy = &copies->items[i];

        if (object == nullptr || compare_names(object, copy) != 0) {
            object = search(census->objects, n_rows, copy->object);
            object =
                object != nullptr ? object : add_object(census, copy->object);
            object->copies = copy;
        }
        object->n_copies++;
    }
    sort_objects(census);
}

struct sim_census *sim_census_take(void)
{
    struct sim_census *census = sim_alloc(sizeof *census);

    read_shards(census);
    read_copies(census);
    free(previous.objects);
    previous.objects =
        sim_alloc((census->n_objects + 1) * sizeof *previous.objects);
    previous.n_objects = census->n_objects;
    for (size_t i = 0; i < census->n_objects; i++) {
        previous.objects[i] = census->objects[i];
        previous.objects[i].copies = nullptr;
    }
    previous_ns = now_ns();
    report_count("audit.census");
    return census;
}

void sim_census_free(struct sim_census *census)
{
    free(census->objects);
    free(census->copies.items);
    free(census);
}

const struct counted *sim_census_find(const struct sim_census *census,
                                      struct object_name name)
{
    return search(census->objects, census->n_objects, name);
}

unsigned counted_shard(const struct counted *object)
{
    return (unsigned)(object->name.serial >> 56);
}

char *counted_describe(const struct counted *object, unsigned stripe)
{
    static const char *const states[] = { "unknown", "live", "dead" };
    static const char *const damages[] = { [COPY_INTACT] = "",
                                           [COPY_LATENT] = " (damaged)",
                                           [COPY_MARKED] = " (marked)" };
    char *text = sim_format("stripe %u of the %s %u+%u object %016" PRIx64
                            "-%016" PRIx64 " has, as block@node:",
                            stripe, states[object->state], object->k, object->m,
                            object->name.session, object->name.serial);

    for (size_t i = 0; i < object->n_copies; i++) {
        const struct copy *copy = &object->copies[i];

        if (copy->stripe == stripe) {
            char *longer = sim_format("%s %u@%u%s", text, copy->index,
                                      copy->node->id, damages[copy->state]);

            free(text);
            text = longer;
        }
    }
    return text;
}

struct spread spread_of(const struct counted *object,
                        unsigned stripe,
                        unsigned states)
{
    struct spread spread = { { 0 } };

    for (size_t i = 0; i < object->n_copies; i++) {
        const struct copy *copy = &object->copies[i];

        if (copy->stripe == stripe && (copy->state & states) != 0) {
            spread.held[copy->node->id - 1] |= UINT64_C(1) << copy->index;
        }
    }
    return spread;
}

uint64_t spread_on(const struct spread *spread, unsigned nodes)
{
    uint64_t indexes = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        indexes |= (nodes & 1u << i) != 0 ? spread->held[i] : 0;
    }
    return indexes;
}

/* NOLINTNEXTLINE(misc-no-recursion): `n` falls */
bool spread_survives(const struct spread *spread,
                     unsigned k,
                     unsigned nodes,
                     const unsigned domains[NODES_MAX],
                     unsigned n)
{
    for (unsigned i = 0; n > 0 && i < sim_cluster.n_nodes; i++) {
        if ((nodes & 1u << i) != 0 && spread->held[i] != 0 &&
            !spread_survives(spread, k, nodes & ~domains[i], domains, n - 1)) {
            return false;
        }
    }
    return (unsigned)__builtin_popcountll(spread_on(spread, nodes)) >= k;
}
