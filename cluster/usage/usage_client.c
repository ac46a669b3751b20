#include "cluster/usage/usage_client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "proto/wire.h"

constexpr int POLL_US = 20000;

static int send_to_usage(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    struct usage_client *client = route.context;
    uint32_t shard = (uint32_t)route.target;
    struct stub_route leader = TO_LEADER(
        client->rpc, client->map, .shard = shard,
        .timeout_ms = client->timeout_ms, .first_node = client->leaders[shard],
        .replier = &client->leaders[shard],
        .should_abort = client->should_abort, .context = client->context);
    int rc;

    if (clock_mono_ms() < client->down_until_ms[shard]) {
        return -EHOSTUNREACH;
    }
    rc = leader.send(leader, method, request, ret_reply);
    if (rc == -EHOSTUNREACH) {
        client->down_until_ms[shard] = clock_mono_ms() + client->timeout_ms;
    }
    return rc;
}

/* A route that remembers each shard's leader, and which shards are down. */
static struct stub_route to_usage(struct usage_client *client, uint32_t shard)
{
    return (struct stub_route){ send_to_usage, client, shard };
}

int usage_client_read(struct usage_client *client,
                      uint32_t shard,
                      Gabion__UsageRequest *request,
                      Gabion__UsageReply **ret_reply)
{
    int rc = call_usage(to_usage(client, shard), request, ret_reply);

    if (rc == 0 && (*ret_reply)->n_directory != request->n_directory) {
        gabion__usage_reply__free_unpacked(*ret_reply, nullptr);
        *ret_reply = nullptr;
        return -EPROTO;
    }
    return rc;
}

int usage_client_change(struct usage_client *client,
                        uint32_t shard,
                        Gabion__ChangeUsage *op,
                        Gabion__ChangeUsageReply *ret_reply)
{
    Gabion__ChangeUsageReply *reply;
    int rc = op != nullptr && op->quota != nullptr
                 ? CALL_SET_QUOTA(to_usage(client, shard), &reply, .op = op)
                 : CALL_CHANGE_USAGE(to_usage(client, shard), &reply, .op = op);

    if (rc == 0 && ret_reply != nullptr) {
        gabion__change_usage_reply__init(ret_reply);
        ret_reply->n_deliveries = reply->n_deliveries;
        ret_reply->wait_ms = reply->wait_ms;
    }
    gabion__change_usage_reply__free_unpacked(reply, nullptr);
    return rc;
}

int usage_client_list_quotas(struct usage_client *client,
                             bool measures,
                             Gabion__ListQuotasReply **ret_reply)
{
    Gabion__ListQuotasRequest request =
        LIST_QUOTAS_REQUEST(.measures = measures);
    int64_t deadline_ms = clock_mono_ms() + 2 * client->timeout_ms;

    while (clock_mono_ms() < deadline_ms) {
        Gabion__ListQuotasReply *reply;
        int rc = call_list_quotas(to_usage(client, 0), &request, &reply);

        if (rc != 0 || !measures || reply->is_measured) {
            *ret_reply = reply;
            return rc;
        }
        request.ticket = reply->ticket;
        gabion__list_quotas_reply__free_unpacked(reply, nullptr);
        (void)usleep(POLL_US);
    }
    return -ETIMEDOUT;
}

static uint32_t shard_of(const struct usage_client *client, uint64_t ino)
{
    return client->map->slot_shard[ino_slot(ino)];
}

/* Read those of at most USAGE_DIRECTORIES_MAX totals that are in the shard. */
static int read_totals(struct usage_client *client,
                       uint32_t shard,
                       struct usage_total *totals,
                       size_t n)
{
    uint64_t inos[USAGE_DIRECTORIES_MAX];
    Gabion__UsageReply *reply = nullptr;
    Gabion__UsageRequest request = USAGE_REQUEST(.directory = inos);
    int rc;

    for (size_t i = 0; i < n; i++) {
        if (shard_of(client, totals[i].ino) == shard) {
            inos[request.n_directory++] = totals[i].ino;
        }
    }
    if (request.n_directory == 0) {
        return 0;
    }
    rc = usage_client_read(client, shard, &request, &reply);
    for (size_t i = 0, next = 0; rc == 0 && i < n; i++) {
        if (shard_of(client, totals[i].ino) == shard) {
            const Gabion__DirectoryUsage *usage = reply->directory[next++];

            totals[i].used =
                (struct quota_amount){ usage->bytes, usage->files };
            totals[i].is_known = true;
        }
    }
    gabion__usage_reply__free_unpacked(reply, nullptr);
    return rc;
}

int usage_client_totals(struct usage_client *client,
                        struct usage_total *totals,
                        size_t n)
{
    int first_rc = 0;

    for (size_t i = 0; i < n; i += USAGE_DIRECTORIES_MAX) {
        for (uint32_t shard = 0; shard < client->map->n_shards; shard++) {
            int rc = read_totals(client, shard, totals + i,
                                 MIN(n - i, USAGE_DIRECTORIES_MAX));

            first_rc = first_rc != 0 ? first_rc : rc;
        }
    }
    return first_rc;
}

DEFINE_ORDER(by_size,
             struct usage_total,
             t,
             DESCENDING(t->used.bytes),
             t->name);

struct children {
    struct usage_total *items; /* owned */
    size_t n;
    size_t capacity;
    char after[NAME_LENGTH_MAX + 1];
};

static void copy_name(char name[NAME_LENGTH_MAX + 1], ProtobufCBinaryData bytes)
{
    size_t length = MIN(bytes.len, NAME_LENGTH_MAX);

    if (length > 0) {
        memcpy(name, bytes.data, length);
    }
    name[length] = '\0';
}

static int add_page(struct usage_client *client,
                    uint64_t directory,
                    struct children *children)
{
    Gabion__UsageReply *reply = nullptr;
    size_t first = children->n;
    int rc =
        usage_client_read(client, shard_of(client, directory),
                          &USAGE_REQUEST(.parent = directory,
                                         .after = wire_text(children->after)),
                          &reply);

    if (rc == 0) {
        copy_name(children->after, reply->next);
        rc = ARRAY_RESERVE(&children->items, &children->capacity,
                           first + reply->n_child + 1);
    }
    for (size_t i = 0; rc == 0 && i < reply->n_child; i++) {
        struct usage_total *child = &children->items[children->n++];

        *child = (struct usage_total){ .ino = reply->child[i]->ino };
        copy_name(child->name, reply->child[i]->name);
    }
    gabion__usage_reply__free_unpacked(reply, nullptr);
    return rc != 0 ? rc
                   : usage_client_totals(client, children->items + first,
                                         children->n - first);
}

int usage_client_children(struct usage_client *client,
                          uint64_t directory,
                          size_t n_max,
                          struct usage_total **ret_children,
                          size_t *ret_n)
{
    struct children children = { .n = 0 };

    do {
        int rc = add_page(client, directory, &children);

        if (rc != 0) {
            free(children.items);
            return rc;
        }
        if (children.n > n_max || children.after[0] == '\0') {
            SORT(children.items, children.n, by_size);
            children.n = MIN(children.n, n_max);
        }
    } while (children.after[0] != '\0');
    *ret_children = children.items;
    *ret_n = children.n;
    return 0;
}
