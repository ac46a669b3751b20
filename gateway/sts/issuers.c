#include "gateway/sts/issuers.h"

#include <curl/curl.h>
#include <errno.h>
#include <jansson.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_s3.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/tls/ca_bundle.h"

#include "gateway/http/text.h"

constexpr long FETCH_TIMEOUT_MS = 5000;
constexpr int PATIENCE_MS = 1000; /* for a fetch, with a token of a known key */
constexpr int RETRY_MS = 5000;
constexpr int64_t FRESH_MS = INT64_C(10) * 60 * 1000;
constexpr int64_t USABLE_MS = INT64_C(24) * 3600 * 1000;

struct issuer {
    struct issuer *next;
    char *url, *ca; /* in the arena of `struct issuers` */

    pthread_mutex_t lock; /* guards the rest */
    pthread_cond_t fetched;
    pthread_t thread; /* of the latest fetch */
    bool has_thread, is_fetching;
    int64_t began_ms;                        /* of the latest fetch */
    char keys[CLUSTER_S3_TEXT_SIZE_MAX + 1]; /* "": none are known */
    int64_t fetched_ms;                      /* of `keys` */
    int64_t retry_ms;                        /* no fetch begins before this */
};

/* Only administrators add issuers, so the list stays short. */
struct issuers {
    pthread_mutex_t lock; /* guards the rest */
    struct arena arena;
    struct issuer *first; /* in the arena */
};

int issuers_new(struct issuers **ret_issuers)
{
    struct issuers *issuers = calloc(1, sizeof *issuers);

    if (issuers == nullptr ||
        curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(issuers);
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&issuers->lock, nullptr);
    *ret_issuers = issuers;
    return 0;
}

void issuers_free(struct issuers *issuers)
{
    if (issuers == nullptr) {
        return;
    }
    for (struct issuer *issuer = issuers->first; issuer != nullptr;
         issuer = issuer->next) {
        if (issuer->has_thread) {
            (void)pthread_join(issuer->thread, nullptr);
        }
        (void)pthread_cond_destroy(&issuer->fetched);
        (void)pthread_mutex_destroy(&issuer->lock);
    }
    (void)pthread_mutex_destroy(&issuers->lock);
    arena_close(&issuers->arena);
    curl_global_cleanup();
    free(issuers);
}

bool issuers_can_fetch(const char *issuer)
{
    CURLU *parsed = curl_url();
    bool is_valid = text_starts_with(issuer, "https://") &&
                    strpbrk(issuer, "?#") == nullptr &&
                    curl_url_set(parsed, CURLUPART_URL, issuer, 0) == CURLUE_OK;

    curl_url_cleanup(parsed);
    return is_valid;
}

/* ----------------------------------------------------------------- fetching */

static size_t receive(const char *data, size_t size, size_t n, void *context)
{
    struct text *body = context;

    if (body->size + size * n > WEB_TOKEN_KEYS_SIZE_MAX) {
        return 0;
    }
    text_add_bytes(body, data, size * n);
    return size * n;
}

static bool set_options(CURL *curl, const struct issuer *issuer)
{
    struct curl_blob ca = { issuer->ca, strlen(issuer->ca), CURL_BLOB_COPY };
    const char *bundle =
        ca_bundle_find(curl_version_info(CURLVERSION_NOW)->cainfo);

    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, FETCH_TIMEOUT_MS);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive);
    if (ca.len > 0) {
        bundle = nullptr;
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, (char *)nullptr);
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, (char *)nullptr);
    }
    return curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_USERAGENT, "gabion") == CURLE_OK &&
           (ca.len == 0 ||
            curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &ca) == CURLE_OK) &&
           (bundle == nullptr ||
            curl_easy_setopt(curl, CURLOPT_CAINFO, bundle) == CURLE_OK);
}

/* Returns the document in the arena, or NULL with the reason in `msg`. */
static const char *download(struct arena *arena,
                            const struct issuer *issuer,
                            const char *url,
                            struct errmsg *msg)
{
    struct text body = { .arena = arena };
    CURLcode result = CURLE_OUT_OF_MEMORY;
    CURL *curl = curl_easy_init();
    long status = 0;

    if (curl != nullptr && set_options(curl, issuer) &&
        curl_easy_setopt(curl, CURLOPT_URL, url) == CURLE_OK) {
        (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
        result = curl_easy_perform(curl);
        (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    }
    curl_easy_cleanup(curl);
    if (result != CURLE_OK) {
        errmsg_set(msg, "%s: %s", url,
                   result == CURLE_WRITE_ERROR ? "the document is too large"
                                               : curl_easy_strerror(result));
        return nullptr;
    }
    if (status != 200) {
        errmsg_set(msg, "%s: status %ld", url, status);
        return nullptr;
    }
    return text_get(&body);
}

/* Find the URL of the key set. Kubernetes omits most other members that the
 * standard requires. Returns NULL with the reason in `msg`. */
static const char *discover(struct arena *arena,
                            const struct issuer *issuer,
                            struct errmsg *msg)
{
    const char *url = arena_printf(arena, "%s/.well-known/openid-configuration",
                                   text_trim(arena, issuer->url, "/"));
    const char *text = download(arena, issuer, url, msg);
    json_t *json = text != nullptr ? json_loads(text, 0, nullptr) : nullptr;
    const char *name = json_string_value(json_object_get(json, "issuer"));
    const char *keys = json_string_value(json_object_get(json, "jwks_uri"));

    if (name != nullptr && keys != nullptr && strcmp(name, issuer->url) == 0 &&
        text_starts_with(keys, "https://")) {
        keys = arena_strdup(arena, keys);
    } else if (text != nullptr) {
        errmsg_set(
            msg, "%s: it names another issuer, or no jwks_uri with HTTPS", url);
        keys = nullptr;
    }
    json_decref(json);
    return keys;
}

/* `keys` is NULL if the fetch has failed. */
static void end_fetch(struct issuer *issuer, const char *keys)
{
    LOCK_GUARD(&issuer->lock);
    if (keys != nullptr) {
        memcpy(issuer->keys, keys, strlen(keys) + 1);
        issuer->fetched_ms = clock_mono_ms();
    }
    issuer->is_fetching = false;
    issuer->retry_ms = clock_mono_ms() + RETRY_MS;
    (void)pthread_cond_broadcast(&issuer->fetched);
}

static void *fetch(void *context)
{
    struct issuer *issuer = context;
    struct errmsg msg = { "" };
    struct arena arena = { 0 };
    const char *text = discover(&arena, issuer, &msg);

    text = text != nullptr ? download(&arena, issuer, text, &msg) : nullptr;
    text =
        text != nullptr ? web_token_compact_keys(&arena, text, &msg) : nullptr;
    if (text == nullptr) {
        log_warn("cannot fetch the keys of an issuer issuer=%s error=\"%s\"",
                 issuer->url, msg.text);
    }
    end_fetch(issuer, text);
    arena_close(&arena);
    return nullptr;
}

/* Does nothing while a fetch is in progress, or has just ended. */
static void start_fetch_locked(struct issuer *issuer)
{
    int rc;

    if (issuer->is_fetching || clock_mono_ms() < issuer->retry_ms) {
        return;
    }
    if (issuer->has_thread) {
        (void)pthread_join(issuer->thread, nullptr);
    }
    rc = pthread_create(&issuer->thread, nullptr, fetch, issuer);
    issuer->has_thread = issuer->is_fetching = rc == 0;
    issuer->began_ms = clock_mono_ms();
    if (rc != 0) {
        log_warn("cannot fetch the keys of an issuer issuer=%s error=\"%s\"",
                 issuer->url, err_text(rc));
        issuer->retry_ms = issuer->began_ms + RETRY_MS;
    }
}

static struct issuer *find_or_add(struct issuers *issuers,
                                  const Gabion__S3WebIdentity *web)
{
    struct issuer *issuer;

    LOCK_GUARD(&issuers->lock);
    for (issuer = issuers->first; issuer != nullptr; issuer = issuer->next) {
        if (strcmp(issuer->url, web->issuer) == 0 &&
            strcmp(issuer->ca, web->ca) == 0) {
            return issuer;
        }
    }
    issuer = ARENA_NEW(&issuers->arena, struct issuer, 1);
    issuer->url = arena_strdup(&issuers->arena, web->issuer);
    issuer->ca = arena_strdup(&issuers->arena, web->ca);
    (void)pthread_mutex_init(&issuer->lock, nullptr);
    clock_cond_init(&issuer->fetched);
    issuer->next = issuers->first;
    issuers->first = issuer;
    return issuer;
}

static int verify_locked(const struct issuer *issuer, struct web_token *token)
{
    if (issuer->keys[0] == '\0' ||
        clock_mono_ms() - issuer->fetched_ms > USABLE_MS) {
        return -EHOSTUNREACH;
    }
    return web_token_verify(token, issuer->keys) ? 0 : -EKEYREJECTED;
}

/* A token of a known key waits briefly for a set that is due, so that an idle
 * gateway does not accept a key that the issuer has withdrawn. */
static int verify_fetched(struct issuer *issuer, struct web_token *token)
{
    int rc;

    LOCK_GUARD(&issuer->lock);
    rc = verify_locked(issuer, token);
    if (rc == 0 && clock_mono_ms() - issuer->fetched_ms <= FRESH_MS) {
        return 0;
    }
    start_fetch_locked(issuer);
    if (!issuer->is_fetching) {
        return rc;
    }
    while (issuer->is_fetching) {
        if (rc != 0) {
            (void)pthread_cond_wait(&issuer->fetched, &issuer->lock);
        } else if (!clock_cond_wait(&issuer->fetched, &issuer->lock,
                                    issuer->began_ms + PATIENCE_MS)) {
            break;
        }
    }
    return verify_locked(issuer, token);
}

int issuers_verify(struct issuers *issuers,
                   const Gabion__S3WebIdentity *web,
                   struct web_token *token)
{
    if (web->key_set[0] != '\0') {
        return web_token_verify(token, web->key_set) ? 0 : -EKEYREJECTED;
    }
    return verify_fetched(find_or_add(issuers, web), token);
}
