#include "ctl/s3_user.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"
#include "ctl/util/json.h"
#include "ctl/util/newest_map.h"
#include "ctl/util/shard_call.h"
#include "ctl/util/shard_session.h"
#include "proto/ino.h"

#define ROOT_INO UINT64_C(1)
#define NOBODY   65534u

/* A new cluster reaches its feature level shortly after its nodes start. */
#define LEVEL_WAIT_MS 10000
#define PAUSE_MS      100

static bool is_user(const struct cluster_client_entry *client)
{
    return !client->is_removed && client->s3.access_key[0] != '\0';
}

static int find_user(const struct s3_user_command *command,
                     const struct cluster_client_entry **ret_client,
                     struct errmsg *msg)
{
    if (client_find(command->map, command->name, ret_client, NULL) != 0 ||
        !is_user(*ret_client)) {
        errmsg_set(msg, "S3 user '%s' does not exist: see gabion s3 user list",
                   command->name);
        return -ENOENT;
    }
    return 0;
}

/* Read an inode. On success the caller frees `*ret_reply`, whose only entry
 * reports no error. */
static int inspect(const struct s3_user_command *command,
                   uint64_t ino,
                   Gabion__InspectReply **ret_reply,
                   struct errmsg *msg)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries[] = { &query };
    const struct call_spec spec = {
        .shard = command->map->slot_shard[ino_slot(ino)],
        .method = "/gabion.Meta/Inspect",
        .request = &request.base,
        .reply_type = &gabion__inspect_reply__descriptor,
    };
    ProtobufCMessage *message;
    int rc;

    query.ino = ino;
    request.cluster = command->map->id;
    request.shard = spec.shard;
    request.query = queries;
    request.n_query = 1;
    rc = shard_call(command->rpc, command->map, &spec, &message, msg);
    if (rc != 0) {
        return rc;
    }
    *ret_reply = (Gabion__InspectReply *)message;
    rc = validate_inspect_reply(&request, *ret_reply, NULL) == 0
             ? -(*ret_reply)->info[0]->error
             : -EPROTO;
    if (rc != 0) {
        errmsg_set(msg, "cannot read inode %" PRIu64 ": %s", ino, err_text(rc));
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return rc;
}

/* ------------------------------------------------------- the master secret */

/* Errors: -ENOKEY the cluster has none yet */
static int read_master(const struct s3_user_command *command,
                       struct access_key_master *ret_master,
                       struct errmsg *msg)
{
    Gabion__InspectReply *reply;
    int rc = inspect(command, ROOT_INO, &reply, msg);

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
static int create_master(const struct s3_user_command *command,
                         struct errmsg *msg)
{
    struct shard_session session = { .rpc = command->rpc,
                                     .map = command->map,
                                     .purpose = "store the master secret" };
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct access_key_master master;
    uint64_t ino;
    int rc = access_key_generate_master(&master);

    if (rc != 0) {
        errmsg_set(msg, "cannot generate a secret: %s", err_text(rc));
        return rc;
    }
    body.ino = ROOT_INO;
    body.annotation = (ProtobufCBinaryData){ sizeof master, master.bytes };
    op.body_case = GABION__OP__BODY_ANNOTATE;
    op.annotate = &body;
    rc = shard_session_open(&session, msg);
    if (rc == 0) {
        rc = shard_session_submit(&session, &op, &ino, msg);
    }
    shard_session_close(&session);
    return rc;
}

/* Wait until the cluster supports S3 users, and read its master secret, which
 * the first caller creates. */
static int prepare_cluster(struct s3_user_command *command,
                           struct access_key_master *ret_master,
                           struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + LEVEL_WAIT_MS, PAUSE_MS);

    while (true) {
        int rc = -EOPNOTSUPP;

        if (command->map->feature_level >= FEATURE_LEVEL_WHOLE_FILES) {
            rc = read_master(command, ret_master, msg);
        }
        if (rc == -ENOKEY) {
            rc = create_master(command, msg);
            if (rc == 0 || rc == -EUCLEAN) {
                rc = read_master(command, ret_master, msg);
            }
        }
        if (rc != -EOPNOTSUPP) {
            return rc;
        }
        if (backoff_wait(&backoff) != 0 ||
            newest_map(command->rpc, &command->map) != 0) {
            errmsg_set(msg,
                       "S3 users need feature level %u, but the cluster is at "
                       "level %" PRIu32 ": upgrade and start all nodes",
                       FEATURE_LEVEL_WHOLE_FILES, command->map->feature_level);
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
    json_put(&object, "access_key", json_text(client->s3.access_key));
    return object;
}

static int print_keys(const struct s3_user_command *command,
                      const struct cluster_client_entry *client,
                      const struct access_key_master *master,
                      struct errmsg *msg)
{
    char secret[ACCESS_KEY_SECRET_SIZE];
    int rc = access_key_derive_secret(master, client->s3.access_key, secret);

    if (rc != 0) {
        errmsg_set(msg, "cannot derive the secret key: %s", err_text(rc));
    } else if (command->json) {
        json_t *object = user_json(client);

        json_put(&object, "secret_key", json_text(secret));
        json_print(object, command->file);
    } else {
        (void)fprintf(command->file,
                      "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
                      client->s3.access_key, secret);
    }
    return rc;
}

int s3_user_show(struct s3_user_command *command, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct access_key_master master;
    int rc = find_user(command, &client, msg);

    if (rc == 0) {
        rc = read_master(command, &master, msg);
    }
    return rc == 0 ? print_keys(command, client, &master, msg) : rc;
}

static int compare_names(const void *a, const void *b)
{
    const struct cluster_client_entry *x = a;
    const struct cluster_client_entry *y = b;

    return strcmp(x->name, y->name);
}

static void print_user(const struct cluster_client_entry *client, FILE *file)
{
    (void)fprintf(file, "%s %s owner=%" PRIu32 ":%" PRIu32, client->name,
                  client->s3.access_key, client->s3.uid, client->s3.gid);
    client_print_settings(client, file);
}

int s3_user_list(const struct s3_user_command *command, struct errmsg *msg)
{
    const struct cluster_map *map = command->map;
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
    qsort(users, n, sizeof *users, compare_names);
    array = command->json ? json_array() : NULL;
    for (size_t i = 0; i < n; i++) {
        if (command->json) {
            json_append(&array, user_json(&users[i]));
        } else {
            print_user(&users[i], command->file);
        }
    }
    if (command->json) {
        json_print(json_pack("{s:o}", "users", array), command->file);
    }
    free(users);
    return 0;
}

/* ----------------------------------------------------------------- changes */

/* Give the client a new key with the owner in `user`, and print it. */
static int issue_key(const struct s3_user_command *command,
                     const struct cluster_client_entry *client,
                     const struct cluster_s3_user *user,
                     const struct access_key_master *master,
                     struct errmsg *msg)
{
    struct cluster_client_entry changed = *client;
    int rc;

    changed.s3 = *user;
    rc = access_key_generate_id(changed.s3.access_key);
    if (rc != 0) {
        errmsg_set(msg, "cannot generate an access key: %s", err_text(rc));
        return rc;
    }
    rc = client_set_s3(command->rpc, command->map, client, &changed.s3, msg);
    return rc == 0 ? print_keys(command, &changed, master, msg) : rc;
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
static int inherit_owner(const struct s3_user_command *command,
                         const struct cluster_client_entry *client,
                         struct cluster_s3_user *user,
                         struct errmsg *msg)
{
    Gabion__InspectReply *reply;
    int rc;

    if (client->confines.root == 0) {
        return 0;
    }
    rc = inspect(command, client->confines.root, &reply, msg);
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
static int add_client(struct s3_user_command *command,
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
    rc = client_add_without_identity(command->rpc, command->map, &client, msg);
    if (rc != 0) {
        return rc;
    }
    if (newest_map(command->rpc, &command->map) != 0 ||
        client_find(command->map, command->name, ret_client, NULL) != 0) {
        errmsg_set(msg,
                   "client '%s' was added but has no key yet: repeat the "
                   "command",
                   command->name);
        return -EHOSTUNREACH;
    }
    return 0;
}

int s3_user_add(struct s3_user_command *command,
                const struct client_new *client,
                struct errmsg *msg)
{
    struct cluster_s3_user user = {
        .uid = client->has_owner ? client->uid : NOBODY,
        .gid = client->has_owner ? client->gid : NOBODY,
    };
    const struct cluster_client_entry *entry;
    struct access_key_master master;
    int rc = prepare_cluster(command, &master, msg);

    if (rc != 0) {
        return rc;
    }
    user.owns_client =
        client_find(command->map, command->name, &entry, NULL) != 0;
    rc = user.owns_client ? add_client(command, client, &user, &entry, msg)
                          : check_client(entry, client, msg);
    if (rc == 0 && !client->has_owner) {
        rc = inherit_owner(command, entry, &user, msg);
    }
    return rc == 0 ? issue_key(command, entry, &user, &master, msg) : rc;
}

int s3_user_rotate(struct s3_user_command *command, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct access_key_master master;
    int rc = find_user(command, &client, msg);

    if (rc == 0) {
        rc = read_master(command, &master, msg);
    }
    return rc == 0 ? issue_key(command, client, &client->s3, &master, msg) : rc;
}

int s3_user_remove(struct s3_user_command *command, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    int rc = find_user(command, &client, msg);

    if (rc != 0) {
        return rc;
    }
    return client->s3.owns_client
               ? client_remove(command->rpc, command->map, client->name, msg)
               : client_set_s3(command->rpc, command->map, client, NULL, msg);
}
