/* `gabion du`. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cli/admin/tree_path.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/usage_text.h"
#include "cluster/meta/ino.h"
#include "common/config.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"
#include "proto/stubs.pb-c.h"

#include "client/bulk/light_client.h"

constexpr unsigned DEPTH_MAX = 64;

/* clang-format off */
static const char help[] =
    "gabion du [DIR] [--depth N] [--users] [--groups] [OPTIONS]\n"
    "\n"
    "Show the data and the number of files below a directory (default: the root),\n"
    "without walking it. The figures may be a few seconds old. Sizes exclude holes,\n"
    "parity, snapshots and the trash. Directories count as files, and a file with\n"
    "several names counts once.\n"
    "\n"
    TREE_PATHS
    "\n"
    "  --depth N        also show N levels of subdirectories, the largest first\n"
    "  --users          also show the share of each user\n"
    "  --groups         also show the share of each group\n"
    JSON_OPTION
    CLUSTER_OPTIONS
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n";
/* clang-format on */

struct du {
    const struct tree_call *call; /* borrowed */
    struct light_client light;    /* has the map for `client` */
    struct usage_client client;
    json_t *directories; /* counted: those below the operand */
};

static void print_heading(const char *title, FILE *file)
{
    (void)fprintf(file, "%10s %12s  %s\n", "size", "files", title);
}

static void print_row(struct quota_amount used, const char *name, FILE *file)
{
    (void)fprintf(file, "%10s %12" PRIu64 "  ", size_text(used.bytes).text,
                  used.files);
    path_print(name, file);
    (void)fputc('\n', file);
}

// NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX levels
static int show_children(struct du *du,
                         uint64_t ino,
                         const char *path,
                         uint64_t depth)
{
    struct usage_total *children = nullptr;
    size_t n = 0;
    int rc;

    if (depth == 0) {
        return 0;
    }
    do {
        du->client.map = du->light.map;
        rc = usage_client_children(&du->client, ino, SIZE_MAX, &children, &n);
    } while (light_client_follows(&du->light, rc));
    for (size_t i = 0; rc == 0 && i < n; i++) {
        char *child;

        if (asprintf(&child, "%s/%s", path[1] != '\0' ? path : "",
                     children[i].name) < 0) {
            rc = -ENOMEM;
            break;
        }
        if (du->call->json) {
            json_append(&du->directories,
                        usage_directory_json(child, children[i].used));
        } else {
            print_row(children[i].used, child, du->call->file);
        }
        rc = show_children(du, children[i].ino, child, depth - 1);
        free(child);
    }
    free(children);
    return rc;
}

struct owner {
    uint64_t id;
    struct quota_amount used;
};

DEFINE_ORDER(by_size, struct owner, o, DESCENDING(o->used.bytes), o->id);
DEFINE_ORDER(by_id, struct owner, o, o->id);

/* Sum by user or by group, the largest first. Returns the number of sums. */
static size_t sum_owners(const Gabion__DirectoryUsage *usage,
                         Gabion__QuotaKind kind,
                         struct owner *ret_owners)
{
    size_t n = 0;

    for (size_t i = 0; i < usage->n_owner; i++) {
        const Gabion__OwnerUsage *owner = usage->owner[i];

        ret_owners[i] =
            (struct owner){ kind == GABION__QUOTA_KIND__QUOTA_USER ? owner->uid
                                                                   : owner->gid,
                            { owner->bytes, owner->files } };
    }
    SORT(ret_owners, usage->n_owner, by_id);
    for (size_t i = 0; i < usage->n_owner; i++) {
        if (n > 0 && ret_owners[n - 1].id == ret_owners[i].id) {
            ret_owners[n - 1].used =
                quota_add(ret_owners[n - 1].used, ret_owners[i].used);
        } else {
            ret_owners[n++] = ret_owners[i];
        }
    }
    SORT(ret_owners, n, by_size);
    return n;
}

static int show_owners(const struct tree_call *call,
                       const Gabion__DirectoryUsage *usage,
                       Gabion__QuotaKind kind,
                       json_t **result)
{
    const char *option =
        kind == GABION__QUOTA_KIND__QUOTA_USER ? "users" : "groups";
    struct owner *owners;
    json_t *list;

    if (tree_call_option(call, option) == nullptr) {
        return 0;
    }
    owners = calloc(usage->n_owner + 1, sizeof *owners);
    if (owners == nullptr) {
        return -ENOMEM;
    }
    if (!call->json) {
        (void)fputc('\n', call->file);
        print_heading(quota_kind_name(kind), call->file);
    }
    list = json_array();
    for (size_t i = 0, n = sum_owners(usage, kind, owners); i < n; i++) {
        struct usage_name name = usage_owner_name(kind, (uint32_t)owners[i].id);

        json_append(&list, json_pack("{s:o, s:o, s:o, s:o}", "id",
                                     json_uint(owners[i].id), "name",
                                     json_text(name.text), "bytes",
                                     json_uint(owners[i].used.bytes), "files",
                                     json_uint(owners[i].used.files)));
        if (!call->json) {
            print_row(owners[i].used, name.text, call->file);
        }
    }
    json_put(result, option, list);
    free(owners);
    return 0;
}

static int show(struct du *du,
                const struct tree_path *path,
                const Gabion__UsageReply *reply,
                uint64_t depth)
{
    const struct tree_call *call = du->call;
    const Gabion__DirectoryUsage *usage = reply->directory[0];
    const struct quota_amount used = { usage->bytes, usage->files };
    bool is_complete = reply->stage == GABION__USAGE_STAGE__STAGE_COMPLETE;
    json_t *result = usage_directory_json(path->path, used);
    int rc;

    if (!call->json && !is_complete) {
        (void)fputs("warning: the cluster is still counting its older files\n",
                    stderr);
    }
    if (!call->json) {
        print_heading("directory", call->file);
        print_row(used, path->path, call->file);
    }
    du->directories = json_array();
    rc = show_children(du, path->ino, path->path, depth);
    json_put(&result, "complete", json_boolean(is_complete));
    json_put(&result, "directories", du->directories);
    if (rc == 0) {
        rc = show_owners(call, usage, GABION__QUOTA_KIND__QUOTA_USER, &result);
    }
    if (rc == 0) {
        rc = show_owners(call, usage, GABION__QUOTA_KIND__QUOTA_GROUP, &result);
    }
    if (rc == 0 && call->json) {
        json_print(result, call->file);
    } else {
        json_decref(result);
    }
    return rc;
}

static int run_du(const struct tree_call *call, struct errmsg *msg)
{
    struct du du = { .call = call,
                     .light = { .rpc = call->rpc, .map = call->map },
                     .client = { .rpc = call->rpc,
                                 .timeout_ms = USAGE_TIMEOUT_MS } };
    const char *depth_text = tree_call_option(call, "depth");
    Gabion__UsageReply *reply = nullptr;
    struct tree_path path = { 0 };
    Gabion__UsageRequest request =
        USAGE_REQUEST(.directory = &path.ino, .n_directory = 1);
    uint64_t depth = 0;
    int rc;

    if (depth_text != nullptr &&
        config_parse_uint(depth_text, 0, DEPTH_MAX, &depth) != 0) {
        errmsg_set(msg, "--depth '%s' is not a number from 0 to %u", depth_text,
                   DEPTH_MAX);
        return -EINVAL;
    }
    rc = (call->operands[0] != nullptr ? tree_path_resolve
                                       : tree_path_find_listed)(
        call->rpc, call->map, call->operands[0], &path, msg);
    if (rc != 0) {
        return rc;
    }
    request.by_owner = tree_call_option(call, "users") != nullptr ||
                       tree_call_option(call, "groups") != nullptr;
    do {
        du.client.map = du.light.map;
        rc = usage_client_read(&du.client,
                               du.light.map->slot_shard[ino_slot(path.ino)],
                               &request, &reply);
    } while (light_client_follows(&du.light, rc));
    if (rc == 0) {
        rc = show(&du, &path, reply, depth);
        gabion__usage_reply__free_unpacked(reply, nullptr);
    }
    light_client_close(&du.light);
    return usage_describe_error(rc, msg);
}

const struct tree_group du_group = {
    .name = "du",
    .summary = "show the size of a directory tree, also by user",
    .help = help,
    .flags = TREE_ON_PATHS,
    .command = { .n_optional = 1,
                 .options = { "depth=", "users", "groups", "h" },
                 .run = run_du },
};
