/* A store below a prefix of a bucket. It needs only PutObject, GetObject,
 * DeleteObject and ListObjectsV2. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/container.h"
#include "common/encoding.h"

#include "transfer/store/s3_client.h"
#include "transfer/store/s3_document.h"
#include "transfer/store/store_impl.h"

#define BUCKET_CHARACTERS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

constexpr unsigned BUCKET_LENGTH_MAX = 255;
constexpr unsigned PREFIX_LENGTH_MAX = 900;
constexpr unsigned KEY_LENGTH_MAX = 1024;
constexpr unsigned TOKEN_LENGTH_MAX = 4096;
constexpr unsigned DOCUMENT_SIZE_MAX = 16u << 20;

struct s3_store {
    struct store store;
    struct s3_client *client;           /* owned */
    char prefix[PREFIX_LENGTH_MAX + 2]; /* "", or ends with a slash */
    bool needs_condition; /* the bucket accepts only exclusive PUTs */
};

static struct s3_store *s3_of(struct store *store)
{
    return CONTAINER_OF(store, struct s3_store, store);
}

static int call_object(struct store *store,
                       const char *name,
                       struct s3_call call,
                       struct errmsg *msg)
{
    char key[KEY_LENGTH_MAX + 2];
    char path[ENCODING_PERCENT_SIZE(sizeof key)];
    struct store_buffer ignored = { 0 };
    struct errmsg why = { "" };
    int rc;

    if ((size_t)snprintf(key, sizeof key, "/%s%s", s3_of(store)->prefix,
                         name) >= sizeof key) {
        return -ENAMETOOLONG;
    }
    encoding_to_percent(key, true, path);
    call.path = path;
    call.query = "";
    if (call.reply == nullptr) {
        call.reply = &ignored;
        call.reply_size_max = DOCUMENT_SIZE_MAX;
    }
    rc = s3_client_call(s3_of(store)->client, &call, &why);
    free(ignored.data);
    if (rc != 0) {
        errmsg_set(msg, "cannot %s %s/%s: %s", call.method, store->location,
                   name, why.text);
    }
    return rc;
}

static int get_object(struct store *store,
                      const char *name,
                      size_t size_max,
                      struct store_buffer *buffer,
                      struct errmsg *msg)
{
    const struct s3_call call = { .method = "GET",
                                  .reply = buffer,
                                  .reply_size_max = size_max };

    return call_object(store, name, call, msg);
}

static int get_range(struct store *store,
                     const char *name,
                     struct store_range *range,
                     struct store_buffer *buffer,
                     struct errmsg *msg)
{
    const struct s3_call call = { .method = "GET",
                                  .range = range,
                                  .reply = buffer,
                                  .reply_size_max = STORE_FILE_SIZE_MAX };

    return call_object(store, name, call, msg);
}

/* Errors: also -EEXIST the object has other bytes; -ENOENT */
static int compare_object(struct store *store,
                          const char *name,
                          const void *data,
                          size_t size)
{
    struct store_buffer stored = { 0 };
    int rc = get_object(store, name, size, &stored, nullptr);

    if (rc == -EFBIG ||
        (rc == 0 && (stored.size != size ||
                     (size > 0 && memcmp(stored.data, data, size) != 0)))) {
        rc = -EEXIST;
    }
    free(stored.data);
    return rc;
}

/* A bucket that forbids overwriting also refuses the repetition of a PUT whose
 * reply was lost. At Amazon it refuses every PUT without If-None-Match, which
 * some other servers do not implement. */
static int put_object(struct store *store,
                      const char *name,
                      const void *data,
                      size_t size,
                      struct errmsg *msg)
{
    struct s3_store *s3 = s3_of(store);
    struct s3_call call = { .method = "PUT",
                            .body = data,
                            .body_size = size,
                            .is_exclusive = s3->needs_condition };
    int rc = call_object(store, name, call, msg);

    if (rc == -EACCES && !call.is_exclusive) {
        call.is_exclusive = true;
        s3->needs_condition = call_object(store, name, call, nullptr) == 0;
        rc = s3->needs_condition ? 0 : rc;
    }
    if (rc == -EACCES || rc == -EEXIST) {
        int found = compare_object(store, name, data, size);

        rc = found == 0 || found == -EEXIST ? found : rc;
    }
    return rc;
}

static int delete_object(struct store *store,
                         const char *name,
                         struct errmsg *msg)
{
    const struct s3_call call = { .method = "DELETE" };
    int rc = call_object(store, name, call, msg);

    return rc == -ENOENT ? 0 : rc;
}

struct listing {
    store_entry_cb *visit;
    void *context; /* borrowed */
    char prefix[KEY_LENGTH_MAX + 1];
    char token[TOKEN_LENGTH_MAX + 1]; /* of the next page */

    /* Of the current page, and of its current entry. */
    bool is_truncated;
    bool has_new_token;
    char key[ENCODING_PERCENT_SIZE(KEY_LENGTH_MAX)];
    uint64_t size;
};

/* XML cannot carry all keys, so the request has them encoded. Some servers
 * ignore that, and others confirm it only after the keys, so the prefix
 * decides. A key with a NUL cannot be decoded, and is not one of a backup. */
static int pass_entry(struct listing *listing)
{
    size_t length = strlen(listing->prefix);
    char decoded[sizeof listing->key];
    int rc =
        encoding_from_percent(listing->key, strlen(listing->key), ' ', decoded);
    char *name;

    if (rc == 0 && strncmp(decoded, listing->prefix, length) == 0) {
        name = decoded + length;
    } else if (strncmp(listing->key, listing->prefix, length) == 0) {
        name = listing->key + length;
    } else {
        return rc == 0 ? -EPROTO : 0;
    }
    *strchrnul(name, '/') = '\0';
    return *name != '\0' ? listing->visit(listing->context, name, listing->size)
                         : 0;
}

static int take_element(void *context, const char *path, const char *text)
{
    static const char root[] = "/ListBucketResult";
    struct listing *listing = context;
    int rc = 0;

    if (strncmp(path, root, strlen(root)) != 0) {
        return -EPROTO;
    }
    path += strlen(root);
    if (strcmp(path, "/Contents/Key") == 0 ||
        strcmp(path, "/CommonPrefixes/Prefix") == 0) {
        (void)snprintf(listing->key, sizeof listing->key, "%s", text);
    } else if (strcmp(path, "/Contents/Size") == 0) {
        listing->size = strtoull(text, nullptr, 10);
    } else if (strcmp(path, "/Contents") == 0 ||
               strcmp(path, "/CommonPrefixes") == 0) {
        rc = *listing->key != '\0' ? pass_entry(listing) : 0;
        listing->key[0] = '\0';
        listing->size = 0;
    } else if (strcmp(path, "/IsTruncated") == 0) {
        listing->is_truncated = strcmp(text, "true") == 0;
    } else if (strcmp(path, "/NextContinuationToken") == 0) {
        listing->has_new_token = *text != '\0' &&
                                 strlen(text) <= TOKEN_LENGTH_MAX &&
                                 strcmp(text, listing->token) != 0;
        (void)snprintf(listing->token, sizeof listing->token, "%s", text);
    }
    return rc;
}

static int list_page(struct store *store,
                     struct listing *listing,
                     struct errmsg *msg)
{
    char prefix[ENCODING_PERCENT_SIZE(KEY_LENGTH_MAX)];
    char token[ENCODING_PERCENT_SIZE(TOKEN_LENGTH_MAX)];
    char query[sizeof prefix + sizeof token + 96];
    struct store_buffer page = { 0 };
    const struct s3_call call = { .method = "GET",
                                  .path = "",
                                  .query = query,
                                  .reply = &page,
                                  .reply_size_max = DOCUMENT_SIZE_MAX };
    struct errmsg why = { "" };
    int rc;

    encoding_to_percent(listing->prefix, false, prefix);
    encoding_to_percent(listing->token, false, token);
    (void)snprintf(
        query, sizeof query,
        "%s%s%sdelimiter=%%2F&encoding-type=url&list-type=2&prefix=%s",
        *token != '\0' ? "continuation-token=" : "", token,
        *token != '\0' ? "&" : "", prefix);
    listing->is_truncated = listing->has_new_token = false;
    rc = s3_client_call(s3_of(store)->client, &call, &why);
    if (rc == 0) {
        rc = s3_document_read(&page, take_element, listing);
    } else {
        errmsg_set(msg, "cannot list %s: %s", store->location, why.text);
    }
    free(page.data);
    if (rc == -EPROTO ||
        (rc == 0 && listing->is_truncated && !listing->has_new_token)) {
        errmsg_set(msg,
                   "cannot list %s: the reply is not a valid S3 listing (check "
                   "--endpoint)",
                   store->location);
        return -EREMOTEIO;
    }
    return rc;
}

static int list_objects(struct store *store,
                        const char *folder,
                        store_entry_cb *visit,
                        void *context,
                        struct errmsg *msg)
{
    struct listing listing = { .visit = visit, .context = context };
    int rc;

    (void)snprintf(listing.prefix, sizeof listing.prefix, "%s%s%s",
                   s3_of(store)->prefix, folder, *folder != '\0' ? "/" : "");
    do {
        rc = list_page(store, &listing, msg);
    } while (rc == 0 && listing.is_truncated);
    return rc;
}

static void destroy(struct store *store)
{
    s3_client_free(s3_of(store)->client);
    free(s3_of(store));
}

static int trimmed_length(const char *path)
{
    size_t length = strlen(path);

    while (length > 0 && path[length - 1] == '/') {
        length--;
    }
    return (int)length;
}

int s3_store_address(const char *location,
                     const char *endpoint,
                     char **ret_address,
                     struct errmsg *msg)
{
    const char *start = location + strlen(STORE_S3_SCHEME);
    const char *end = start + strspn(start, BUCKET_CHARACTERS);
    const char *prefix = end + strspn(end, "/");
    int length = trimmed_length(prefix);
    char *address;

    if (end == start || (size_t)(end - start) > BUCKET_LENGTH_MAX ||
        (*end != '\0' && *end != '/') || (size_t)length > PREFIX_LENGTH_MAX) {
        errmsg_set(msg,
                   "invalid location '%s': write s3://BUCKET/PREFIX, and give "
                   "the server with --endpoint",
                   location);
        return -EINVAL;
    }
    if (asprintf(&address, STORE_S3_SCHEME "%.*s%s%.*s%s%.*s",
                 (int)(end - start), start, length > 0 ? "/" : "", length,
                 prefix, *endpoint != '\0' ? " at " : "",
                 trimmed_length(endpoint), endpoint) < 0) {
        return -ENOMEM;
    }
    *ret_address = address;
    return 0;
}

int s3_store_new(const struct store_config *config,
                 struct store **ret_store,
                 struct errmsg *msg)
{
    struct s3_store *s3 = calloc(1, sizeof *s3);
    char bucket[BUCKET_LENGTH_MAX + 1];
    const char *start;
    const char *end;
    int rc;

    if (s3 == nullptr) {
        return -ENOMEM;
    }
    s3->store = (struct store){ .put = put_object,
                                .get = get_object,
                                .get_range = get_range,
                                .list = list_objects,
                                .remove = delete_object,
                                .destroy = destroy };
    *ret_store = &s3->store;
    rc = s3_store_address(config->location, "", &s3->store.location, msg);
    if (rc != 0) {
        return rc;
    }
    start = s3->store.location + strlen(STORE_S3_SCHEME);
    end = strchrnul(start, '/');
    (void)snprintf(bucket, sizeof bucket, "%.*s", (int)(end - start), start);
    if (*end != '\0') {
        (void)snprintf(s3->prefix, sizeof s3->prefix, "%s/", end + 1);
    }
    rc = s3_client_new(config, bucket, &s3->client, msg);
    if (rc != 0) {
        return rc;
    }
    s3->store.access_key = strdup(s3_client_access_key(s3->client));
    if (s3->store.access_key == nullptr) {
        return -ENOMEM;
    }
    return s3_store_address(config->location, s3_client_endpoint(s3->client),
                            &s3->store.address, msg);
}
