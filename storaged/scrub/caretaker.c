#include "storaged/scrub/caretaker.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/block.pb-c.h"

struct caretaker {
    struct map_keeper *maps;       /* borrowed */
    struct db_scrubber *databases; /* borrowed or NULL */
    uint64_t cluster;
    struct cluster_view view;
    struct inventory *inventory; /* owned */
    struct scrubber *scrubber;   /* owned */
    struct rpc_method method;
};

/* cluster_view.map */
static struct cluster_map *newest_map(void *context)
{
    struct caretaker *caretaker = context;

    return map_keeper_get(caretaker->maps);
}

/* scrubber_config.found */
static void found_damage(void *context)
{
    struct caretaker *caretaker = context;

    inventory_wake(caretaker->inventory);
}

void caretaker_get_stats(struct caretaker *caretaker,
                         struct scrub_state *ret_scrub,
                         struct inventory_stats *ret_inventory)
{
    scrubber_get_state(caretaker->scrubber, ret_scrub);
    inventory_get_stats(caretaker->inventory, ret_inventory);
}

static void handle_scrub(struct rpc_request *rpc, void *context)
{
    const Gabion__ScrubRequest *request =
        (const Gabion__ScrubRequest *)rpc_request_message(rpc);
    struct caretaker *caretaker = context;
    static char other_cluster[] = "this node belongs to another cluster";
    struct inventory_stats stats;
    struct scrub_state state;
    Gabion__ScrubReply reply;

    gabion__scrub_reply__init(&reply);
    if (request->cluster != caretaker->cluster) {
        reply.error = ESTALE;
        reply.detail = other_cluster;
        rpc_reply(rpc, &reply.base, NULL, 0, 0);
        return;
    }
    if (request->begin) {
        scrubber_hurry(caretaker->scrubber);
    }
    if (request->allow_deletion) {
        inventory_allow_deletion(caretaker->inventory);
    }
    if (request->begin && caretaker->databases != NULL) {
        db_scrubber_hurry(caretaker->databases);
    }
    caretaker_get_stats(caretaker, &state, &stats);
    if (caretaker->databases != NULL &&
        db_scrubber_is_hurried(caretaker->databases)) {
        state.is_running = state.is_hurried = true;
    }
    reply.running = state.is_running;
    reply.hurried = state.is_hurried;
    reply.total = state.total;
    reply.done = state.done;
    reply.started_s = state.started_s;
    reply.finished_s = state.finished_s;
    reply.n_damaged = state.n_found;
    reply.n_orphans = stats.n_orphans;
    reply.n_held_orphans = stats.n_held_orphans;
    reply.n_surplus = stats.n_surplus;
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

int caretaker_new(const struct caretaker_config *config,
                  struct caretaker **ret_caretaker)
{
    struct caretaker *caretaker = calloc(1, sizeof *caretaker);
    struct inventory_config inventory = { config->store, config->rpc,
                                          config->node, NULL };
    struct scrubber_config scrubber = { config->store, NULL, found_damage,
                                        caretaker };
    int rc;

    if (caretaker == NULL) {
        return -ENOMEM;
    }
    caretaker->maps = config->maps;
    caretaker->databases = config->databases;
    caretaker->cluster = config->cluster;
    caretaker->view.map = newest_map;
    caretaker->view.context = caretaker;
    caretaker->method =
        (struct rpc_method){ .path = "/gabion.Block/Scrub",
                             .request_type = &gabion__scrub_request__descriptor,
                             .handler = handle_scrub,
                             .context = caretaker };
    inventory.view = scrubber.view = &caretaker->view;
    rc = inventory_new(&inventory, &caretaker->inventory);
    if (rc == 0) {
        rc = scrubber_new(&scrubber, &caretaker->scrubber);
    }
    if (rc != 0) {
        caretaker_free(caretaker);
        return rc;
    }
    block_service_report_alarm(config->blocks,
                               inventory_held_orphans(caretaker->inventory));
    block_service_on_damage(config->blocks, found_damage, caretaker);
    *ret_caretaker = caretaker;
    return 0;
}

void caretaker_free(struct caretaker *caretaker)
{
    if (caretaker != NULL) {
        scrubber_free(caretaker->scrubber);
        inventory_free(caretaker->inventory);
        free(caretaker);
    }
}

int caretaker_start(struct caretaker *caretaker)
{
    int rc = inventory_start(caretaker->inventory);

    if (rc == 0 && caretaker->databases != NULL) {
        rc = db_scrubber_start(caretaker->databases, &caretaker->view);
    }
    return rc != 0 ? rc : scrubber_start(caretaker->scrubber);
}

void caretaker_stop(struct caretaker *caretaker)
{
    scrubber_stop(caretaker->scrubber);
    if (caretaker->databases != NULL) {
        db_scrubber_stop(caretaker->databases);
    }
    inventory_stop(caretaker->inventory);
}

const struct rpc_method *caretaker_methods(struct caretaker *caretaker,
                                           size_t *ret_n)
{
    *ret_n = 1;
    return &caretaker->method;
}
