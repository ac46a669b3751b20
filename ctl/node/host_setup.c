#include "ctl/node/host_setup.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/node_files.h"
#include "common/text/path.h"
#include "ctl/host/host_service.h"
#include "ctl/util/node_wait.h"

constexpr int REGISTER_MS = 120000;

/* The packaged unit reads the configuration only from NODE_FILES_DIR. */
static bool has_units(const struct host_setup *setup)
{
    char *real = realpath(setup->dir, nullptr);
    char *standard = realpath(NODE_FILES_DIR, nullptr);
    bool is_same =
        real != nullptr && standard != nullptr && strcmp(real, standard) == 0;

    free(real);
    free(standard);
    return is_same;
}

/* `node` is 0 if it has no id yet. */
static int check_disk(const struct node_files_list *list,
                      uint32_t node,
                      const char *data,
                      struct errmsg *msg)
{
    for (size_t i = 0; i < list->n; i++) {
        const struct node_files_conf *conf = &list->confs[i];

        if (conf->id == node && strcmp(conf->data, data) == 0) {
            return 0;
        }
        if (conf->id == node || path_is_within(data, conf->data) ||
            path_is_within(conf->data, data)) {
            errmsg_set(msg,
                       "cannot use %s: node %" PRIu32 " has its data in %s. To "
                       "give it another disk, run 'gabion disk replace'",
                       data, conf->id, conf->data);
            return -EEXIST;
        }
    }
    return host_disks_check_empty(data, msg);
}

int host_setup_check(const struct host_setup *setup,
                     uint32_t first,
                     uint32_t n,
                     struct errmsg *msg)
{
    struct host_disks *disks = setup->disks;
    struct node_files_list list = { 0 };
    int rc;

    if (disks->n != 0 && disks->n != n) {
        errmsg_set(msg,
                   "this host is to have %" PRIu32 " disk%s, but --data lists "
                   "%zu: give one directory for each, and add any others with "
                   "'gabion disk add'",
                   n, n > 1 ? "s" : "", disks->n);
        return -EINVAL;
    }
    rc = host_disks_resolve(disks, stderr, msg);
    if (rc == 0 && disks->n > 0) {
        rc = node_files_list(setup->dir, &list, msg);
    }
    for (uint32_t i = 0; i < disks->n && rc == 0; i++) {
        rc = check_disk(&list, first != 0 ? first + i : 0, disks->data[i], msg);
    }
    node_files_list_clear(&list);
    return rc;
}

int host_setup_assign(const struct host_setup *setup,
                      uint32_t node,
                      const char *data,
                      const char *metadata,
                      struct errmsg *msg)
{
    int rc = node_files_chown(data, msg);

    if (rc == 0 && metadata != nullptr) {
        rc = node_files_chown(metadata, msg);
    }
    return rc == 0 && has_units(setup)
               ? host_service_allow(node, data, metadata, msg)
               : rc;
}

int host_setup_put_node(const struct host_setup *setup,
                        uint32_t node,
                        uint32_t index,
                        bool has_authority,
                        struct errmsg *msg)
{
    const struct host_disks *disks = setup->disks;
    const struct node_files_conf conf = {
        .id = node,
        .data = disks->n > 0 ? disks->data[index] : nullptr,
        .metadata = disks->metadata,
        .has_authority = has_authority,
    };
    int rc = conf.data != nullptr
                 ? host_setup_assign(setup, node, conf.data, conf.metadata, msg)
                 : 0;

    return rc == 0 ? node_files_put_conf(setup->dir, &conf, msg) : rc;
}

bool host_setup_starts_services(const struct host_setup *setup)
{
    return has_units(setup) && setup->disks->n > 0 && !setup->is_manual &&
           host_service_has_systemd();
}

int host_setup_start(const struct host_setup *setup,
                     uint32_t first,
                     uint32_t n,
                     struct errmsg *msg)
{
    const char *verb = setup->is_renewal ? "Restart" : "Start";
    bool is_service = has_units(setup);

    (void)fprintf(setup->file, "\nThis machine has node");
    if (n > 1) {
        (void)fprintf(setup->file, "s %" PRIu32 " to", first);
    }
    (void)fprintf(setup->file, " %" PRIu32 ", set up in %s. ", first + n - 1,
                  setup->dir);
    if (host_setup_starts_services(setup)) {
        (void)fprintf(setup->file, "%sing %s.\n", verb, n > 1 ? "them" : "it");
        (void)fflush(setup->file);
        return host_service_start(first, n, msg);
    }
    (void)fprintf(setup->file, "%s %s:\n\n", verb, n > 1 ? "them" : "it");
    if (is_service) {
        host_service_print_command(setup->is_renewal ? "restart"
                                                     : "enable --now",
                                   first, n, setup->file);
    }
    for (uint32_t i = 0; i < n && !is_service; i++) {
        (void)fprintf(setup->file,
                      "    gabion-storaged --config %s/storaged-%" PRIu32
                      ".conf\n",
                      setup->dir, first + i);
    }
    return 0;
}

static bool wait_registered(const char *dir, uint32_t first, uint32_t n)
{
    char conf[NODE_FILES_PATH_SIZE];
    char identity[NODE_FILES_PATH_SIZE];

    return node_files_path(dir, "cluster.conf", conf, nullptr) == 0 &&
           node_files_identity(dir, first, identity, nullptr) == 0 &&
           node_wait_registered(conf, identity, first, n, REGISTER_MS);
}

int host_setup_join(const struct host_setup *setup,
                    uint32_t first,
                    uint32_t n,
                    struct errmsg *msg)
{
    int rc = host_setup_start(setup, first, n, msg);

    if (rc == 0 && host_setup_starts_services(setup) &&
        !wait_registered(setup->dir, first, n)) {
        errmsg_set(
            msg,
            "the node is set up, but the cluster has not confirmed its start: "
            "see 'gabion node list' and journalctl -u 'gabion-storaged@*'");
        return -ETIMEDOUT;
    }
    return rc;
}

static void clear_disks(void *disks)
{
    host_disks_clear(disks);
}

int host_setup_add_disks(struct tree_call *call,
                         struct host_disks *disks,
                         const char *list,
                         struct errmsg *msg)
{
    if (disks->n == 0) {
        arena_defer(&call->arena, clear_disks, disks);
    }
    return host_disks_add(disks, list, msg);
}

int host_setup_parse(const struct tree_call *call,
                     struct host_disks *disks,
                     struct host_setup *ret_setup,
                     struct errmsg *msg)
{
    const char *dir = tree_call_option(call, "dir");
    const char *metadata = tree_call_option(call, "metadata");

    *ret_setup = (struct host_setup){
        .dir = dir != nullptr ? dir : NODE_FILES_DIR,
        .disks = disks,
        .is_manual = tree_call_has(call, "no-start"),
        .file = stdout,
    };
    if (metadata == nullptr) {
        return 0;
    }
    if (disks->n == 0) {
        errmsg_set(msg, "--metadata needs --data with the data directories");
        return -EINVAL;
    }
    disks->metadata = strdup(metadata);
    return disks->metadata != nullptr ? 0 : -ENOMEM;
}
