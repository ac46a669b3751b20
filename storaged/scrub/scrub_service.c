#include "storaged/scrub/scrub_service.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"

struct scrub_service {
    char data[PATH_MAX];
    struct block_store *store;     /* borrowed */
    struct map_tracker *maps;      /* borrowed */
    struct db_scrubber *databases; /* borrowed or NULL */
    uint64_t cluster;
    struct cluster_view view;
    struct inventory *inventory; /* owned */
    struct scrubber *scrubber;   /* owned */
};

/* cluster_view.map */
static struct cluster_map *newest_map(void *context)
{
    struct scrub_service *scrub_service = context;

    return map_tracker_get(scrub_service->maps);
}

/* scrubber_config.found */
static void found_damage(void *context)
{
    struct scrub_service *scrub_service = context;

    inventory_wake(scrub_service->inventory);
    scrubber_wake(scrub_service->scrubber);
}

void scrub_service_get_stats(struct scrub_service *scrub_service,
                             struct scrub_state *ret_scrub,
                             struct inventory_stats *ret_inventory)
{
    scrubber_get_state(scrub_service->scrubber, ret_scrub);
    inventory_get_stats(scrub_service->inventory, ret_inventory);
}

static void handle_scrub(struct rpc_request *rpc, void *context)
{
    const Gabion__ScrubRequest *request =
        (const Gabion__ScrubRequest *)rpc_request_message(rpc);
    struct scrub_service *scrub_service = context;
    static char other_cluster[] = "this node belongs to another cluster";
    struct inventory_stats stats;
    struct scrub_state state;
    Gabion__ScrubReply reply;

    gabion__scrub_reply__init(&reply);
    if (request->cluster != scrub_service->cluster) {
        reply.error = ESTALE;
        reply.detail = other_cluster;
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
        return;
    }
    if (request->begin) {
        scrubber_request_pass(scrub_service->scrubber);
        inventory_request_pass(scrub_service->inventory);
    }
    if (request->allow_deletion) {
        inventory_allow_deletion(scrub_service->inventory);
    }
    if (request->begin && scrub_service->databases != nullptr) {
        db_scrubber_request_pass(scrub_service->databases);
    }
    scrub_service_get_stats(scrub_service, &state, &stats);
    if (scrub_service->databases != nullptr &&
        db_scrubber_has_request(scrub_service->databases)) {
        state.is_running = state.is_manual = true;
    }
    reply.running = state.is_running;
    reply.hurried = state.is_manual;
    reply.total = state.total;
    reply.done = state.done;
    reply.started_s = state.started_s;
    reply.finished_s = state.finished_s;
    reply.n_damaged = state.n_found;
    reply.n_orphans = stats.n_orphans;
    reply.n_held_orphans = stats.n_held_orphans;
    reply.n_surplus = stats.n_surplus;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

int scrub_service_new(const struct scrub_service_config *config,
                      struct scrub_service **ret_service)
{
    struct scrub_service *scrub_service = calloc(1, sizeof *scrub_service);
    struct inventory_config inventory = { config->store, config->rpc,
                                          config->node, nullptr };
    struct scrubber_config scrubber = { config->store, nullptr, found_damage,
                                        scrub_service, nullptr };
    int rc;

    if (scrub_service == nullptr) {
        return -ENOMEM;
    }
    scrub_service->store = config->store;
    scrub_service->maps = config->maps;
    scrub_service->databases = config->databases;
    scrub_service->cluster = config->cluster;
    scrub_service->view.map = newest_map;
    scrub_service->view.context = scrub_service;
    (void)snprintf(scrub_service->data, sizeof scrub_service->data, "%s",
                   config->data);
    scrubber.data = scrub_service->data;
    inventory.view = scrubber.view = &scrub_service->view;
    rc = inventory_new(&inventory, &scrub_service->inventory);
    if (rc == 0) {
        rc = scrubber_new(&scrubber, &scrub_service->scrubber);
    }
    if (rc != 0) {
        scrub_service_free(scrub_service);
        return rc;
    }
    block_service_report_alarm(
        config->blocks, inventory_held_orphans(scrub_service->inventory));
    block_service_on_damage(config->blocks, found_damage, scrub_service);
    *ret_service = scrub_service;
    return 0;
}

void scrub_service_free(struct scrub_service *scrub_service)
{
    if (scrub_service != nullptr) {
        scrubber_free(scrub_service->scrubber);
        inventory_free(scrub_service->inventory);
        free(scrub_service);
    }
}

int scrub_service_start(struct scrub_service *scrub_service)
{
    int rc = inventory_start(scrub_service->inventory);

    if (rc == 0 && scrub_service->databases != nullptr) {
        rc = db_scrubber_start(scrub_service->databases, &scrub_service->view,
                               scrub_service->store);
    }
    return rc != 0 ? rc : scrubber_start(scrub_service->scrubber);
}

void scrub_service_stop(struct scrub_service *scrub_service)
{
    scrubber_stop(scrub_service->scrubber);
    if (scrub_service->databases != nullptr) {
        db_scrubber_stop(scrub_service->databases);
    }
    inventory_stop(scrub_service->inventory);
}

void scrub_service_bind(struct scrub_service *scrub_service,
                        struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_SCRUB_SERVICE, scrub_service);
}
