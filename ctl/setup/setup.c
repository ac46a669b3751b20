#include "ctl/setup/setup.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "ctl/host/host_disks.h"
#include "ctl/host/host_service.h"
#include "ctl/setup/setup_identity.h"
#include "ctl/setup/setup_planned.h"
#include "ctl/setup/setup_trial.h"
#include "ctl/setup/setup_units.h"

#include "client/api/mount_source.h"

constexpr int CONNECT_MS = 10000;

struct setup {
    const struct setup_request *request; /* borrowed */
    struct arena arena;                  /* has the strings below */
    struct identity *identity;           /* counted */
    const char *installed; /* the identity's path in /etc/gabion */
    const char *hosts;
    char **seeds; /* owned: parsed from `hosts` */
    size_t n_seeds;
    struct cluster_map *map; /* counted */
    struct setup_entry entry;
};

/* ------------------------------------------------------------------- checks */

static int check_machine(const struct setup_request *request,
                         struct errmsg *msg)
{
    if (geteuid() != 0) {
        errmsg_set(msg, "only root can set up a mount");
        return -EPERM;
    }
    if (request->form != SETUP_FSTAB && !host_service_has_systemd()) {
        errmsg_set(msg, "systemd does not run here: use --fstab");
        return -ENOTSUP;
    }
    return 0;
}

static int check_mountpoint(struct setup *setup, struct errmsg *msg)
{
    const char *given = setup->request->mountpoint;
    const char *where;
    struct stat status;
    int rc = setup_units_check_text("mount point", given, msg);

    if (rc != 0) {
        return rc;
    }
    if (local_path_is_waiting(given)) {
        errmsg_set(msg, "%s is on a mount that is not connected yet", given);
        return -EEXIST;
    }
    where = setup->entry.where = local_path_canonical(given, &setup->arena);
    if (where[0] != '/' || strstr(where, "//") != nullptr ||
        strstr(arena_printf(&setup->arena, "%s/", where), "/../") != nullptr ||
        strstr(arena_printf(&setup->arena, "%s/", where), "/./") != nullptr) {
        errmsg_set(msg, "cannot resolve the mount point '%s'", given);
        return -EINVAL;
    }
    rc = setup_units_check_text("mount point", where, msg);
    rc = rc != 0 ? rc : setup_units_check_free(where, msg);
    if (rc == 0 && lstat(where, &status) == 0 && !S_ISDIR(status.st_mode)) {
        errmsg_set(msg, "the mount point %s is not a directory", where);
        rc = -ENOTDIR;
    }
    return rc;
}

static int load_identity(struct setup *setup, struct errmsg *msg)
{
    const struct setup_request *request = setup->request;
    int rc;

    setup_identity_protect(request->identity);
    rc = identity_load(request->identity, &setup->identity, msg);
    if (rc != 0) {
        return rc;
    }
    if (identity_role(setup->identity)->kind == ROLE_NODE) {
        errmsg_set(msg, "%s is the identity of a node: see gabion client add",
                   request->identity);
        return -EINVAL;
    }
    setup->hosts =
        request->hosts != nullptr
            ? request->hosts
            : setup_identity_read_hosts(request->identity, &setup->arena);
    if (setup->hosts == nullptr) {
        errmsg_set(msg, "%s does not name its cluster: give --cluster HOST",
                   request->identity);
        return -EINVAL;
    }
    return setup_identity_choose_path(setup->identity, &setup->arena,
                                      &setup->installed, msg);
}

/* ----------------------------------------------------------------- the plan */

static int fetch_map(struct setup *setup, struct errmsg *msg)
{
    struct rpc_client *rpc = nullptr;
    char *subdir = nullptr;
    int rc =
        mount_source_parse(arena_printf(&setup->arena, "%s:/", setup->hosts),
                           &setup->seeds, &setup->n_seeds, &subdir, msg);

    if (rc == 0 && subdir[0] != '\0') {
        errmsg_set(msg, "invalid hosts '%s': give a directory with --path",
                   setup->hosts);
        rc = -EINVAL;
    }
    free(subdir);
    rc = rc != 0 ? rc : cluster_client_new(setup->request->identity, &rpc, msg);
    if (rc == 0) {
        const struct cluster_query query = {
            .seeds = (const char *const *)setup->seeds,
            .n_seeds = setup->n_seeds,
            .deadline_ms = clock_mono_ms() + CONNECT_MS,
        };

        rc = cluster_client_get_map(rpc, &query, &setup->map, msg);
    }
    rpc_client_free(rpc);
    return rc;
}

/* Without a slash at either end. */
static const char *choose_subdir(const struct setup *setup)
{
    const struct role *role = identity_role(setup->identity);
    const struct cluster_client_entry *client =
        role->kind == ROLE_CLIENT ? cluster_map_client(setup->map, role->id)
                                  : nullptr;
    const char *path = setup->request->path;

    if (path == nullptr) {
        path = client != nullptr && client->confines.number != 0
                   ? client->confines.path
                   : "";
    }
    return path + (path[0] == '/');
}

static int plan_entry(struct setup *setup, struct errmsg *msg)
{
    const char *options = setup->request->options;
    struct setup_entry *entry = &setup->entry;
    const char *planned;
    struct client_config config = { .seeds = setup->seeds,
                                    .n_seeds = setup->n_seeds,
                                    .subdir = choose_subdir(setup) };
    int rc;

    entry->what =
        arena_printf(&setup->arena, "%s:/%s", setup->hosts, config.subdir);
    entry->options =
        options != nullptr ? arena_printf(&setup->arena, ",%s", options) : "";
    rc = setup_units_check_text("source", entry->what, msg);
    if (rc != 0 || setup_planned_is_exempt(entry->options)) {
        return rc;
    }
    planned = setup_planned_find(&config, setup->map, &setup->arena);
    if (planned != nullptr) {
        errmsg_set(msg,
                   "%s is set up to show some of the same files: mount it "
                   "first, so that the trial mount can tell whether the two "
                   "can share a client",
                   planned);
        return -EEXIST;
    }
    return 0;
}

/* ------------------------------------------------------------------ changes */

/* The user's options come last, so that they take precedence. */
static int try_and_install(struct setup *setup, struct errmsg *msg)
{
    const struct setup_request *request = setup->request;
    struct setup_entry *entry = &setup->entry;
    bool has_stable_device = false;
    bool is_default = false;
    int rc = setup_trial_run(entry->what, request->identity, request->options,
                             &has_stable_device, msg);

    rc = rc != 0 ? rc
                 : setup_identity_install(setup->identity, request->identity,
                                          setup->installed, &is_default, msg);
    if (rc != 0) {
        return rc;
    }
    is_default =
        is_default && !mount_source_is_loopback(setup->seeds, setup->n_seeds);
    if (!has_stable_device) {
        (void)fputs(
            "Note: the mount cannot have the option stable_device, so its "
            "device number may change at each boot.\n",
            stderr);
    }
    entry->options = arena_printf(
        &setup->arena, "%s%s%s%s",
        is_default ? "" : ",identity=", is_default ? "" : setup->installed,
        has_stable_device ? ",stable_device" : "", entry->options);
    return 0;
}

static int make_mountpoint(struct setup *setup, struct errmsg *msg)
{
    char *path = arena_printf(&setup->arena, "%s/", setup->entry.where);

    for (char *end = strchr(path + 1, '/'); end != nullptr;
         end = strchr(end + 1, '/')) {
        *end = '\0';
        if (mkdir(path, 0755) != 0 && errno != EEXIST) {
            int rc = -errno;

            errmsg_set(msg, "cannot create %s: %s", path, err_text(rc));
            return rc;
        }
        *end = '/';
    }
    if (host_disks_check_empty(setup->entry.where, nullptr) == -ENOTEMPTY) {
        (void)fprintf(stderr,
                      "Warning: the mount hides the local files in %s.\n",
                      setup->entry.where);
    }
    return 0;
}

int setup_run(const struct setup_request *request,
              FILE *file,
              struct errmsg *msg)
{
    struct setup setup = { .request = request, .entry.form = request->form };
    int rc = check_machine(request, msg);

    assert(request->identity != nullptr && request->mountpoint != nullptr);
    if (rc == 0 && request->options != nullptr) {
        rc = setup_units_check_text("--options", request->options, msg);
    }
    rc = rc != 0 ? rc : check_mountpoint(&setup, msg);
    rc = rc != 0 ? rc : load_identity(&setup, msg);
    rc = rc != 0 ? rc : fetch_map(&setup, msg);
    rc = rc != 0 ? rc : plan_entry(&setup, msg);
    rc = rc != 0 ? rc : try_and_install(&setup, msg);
    rc = rc != 0 ? rc : make_mountpoint(&setup, msg);
    rc = rc != 0 ? rc : setup_units_apply(&setup.entry, file, msg);
    cluster_map_unref(setup.map);
    mount_source_free_seeds(setup.seeds, setup.n_seeds);
    identity_unref(setup.identity);
    arena_close(&setup.arena);
    return rc;
}
