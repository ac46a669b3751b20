/* `gabion identity`: issuing identities, and listing those of administrators
 * and gateways in the cluster map.
 *
 * Errors are described in `msg`. Each subcommand can fail with -EACCES if a
 * client runs it. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/admin/cluster_time.h"
#include "cli/admin/map_change.h"
#include "cli/admin/newest_map.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/local_cluster.h"
#include "cli/output/json.h"
#include "cluster/map/cluster_admins.h"
#include "common/clock.h"
#include "common/text/time_text.h"
#include "common/thread/backoff.h"
#include "common/tls/identity.h"
#include "ctl/cluster/create.h"

constexpr int PATIENCE_MS = 4000;
constexpr int POLL_MS = 200;

/* What a command knows about the cluster. */
struct view {
    struct cluster_map *map;  /* counted */
    struct cluster_admin own; /* zeroed unless an administrator runs it */
};

/* `*ret_admin` is zeroed unless the file is an administrator's. */
static int read_file(const char *path,
                     enum role_kind *ret_kind,
                     struct cluster_admin *ret_admin,
                     struct errmsg *msg)
{
    struct identity *identity;
    int rc = identity_load(path, &identity, msg);

    if (rc != 0) {
        return rc;
    }
    *ret_admin = (struct cluster_admin){ .name = "" };
    *ret_kind = identity_role(identity)->kind;
    if (*ret_kind == ROLE_ADMIN) {
        memcpy(ret_admin->name, identity_role(identity)->name, ROLE_NAME_SIZE);
        rc = certificate_read(identity_certificate(identity),
                              &ret_admin->certificate);
    }
    identity_unref(identity);
    return rc;
}

static const struct cluster_admin *find_own(const struct view *view)
{
    return cluster_admins_find(view->map, view->own.name,
                               view->own.certificate.serial);
}

/* An identity is listed shortly after its first use. */
static bool is_complete(const struct view *view)
{
    return view->own.name[0] == '\0' || find_own(view) != nullptr;
}

static int fill_view(const struct tree_call *call,
                     struct view *view,
                     struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, POLL_MS);
    const char *path = call->identity;
    enum role_kind kind = ROLE_ADMIN;
    int rc = path != nullptr ? read_file(path, &kind, &view->own, msg) : 0;

    if (kind == ROLE_CLIENT) {
        errmsg_set(msg, "permission denied: this command needs an "
                        "administrator's identity");
        return -EACCES;
    }
    while (rc == 0 && !is_complete(view) && backoff_wait(&backoff) == 0) {
        rc = newest_map(call->rpc, &view->map);
    }
    return rc;
}

/* --------------------------------------------------------------------- list */

static bool is_name(const struct cluster_admin *admin)
{
    return admin->certificate.serial[0] == '\0';
}

static const char *state_of(const struct cluster_admin *admin)
{
    if (admin->is_revoked) {
        return "revoked";
    }
    return admin->certificate.ends_s <= clock_real_s() ? "expired" : "valid";
}

static json_t *to_json(const struct cluster_admin *admin)
{
    json_t *object = json_pack("{s:s+}", "identity", "admin/", admin->name);

    json_put(&object, "serial",
             is_name(admin) ? json_null()
                            : json_text(admin->certificate.serial));
    json_put(&object, "ends_s",
             is_name(admin) ? json_null()
                            : json_integer(admin->certificate.ends_s));
    json_put(&object, "state", json_text(state_of(admin)));
    return object;
}

static void print_json(const struct view *view, FILE *file)
{
    json_t *list = json_array();

    for (size_t i = 0; i < view->map->n_admins; i++) {
        const struct cluster_admin *admin = &view->map->admins[i];
        json_t *object = to_json(admin);

        json_put(&object, "own", json_boolean(admin == find_own(view)));
        json_append(&list, object);
    }
    json_print(json_pack("{s:o}", "identities", list), file);
}

static void print_table(const struct view *view, FILE *file)
{
    const struct cluster_map *map = view->map;
    int name_width = 2;
    int serial_width = (int)strlen("any other");

    for (size_t i = 0; i < map->n_admins; i++) {
        name_width = MAX(name_width, (int)strlen(map->admins[i].name));
        serial_width =
            MAX(serial_width, (int)strlen(map->admins[i].certificate.serial));
    }
    (void)fprintf(file, "%-*s  %-*s  expires     state\n",
                  (int)strlen("admin/") + name_width, "identity", serial_width,
                  "serial");
    for (size_t i = 0; i < map->n_admins; i++) {
        const struct cluster_admin *admin = &map->admins[i];
        const struct time_text end = time_text("%F", admin->certificate.ends_s);

        (void)fprintf(file, "admin/%-*s  %-*s  %-10s  %s%s\n", name_width,
                      admin->name, serial_width,
                      is_name(admin) ? "any other" : admin->certificate.serial,
                      is_name(admin) ? "-" : end.text, state_of(admin),
                      admin == find_own(view) ? " (yours)" : "");
    }
}

static int identities_list(const struct tree_call *call, struct errmsg *msg)
{
    struct view view = { .map = cluster_map_ref(call->map) };
    int rc = fill_view(call, &view, msg);

    if (rc == 0) {
        /* Without an agreed time, the local clock decides what shows as
         * expired. */
        (void)!cluster_time_adopt(call->rpc, view.map, nullptr);
        (call->json ? print_json : print_table)(&view, call->file);
    }
    cluster_map_unref(view.map);
    return rc;
}

/* ----------------------------------------------------------------- operands */

static int refuse_role(const char *word, struct errmsg *msg)
{
    errmsg_set(msg,
               "%s is not an administrator's or a gateway's identity: see "
               "gabion client remove and gabion node remove",
               word);
    return -EINVAL;
}

static int read_admin(const char *path,
                      struct cluster_admin *ret_admin,
                      struct errmsg *msg)
{
    enum role_kind kind;
    int rc = read_file(path, &kind, ret_admin, msg);

    return rc == 0 && kind != ROLE_ADMIN ? refuse_role(path, msg) : rc;
}

/* A file comes first, because admin/ann.pem is a valid role too. */
static int parse_target(const struct cluster_map *map,
                        const char *word,
                        struct cluster_admin *ret_admin,
                        struct errmsg *msg)
{
    struct role role;

    if (access(word, F_OK) == 0) {
        return read_admin(word, ret_admin, msg);
    }
    if (role_parse(word, &role) == 0 && role.kind == ROLE_ADMIN) {
        *ret_admin = (struct cluster_admin){ .name = "" };
        memcpy(ret_admin->name, role.name, ROLE_NAME_SIZE);
        return 0;
    }
    if (strstr(word, "client/") == word || strstr(word, "node/") == word) {
        return refuse_role(word, msg);
    }
    for (size_t i = 0; i < map->n_admins && word[0] != '\0'; i++) {
        if (strcasecmp(map->admins[i].certificate.serial, word) == 0) {
            *ret_admin = map->admins[i];
            return 0;
        }
    }
    errmsg_set(msg,
               "'%s' is not admin/NAME, a file, or a serial number from gabion "
               "identity list",
               word);
    return -ENOENT;
}

static bool is_listed(const struct cluster_map *map,
                      const struct cluster_admin *admin)
{
    for (size_t i = 0; i < map->n_admins && is_name(admin); i++) {
        if (strcmp(map->admins[i].name, admin->name) == 0) {
            return true;
        }
    }
    return cluster_admins_find(map, admin->name, admin->certificate.serial) !=
           nullptr;
}

/* ------------------------------------------------------------------ changes */

/* Add or revoke the identity, according to its `is_revoked`. */
static int submit(struct rpc_client *rpc,
                  const struct cluster_map *map,
                  struct cluster_admin *admin,
                  struct errmsg *msg)
{
    Gabion__ChangeIdentity change = GABION__CHANGE_IDENTITY__INIT;
    Gabion__AdminIdentity identity = cluster_admins_message(admin);

    change.action = admin->is_revoked ? GABION__IDENTITY_ACTION__IDENTITY_REVOKE
                                      : GABION__IDENTITY_ACTION__IDENTITY_ADD;
    change.identity = &identity;
    return ADMINISTER(rpc, map, msg, IDENTITY, .identity = &change);
}

static void print_change(const struct tree_call *call,
                         const struct cluster_admin *admin)
{
    if (call->json) {
        json_print(to_json(admin), call->file);
    } else if (is_name(admin)) {
        (void)fprintf(call->file, "all identities of admin/%s are revoked.\n",
                      admin->name);
    } else {
        (void)fprintf(call->file, "identity %s of admin/%s is %s.\n",
                      admin->certificate.serial, admin->name, state_of(admin));
    }
}

/* List the identity in a file as valid. Errors: -EINVAL it is not an
 * administrator's; those of identity_load() and map_change_administer() */
static int identities_add(const struct tree_call *call, struct errmsg *msg)
{
    struct view view = { .map = cluster_map_ref(call->map) };
    struct cluster_admin admin;
    int rc = fill_view(call, &view, msg);

    if (rc == 0) {
        rc = read_admin(call->operands[0], &admin, msg);
    }
    if (rc == 0) {
        rc = submit(call->rpc, view.map, &admin, msg);
    }
    if (rc == 0) {
        print_change(call, &admin);
    }
    cluster_map_unref(view.map);
    return rc;
}

/* Revoke a name, a serial number or the identity in a file. Errors: -ENOENT it
 * is not listed; -EPERM the command uses it; those of identities_add() */
static int identities_revoke(const struct tree_call *call, struct errmsg *msg)
{
    const char *word = call->operands[0];
    struct view view = { .map = cluster_map_ref(call->map) };
    struct cluster_admin admin;
    int rc = fill_view(call, &view, msg);

    if (rc == 0) {
        rc = parse_target(view.map, word, &admin, msg);
    }
    /* A mistyped name must not look like a successful revocation. */
    if (rc == 0 && !tree_call_has(call, "yes") &&
        !is_listed(view.map, &admin)) {
        errmsg_set(msg,
                   "%s is not in gabion identity list: to revoke it "
                   "nevertheless, add --yes",
                   word);
        rc = -ENOENT;
    }
    if (rc == 0) {
        admin.is_revoked = true;
        rc = submit(call->rpc, view.map, &admin, msg);
    }
    if (rc == 0) {
        print_change(call, &admin);
    }
    cluster_map_unref(view.map);
    return rc;
}

/* Add the new identity, if a cluster is known. A failure
 * is only a warning on standard error. */
static void try_add(const struct tree_call *call)
{
    struct errmsg ignored = { "" };
    struct rpc_client *rpc = nullptr;
    struct cluster_map *map = nullptr;
    struct cluster_admin admin;

    if (call->n_seeds > 0 &&
        (read_admin(call->operands[1], &admin, &ignored) != 0 ||
         tree_call_connect(call, &rpc, &map, &ignored) != 0 ||
         submit(rpc, map, &admin, &ignored) != 0)) {
        (void)fputs("warning: cannot add the identity to the cluster's list. "
                    "It works nevertheless, unless its name was revoked: then "
                    "run gabion identity add\n",
                    stderr);
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
}

static int parse_role(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct role *role = call->request;

    if (call->n_operands == 0 &&
        (role_parse(text, role) != 0 || role->kind == ROLE_CLIENT)) {
        errmsg_set(msg, "invalid role '%s': expected node/ID or admin/NAME",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int identities_issue(const struct tree_call *call, struct errmsg *msg)
{
    const struct role *role = call->request;
    int rc;

    cluster_time_try(call->identity, call->seeds, call->n_seeds);
    rc = create_identity(call->authority, role, call->operands[1], msg);
    if (rc == 0 && role->kind == ROLE_ADMIN) {
        try_add(call);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion identity node/ID|admin/NAME FILE [--authority FILE]\n"
    "gabion identity list [--json]\n"
    "gabion identity revoke admin/NAME|SERIAL|FILE [--yes] [--json]\n"
    "gabion identity add FILE [--json]\n"
    "\n"
    "Manage the identities of administrators and S3 gateways. The first form writes\n"
    "one to the new file FILE, valid for ten years, and adds it if the cluster is\n"
    "reachable. It also serves for a node that does not join with a token.\n"
    "\n"
    "Commands:\n"
    "  list    list the identities that have been added, used or revoked\n"
    "  revoke  revoke all identities of a name, or one by its serial number or file.\n"
    "          Their mounts and gateways fail within seconds and lose their unwritten\n"
    "          data. This cannot be undone, and an identity cannot revoke itself\n"
    "  add     list an identity that was created without the cluster. If its name was\n"
    "          ever revoked, it works only after this\n"
    "\n"
    "Options:\n"
    CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "  --yes            revoke: accept a name or a file that is not listed\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion identity admin/ann ann.pem --authority /etc/gabion/authority.pem\n"
    "  gabion identity revoke admin/ann --cluster host1\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "list", .run = identities_list },
    { "add", .required = { "the identity file" }, .run = identities_add },
    { "revoke",
      .required = { "admin/NAME, a serial number or an identity file" },
      .options = { "yes" }, .run = identities_revoke },
    { 0 },
};

const struct tree_group identity_group = {
    .name = "identity",
    .summary =
        "create, list and revoke identities of administrators and gateways",
    .help = help,
    .command = { .required = { "the role, node/ID or admin/NAME",
                               "the name of the identity file to create" },
                 .options = { "authority=" },
                 .flags = TREE_SEEDS_OPTIONAL | TREE_PRECHECKED,
                 .parse_operand = parse_role,
                 .check = local_cluster_require_authority,
                 .run = identities_issue },
    .subcommands = subcommands,
    .request_size = sizeof(struct role),
};
