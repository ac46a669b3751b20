#include "ctl/identity/s3_key.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "cli/admin/cluster_time.h"
#include "cli/argument_values.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/encoding.h"
#include "common/terminal/path_print.h"

constexpr unsigned LIFE_S_MAX = 3650u * 86400;

int s3_key_find_user(const struct cluster_map *map,
                     const char *name,
                     const struct cluster_client_entry **ret_client,
                     struct errmsg *msg)
{
    if (client_find(map, name, ret_client, nullptr) != 0 ||
        !cluster_s3_is_user(*ret_client)) {
        errmsg_set(msg, "S3 user '%s' does not exist: see gabion s3 user list",
                   name);
        return -ENOENT;
    }
    return 0;
}

int s3_edit_run(const struct tree_call *call,
                s3_edit_cb *run,
                struct errmsg *msg)
{
    struct s3_edit edit = { .call = call };
    int rc = s3_key_find_user(call->map, call->operands[0], &edit.client, msg);

    if (rc == 0) {
        rc = s3_master_read(call, &edit.master, msg);
    }
    if (rc == 0) {
        edit.identity = s3_identity_copy(&edit.arena, edit.client);
        rc = run(&edit, msg);
    }
    s3_edit_close(&edit);
    return rc;
}

int s3_edit_save(struct s3_edit *edit, struct errmsg *msg)
{
    return s3_identity_save(edit->call, edit->client, edit->identity, msg);
}

void s3_edit_close(struct s3_edit *edit)
{
    arena_close(&edit->arena);
    explicit_bzero(&edit->master, sizeof edit->master);
}

static int refuse_unknown(const struct s3_edit *edit,
                          const char *id,
                          struct errmsg *msg)
{
    errmsg_set(msg, "S3 user '%s' has no key%s%s: see gabion s3 user keys %s",
               edit->client->name, id != nullptr ? " " : "",
               id != nullptr ? id : "", edit->client->name);
    return -ENOENT;
}

int s3_key_select(const struct s3_edit *edit,
                  Gabion__S3Key **ret_key,
                  struct errmsg *msg)
{
    const char *id = tree_call_option(edit->call, "key");

    if (id != nullptr) {
        *ret_key = s3_identity_find_key(edit->identity, id);
    } else {
        *ret_key = edit->identity->n_key > 0 ? edit->identity->key[0] : nullptr;
    }
    return *ret_key != nullptr ? 0 : refuse_unknown(edit, id, msg);
}

/* ------------------------------------------------------------------- times */

/* Parse a duration from `now_s` on, or a date. Errors: -EINVAL */
static int parse_expiry(const char *text,
                        int64_t now_s,
                        int64_t *ret_time_s,
                        struct errmsg *msg)
{
    uint32_t duration_s;

    if (config_parse_seconds(text, 1, LIFE_S_MAX, &duration_s) == 0) {
        *ret_time_s = now_s + duration_s;
        return 0;
    }
    if (argument_is_date(text, ret_time_s)) {
        return 0;
    }
    errmsg_set(msg,
               "invalid --expires '%s': expected a time up to 3650d, or a date "
               "such as 2030-01-31 or 2030-01-31T12:00:00Z",
               text);
    return -EINVAL;
}

int s3_key_check_times(const struct tree_call *call, struct errmsg *msg)
{
    const char *expires = tree_call_option(call, "expires");
    const char *overlap = tree_call_option(call, "overlap");
    const char *duration = tree_call_option(call, "duration");
    uint32_t seconds;
    int64_t time_s;
    int rc = expires != nullptr ? parse_expiry(expires, 0, &time_s, msg) : 0;

    if (rc == 0 && overlap != nullptr) {
        rc = argument_parse_seconds("--overlap", overlap, LIFE_S_MAX, &seconds,
                                    msg);
    }
    if (rc == 0 && duration != nullptr) {
        rc = argument_parse_seconds("--duration", duration,
                                    CLUSTER_S3_SESSION_S_MAX, &seconds, msg);
    }
    return rc;
}

static int64_t now_s(void)
{
    return clock_real_ns() / 1000000000;
}

static bool has_expired(const Gabion__S3Key *key)
{
    return key->expires_s != 0 && key->expires_s <= now_s();
}

/* The time that an option specifies, or 0 without it. */
static int read_expiry(const struct tree_call *call,
                       const char *option,
                       int64_t *ret_time_s,
                       struct errmsg *msg)
{
    const char *text = tree_call_option(call, option);
    int rc =
        text != nullptr ? cluster_time_adopt(call->rpc, call->map, msg) : 0;

    *ret_time_s = 0;
    if (text == nullptr || rc != 0) {
        return rc;
    }
    /* Rounding up gives a key at least the time that was requested. */
    rc = parse_expiry(text, now_s() + 1, ret_time_s, msg);
    if (rc == 0 && *ret_time_s <= now_s()) {
        errmsg_set(msg, "--%s %s has already passed", option, text);
        rc = -EINVAL;
    }
    return rc;
}

/* ------------------------------------------------------------------ output */

json_t *s3_key_policy_json(const char *policy)
{
    return policy[0] != '\0' ? json_loads(policy, 0, nullptr) : json_null();
}

json_t *s3_key_user_json(const struct cluster_client_entry *client,
                         const char *id)
{
    const Gabion__S3Identity *identity = client->s3.identity;
    json_t *object = client_json(client);

    json_put(&object, "uid", json_uint(client->s3.uid));
    json_put(&object, "gid", json_uint(client->s3.gid));
    json_put(&object, "access_key",
             id != nullptr ? json_text(id) : json_null());
    if (identity != nullptr && identity->policy[0] != '\0') {
        json_put(&object, "policy", s3_key_policy_json(identity->policy));
    }
    return object;
}

int s3_key_print(const struct s3_edit *edit,
                 const Gabion__S3Key *key,
                 struct errmsg *msg)
{
    const struct tree_call *call = edit->call;
    char secret[ACCESS_KEY_SECRET_SIZE];
    int rc = cluster_s3_key_secret(&edit->master, key, secret);

    if (rc != 0) {
        errmsg_set(msg, "cannot derive the secret key: %s", err_text(rc));
    } else if (call->json) {
        json_t *object = s3_key_user_json(edit->client, cluster_s3_key_id(key));

        json_put(&object, "secret_key", json_text(secret));
        json_print(object, call->file);
    } else if (call->file != nullptr) {
        (void)fprintf(call->file,
                      "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n",
                      cluster_s3_key_id(key), secret);
    }
    return rc;
}

static int show(struct s3_edit *edit, struct errmsg *msg)
{
    Gabion__S3Key *key;
    int rc = s3_key_select(edit, &key, msg);

    return rc == 0 ? s3_key_print(edit, key, msg) : rc;
}

int s3_key_show(const struct tree_call *call, struct errmsg *msg)
{
    return s3_edit_run(call, show, msg);
}

static json_t *identity_json(const Gabion__S3Identity *identity)
{
    json_t *keys = json_array();
    json_t *webs = json_array();

    for (size_t i = 0; i < identity->n_key; i++) {
        const Gabion__S3Key *key = identity->key[i];

        json_append(&keys,
                    json_pack("{s:s, s:o, s:o}", "access_key",
                              cluster_s3_key_id(key), "expires_s",
                              key->expires_s != 0 ? json_integer(key->expires_s)
                                                  : json_null(),
                              "policy", s3_key_policy_json(key->policy)));
    }
    for (size_t i = 0; i < identity->n_web; i++) {
        const Gabion__S3WebIdentity *web = identity->web[i];

        json_append(&webs, json_pack("{s:s, s:o, s:o, s:o, s:o, s:b}", "id",
                                     web->id, "issuer", json_text(web->issuer),
                                     "audience", json_text(web->audience),
                                     "claim", json_text(web->claim), "subject",
                                     json_text(web->value), "has_keys",
                                     web->key_set[0] != '\0'));
    }
    return json_pack("{s:o, s:o}", "keys", keys, "web_identities", webs);
}

static void print_pair(const char *name, const char *value, FILE *file)
{
    (void)fputc(' ', file);
    path_print(name, file);
    (void)fputc('=', file);
    path_print(value, file);
}

static int list(struct s3_edit *edit, struct errmsg *)
{
    const Gabion__S3Identity *identity = edit->identity;
    FILE *file = edit->call->file;

    if (edit->call->json) {
        json_print(identity_json(identity), file);
        return 0;
    }
    for (size_t i = 0; i < identity->n_key; i++) {
        const Gabion__S3Key *key = identity->key[i];

        (void)fputs(cluster_s3_key_id(key), file);
        if (key->policy[0] != '\0') {
            (void)fputs(" policy=yes", file);
        }
        if (key->expires_s != 0) {
            (void)fprintf(file, " %s %s",
                          has_expired(key) ? "expired" : "expires",
                          snapshot_time_text(key->expires_s * 1000).text);
        }
        (void)fputc('\n', file);
    }
    for (size_t i = 0; i < identity->n_web; i++) {
        const Gabion__S3WebIdentity *web = identity->web[i];

        (void)fprintf(file, "%s web", web->id);
        print_pair("iss", web->issuer, file);
        print_pair("aud", web->audience, file);
        print_pair(web->claim, web->value, file);
        (void)fprintf(file, " keys=%s\n",
                      web->key_set[0] != '\0' ? "stored" : "fetched");
    }
    return 0;
}

int s3_key_list(const struct tree_call *call, struct errmsg *msg)
{
    return s3_edit_run(call, list, msg);
}

int s3_key_print_master(const struct tree_call *call, struct errmsg *msg)
{
    struct access_key_master master;
    char hex[ENCODING_HEX_SIZE(sizeof master)];
    int rc = s3_master_read(call, &master, msg);

    if (rc == 0) {
        encoding_to_hex(master.bytes, sizeof master.bytes, hex);
        (void)fprintf(call->file, "%016" PRIx64 " %s\n", call->map->id, hex);
    }
    return rc;
}

/* ----------------------------------------------------------------- changes */

static struct access_key_pair pair_to_import(const struct s3_edit *edit)
{
    const struct client_request *request = edit->call->request;

    return request->pair;
}

/* Expired keys stay listed until their places are needed. */
static void make_room(Gabion__S3Identity *identity)
{
    for (size_t i = identity->n_key;
         i > 0 && identity->n_key >= CLUSTER_S3_KEYS_MAX; i--) {
        if (has_expired(identity->key[i - 1])) {
            s3_identity_remove_key(identity, identity->key[i - 1]);
        }
    }
}

int s3_key_issue(struct s3_edit *edit,
                 Gabion__S3Key **ret_key,
                 struct errmsg *msg)
{
    struct access_key_pair pair = pair_to_import(edit);
    int64_t expires_s;
    int rc = read_expiry(edit->call, "expires", &expires_s, msg);

    if (rc != 0) {
        return rc;
    }
    if (pair.id != nullptr &&
        s3_identity_find_key(edit->identity, pair.id) != nullptr) {
        errmsg_set(msg, "the user already has the access key '%s'", pair.id);
        return -EEXIST;
    }
    if (s3_identity_is_revoked(edit->call->map->removed_copies, &edit->master,
                               pair)) {
        errmsg_set(msg,
                   "the key pair '%s' has been revoked: choose another secret "
                   "key",
                   pair.id);
        return -EKEYREVOKED;
    }
    make_room(edit->identity);
    rc = s3_identity_add_key(&edit->arena, edit->identity, &edit->master, pair,
                             ret_key);
    if (rc != 0) {
        errmsg_set(msg, "cannot generate an access key: %s", err_text(rc));
        return rc;
    }
    (*ret_key)->expires_s = expires_s;
    return 0;
}

/* Put a new key in the place of `old`, with its restrictions. */
static int replace(struct s3_edit *edit,
                   Gabion__S3Key *old,
                   Gabion__S3Key **ret_key,
                   struct errmsg *msg)
{
    Gabion__S3Key *new, former = *old;
    int64_t until_s;
    int rc = read_expiry(edit->call, "overlap", &until_s, msg);

    /* Without an overlap, the new pair may have the id of the old one. */
    old->expires_s = 0;
    if (until_s == 0) {
        old->imported_key = old->access_key = arena_strdup(&edit->arena, "");
    }
    rc = rc != 0 ? rc : s3_key_issue(edit, &new, msg);
    if (rc != 0) {
        return rc;
    }
    *old = *new;
    old->policy = former.policy;
    old->expires_s = new->expires_s != 0 ? new->expires_s : former.expires_s;
    *new = former;
    new->is_rotated = true;
    if (until_s == 0) {
        s3_identity_remove_key(edit->identity, new);
    } else if (former.expires_s == 0 || former.expires_s > until_s) {
        new->expires_s = until_s;
    }
    *ret_key = old;
    return 0;
}

/* After a theft, the operator must not overlook the other keys. */
static void note_other_keys(const struct s3_edit *edit, size_t n_replaced)
{
    size_t n = 0;

    for (size_t i = 0; i < edit->identity->n_key; i++) {
        n += !has_expired(edit->identity->key[i]);
    }
    if (n > n_replaced && !tree_call_has(edit->call, "key")) {
        (void)fprintf(stderr,
                      "gabion: the user's other keys stay valid: see gabion s3 "
                      "user keys %s\n",
                      edit->client->name);
    }
}

static int rotate(struct s3_edit *edit, struct errmsg *msg)
{
    Gabion__S3Key *key;
    int rc = s3_key_select(edit, &key, msg);

    if (rc != 0) {
        return rc;
    }
    if (s3_identity_key_has_pair(&edit->master, key, pair_to_import(edit))) {
        return s3_key_print(edit, key, msg);
    }
    if (has_expired(key) && !tree_call_has(edit->call, "expires")) {
        errmsg_set(msg, "the key %s has expired: give --expires",
                   cluster_s3_key_id(key));
        return -EKEYEXPIRED;
    }
    rc = replace(edit, key, &key, msg);
    rc = rc != 0 ? rc : s3_edit_save(edit, msg);
    if (rc != 0) {
        return rc;
    }
    note_other_keys(edit, tree_call_has(edit->call, "overlap") ? 2 : 1);
    return s3_key_print(edit, key, msg);
}

int s3_key_rotate(const struct tree_call *call, struct errmsg *msg)
{
    return s3_edit_run(call, rotate, msg);
}

static int remove_key(struct s3_edit *edit, struct errmsg *msg)
{
    Gabion__S3Identity *identity = edit->identity;
    const char *id = edit->call->operands[1];
    const Gabion__S3Key *key = s3_identity_find_key(identity, id);

    if (key != nullptr) {
        s3_identity_remove_key(identity, key);
        return s3_edit_save(edit, msg);
    }
    for (size_t i = 0; i < identity->n_web; i++) {
        if (strcmp(identity->web[i]->id, id) == 0) {
            identity->web[i] = identity->web[--identity->n_web];
            return s3_edit_save(edit, msg);
        }
    }
    return refuse_unknown(edit, id, msg);
}

int s3_key_remove(const struct tree_call *call, struct errmsg *msg)
{
    return s3_edit_run(call, remove_key, msg);
}
