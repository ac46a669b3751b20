/* `gabion tier`: where the data of a tree is, and moving it between its tiers.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cli/admin/tree_path.h"
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cluster/map/cluster_space.h"
#include "cluster/meta/object_info.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/text/size_text.h"
#include "common/thread/backoff.h"
#include "ctl/tree/policy_batch.h"
#include "proto/stubs.pb-c.h"

constexpr unsigned PAGE_EXTENTS = 4096;
constexpr int POLL_MS = 1000;
constexpr int STALLED_MS = 300000;
constexpr unsigned NODES_SHOWN_MAX = 12;

constexpr int HOT = GABION__TIER__TIER_HOT;
constexpr int COLD = GABION__TIER__TIER_COLD;
constexpr int NONE = GABION__TIER__TIER_NONE;

static const char
    *const tier_names[] = { [NONE] = "none", [HOT] = "hot", [COLD] = "cold" };

/* The data that is stored in one way. */
struct place {
    Gabion__Tier tier;
    uint32_t stored; /* a policy; 0: with the metadata */
    uint64_t bytes;
    bool has_node[PLACEMENT_NODES_MAX]; /* by index in the map */
};

struct survey {
    const struct tree_call *call; /* borrowed */
    struct policy_batch batch;    /* has the client, and the requested tier */
    bool is_first;                /* this walk requests the moves */
    int refusal;                  /* of any of them */
    uint64_t *directories;        /* owned: yet to be listed */
    size_t n_directories;
    size_t directories_capacity;
    struct place *places; /* owned */
    size_t n_places;
    uint64_t n_files;
    uint64_t n_tiered;     /* files that have two tiers */
    uint64_t moving_bytes; /* of those, in objects outside the requested tier */
    /* Of those bytes: the shards have dropped the request for the hot tier. */
    uint64_t refused_bytes;
    uint32_t refused_policy; /* of one of their files */
};

/* ------------------------------------------------------------------ survey */

/* NULL when out of memory. */
static struct place *find_place(struct survey *survey,
                                uint32_t policy,
                                uint32_t stored)
{
    Gabion__Tier tier = !policy_has_tiers(policy)       ? NONE
                        : stored == policy_hot(policy)  ? HOT
                        : stored == policy_cold(policy) ? COLD
                                                        : NONE;

    for (size_t i = 0; i < survey->n_places; i++) {
        if (survey->places[i].tier == tier &&
            survey->places[i].stored == stored) {
            return &survey->places[i];
        }
    }
    if (ARRAY_GROW(&survey->places, survey->n_places) != 0) {
        return nullptr;
    }
    survey->places[survey->n_places] =
        (struct place){ .tier = tier, .stored = stored };
    return &survey->places[survey->n_places++];
}

static void add_nodes(struct place *place,
                      const struct cluster_map *map,
                      const struct object_info *object)
{
    const uint32_t *list = placement_nodes(map->placement, &object->id);
    uint32_t n = MIN(object->k + object->m,
                     placement_n_listed(map->placement, &object->id));

    for (uint32_t i = 0; i < n; i++) {
        place->has_node[cluster_map_node(map, list[i]) - map->nodes] = true;
    }
}

static int add_extent(struct survey *survey,
                      const Gabion__GetLayoutReply *page,
                      const Gabion__Extent *extent)
{
    struct object_info object = { 0 };
    uint32_t stored = 0;
    struct place *place;

    if (extent->object != 0) {
        object = object_info_decode(page->object[extent->object - 1]);
        stored = policy_of_object(&object.id, object.k, object.m, object.unit);
    }
    place = find_place(survey, page->attr->policy, stored);
    if (place == nullptr) {
        return -ENOMEM;
    }
    place->bytes += extent->length;
    add_nodes(place, survey->call->map, &object);
    if (stored != 0 && policy_has_tiers(page->attr->policy) &&
        survey->batch.tier != NONE && place->tier != survey->batch.tier) {
        survey->moving_bytes += extent->length;
        if (page->has_no_return) {
            survey->refused_bytes += extent->length;
            survey->refused_policy = page->attr->policy;
        }
    }
    return 0;
}

static int request_move(struct survey *survey, uint64_t ino, uint32_t policy)
{
    Gabion__Spill spill =
        survey->call->map->classes[policy_class(policy)].spill;

    if (survey->batch.tier == HOT && spill != GABION__SPILL__SPILL_NONE) {
        errmsg_set(survey->batch.client->msg,
                   "the hot tier takes no data, because class %s %s: see "
                   "gabion status",
                   disk_class_name(policy_class(policy)),
                   spill == GABION__SPILL__SPILL_FULL ? "is full"
                                                      : "has failed");
        return -ENOSPC;
    }
    return policy_batch_add(&survey->batch, ino, nullptr, policy);
}

static int add_file(struct survey *survey, uint64_t ino)
{
    Gabion__GetLayoutRequest request =
        GET_LAYOUT_REQUEST(.ino = ino, .limit = PAGE_EXTENTS,
                           .reads_compressed = true,
                           .checks_return =
                               survey->batch.tier == HOT && !survey->is_first);
    uint32_t policy = 0;
    bool is_end = false;
    int rc = 0;

    while (rc == 0 && !is_end) {
        Gabion__GetLayoutReply *page;

        rc = call_get_layout(light_to_inode(survey->batch.client, ino),
                             &request, &page);
        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        for (size_t i = 0; i < page->n_extent && rc == 0; i++) {
            rc = add_extent(survey, page, page->extent[i]);
            request.offset = page->extent[i]->offset + page->extent[i]->length;
        }
        policy = page->attr->policy;
        is_end = page->end || page->n_extent == 0;
        gabion__get_layout_reply__free_unpacked(page, nullptr);
    }
    survey->n_files++;
    survey->n_tiered += policy_has_tiers(policy);
    return rc == 0 && policy_has_tiers(policy) && survey->is_first &&
                   survey->batch.tier != NONE
               ? request_move(survey, ino, policy)
               : rc;
}

static int add_inode(struct survey *survey, uint64_t ino, uint32_t mode)
{
    if (!S_ISDIR(mode)) {
        return S_ISREG(mode) ? add_file(survey, ino) : 0;
    }
    if (ARRAY_RESERVE(&survey->directories, &survey->directories_capacity,
                      survey->n_directories + 1) != 0) {
        return -ENOMEM;
    }
    survey->directories[survey->n_directories++] = ino;
    return 0;
}

/* light_visit_cb */
static int visit(void *survey, uint64_t, const Gabion__DirEntry *entry)
{
    return add_inode(survey, entry->ino, entry->mode);
}

/* policy_batch.refused */
static void note_refusal(void *context, uint64_t, int rc)
{
    struct survey *survey = context;

    survey->refusal = rc;
}

static int walk(struct survey *survey, const struct tree_path *path)
{
    int rc;

    free(survey->places);
    survey->places = nullptr;
    survey->n_places = 0;
    survey->n_files = survey->n_tiered = survey->moving_bytes = 0;
    survey->refused_bytes = 0;
    rc = add_inode(survey, path->ino, path->type);
    while (rc == 0 && survey->n_directories > 0) {
        rc = light_client_list(survey->batch.client,
                               survey->directories[--survey->n_directories],
                               false, visit, survey);
    }
    survey->is_first = false;
    return rc != 0 ? rc : policy_batch_flush(&survey->batch);
}

/* A return to the hot tier waits neither for room nor for nodes. */
static int explain_refusal(const struct survey *survey, struct errmsg *msg)
{
    const struct cluster_map *map = survey->call->map;
    const struct objio_policy hot =
        policy_to_objio(policy_hot(survey->refused_policy), &map->policy);
    struct cluster_space space = { 0 };
    bool lacks_nodes = false;

    if (cluster_space_query(survey->call->rpc, map, &space) == 0) {
        uint32_t n_up = 0;

        if (hot.disk_class != DISK_CLASS_ANY) {
            cluster_space_keep_class(&space, map, hot.disk_class);
        }
        for (size_t i = 0; i < space.n; i++) {
            n_up += space.nodes[i].is_known;
        }
        lacks_nodes = n_up < MIN(space.n, hot.k + hot.m);
    }
    cluster_space_clear(&space);
    errmsg_set(msg, "%s stays cold, because the hot tier has %s",
               size_text(survey->refused_bytes).text,
               lacks_nodes ? "too few nodes up: see gabion status"
                           : "too little free space: see gabion df, and make "
                             "room with gabion tier --cold");
    return lacks_nodes ? -EBUSY : -ENOSPC;
}

static int await_moves(struct survey *survey,
                       const struct tree_path *path,
                       struct errmsg *msg)
{
    struct backoff backoff = { 0 };
    uint64_t least = UINT64_MAX;
    int rc = 0;

    while (rc == 0 && survey->moving_bytes > 0) {
        if (survey->refused_bytes == survey->moving_bytes) {
            return explain_refusal(survey, msg);
        }
        if (survey->moving_bytes < least) {
            least = survey->moving_bytes;
            backoff = backoff_until(clock_mono_ms() + STALLED_MS, POLL_MS);
        }
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(msg,
                       "%s has not moved for five minutes: see gabion status",
                       size_text(survey->moving_bytes).text);
            return -EBUSY;
        }
        rc = walk(survey, path);
    }
    return rc;
}

/* ------------------------------------------------------------------ output */

static const char *name_of(const struct place *place,
                           char text[POLICY_TEXT_SIZE])
{
    if (place->stored == 0) {
        return "metadata";
    }
    policy_print_full(place->stored, text);
    return text;
}

static void print_json(const struct survey *survey)
{
    const struct cluster_map *map = survey->call->map;
    uint64_t sums[COLD + 1] = { 0 };
    json_t *places = json_array();

    for (size_t i = 0; i < survey->n_places; i++) {
        const struct place *place = &survey->places[i];
        json_t *nodes = json_array();
        char text[POLICY_TEXT_SIZE];

        for (size_t j = 0; j < map->n_nodes; j++) {
            if (place->has_node[j]) {
                json_append(&nodes, json_uint(map->nodes[j].id));
            }
        }
        sums[place->tier] += place->bytes;
        json_append(&places,
                    json_pack("{s:s, s:s, s:o, s:o}", "tier",
                              tier_names[place->tier], "stored",
                              name_of(place, text), "bytes",
                              json_uint(place->bytes), "nodes", nodes));
    }
    json_print(json_pack("{s:o, s:o, s:o, s:o, s:o}", "files",
                         json_uint(survey->n_files), "hot_bytes",
                         json_uint(sums[HOT]), "cold_bytes",
                         json_uint(sums[COLD]), "moving_bytes",
                         json_uint(survey->moving_bytes), "places", places),
               survey->call->file);
}

static void print_place(const struct tree_call *call, const struct place *place)
{
    char text[POLICY_TEXT_SIZE];
    size_t n = 0;

    (void)fprintf(call->file, "%-4s  %-27s  %9s", tier_names[place->tier],
                  name_of(place, text), size_text(place->bytes).text);
    for (size_t i = 0; i < call->map->n_nodes; i++) {
        if (place->has_node[i] && ++n <= NODES_SHOWN_MAX) {
            (void)fprintf(call->file, "%s%" PRIu32, n == 1 ? "  " : ",",
                          call->map->nodes[i].id);
        }
    }
    if (n > NODES_SHOWN_MAX) {
        (void)fprintf(call->file, " and %zu more", n - NODES_SHOWN_MAX);
    }
    (void)fputc('\n', call->file);
}

DEFINE_ORDER(by_tier,
             struct place,
             place,
             (unsigned)place->tier - 1,
             place->stored);

static void print(const struct survey *survey)
{
    const struct tree_call *call = survey->call;

    SORT(survey->places, survey->n_places, by_tier);
    if (call->json) {
        print_json(survey);
        return;
    }
    (void)fprintf(call->file, "TIER  %-27s  %9s  NODES\n", "STORED AS", "SIZE");
    for (size_t i = 0; i < survey->n_places; i++) {
        print_place(call, &survey->places[i]);
    }
    if (survey->moving_bytes > 0) {
        (void)fprintf(
            call->file,
            "%s will move to the %s tier, beginning within a minute.\n",
            size_text(survey->moving_bytes).text,
            tier_names[survey->batch.tier]);
    }
}

/* ----------------------------------------------------------------- command */

static int survey_path(struct survey *survey, struct errmsg *msg)
{
    const struct tree_call *call = survey->call;
    struct tree_path path;
    int rc =
        tree_path_find(call->rpc, call->map, call->operands[0], &path, msg);

    if (rc == 0 && path.ino == 0) {
        errmsg_set(msg, "%s: %s", call->operands[0], err_text(ENOENT));
        return -ENOENT;
    }
    rc = rc != 0 ? rc : walk(survey, &path);
    if (rc != 0 || survey->batch.tier == NONE) {
        return rc;
    }
    if (survey->refusal != 0) {
        errmsg_set(msg, "cannot move all of %s: %s", call->operands[0],
                   err_text(survey->refusal));
        return -EPERM;
    }
    if (survey->n_tiered == 0 && survey->n_files > 0) {
        errmsg_set(msg,
                   "no file of %s has a cold policy: set one with gabion "
                   "policy --cold -R",
                   call->operands[0]);
        return -ENODATA;
    }
    return tree_call_has(call, "wait") ? await_moves(survey, &path, msg) : 0;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    struct survey survey = { .call = call,
                             .batch = { &light, note_refusal,
                                        .context = &survey },
                             .is_first = true };
    int rc;

    survey.batch.tier = tree_call_has(call, "hot")    ? HOT
                        : tree_call_has(call, "cold") ? COLD
                                                      : NONE;
    rc = survey_path(&survey, msg);
    if (rc == 0) {
        print(&survey);
    }
    free(survey.directories);
    free(survey.places);
    light_client_close(&light);
    return rc;
}

static int check(struct tree_call *call, struct errmsg *msg)
{
    int n_tiers = tree_call_has(call, "hot") + tree_call_has(call, "cold");

    if (n_tiers > 1) {
        return argument_refuse("--hot and --cold cannot be combined", msg);
    }
    return n_tiers == 0 && tree_call_has(call, "wait")
               ? argument_refuse("--wait needs --hot or --cold", msg)
               : 0;
}

/* clang-format off */
static const char help[] =
    "gabion tier PATH [--json]\n"
    "gabion tier PATH --hot|--cold [--wait]\n"
    "\n"
    "Show where the data of a file or a whole tree is: its tier, its policy and the\n"
    "nodes to which it is assigned. gabion policy --cold gives files two tiers.\n"
    "PATH is on a mount, or starts at the root of the cluster's filesystem.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --hot            bring the data back to its hot tier. That counts as a read,\n"
    "                   so it stays there for another period\n"
    "  --cold           move the data to its cold tier now\n"
    "  --wait           return when it has moved\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion tier /mnt/gabion/home/ann/film.mov\n"
    "  gabion tier /mnt/gabion/projects/2019 --hot --wait\n";
/* clang-format on */

const struct tree_group tier_group = {
    .name = "tier",
    .summary = "show where data is, and move it between hot and cold disks",
    .help = help,
    .flags = TREE_ON_PATHS,
    .command = { .required = { "a path on a Gabion mount or in the cluster" },
                 .options = { "hot", "cold", "wait" },
                 .check = check,
                 .run = run },
};
