#include "gateway/auth/users.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cluster/map/cluster_aliases.h"
#include "cluster/map/cluster_revoked.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/root_only.h"
#include "common/clock.h"
#include "common/crypto/sealed_master.h"
#include "common/text/path.h"
#include "common/thread/lock_guard.h"
#include "common/timespec.h"

#include "client/api/fs_whole.h"
#include "gateway/auth/rate_limiter.h"
#include "gateway/auth/temporary_key.h"
#include "gateway/protocol/date.h"

/* Unknown keys and names cause a query for the map at most this often. */
constexpr int64_t REFRESH_PERIOD_NS = NS_PER_S / 10;

struct users {
    struct client *client;        /* borrowed */
    struct rate_limiter *limiter; /* owned */

    pthread_mutex_t refresh_lock; /* held while the map is queried */
    int64_t refresh_ns;           /* guarded: when the last query began */

    /* The master secret never changes, so it is read only once. */
    pthread_mutex_t master_lock; /* guards the two below */
    bool has_master;
    struct access_key_master master;
};

int users_new(struct client *client, struct users **ret_users)
{
    struct users *users = calloc(1, sizeof *users);

    if (users == nullptr || rate_limiter_new(&users->limiter) != 0) {
        free(users);
        return -ENOMEM;
    }
    users->client = client;
    (void)pthread_mutex_init(&users->refresh_lock, nullptr);
    (void)pthread_mutex_init(&users->master_lock, nullptr);
    *ret_users = users;
    return 0;
}

void users_free(struct users *users)
{
    if (users == nullptr) {
        return;
    }
    rate_limiter_free(users->limiter);
    (void)pthread_mutex_destroy(&users->refresh_lock);
    (void)pthread_mutex_destroy(&users->master_lock);
    explicit_bzero(&users->master, sizeof users->master);
    free(users);
}

static void sleep_ns(int64_t duration_ns)
{
    if (duration_ns > 0) {
        const struct timespec duration = timespec_of_ns(duration_ns);

        (void)nanosleep(&duration, nullptr);
    }
}

/* ------------------------------------------------------------------ lookups */

/* Return once a query for the map that began after this call has ended.
 * Concurrent callers share one query. */
static void refresh_map(struct users *users)
{
    int64_t called_ns = clock_mono_ns();

    LOCK_GUARD(&users->refresh_lock);
    if (users->refresh_ns <= called_ns) {
        sleep_ns(users->refresh_ns + REFRESH_PERIOD_NS - clock_mono_ns());
        users->refresh_ns = clock_mono_ns();
        fs_whole_refresh_map(users->client);
    }
}

typedef bool match_cb(const struct cluster_client_entry *client,
                      const void *wanted);

static void add_aliases(struct arena *arena,
                        const struct cluster_map *map,
                        struct user *user)
{
    uint64_t *ids;
    size_t n = 0;

    for (size_t i = 0; i < map->n_aliases; i++) {
        n += strcmp(map->aliases[i].name, user->name) == 0;
    }
    user->aliases = ids = n > 0 ? ARENA_NEW(arena, uint64_t, n) : nullptr;
    for (size_t i = 0; user->n_aliases < n; i++) {
        if (strcmp(map->aliases[i].name, user->name) == 0) {
            ids[user->n_aliases++] = map->aliases[i].id;
        }
    }
}

static struct user *new_user(struct arena *arena,
                             const struct cluster_map *map,
                             const struct cluster_client_entry *client)
{
    struct user *user = ARENA_NEW(arena, struct user, 1);

    user->id = client->id;
    memcpy(user->name, client->name, sizeof user->name);
    user->has_predecessor =
        cluster_revoked_has_name(map->removed_copies, client->name);
    user->uid = root_only_squash(client->confines.squash, client->s3.uid);
    user->gid = root_only_squash(client->confines.squash, client->s3.gid);
    user->path = client->confines.number != 0
                     ? arena_strdup(arena, client->confines.path)
                     : "";
    user->root = client->confines.root;
    user->is_read_only = client->confines.is_read_only;
    add_aliases(arena, map, user);
    return user;
}

static const struct cluster_client_entry *find_client(
    const struct cluster_map *map,
    match_cb *matches,
    const void *wanted)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];

        if (cluster_s3_is_user(client) && matches(client, wanted)) {
            return client;
        }
    }
    return nullptr;
}

static const struct user *find(struct s3_request *request,
                               match_cb *matches,
                               const void *wanted)
{
    struct cluster_map *map = fs_whole_map(request->users->client);
    const struct cluster_client_entry *client =
        find_client(map, matches, wanted);
    const struct user *user =
        client != nullptr ? new_user(request->arena, map, client) : nullptr;

    cluster_map_unref(map);
    return user;
}

static bool has_id(const struct cluster_client_entry *client, const void *id)
{
    return client->id == *(const uint64_t *)id;
}

static bool has_name(const struct cluster_client_entry *client,
                     const void *name)
{
    return strcmp(client->name, name) == 0;
}

static bool has_uid(const struct cluster_client_entry *client, const void *uid)
{
    return root_only_squash(client->confines.squash, client->s3.uid) ==
           *(const uint32_t *)uid;
}

static bool has_key(const struct cluster_client_entry *client, const void *id)
{
    Gabion__S3Key key;

    return cluster_s3_find_key(&client->s3, id, &key);
}

static bool is_within(const struct cluster_client_entry *client,
                      const void *directory)
{
    return client->confines.number != 0 &&
           path_is_within(client->confines.path, directory);
}

const struct user *users_find_within(struct s3_request *request,
                                     const char *directory)
{
    fs_whole_refresh_map(request->users->client);
    return find(request, is_within, directory);
}

const struct user *users_find_id(struct s3_request *request, uint64_t id)
{
    struct cluster_map *map = fs_whole_map(request->users->client);
    const char *name = cluster_aliases_find(map, id);
    const struct user *user = name != nullptr ? find(request, has_name, name)
                                              : find(request, has_id, &id);

    cluster_map_unref(map);
    return user;
}

const struct user *users_find_name(struct s3_request *request, const char *name)
{
    const struct user *user = find(request, has_name, name);

    if (user == nullptr && role_is_name(name)) {
        refresh_map(request->users);
        user = find(request, has_name, name);
    }
    return user;
}

const struct user *users_find_uid(struct s3_request *request, uint32_t uid)
{
    return find(request, has_uid, &uid);
}

/* --------------------------------------------------------------------- keys */

/* Errors: those of fs_whole_stat(); -ENOKEY; -EKEYREJECTED the nodes cannot
 * decrypt it */
static int get_master(struct users *users, struct access_key_master *ret_master)
{
    struct fs_info root;
    bool has_master;
    int rc;

    (void)pthread_mutex_lock(&users->master_lock);
    has_master = users->has_master;
    *ret_master = users->master;
    (void)pthread_mutex_unlock(&users->master_lock);
    if (has_master) {
        return 0;
    }
    rc = fs_whole_stat(users->client, FILESYSTEM_ROOT, &root);
    if (rc == 0 && root.annotation.size != sizeof *ret_master) {
        rc = root.annotation.size == 0 ? -ENOKEY : -EKEYREJECTED;
    }
    if (rc == 0) {
        memcpy(ret_master, root.annotation.data, sizeof *ret_master);
        (void)pthread_mutex_lock(&users->master_lock);
        users->master = *ret_master;
        users->has_master = true;
        (void)pthread_mutex_unlock(&users->master_lock);
    }
    fs_info_clear(&root);
    return rc;
}

/* For the results of get_master(). */
static enum s3_error fail_master(struct s3_request *request, int rc)
{
    return rc == -EKEYREJECTED
               ? s3_fail(request, S3_INTERNAL_ERROR,
                         "No key can be verified: " SEALED_MASTER_ADVICE ".")
               : s3_fail_errno(request, rc);
}

enum s3_error users_get_master(struct s3_request *request,
                               struct access_key_master *ret_master)
{
    return fail_master(request, get_master(request->users, ret_master));
}

static const char *copy_policy(struct arena *arena, const char *policy)
{
    return policy[0] != '\0' ? arena_strdup(arena, policy) : nullptr;
}

/* A user with its policy, and with the restrictions of `key` unless that is
 * NULL. */
static struct user *new_caller(struct arena *arena,
                               const struct cluster_map *map,
                               const struct cluster_client_entry *client,
                               const Gabion__S3Key *key)
{
    struct user *user = new_user(arena, map, client);

    if (client->s3.identity != nullptr) {
        user->policies[USER_POLICY] =
            copy_policy(arena, client->s3.identity->policy);
    }
    if (key != nullptr) {
        (void)snprintf(user->credential, sizeof user->credential, "%s",
                       key->access_key);
        user->key_id = arena_strdup(arena, cluster_s3_key_id(key));
        user->expires_s = key->expires_s;
        user->policies[USER_KEY_POLICY] = copy_policy(arena, key->policy);
    }
    return user;
}

/* Find a key by its generated id. A web identity acts as a key that nothing
 * restricts. `client` may be NULL. */
static bool find_credential(const struct cluster_client_entry *client,
                            const char *id,
                            Gabion__S3Key *ret_key)
{
    if (client == nullptr || !cluster_s3_is_user(client)) {
        return false;
    }
    for (size_t i = 0; i < cluster_s3_count_keys(&client->s3); i++) {
        *ret_key = cluster_s3_key(&client->s3, i);
        if (strcmp(ret_key->access_key, id) == 0) {
            return true;
        }
    }
    for (size_t i = 0;
         client->s3.identity != nullptr && i < client->s3.identity->n_web;
         i++) {
        gabion__s3_key__init(ret_key);
        ret_key->access_key = client->s3.identity->web[i]->id;
        if (strcmp(ret_key->access_key, id) == 0) {
            return true;
        }
    }
    return false;
}

struct user *users_find_with_key(struct s3_request *request,
                                 const char *name,
                                 const char *key_id)
{
    struct cluster_map *map = fs_whole_map(request->users->client);
    const struct cluster_client_entry *client =
        find_client(map, has_name, name);
    struct user *user = nullptr;
    Gabion__S3Key key;

    if (client != nullptr &&
        (key_id == nullptr || cluster_s3_find_key(&client->s3, key_id, &key))) {
        user = new_caller(request->arena, map, client,
                          key_id != nullptr ? &key : nullptr);
    }
    cluster_map_unref(map);
    return user;
}

static void release_map(void *map)
{
    cluster_map_unref(map);
}

struct user *users_find_with_webs(struct s3_request *request,
                                  const char *name,
                                  const Gabion__S3Identity **ret_identity)
{
    const struct cluster_client_entry *client;
    struct cluster_map *map = fs_whole_map(request->users->client);

    client = find_client(map, has_name, name);
    if (client == nullptr || client->s3.identity == nullptr ||
        client->s3.identity->n_web == 0) {
        cluster_map_unref(map);
        refresh_map(request->users);
        map = fs_whole_map(request->users->client);
        client = find_client(map, has_name, name);
    }
    arena_defer(request->arena, release_map, map);
    *ret_identity = client != nullptr ? client->s3.identity : nullptr;
    return client != nullptr ? new_caller(request->arena, map, client, nullptr)
                             : nullptr;
}

/* Errors: those of users_find_key() */
static enum s3_error find_lasting(struct s3_request *request,
                                  const char *id,
                                  const struct user **ret_user,
                                  char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    struct cluster_map *map = fs_whole_map(request->users->client);
    const struct cluster_client_entry *client = find_client(map, has_key, id);
    struct access_key_master master;
    enum s3_error error;
    Gabion__S3Key key;

    if (client == nullptr && access_key_is_importable(id)) {
        cluster_map_unref(map);
        refresh_map(request->users);
        map = fs_whole_map(request->users->client);
        client = find_client(map, has_key, id);
    }
    if (client != nullptr && cluster_s3_find_key(&client->s3, id, &key)) {
        int rc = get_master(request->users, &master);

        rc = rc != 0 ? rc : cluster_s3_key_secret(&master, &key, ret_secret);
        explicit_bzero(&master, sizeof master);
        *ret_user = new_caller(request->arena, map, client, &key);
        error = fail_master(request, rc);
    } else {
        error = s3_refuse(request, "unknown-key", S3_INVALID_ACCESS_KEY_ID);
    }
    cluster_map_unref(map);
    return error;
}

static struct user *find_parent(struct s3_request *request,
                                const Gabion__S3Session *session)
{
    struct cluster_map *map = fs_whole_map(request->users->client);
    const struct cluster_client_entry *client =
        cluster_map_client(map, session->user);
    Gabion__S3Key key;
    struct user *user = find_credential(client, session->parent, &key)
                            ? new_caller(request->arena, map, client, &key)
                            : nullptr;

    cluster_map_unref(map);
    return user;
}

/* Errors: those of users_find_key() */
static enum s3_error find_temporary(struct s3_request *request,
                                    struct temporary_key key,
                                    const struct user **ret_user,
                                    char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    const Gabion__S3Session *session;
    struct access_key_master master;
    struct user *user;
    int rc = get_master(request->users, &master);

    if (rc == 0) {
        rc = temporary_key_open(request->arena, &master, key, &session,
                                ret_secret);
    }
    explicit_bzero(&master, sizeof master);
    if (rc != 0) {
        return rc == -EBADMSG
                   ? s3_refuse(request, "invalid-token", S3_INVALID_TOKEN)
                   : fail_master(request, rc);
    }
    if (session->expires_s <= request->time_ns / NS_PER_S) {
        return s3_refuse(request, "expired-session", S3_EXPIRED_TOKEN);
    }
    user = find_parent(request, session);
    if (user == nullptr) { /* the issuing gateway may have had a newer map */
        refresh_map(request->users);
        user = find_parent(request, session);
    }
    if (user == nullptr) {
        return s3_refuse(request, "revoked-parent",
                         s3_fail(request, S3_INVALID_ACCESS_KEY_ID,
                                 "The key or web identity behind this "
                                 "temporary key has been revoked."));
    }
    user->policies[USER_SESSION_POLICY] =
        copy_policy(request->arena, session->policy);
    user->session_name = session->name;
    *ret_user = user;
    return S3_OK;
}

enum s3_error users_find_key(struct s3_request *request,
                             const char *access_key,
                             const struct user **ret_user,
                             char ret_secret[ACCESS_KEY_SECRET_SIZE])
{
    const struct temporary_key key = {
        access_key, s3_header(request, "x-amz-security-token")
    };
    const struct user *user = nullptr;
    enum s3_error error =
        key.token != nullptr && key.token[0] != '\0' &&
                temporary_key_is_id(access_key)
            ? find_temporary(request, key, &user, ret_secret)
            : find_lasting(request, access_key, &user, ret_secret);

    if (error == S3_OK && user != nullptr && user->expires_s != 0 &&
        user->expires_s <= request->time_ns / NS_PER_S) {
        error = s3_refuse(
            request,
            arena_printf(request->arena, "expired-key/%s", user->key_id),
            s3_fail(request, S3_INVALID_ACCESS_KEY_ID,
                    "The access key has expired."));
    }
    *ret_user = user;
    return error;
}

/* -------------------------------------------------------------- rate limits */

/* The client of the request's user, or NULL if its key has been revoked. */
static const struct cluster_client_entry *current_client(
    const struct cluster_map *map,
    const struct user *user)
{
    const struct cluster_client_entry *client =
        cluster_map_client(map, user->id);
    Gabion__S3Key key;

    return find_credential(client, user->credential, &key) ? client : nullptr;
}

enum s3_error users_admit(struct s3_request *request)
{
    enum users_direction direction =
        request->http->body_size > 0 ? USERS_UPLOAD : USERS_DOWNLOAD;
    const struct cluster_client_entry *client;
    struct cluster_map *map;
    enum s3_error error = S3_OK;

    if (request->user == nullptr) {
        return S3_OK;
    }
    map = fs_whole_map(request->users->client);
    client = current_client(map, request->user);
    if (client == nullptr) {
        error = S3_INVALID_ACCESS_KEY_ID;
    } else if (!rate_limiter_admit(request->users->limiter, client, direction,
                                   clock_mono_ns())) {
        error = S3_SLOW_DOWN;
    }
    cluster_map_unref(map);
    return error;
}

enum s3_error users_pace(struct s3_request *request,
                         enum users_direction direction,
                         size_t size)
{
    const struct cluster_client_entry *client;
    struct cluster_map *map;
    enum s3_error error = S3_OK;
    int64_t wait_ns = 0;

    if (request->user == nullptr) {
        return S3_OK;
    }
    map = fs_whole_map(request->users->client);
    client = current_client(map, request->user);
    if (client == nullptr) {
        error = S3_INVALID_ACCESS_KEY_ID;
    } else {
        wait_ns = rate_limiter_charge(request->users->limiter, client,
                                      direction, size, clock_mono_ns());
    }
    cluster_map_unref(map);
    sleep_ns(wait_ns);
    return error;
}
