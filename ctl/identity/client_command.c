#include "ctl/identity/client_command.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cli/admin/cluster_time.h"
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/local_cluster.h"
#include "cluster/validate/validate.h"
#include "common/config.h"
#include "common/tls/role.h"
#include "ctl/setup/setup.h"
#include "ctl/setup/setup_undo.h"

/* clang-format off */
static const char help[] =
    "gabion client list [--json]\n"
    "gabion client add NAME FILE [--path DIR [--owner USER]]\n"
    "                  [--mode ro|rw] [--squash root|all]\n"
    "gabion client setup FILE MOUNTPOINT [--automount | --fstab] [--path DIR]\n"
    "                    [--options OPTION,...]\n"
    "gabion client setup --undo MOUNTPOINT\n"
    "gabion client renew NAME FILE\n"
    "gabion client limit NAME [--ops N] [--bytes SIZE] [--json]\n"
    "gabion client remove NAME\n"
    "\n"
    "Manage the clients that may mount the filesystem. By default a client can read\n"
    "and write all files.\n"
    "\n"
    "Commands:\n"
    "  list    list the clients with their restrictions and rate limits\n"
    "  add     add a client and write its identity to the new file FILE. Copy that to\n"
    "          the client's machine, and run setup there\n"
    "  setup   on the client's machine, as root: try a mount with the identity in\n"
    "          FILE, install that in /etc/gabion, and write and start a systemd unit\n"
    "          that mounts at every boot. FILE names the cluster's hosts, unless\n"
    "          --cluster does. Other commands then use that cluster and identity\n"
    "  renew   write a new identity for a client, to replace an expired one.\n"
    "          Identities are valid for ten years, and mounts renew them in time\n"
    "  limit   show or set rate limits, shared by all mounts of the client. Reads,\n"
    "          writes and metadata count separately. Excess requests are delayed.\n"
    "          Each S3 gateway applies the limits too, and replies 503 SlowDown\n"
    "  remove  revoke a client's access. Its mounts fail within seconds and lose\n"
    "          their unwritten data, and its S3 keys stop working. The name can be\n"
    "          reused\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION AUTHORITY_OPTION
    "\n"
    "Options of add:\n"
    "  --path DIR       restrict the client to DIR, a path from the root of the\n"
    "                   Gabion filesystem. DIR is created with its parents, unless it\n"
    "                   is the directory of another client. As between filesystems,\n"
    "                   mv into or out of it copies, and hard links cannot cross.\n"
    "                   The client cannot store capabilities, devices, or files that\n"
    "                   are set-ID to anyone but its --owner\n"
    "  --owner USER[:GROUP]\n"
    "                   owner of the new DIR, with mode 0700: numeric ids, or names\n"
    "                   on this machine (default: root)\n"
    "  --mode ro|rw     allow read-only or read-write access (default: rw)\n"
    "  --squash root|all\n"
    "                   map root, or all users, to nobody (65534), and forbid device\n"
    "                   nodes, set-user-ID programs and file capabilities\n"
    "\n"
    "Options of setup:\n"
    "  --automount      mount at the first access instead of at boot\n"
    "  --fstab          print a line for /etc/fstab instead of writing units\n"
    "  --path DIR       the directory to mount (default: all that the client may)\n"
    "  --options OPTION,...\n"
    "                   further options of mount.gabion(8)\n"
    "  --undo           unmount, and remove the units, and the identity unless\n"
    "                   another mount needs it\n"
    "\n"
    "Options of limit:\n"
    "  --ops N          requests per second, at least 10; 0 for no limit\n"
    "  --bytes SIZE     file data per second, at least 1M; 0 for no limit\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples, with GABION_CLUSTER set:\n"
    "  gabion client add laptop laptop.pem --authority /etc/gabion/authority.pem\n"
    "  gabion client add ann ann.pem --authority authority.pem --path /home/ann \\\n"
    "      --owner 1000\n"
    "  gabion client add web web.pem --authority authority.pem --path /www --mode ro\n"
    "  gabion client setup web.pem /mnt/gabion\n"
    "  gabion client limit web --ops 500 --bytes 20M\n";
/* clang-format on */

int client_parse_name(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct client_request *request = call->request;

    if (call->n_operands > 0) {
        return 0;
    }
    if (!role_is_name(text)) {
        errmsg_set(msg,
                   "invalid %s name '%s': use up to %d letters, digits, "
                   "'-', '_' and '.'",
                   call->group == &s3_group ? "user" : "client", text,
                   ROLE_NAME_SIZE - 1);
        return -EINVAL;
    }
    request->client.name = text;
    request->client.notices = stderr;
    if (request->client.path == nullptr) {
        request->client.path = arena_strdup(&call->arena, "");
    }
    return 0;
}

/* The path is stored without redundant slashes. */
static int parse_path(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct client_request *request = call->request;
    char *subtree = arena_alloc(&call->arena, strlen(text) + 2);
    size_t length = 0;

    request->client.path = subtree;
    for (const char *name = text; *name != '\0';) {
        size_t n = strcspn(name, "/");

        if (text[0] != '/' || (n == 1 && name[0] == '.') ||
            (n == 2 && name[0] == '.' && name[1] == '.')) {
            errmsg_set(msg,
                       "invalid --path '%s': expected an absolute path without "
                       ". or .., such as /home/ann",
                       text);
            return -EINVAL;
        }
        if (n > 0) {
            subtree[length++] = '/';
            memcpy(subtree + length, name, n);
            length += n;
        }
        name += n + (name[n] == '/');
    }
    return 0;
}

/* Parse a numeric id, or look up a user name on this machine. `*ret_gid` is the
 * user's primary group or, for a number, the same number. */
static bool parse_user(const char *text, uint32_t *ret_uid, uint32_t *ret_gid)
{
    const struct passwd *user;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_uid = *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getpwnamCalled */
    user = getpwnam(text); /* NOLINT: one thread */
    if (user != nullptr) {
        *ret_uid = user->pw_uid;
        *ret_gid = user->pw_gid;
    }
    return user != nullptr;
}

static bool parse_group(const char *text, uint32_t *ret_gid)
{
    const struct group *group;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getgrnamCalled */
    group = getgrnam(text); /* NOLINT: one thread */
    if (group != nullptr) {
        *ret_gid = group->gr_gid;
    }
    return group != nullptr;
}

static int parse_owner(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct client_request *request = call->request;
    struct client_new *client = &request->client;
    const char *colon = strchrnul(text, ':');
    const char *user = arena_copy(&call->arena, text, (size_t)(colon - text));

    client->has_owner =
        parse_user(user, &client->uid, &client->gid) &&
        (*colon == '\0' || parse_group(colon + 1, &client->gid));
    if (!client->has_owner) {
        errmsg_set(msg,
                   "invalid --owner '%s': no such user or group on this "
                   "machine: give numeric ids, such as 1000:1000",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int parse_mode(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct client_request *request = call->request;

    request->client.is_read_only = config_is_word(text, "ro");
    if (!request->client.is_read_only && !config_is_word(text, "rw")) {
        errmsg_set(msg, "invalid --mode '%s': expected rw or ro", text);
        return -EINVAL;
    }
    return 0;
}

static int parse_squash(struct tree_call *call,
                        const char *text,
                        struct errmsg *msg)
{
    struct client_request *request = call->request;

    if (config_is_word(text, "root")) {
        request->client.squash = GABION__SQUASH__SQUASH_ROOT;
    } else if (config_is_word(text, "all")) {
        request->client.squash = GABION__SQUASH__SQUASH_ALL;
    } else if (config_is_off(text)) {
        request->client.squash = GABION__SQUASH__SQUASH_NONE;
    } else {
        errmsg_set(msg, "invalid --squash '%s': expected root, all or none",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int parse_ops(struct tree_call *call,
                     const char *text,
                     struct errmsg *msg)
{
    struct client_request *request = call->request;
    uint64_t ops = 0;

    if (!config_is_off(text) && !config_is_word(text, "unlimited") &&
        config_parse_uint(text, CLIENT_OPS_MIN, UINT32_MAX, &ops) != 0) {
        errmsg_set(
            msg, "invalid --ops '%s': expected at least %u, or 0 for no limit",
            text, CLIENT_OPS_MIN);
        return -EINVAL;
    }
    request->limits.sets_ops = true;
    request->limits.ops = (uint32_t)ops;
    return 0;
}

static int parse_bytes(struct tree_call *call,
                       const char *text,
                       struct errmsg *msg)
{
    struct client_request *request = call->request;
    uint64_t bytes;

    if (config_parse_rate(text, &bytes) != 0 ||
        (bytes != 0 &&
         (bytes < CLIENT_BYTES_MIN || bytes > CLIENT_BYTES_MAX))) {
        errmsg_set(msg,
                   "invalid --bytes '%s': expected a size from 1M to 1024T, or "
                   "0 for no limit",
                   text);
        return -EINVAL;
    }
    request->limits.sets_bytes = true;
    request->limits.bytes = bytes;
    return 0;
}

const struct tree_parser client_parsers[] = {
    { "path", parse_path },
    { "owner", parse_owner },
    { "mode", parse_mode },
    { "squash", parse_squash },
    { "ops", parse_ops },
    { "bytes", parse_bytes },
    { 0 },
};

static int check_add(struct tree_call *call, struct errmsg *msg)
{
    struct client_request *request = call->request;
    struct client_new *client = &request->client;
    int rc = local_cluster_require_authority(call, msg);

    client->authority = call->authority;
    client->file = call->operands[1];
    if (rc == 0 && client->has_owner && client->path[0] == '\0') {
        rc = argument_refuse("--owner needs --path with a directory to create",
                             msg);
    }
    return rc;
}

static int run_add(const struct tree_call *call, struct errmsg *msg)
{
    const struct client_request *request = call->request;
    int rc = cluster_time_adopt(call->rpc, call->map, msg);

    return rc == 0 ? client_add(call->rpc, call->map, &request->client, msg)
                   : rc;
}

static int check_undo(const struct tree_call *call, struct errmsg *msg)
{
    size_t n_options = 0;

    for (size_t i = 0; i < TREE_OPTIONS_MAX; i++) {
        n_options += call->values[i] != nullptr;
    }
    if (call->n_operands == 0) {
        return argument_missing("the mount point", msg);
    }
    return call->n_operands > 1 || n_options > 1
               ? argument_refuse("--undo takes only the mount point", msg)
               : 0;
}

static int check_setup(struct tree_call *call, struct errmsg *msg)
{
    if (tree_call_has(call, "undo")) {
        return check_undo(call, msg);
    }
    if (call->n_operands < 2) {
        return argument_missing(call->n_operands == 0 ? "the identity file"
                                                      : "the mount point",
                                msg);
    }
    return tree_call_has(call, "automount") && tree_call_has(call, "fstab")
               ? argument_refuse("--automount and --fstab exclude each other: "
                                 "use --fstab --options x-systemd.automount",
                                 msg)
               : 0;
}

static int run_setup(const struct tree_call *call, struct errmsg *msg)
{
    const struct client_request *request = call->request;
    const struct setup_request setup = {
        .identity = call->operands[0],
        .mountpoint = call->operands[1],
        .hosts = tree_call_option(call, "cluster"),
        .path = request->client.path,
        .options = tree_call_option(call, "options"),
        .form = tree_call_has(call, "fstab")       ? SETUP_FSTAB
                : tree_call_has(call, "automount") ? SETUP_AUTOMOUNT
                                                   : SETUP_MOUNT,
    };

    return tree_call_has(call, "undo")
               ? setup_undo(call->operands[0], call->file, msg)
               : setup_run(&setup, call->file, msg);
}

static int run_limit(const struct tree_call *call, struct errmsg *msg)
{
    const struct client_request *request = call->request;

    if (!request->limits.sets_ops && !request->limits.sets_bytes) {
        return client_show(call, msg);
    }
    return client_limit(call->rpc, call->map, call->operands[0],
                        &request->limits, msg);
}

static int run_remove(const struct tree_call *call, struct errmsg *msg)
{
    return client_remove(call->rpc, call->map, call->operands[0], msg);
}

#define NAME     "the client name"
#define NEW_FILE "the name of the identity file to create"

static const struct tree_command subcommands[] = {
    { "list", .run = client_list },
    { "add", .required = { NAME, NEW_FILE },
      .options = { "authority=", "path=", "owner=", "mode=", "squash=" },
      .parse_operand = client_parse_name, .check = check_add, .run = run_add },
    { "setup", .n_optional = 2,
      .options = { "cluster=", "path=", "options=", "automount", "fstab",
                   "undo" },
      .flags = TREE_LOCAL | TREE_NO_JSON | TREE_NO_CLUSTER_OPTIONS,
      .check = check_setup, .run = run_setup },
    { "renew", .required = { NAME, NEW_FILE }, .options = { "authority=" },
      .parse_operand = client_parse_name,
      .check = local_cluster_require_authority, .run = client_renew },
    { "limit", .required = { NAME }, .options = { "ops=", "bytes=" },
      .parse_operand = client_parse_name, .run = run_limit },
    { "remove", .required = { NAME }, .parse_operand = client_parse_name,
      .run = run_remove },
    { 0 },
};

const struct tree_group client_group = {
    .name = "client",
    .summary = "list, add, limit and remove the clients that may mount",
    .help = help,
    .flags = TREE_PRECHECKED,
    .subcommands = subcommands,
    .parsers = client_parsers,
    .request_size = sizeof(struct client_request),
};
