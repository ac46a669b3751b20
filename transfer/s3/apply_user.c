/* The sections [policy], [user] and [key] of `gabion s3 apply`. */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cli/admin/s3_identity.h"
#include "cluster/validate/validate.h"
#include "common/config.h"
#include "common/config/text_file.h"
#include "ctl/identity/s3_user.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/protocol/date.h"
#include "transfer/s3/apply.h"
#include "transfer/s3/document.h"

/* The pointers are borrowed, or in the arena. */
struct user_edit {
    struct apply *apply;
    struct s3_file *file;
    struct arena *arena;
    struct text *changes;
    const char *name;
    const struct cluster_client_entry *client; /* NULL: there is none yet */
    Gabion__S3Identity *identity;
};

/* Check that the cluster can store the user, as it is after `section`. */
static int check_identity(const struct user_edit *edit,
                          const struct s3_section *section)
{
    struct errmsg why;

    if (edit->changes->size > 0 &&
        s3_identity_check(edit->apply->call.map, edit->name, edit->identity,
                          &why) != 0) {
        return s3_file_fail(edit->file, section->line, "%s", why.text);
    }
    return 0;
}

/* ---------------------------------------------------------------- policies */

static int load_policy(struct s3_file *file,
                       const struct s3_section *section,
                       struct arena *arena,
                       struct document *ret_document)
{
    const struct s3_value *value = s3_file_get(section, "document");

    if (value == nullptr) {
        return s3_file_fail(file, section->line,
                            "the policy '%s' has no document", section->name);
    }
    return document_load_policy(arena, file, value, ret_document);
}

int apply_check_policy(struct s3_file *file,
                       const struct s3_section *section,
                       struct arena *arena)
{
    struct document document = { 0 };
    int rc = load_policy(file, section, arena, &document);

    return rc == 0 && document_to_policy(arena, &document, nullptr) == nullptr
               ? -EINVAL
               : rc;
}

/* Join the statements of the policies that a value names. */
static int merge_policies(struct user_edit *edit,
                          const struct s3_value *value,
                          char **ret_text)
{
    struct arena *arena = edit->arena;
    json_t *statements = document_keep(arena, json_array());
    json_t *merged =
        document_keep(arena, json_pack("{s:s, s:O}", "Version", "2012-10-17",
                                       "Statement", statements));
    char *rest = arena_strdup(arena, value->text);
    const char *name;

    *ret_text = nullptr;
    while ((name = strtok_r(rest, ", \t", &rest)) != nullptr) {
        const struct s3_section *section =
            s3_file_find(edit->file, S3_KIND_POLICY, name);
        struct document document = { 0 };

        if (section == nullptr) {
            return s3_file_fail(edit->file, value->line,
                                "the file has no section [policy %.40s]", name);
        }
        if (load_policy(edit->file, section, arena, &document) != 0 ||
            document_to_policy(arena, &document, nullptr) == nullptr) {
            return -EINVAL;
        }
        (void)json_array_extend(
            statements,
            document_list(arena, json_object_get(document.json, "Statement")));
        *ret_text = document_print(
            arena, *ret_text == nullptr ? document.json : merged, JSON_COMPACT);
        if (strlen(*ret_text) > CLUSTER_S3_TEXT_SIZE_MAX) {
            return s3_file_fail(
                edit->file, value->line,
                "these policies have more than %u bytes together",
                CLUSTER_S3_TEXT_SIZE_MAX);
        }
    }
    return *ret_text != nullptr
               ? 0
               : s3_file_fail(edit->file, value->line, "no policy is named");
}

/* Replace `*policy` if the section of a user or a key has a different one. */
static int set_policy(struct user_edit *edit,
                      const struct s3_section *section,
                      char **policy)
{
    const struct s3_value *value = s3_file_get(section, "policy");
    char *text = arena_strdup(edit->arena, "");
    struct errmsg why;

    if (value == nullptr) {
        return 0;
    }
    if (!config_is_word(value->text, "none")) {
        if (merge_policies(edit, value, &text) != 0) {
            return -EINVAL;
        }
        if (bucket_policy_parse_identity(edit->arena, text, &why) == nullptr) {
            return s3_file_fail(edit->file, value->line, "%s", why.text);
        }
    }
    assert(text != nullptr);
    if (strcmp(*policy, text) != 0) {
        *policy = text;
        text_printf(edit->changes, "%s %s: set policy = %s\n",
                    section->kind == S3_KIND_KEY ? "key" : "user",
                    section->name, value->text);
    }
    return 0;
}

/* -------------------------------------------------------------------- keys */

/* `*ret_secret` is NULL if the section has none. */
static int read_secret(struct user_edit *edit,
                       const struct s3_section *section,
                       const char **ret_secret)
{
    const struct s3_value *value = s3_file_get(section, "secret_key");
    const struct s3_value *path = s3_file_get(section, "secret_key_file");

    *ret_secret = value != nullptr ? value->text : nullptr;
    if (path != nullptr && value != nullptr) {
        return s3_file_fail(edit->file, path->line,
                            "give either secret_key or secret_key_file");
    }
    if (path != nullptr) {
        struct text_file text;
        int rc = text_file_read(s3_file_resolve(edit->file, path), &text);

        if (rc != 0) {
            return s3_file_fail(edit->file, path->line, "cannot read %s: %s",
                                path->text, err_text(rc));
        }
        *ret_secret =
            arena_strdup(edit->arena, config_trim_in_place(text.text));
        text_file_close(&text);
        value = path;
    }
    if (value != nullptr && !access_key_is_secret(*ret_secret)) {
        return s3_file_fail(
            edit->file, value->line,
            "a secret key must have 8 to 128 printable ASCII characters");
    }
    if (value != nullptr && s3_user_has_variable(*ret_secret)) {
        return s3_file_fail(
            edit->file, value->line,
            "the secret key looks like a variable that nothing has expanded: "
            "fill it in, or choose another secret key");
    }
    return 0;
}

static int set_expiry(struct user_edit *edit,
                      const struct s3_section *section,
                      Gabion__S3Key *key)
{
    const struct s3_value *value = s3_file_get(section, "expires");
    int64_t expires_ms = 0;

    if (value == nullptr) {
        return 0;
    }
    if (!config_is_off(value->text) &&
        !document_parse_time(edit->arena, value->text, &expires_ms)) {
        return s3_file_fail(edit->file, value->line,
                            "expires: '%s' is not never, or a time such as "
                            "2027-06-30 or 2027-06-30T12:00:00Z",
                            value->text);
    }
    if (key->is_rotated &&
        (expires_ms == 0 || expires_ms / MS_PER_S > key->expires_s)) {
        return s3_file_fail(edit->file, value->line,
                            "the key '%s' has been rotated, so it cannot last "
                            "longer: delete it from the file",
                            section->name);
    }
    if (key->expires_s != expires_ms / MS_PER_S) {
        key->expires_s = expires_ms / MS_PER_S;
        text_printf(edit->changes, "key %s: set expires = %s\n", section->name,
                    value->text);
    }
    return 0;
}

/* Add the key, or give `*key` the new pair. It keeps its restrictions, and its
 * place, because commands use the first key by default. */
static int put_pair(struct user_edit *edit,
                    struct access_key_pair pair,
                    Gabion__S3Key **key)
{
    Gabion__S3Key *old = *key;
    int rc;

    if (old != nullptr) {
        text_printf(edit->changes, "key %s: replace the secret key\n", pair.id);
    } else {
        text_printf(edit->changes, "key %s: add to user %s\n", pair.id,
                    edit->name);
    }
    rc = s3_identity_add_key(edit->arena, edit->identity, &edit->apply->master,
                             pair, key);
    if (rc != 0) {
        errmsg_set(edit->file->msg, "cannot seal a key: %s", err_text(rc));
        return rc;
    }
    if (old != nullptr) {
        (*key)->expires_s = old->expires_s;
        (*key)->policy = old->policy;
        *old = **key;
        s3_identity_remove_key(edit->identity, *key);
        *key = old;
    }
    return 0;
}

static int edit_key(struct user_edit *edit, const struct s3_section *section)
{
    Gabion__S3Key *key = s3_identity_find_key(edit->identity, section->name);
    struct access_key_pair pair = { .id = section->name };
    int rc = read_secret(edit, section, &pair.secret);

    if (rc != 0) {
        return rc;
    }
    if (key == nullptr && pair.secret == nullptr) {
        return s3_file_fail(
            edit->file, section->line,
            "the new key '%s' needs secret_key or secret_key_file", pair.id);
    }
    if (key == nullptr ||
        (pair.secret != nullptr &&
         !s3_identity_key_has_pair(&edit->apply->master, key, pair))) {
        if (s3_identity_is_revoked(edit->apply->call.map->removed_copies,
                                   &edit->apply->master, pair)) {
            return s3_file_fail(edit->file, section->line,
                                "the key '%s' has been revoked: delete it from "
                                "the file, or give it another secret key",
                                pair.id);
        }
        rc = put_pair(edit, pair, &key);
    }
    rc = rc != 0 ? rc : set_expiry(edit, section, key);
    rc = rc != 0 ? rc : set_policy(edit, section, &key->policy);
    return rc != 0 ? rc : check_identity(edit, section);
}

/* ------------------------------------------------------------------- users */

static void close_arena(void *arena)
{
    arena_close(arena);
}

/* Parse the values that are also options of `gabion s3 user add`. */
static int parse_client(struct user_edit *edit,
                        const struct s3_section *section,
                        struct client_request *request)
{
    struct tree_call *call = ARENA_NEW(edit->arena, struct tree_call, 1);
    struct errmsg why;

    call->request = request;
    arena_defer(edit->arena, close_arena, &call->arena);
    for (const struct tree_parser *parser = client_parsers;
         parser->option != nullptr; parser++) {
        const struct s3_value *value = s3_file_get(section, parser->option);

        if (value != nullptr && parser->parse(call, value->text, &why) != 0) {
            return s3_file_fail(edit->file, value->line, "%s", why.text);
        }
    }
    return 0;
}

/* A client's restrictions are part of its identity, and never change. */
static int keep_confines(struct user_edit *edit,
                         const struct s3_section *section,
                         struct client_new *wanted)
{
    const struct cluster_restrictions *confines = &edit->client->confines;
    const char *present = confines->number != 0 ? confines->path : "";
    const struct s3_value *path = s3_file_get(section, "path");
    const struct s3_value *mode = s3_file_get(section, "mode");
    const struct s3_value *differing = nullptr;

    if (path != nullptr && strcmp(wanted->path, present) != 0) {
        differing = path;
    } else if (mode != nullptr &&
               wanted->is_read_only != confines->is_read_only) {
        differing = mode;
    }
    if (differing != nullptr) {
        return s3_file_fail(edit->file, differing->line,
                            "'%s' exists with another %s, which cannot change: "
                            "use a policy, or remove the user first",
                            edit->name, differing->key);
    }
    wanted->path = arena_strdup(edit->arena, "");
    wanted->is_read_only = false;
    return 0;
}

int apply_check_directory(const struct apply *apply,
                          unsigned line,
                          const char *path)
{
    struct errmsg why;
    int rc = client_check_path(apply->call.rpc, apply->call.map, path, &why);

    if (rc == -ENOTDIR) {
        return s3_file_fail(
            apply->file, line,
            "%s cannot be a directory, because a file is in the way", path);
    }
    if (rc != 0) {
        errmsg_set(apply->file->msg, "%s:%u: %s", apply->file->path, line,
                   why.text);
    }
    return rc;
}

/* Check the path of a new user. */
static int check_path(const struct user_edit *edit,
                      const struct s3_section *section,
                      const char *path)
{
    const struct s3_value *value = s3_file_get(section, "path");

    if (value == nullptr || path[0] == '\0') {
        return 0;
    }
    if (s3_user_has_variable(path)) {
        return s3_file_fail(
            edit->file, value->line,
            "the path has a variable that nothing has expanded");
    }
    return apply_check_directory(edit->apply, value->line, path);
}

static int edit_user(struct user_edit *edit,
                     const struct s3_section *section,
                     struct client_request *request)
{
    const struct cluster_client_entry *client = edit->client;
    struct client_new *wanted = &request->client;
    int rc = parse_client(edit, section, request);

    if (rc == 0) {
        rc = client != nullptr ? keep_confines(edit, section, wanted)
                               : check_path(edit, section, wanted->path);
    }
    if (client == nullptr || !cluster_s3_is_user(client)) {
        text_printf(edit->changes, "user %s: add\n", edit->name);
    } else if (wanted->has_owner && (wanted->uid != client->s3.uid ||
                                     wanted->gid != client->s3.gid)) {
        text_printf(edit->changes, "user %s: set owner = %u:%u\n", edit->name,
                    wanted->uid, wanted->gid);
    }
    rc = rc != 0 ? rc : set_policy(edit, section, &edit->identity->policy);
    return rc != 0 ? rc : check_identity(edit, section);
}

bool apply_has_user(const struct apply *apply, const char *name)
{
    const struct cluster_client_entry *client;

    return s3_file_find(apply->file, S3_KIND_USER, name) != nullptr ||
           (client_find(apply->call.map, name, &client, nullptr) == 0 &&
            cluster_s3_is_user(client));
}

static bool is_key_of(const struct s3_section *section, const char *name)
{
    const struct s3_value *user =
        section->kind == S3_KIND_KEY ? s3_file_get(section, "user") : nullptr;

    return user != nullptr && strcmp(user->text, name) == 0;
}

/* The key that the user's own section names comes first. */
static int edit_keys(struct user_edit *edit, const struct s3_section *section)
{
    const struct s3_value *id = s3_file_get(section, "access_key");
    const struct s3_section *own =
        id != nullptr ? s3_file_find(edit->file, S3_KIND_KEY, id->text)
                      : nullptr;
    int rc = own != nullptr ? edit_key(edit, own) : 0;

    for (const struct s3_section *key = edit->file->sections;
         key != nullptr && rc == 0; key = key->next) {
        rc = key != own && is_key_of(key, edit->name) ? edit_key(edit, key) : 0;
    }
    return rc;
}

/* A user is saved together with all its keys, so that no key ever has more
 * rights than the file gives it. That happens at the user's own section, or
 * else at its first key. `*ret_name` is NULL for the other sections. */
static int find_turn(const struct apply *apply,
                     const struct s3_section *section,
                     const char **ret_name)
{
    const struct s3_value *user = s3_file_get(section, "user");
    const struct s3_section *first = apply->file->sections;

    *ret_name = section->name;
    if (section->kind == S3_KIND_USER) {
        return 0;
    }
    if (user == nullptr) {
        return s3_file_fail(apply->file, section->line,
                            "the key '%s' needs a user", section->name);
    }
    if (!apply_has_user(apply, user->text)) {
        return s3_file_fail(
            apply->file, user->line,
            "the S3 user '%s' does not exist: add a section for it",
            user->text);
    }
    while (!is_key_of(first, user->text)) {
        first = first->next;
    }
    *ret_name = first == section && s3_file_find(apply->file, S3_KIND_USER,
                                                 user->text) == nullptr
                    ? user->text
                    : nullptr;
    return 0;
}

static int64_t stored_size(const struct cluster_client_entry *client)
{
    return client != nullptr && client->s3.identity != nullptr
               ? (int64_t)gabion__s3_identity__get_packed_size(
                     client->s3.identity)
               : 0;
}

/* Check that the map has room for this user after the earlier ones. */
static int check_room(const struct user_edit *edit,
                      const struct s3_section *section)
{
    struct apply *apply = edit->apply;
    const struct cluster_map *map = apply->call.map;
    size_t n_clients;
    int64_t size;

    apply->n_new_clients += edit->client == nullptr;
    apply->identities_growth +=
        (int64_t)s3_identity_size(edit->identity) - stored_size(edit->client);
    n_clients = apply->n_new_clients;
    size = apply->identities_growth;
    for (size_t i = 0; i < map->n_clients; i++) {
        n_clients += !map->clients[i].is_removed;
        size += stored_size(&map->clients[i]);
    }
    if (n_clients > MAP_CLIENTS_MAX) {
        return s3_file_fail(
            edit->file, section->line,
            "a cluster has at most %u users, clients and volumes",
            MAP_CLIENTS_MAX);
    }
    return size <= CLUSTER_S3_TOTAL_SIZE_MAX
               ? 0
               : s3_file_fail(
                     edit->file, section->line,
                     "the policies and keys of all users would exceed %u KiB",
                     CLUSTER_S3_TOTAL_SIZE_MAX >> 10);
}

int apply_user(struct apply *apply,
               const struct s3_section *section,
               struct text *changes)
{
    struct s3_file *file = apply->file;
    struct user_edit edit = { .apply = apply,
                              .file = file,
                              .arena = changes->arena,
                              .changes = changes };
    struct client_request request = { .client.path =
                                          arena_strdup(edit.arena, "") };
    int rc = find_turn(apply, section, &edit.name);

    if (rc != 0 || edit.name == nullptr) {
        return rc;
    }
    request.client.name = edit.name;
    if (client_find(apply->call.map, edit.name, &edit.client, nullptr) != 0) {
        edit.client = nullptr;
    }
    edit.identity = s3_identity_copy(edit.arena, edit.client);
    if (section->kind == S3_KIND_USER) {
        rc = edit_user(&edit, section, &request);
    }
    rc = rc != 0 ? rc : edit_keys(&edit, section);
    if (rc != 0 || changes->size == 0) {
        return rc;
    }
    if (!apply->is_saving) {
        return check_room(&edit, section);
    }
    return s3_user_put(&apply->call, &request.client, edit.identity, file->msg);
}
