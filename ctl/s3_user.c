/* `gabion s3 user`: managing the access keys of S3 users.
 *
 * The functions that print a user print the secret key as well, except for
 * s3_user_list(). All errors are described in `msg`, and include those of
 * to_planner() and meta_client.h. */
#include "ctl/s3_user.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cli/admin/newest_map.h"
#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/sorted.h"
#include "common/thread/backoff.h"

#include "client/bulk/light_client.h"

#define NOBODY 65534u

/* An upgraded cluster reaches its level shortly after its nodes start. */
#define LEVEL_WAIT_MS 10000
#define PAUSE_MS      100

static bool is_user(const struct cluster_client_entry *client)
{
    return !client->is_removed && client->s3.access_key[0] != '\0';
}

static const char *public_id(const struct cluster_client_entry *client)
{
    return access_key_public_id(client->s3.access_key, &client->s3.import);
}

static struct access_key_pair pair_to_import(const struct tree_call *call)
{
    const struct client_request *request = call->request;

    return request->pair;
}

static int find_user(const struct tree_call *call,
                     const struct cluster_client_entry **ret_client,
                     struct errmsg *msg)
{
    if (client_find(call->map, call->operands[0], ret_client, NULL) != 0 ||
        !is_user(*ret_client)) {
        errmsg_set(msg, "S3 user '%s' does not exist: see gabion s3 user list",
                   call->operands[0]);
        return -ENOENT;
    }
    return 0;
}

/* Read an inode. On success the caller frees `*ret_reply`, whose only entry
 * reports no error. */
static int inspect(const struct tree_call *call,
                   uint64_t ino,
                   Gabion__InspectReply **ret_reply,
                   struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries[] = { &query };
    int rc;

    query.ino = ino;
    rc = CALL_INSPECT(light_to_inode(&light, ino), ret_reply, .query = queries,
                      .n_query = 1);
    light_client_close(&light);
    if (rc == 0 && (*ret_reply)->info[0]->error != 0) {
        rc = -(*ret_reply)->info[0]->error;
        errmsg_set(msg, "cannot read inode %" PRIu64 ": %s", ino, err_text(rc));
        gabion__inspect_reply__free_unpacked(*ret_reply, NULL);
    }
    return rc;
}

/* ------------------------------------------------------- the master secret */

/* Errors: -ENOKEY the cluster has none yet */
static int read_master(const struct tree_call *call,
                       struct access_key_master *ret_master,
                       struct errmsg *msg)
{
    Gabion__InspectReply *reply;
    int rc = inspect(call, FILESYSTEM_ROOT, &reply, msg);

    if (rc == -EACCES) {
        errmsg_set(msg,
                   "permission denied: this command needs an administrator's "
                   "identity: give --identity, or set GABION_IDENTITY");
    }
    if (rc != 0) {
        return rc;
    }
    if (reply->info[0]->annotation.len == sizeof *ret_master) {
        memcpy(ret_master, reply->info[0]->annotation.data, sizeof *ret_master);
    } else {
        errmsg_set(msg, "the cluster has no master secret for S3 users");
        rc = -ENOKEY;
    }
    protobuf_c_message_free_unpacked(&reply->base, NULL);
    return rc;
}

/* Errors: -EUCLEAN the cluster has one already */
static int create_master(const struct tree_call *call, struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    Gabion__Attr root = { .ino = FILESYSTEM_ROOT };
    struct op_queue queue = { 0 };
    struct access_key_master master;
    int rc = access_key_generate_master(&master);

    if (rc != 0) {
        errmsg_set(msg, "cannot generate a secret: %s", err_text(rc));
        return rc;
    }
    rc = light_client_begin(&light, &queue);
    if (rc == 0) {
        rc = bulk_annotate(&queue, &(Gabion__InodeInfo){ .attr = &root },
                           (ProtobufCBinaryData){ sizeof master, master.bytes },
                           NULL, 0);
    }
    rc = light_client_end(&light, &queue, rc, "store the master secret");
    light_client_close(&light);
    return rc;
}

/* Wait until the cluster supports S3 users, and read its master secret, which
 * the first caller creates. */
static int prepare_cluster(struct tree_call *call,
                           struct access_key_master *ret_master,
                           struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + LEVEL_WAIT_MS, PAUSE_MS);

    while (true) {
        int rc = -EOPNOTSUPP;

        if (call->map->feature_level >= FEATURE_LEVEL_WHOLE_FILES) {
            rc = read_master(call, ret_master, msg);
        }
        if (rc == -ENOKEY) {
            rc = create_master(call, msg);
            if (rc == 0 || rc == -EUCLEAN) {
                rc = read_master(call, ret_master, msg);
            }
        }
        if (rc != -EOPNOTSUPP) {
            return rc;
        }
        if (backoff_wait(&backoff) != 0 ||
            newest_map(call->rpc, &call->map) != 0) {
            errmsg_set(msg,
                       "S3 users need feature level %u, but the cluster is at "
                       "level %" PRIu32 ": upgrade and start all nodes",
                       FEATURE_LEVEL_WHOLE_FILES, call->map->feature_level);
            return rc;
        }
    }
}

/* ------------------------------------------------------------------ output */

static json_t *user_json(const struct cluster_client_entry *client)
{
    json_t *object = client_json(client);

    json_put(&object, "uid", json_uint(client->s3.uid));
    json_put(&object, "gid", json_uint(client->s3.gid));
    json_put(&object, "access_key", json_text(public_id(client)));
    return object;
}

static int print_keys(const struct tree_call *call,
                      const struct cluster_client_entry *client,
                      const struct access_key_master *master,
                      struct errmsg *msg)
{
    char secret[ACCESS_KEY_SECRET_SIZE];
    int rc = access_key_find_secret(master, client->s3.access_key,
                                    &client->s3.import, secret);

    if (rc != 0) {
        errmsg_set(msg, "cannot derive the secret key: %s", err_text(rc));
    } else if (call->json) {
        json_t *object = user_json(client);

        json_put(&object, "secret_key", json_text(secret));
        json_print(object, call->file);
    } else if (call->file != NULL) {
        (void)fprintf(call->file,
                      "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
                      public_id(client), secret);
    }
    return rc;
}

/* Print the user. Errors: -ENOENT */
static int s3_user_show(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct access_key_master master;
    int rc = find_user(call, &client, msg);

    if (rc == 0) {
        rc = read_master(call, &master, msg);
    }
    return rc == 0 ? print_keys(call, client, &master, msg) : rc;
}

DEFINE_ORDER(by_name, struct cluster_client_entry, user, user->name);

static void print_user(const struct cluster_client_entry *client, FILE *file)
{
    (void)fprintf(file, "%s %s owner=%" PRIu32 ":%" PRIu32, client->name,
                  public_id(client), client->s3.uid, client->s3.gid);
    client_print_settings(client, file);
}

/* Print all users in the order of their names. Errors: -ENOMEM */
static int s3_user_list(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_map *map = call->map;
    struct cluster_client_entry *users =
        calloc(map->n_clients + 1, sizeof *users);
    json_t *array;
    size_t n = 0;

    if (users == NULL) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_clients; i++) {
        if (is_user(&map->clients[i])) {
            users[n++] = map->clients[i];
        }
    }
    SORT(users, n, by_name);
    array = call->json ? json_array() : NULL;
    for (size_t i = 0; i < n; i++) {
        if (call->json) {
            json_append(&array, user_json(&users[i]));
        } else {
            print_user(&users[i], call->file);
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "users", array), call->file);
    }
    free(users);
    return 0;
}

/* ----------------------------------------------------------------- changes */

/* Errors: -EOPNOTSUPP; -EEXIST another user has the access key */
static int check_import(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_map *map = call->map;
    const char *id = pair_to_import(call).id;

    if (id != NULL && map->feature_level < FEATURE_LEVEL_IMPORTED_KEYS) {
        errmsg_set(msg,
                   "importing a key pair needs feature level %u: upgrade and "
                   "start all nodes",
                   FEATURE_LEVEL_IMPORTED_KEYS);
        return -EOPNOTSUPP;
    }
    for (size_t i = 0; id != NULL && i < map->n_clients; i++) {
        const struct cluster_client_entry *other = &map->clients[i];

        if (is_user(other) && strcmp(public_id(other), id) == 0 &&
            strcmp(other->name, call->operands[0]) != 0) {
            errmsg_set(msg, "the access key '%s' belongs to S3 user '%s'", id,
                       other->name);
            return -EEXIST;
        }
    }
    return 0;
}

/* Give the client a new key with the owner in `user`, and print it. */
static int issue_key(const struct tree_call *call,
                     const struct cluster_client_entry *client,
                     const struct cluster_s3_user *user,
                     const struct access_key_master *master,
                     struct errmsg *msg)
{
    struct cluster_client_entry changed = *client;
    int rc;

    changed.s3 = *user;
    changed.s3.import = (struct access_key_import){ 0 };
    rc = access_key_generate_id(changed.s3.access_key);
    if (rc == 0 && pair_to_import(call).id != NULL) {
        rc = access_key_seal(master, changed.s3.access_key,
                             pair_to_import(call), &changed.s3.import);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot generate an access key: %s", err_text(rc));
        return rc;
    }
    rc = client_set_s3(call->rpc, call->map, client, &changed.s3, msg);
    return rc == 0 ? print_keys(call, &changed, master, msg) : rc;
}

/* Check that an existing client can become the user that `wanted` describes. */
static int check_client(const struct cluster_client_entry *client,
                        const struct client_new *wanted,
                        struct errmsg *msg)
{
    const struct cluster_restrictions *confines = &client->confines;

    if (is_user(client)) {
        errmsg_set(msg,
                   "S3 user '%s' already exists: gabion s3 user show prints "
                   "its keys",
                   client->name);
        return -EEXIST;
    }
    if (client_is_confined(wanted) &&
        (confines->number == 0 || strcmp(confines->path, wanted->path) != 0 ||
         confines->is_read_only != wanted->is_read_only ||
         confines->squash != wanted->squash)) {
        errmsg_set(msg,
                   "client '%s' exists with other restrictions: omit --path, "
                   "--mode and --squash, or choose another name",
                   client->name);
        return -EEXIST;
    }
    return 0;
}

/* Take the owner of the client's directory, unless that is root. */
static int inherit_owner(const struct tree_call *call,
                         const struct cluster_client_entry *client,
                         struct cluster_s3_user *user,
                         struct errmsg *msg)
{
    Gabion__InspectReply *reply;
    int rc;

    if (client->confines.root == 0) {
        return 0;
    }
    rc = inspect(call, client->confines.root, &reply, msg);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (reply->info[0]->attr->uid != 0) {
        user->uid = reply->info[0]->attr->uid;
        user->gid = reply->info[0]->attr->gid;
    }
    protobuf_c_message_free_unpacked(&reply->base, NULL);
    return 0;
}

/* Add a client whose new directory, if any, belongs to `user`. */
static int add_client(struct tree_call *call,
                      const struct client_new *wanted,
                      const struct cluster_s3_user *user,
                      const struct cluster_client_entry **ret_client,
                      struct errmsg *msg)
{
    struct client_new client = *wanted;
    int rc;

    client.has_owner = true;
    client.uid = user->uid;
    client.gid = user->gid;
    rc = client_add_without_identity(call->rpc, call->map, &client, msg);
    if (rc != 0) {
        return rc;
    }
    if (newest_map(call->rpc, &call->map) != 0 ||
        client_find(call->map, call->operands[0], ret_client, NULL) != 0) {
        errmsg_set(msg,
                   "client '%s' was added but has no key yet: repeat the "
                   "command",
                   call->operands[0]);
        return -EHOSTUNREACH;
    }
    return 0;
}

/* Give a client an access key and print the user. If no client has the name,
 * add one as `client` describes it, without an identity. The owner in `client`
 * becomes the owner of the user's files. Its default is the owner of the
 * client's directory, or nobody if there is none or it belongs to root.
 *
 * Errors: -EEXIST      The user exists, or the client exists with restrictions
 *                      other than the requested ones.
 *         -EOPNOTSUPP  The cluster's feature level is too low. */
static int s3_user_add(struct tree_call *call,
                       const struct client_new *client,
                       struct errmsg *msg)
{
    struct cluster_s3_user user = {
        .uid = client->has_owner ? client->uid : NOBODY,
        .gid = client->has_owner ? client->gid : NOBODY,
    };
    const struct cluster_client_entry *entry;
    struct access_key_master master;
    int rc = prepare_cluster(call, &master, msg);

    if (rc == 0) {
        rc = check_import(call, msg);
    }
    if (rc != 0) {
        return rc;
    }
    user.owns_client =
        client_find(call->map, call->operands[0], &entry, NULL) != 0;
    rc = user.owns_client ? add_client(call, client, &user, &entry, msg)
                          : check_client(entry, client, msg);
    if (rc == 0 && !client->has_owner) {
        rc = inherit_owner(call, entry, &user, msg);
    }
    return rc == 0 ? issue_key(call, entry, &user, &master, msg) : rc;
}

static bool has_pair(const struct cluster_client_entry *client,
                     const struct access_key_master *master,
                     struct access_key_pair pair)
{
    char secret[ACCESS_KEY_SECRET_SIZE];

    return pair.id != NULL && strcmp(pair.id, public_id(client)) == 0 &&
           access_key_find_secret(master, client->s3.access_key,
                                  &client->s3.import, secret) == 0 &&
           strcmp(pair.secret, secret) == 0;
}

/* Replace the user's key pair and print the user. Errors: -ENOENT */
static int s3_user_rotate(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct access_key_master master;
    int rc = find_user(call, &client, msg);

    if (rc == 0) {
        rc = read_master(call, &master, msg);
    }
    if (rc == 0) {
        rc = check_import(call, msg);
    }
    if (rc == 0 && has_pair(client, &master, pair_to_import(call))) {
        return print_keys(call, client, &master, msg);
    }
    return rc == 0 ? issue_key(call, client, &client->s3, &master, msg) : rc;
}

/* Revoke the user's key, and remove the client if s3_user_add() has added it.
 * Errors: -ENOENT */
static int s3_user_remove(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    int rc = find_user(call, &client, msg);

    if (rc != 0) {
        return rc;
    }
    return client->s3.owns_client
               ? client_remove(call->rpc, call->map, client->name, msg)
               : client_set_s3(call->rpc, call->map, client, NULL, msg);
}

/* s3_user_add() replaces the map of its call by newer ones. */
static int run_add(const struct tree_call *call, struct errmsg *msg)
{
    const struct client_request *request = call->request;
    struct tree_call copy = *call;
    int rc;

    copy.map = cluster_map_ref(call->map);
    rc = s3_user_add(&copy, &request->client, msg);
    cluster_map_unref(copy.map);
    return rc;
}

int s3_user_ensure(const struct tree_call *call,
                   struct client_request *request,
                   struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct tree_call copy = *call;

    copy.request = request;
    copy.operands = &request->client.name;
    return find_user(&copy, &client, NULL) != 0 ? run_add(&copy, msg) : 0;
}

int s3_user_check_pair(const struct tree_call *call,
                       struct access_key_pair pair,
                       struct errmsg *msg)
{
    struct access_key_master master;
    int rc = read_master(call, &master, msg);

    if (rc != 0 || pair.id == NULL) {
        return rc;
    }
    for (size_t i = 0; i < call->map->n_clients; i++) {
        const struct cluster_client_entry *client = &call->map->clients[i];

        if (is_user(client) && has_pair(client, &master, pair)) {
            return 0;
        }
    }
    errmsg_set(msg, "no S3 user has this key pair");
    return -EKEYREJECTED;
}

/* --------------------------------------------------------- the command line */

static const char *read_variable(const char *name)
{
    const char *value = getenv(name); /* NOLINT: one thread */

    return value != NULL && *value != '\0' ? value : NULL;
}

int s3_user_read_pair(struct access_key_pair *ret_pair, struct errmsg *msg)
{
    const char *id = read_variable("GABION_S3_ACCESS_KEY");
    const char *secret = read_variable("GABION_S3_SECRET_KEY");

    *ret_pair = (struct access_key_pair){ id, secret };
    if (id == NULL && secret == NULL) {
        return 0;
    }
    if (id == NULL || !access_key_is_importable(id)) {
        return argument_refuse("GABION_S3_ACCESS_KEY must have 3 to 64 "
                               "letters, digits and characters of -_.@",
                               msg);
    }
    if (secret == NULL || !access_key_is_secret(secret)) {
        return argument_refuse("GABION_S3_SECRET_KEY must have 8 to 128 "
                               "printable ASCII characters",
                               msg);
    }
    return 0;
}

static int read_import(struct tree_call *call, struct errmsg *msg)
{
    struct client_request *request = call->request;
    int rc;

    if (!tree_call_has(call, "import")) {
        return 0;
    }
    rc = s3_user_read_pair(&request->pair, msg);
    if (rc == 0 && request->pair.id == NULL) {
        rc = argument_refuse("--import needs GABION_S3_ACCESS_KEY and "
                             "GABION_S3_SECRET_KEY in the environment",
                             msg);
    }
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion s3 user list [--json]\n"
    "gabion s3 user add NAME [--owner USER] [--path DIR] [--mode ro|rw]\n"
    "                   [--squash root|all] [--import] [--json]\n"
    "gabion s3 user show NAME [--json]\n"
    "gabion s3 user rotate NAME [--import] [--json]\n"
    "gabion s3 user remove NAME\n"
    "\n"
    "Manage the users of the S3 gateway, gabion-s3. A user is a client that has an\n"
    "access key. The client's restrictions and rate limits apply to its S3 requests\n"
    "as to its mounts, and gabion client remove revokes both. Changes reach all\n"
    "gateways within seconds.\n"
    "\n"
    "Commands:\n"
    "  list    list the users with their access keys and restrictions\n"
    "  add     give the client NAME a key pair, and print it. If there is no such\n"
    "          client, add one\n"
    "  show    print a user's access key and secret key\n"
    "  rotate  replace a user's key pair, and print the new one. The old one and its\n"
    "          presigned URLs stop working\n"
    "  remove  revoke a user's keys, and remove the client if s3 user add created it.\n"
    "          Its buckets stay; a new client of the same name does not own them\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --import         add, rotate: use the existing key pair in the variables\n"
    "                   GABION_S3_ACCESS_KEY and GABION_S3_SECRET_KEY\n"
    "\n"
    "Options of add:\n"
    "  --owner USER[:GROUP]\n"
    "                   owner of the user's files on a mount: numeric ids, or names\n"
    "                   on this machine (default: the owner of the client's own\n"
    "                   directory unless that is root, otherwise nobody)\n"
    "  --path DIR       restrict a new client to the buckets and keys at or below\n"
    "                   DIR, such as /buckets/www. DIR is created if it is missing\n"
    "  --mode ro|rw     allow read-only or read-write access (default: rw)\n"
    "  --squash root|all\n"
    "                   map the owner root, or any owner, to nobody (65534)\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples, with GABION_CLUSTER set:\n"
    "  export $(gabion s3 user add ann --owner 1000)\n"
    "  gabion s3 user add web --path /buckets/www --mode ro\n"
    "  gabion client limit web --ops 500 --bytes 20M\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "list", .run = s3_user_list },
    { "add", .required = { "the user name" },
      .options = { "path=", "owner=", "mode=", "squash=", "import" },
      .parse_operand = client_parse_name, .check = read_import,
      .run = run_add },
    { "show", .required = { "the user name" },
      .parse_operand = client_parse_name, .run = s3_user_show },
    { "rotate", .required = { "the user name" }, .options = { "import" },
      .parse_operand = client_parse_name, .check = read_import,
      .run = s3_user_rotate },
    { "remove", .required = { "the user name" },
      .parse_operand = client_parse_name, .run = s3_user_remove },
    { 0 },
};

const struct tree_group s3_group = {
    .name = "s3",
    .summary = "list, add, rotate and remove the users of the S3 gateway",
    .help = help,
    .flags = TREE_PRECHECKED,
    .subcommands = subcommands,
    .infix = "user",
    .parsers = client_parsers,
    .request_size = sizeof(struct client_request),
};
