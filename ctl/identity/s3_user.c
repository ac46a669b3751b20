#include "ctl/identity/s3_user.h"

#include <errno.h>
#include <inttypes.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cli/admin/newest_map.h"
#include "cli/argument_values.h"
#include "cluster/map/s3_owner.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/sorted.h"
#include "ctl/identity/s3_key.h"

/* ------------------------------------------------------------------ output */

DEFINE_ORDER(by_name, struct cluster_client_entry, user, user->name);

/* The id of the user's first key, or NULL. */
static const char *first_id(const struct cluster_client_entry *client)
{
    Gabion__S3Key key;

    if (cluster_s3_count_keys(&client->s3) == 0) {
        return nullptr;
    }
    key = cluster_s3_key(&client->s3, 0);
    return cluster_s3_key_id(&key);
}

static void print_user(const struct cluster_client_entry *client, FILE *file)
{
    const Gabion__S3Identity *identity = client->s3.identity;
    const char *id = first_id(client);

    (void)fprintf(file, "%s %s owner=%" PRIu32 ":%" PRIu32, client->name,
                  id != nullptr ? id : "-", client->s3.uid, client->s3.gid);
    if (identity != nullptr && identity->n_key != 1) {
        (void)fprintf(file, " keys=%zu", identity->n_key);
    }
    if (identity != nullptr && identity->n_web > 0) {
        (void)fprintf(file, " web-identities=%zu", identity->n_web);
    }
    if (identity != nullptr && identity->policy[0] != '\0') {
        (void)fputs(" policy=yes", file);
    }
    client_print_settings(client, file);
}

int s3_user_list(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_map *map = call->map;
    struct cluster_client_entry *users =
        calloc(map->n_clients + 1, sizeof *users);
    json_t *array;
    size_t n = 0;

    if (users == nullptr) {
        errmsg_set(msg, "%s", err_text(ENOMEM));
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_clients; i++) {
        if (cluster_s3_is_user(&map->clients[i])) {
            users[n++] = map->clients[i];
        }
    }
    SORT(users, n, by_name);
    array = call->json ? json_array() : nullptr;
    for (size_t i = 0; i < n; i++) {
        if (call->json) {
            json_append(&array,
                        s3_key_user_json(&users[i], first_id(&users[i])));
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

/* Check that an existing client can become the user that `wanted` describes. */
static int check_client(const struct cluster_client_entry *client,
                        const struct client_new *wanted,
                        struct errmsg *msg)
{
    const struct cluster_restrictions *confines = &client->confines;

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

/* Take the owner of the client's directory, unless that is root or shared. */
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
    rc = s3_inspect(call, client->confines.root, &reply, msg);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (reply->info[0]->attr->uid != 0 &&
        !s3_owner_is_shared(reply->info[0]->attr->uid)) {
        user->uid = reply->info[0]->attr->uid;
        user->gid = reply->info[0]->attr->gid;
    }
    protobuf_c_message_free_unpacked(&reply->base, nullptr);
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
        client_find(call->map, wanted->name, ret_client, nullptr) != 0) {
        errmsg_set(msg,
                   "client '%s' was added but has no key yet: repeat the "
                   "command",
                   wanted->name);
        return -EHOSTUNREACH;
    }
    return 0;
}

/* Find or add the client of a new user, and choose the owner of its files. */
static int prepare_client(struct tree_call *call,
                          const struct client_new *wanted,
                          struct cluster_client_entry *ret_client,
                          struct errmsg *msg)
{
    uint32_t shared = call->map->feature_level >= FEATURE_LEVEL_DORMANCY
                          ? S3_OWNER_DEFAULT
                          : S3_OWNER_NOBODY;
    struct cluster_s3_user user = {
        .uid = wanted->has_owner ? wanted->uid : shared,
        .gid = wanted->has_owner ? wanted->gid : shared,
    };
    const struct cluster_client_entry *entry;
    int rc;

    user.owns_client =
        client_find(call->map, wanted->name, &entry, nullptr) != 0;
    rc = user.owns_client ? add_client(call, wanted, &user, &entry, msg)
                          : check_client(entry, wanted, msg);
    if (rc == 0 && !wanted->has_owner) {
        rc = inherit_owner(call, entry, &user, msg);
    }
    if (rc == 0) {
        *ret_client = *entry;
        ret_client->s3 = user;
    }
    return rc;
}

int s3_user_put(struct tree_call *call,
                const struct client_new *wanted,
                Gabion__S3Identity *identity,
                struct errmsg *msg)
{
    const struct cluster_client_entry *found;
    struct cluster_client_entry client;
    int rc = s3_identity_check(call->map, wanted->name, identity, msg);

    if (rc != 0) {
        return rc;
    }
    if (s3_key_find_user(call->map, wanted->name, &found, nullptr) == 0) {
        client = *found;
        client.s3.uid = wanted->has_owner ? wanted->uid : client.s3.uid;
        client.s3.gid = wanted->has_owner ? wanted->gid : client.s3.gid;
        rc = check_client(found, wanted, msg);
    } else {
        rc = prepare_client(call, wanted, &client, msg);
    }
    if (rc == 0) {
        rc = s3_identity_save(call, &client, identity, msg);
    }
    return rc == 0 ? newest_map(call->rpc, &call->map) : rc;
}

/* `edit` has no client yet. */
static int add_user(struct tree_call *call,
                    struct s3_edit *edit,
                    struct errmsg *msg)
{
    const struct client_request *request = call->request;
    const char *name = request->client.name;
    Gabion__S3Key *key;
    int rc = s3_master_prepare(call, &edit->master, msg);

    if (rc != 0) {
        return rc;
    }
    if (s3_key_find_user(call->map, name, &edit->client, nullptr) == 0) {
        errmsg_set(msg,
                   "S3 user '%s' already exists: gabion s3 user show prints "
                   "its keys",
                   name);
        return -EEXIST;
    }
    edit->identity = s3_identity_copy(&edit->arena, nullptr);
    rc = s3_key_issue(edit, &key, msg);
    if (rc == 0) {
        rc = s3_user_put(call, &request->client, edit->identity, msg);
    }
    if (rc == 0) {
        rc = s3_key_find_user(call->map, name, &edit->client, msg);
    }
    return rc == 0 ? s3_key_print(edit, key, msg) : rc;
}

int s3_user_add(const struct tree_call *call, struct errmsg *msg)
{
    struct tree_call copy = *call;
    struct s3_edit edit = { .call = &copy };
    int rc;

    copy.map = cluster_map_ref(call->map);
    rc = add_user(&copy, &edit, msg);
    s3_edit_close(&edit);
    cluster_map_unref(copy.map);
    return rc;
}

int s3_user_remove(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    int rc = s3_key_find_user(call->map, call->operands[0], &client, msg);

    if (rc != 0) {
        return rc;
    }
    return client->s3.owns_client
               ? client_remove(call->rpc, call->map, client->name, msg)
               : s3_identity_save(call, client, nullptr, msg);
}

int s3_user_ensure(const struct tree_call *call,
                   struct client_request *request,
                   struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    struct tree_call copy = *call;

    copy.request = request;
    return s3_key_find_user(call->map, request->client.name, &client,
                            nullptr) != 0
               ? s3_user_add(&copy, msg)
               : 0;
}

int s3_user_check_pair(const struct tree_call *call,
                       struct access_key_pair pair,
                       struct errmsg *msg)
{
    struct access_key_master master;
    int rc = s3_master_read(call, &master, msg);

    if (rc != 0 || pair.id == nullptr) {
        return rc;
    }
    for (size_t i = 0; i < call->map->n_clients; i++) {
        Gabion__S3Key key;

        if (cluster_s3_find_key(&call->map->clients[i].s3, pair.id, &key) &&
            s3_identity_key_has_pair(&master, &key, pair)) {
            return 0;
        }
    }
    errmsg_set(msg, "no S3 user has this key pair");
    return -EKEYREJECTED;
}

/* --------------------------------------------------------- the environment */

bool s3_user_has_variable(const char *text)
{
    static const char pattern[] =
        "[$][{][[:alpha:]_][^}]*[}]|"                      /* ${NAME} */
        "[$][(][[:alpha:]_][^)]*[)]|"                      /* $(NAME) */
        "[{][{].*[}][}]|<%.*%>|"                           /* Jinja, Go, ERB */
        "(^|/)[$][[:upper:]_][[:upper:][:digit:]_]*($|/)|" /* $NAME */
        "^[$][[:lower:]]+(_[[:lower:]]+)+$|"               /* $a_name */
        "^%[[:alpha:]_][[:alnum:]_]*%$|"                   /* Windows */
        "^@[[:upper:]_]+@$|"                               /* Autoconf, CMake */
        "^[<{][-[:alpha:]_ ]+[>}]$|" /* <no value>, {name} */
        "^undefined$";
    regex_t regex;
    bool has_variable = true; /* the safe result without memory */

    if (regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB) == 0) {
        has_variable = regexec(&regex, text, 0, nullptr, 0) != REG_NOMATCH;
        regfree(&regex);
    }
    return has_variable;
}

static const char *read_variable(const char *name)
{
    const char *value = getenv(name); /* NOLINT: one thread */

    return value != nullptr && *value != '\0' ? value : nullptr;
}

int s3_user_read_pair(struct access_key_pair *ret_pair, struct errmsg *msg)
{
    const char *id = read_variable("GABION_S3_ACCESS_KEY");
    const char *secret = read_variable("GABION_S3_SECRET_KEY");

    *ret_pair = (struct access_key_pair){ id, secret };
    if (id == nullptr && secret == nullptr) {
        return 0;
    }
    if (id == nullptr || !access_key_is_importable(id)) {
        return argument_refuse("GABION_S3_ACCESS_KEY must have 3 to 64 "
                               "letters, digits and characters of -_.@",
                               msg);
    }
    if (secret == nullptr || !access_key_is_secret(secret)) {
        return argument_refuse("GABION_S3_SECRET_KEY must have 8 to 128 "
                               "printable ASCII characters",
                               msg);
    }
    if (s3_user_has_variable(secret)) {
        log_warn("GABION_S3_SECRET_KEY looks like a variable that nothing has "
                 "expanded, but that text is the secret key");
    }
    return 0;
}
