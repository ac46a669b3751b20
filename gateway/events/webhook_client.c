#include "gateway/events/webhook_client.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/memory/arena.h"
#include "common/tls/ca_bundle.h"

#include "gateway/events/webhook.h"

struct webhook_client {
    CURL *curl;                 /* owned */
    struct curl_slist *headers; /* owned */
    const char *drop_on;        /* borrowed; may be NULL */
};

bool webhook_client_accepts(const char *url)
{
    CURLU *parsed = curl_url();
    bool is_valid = (strncasecmp(url, "http://", 7) == 0 ||
                     strncasecmp(url, "https://", 8) == 0) &&
                    curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK;

    curl_url_cleanup(parsed);
    return is_valid;
}

static size_t discard(const char *, size_t size, size_t n, void *)
{
    return size * n;
}

static int on_progress(void *worker,
                       curl_off_t,
                       curl_off_t,
                       curl_off_t,
                       curl_off_t)
{
    return worker_is_stopping(worker);
}

static bool set_headers(struct webhook_client *client, const char *token)
{
    struct arena arena = { 0 };
    bool is_set;

    client->headers =
        curl_slist_append(nullptr, "Content-Type: application/json");
    is_set = client->headers != nullptr &&
             (token == nullptr ||
              curl_slist_append(client->headers,
                                arena_printf(&arena, "Authorization: Bearer %s",
                                             token)) != nullptr);
    arena_close(&arena);
    (void)curl_easy_setopt(client->curl, CURLOPT_HTTPHEADER, client->headers);
    return is_set;
}

static bool set_options(CURL *curl,
                        const struct webhook *webhook,
                        struct worker *worker)
{
    const char *ca_file = webhook->ca_file;

    if (ca_file != nullptr) {
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, (char *)nullptr);
    } else {
        ca_file = ca_bundle_find(curl_version_info(CURLVERSION_NOW)->cainfo);
    }
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)webhook->timeout_ms);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, discard);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFODATA, worker);
    (void)curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    return curl_easy_setopt(curl, CURLOPT_URL, webhook->url) == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK &&
           curl_easy_setopt(curl, CURLOPT_USERAGENT, "gabion") == CURLE_OK &&
           (ca_file == nullptr ||
            curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file) == CURLE_OK);
}

int webhook_client_new(const struct webhook *webhook,
                       struct worker *worker,
                       struct webhook_client **ret_client)
{
    struct webhook_client *client = calloc(1, sizeof *client);

    if (client == nullptr ||
        curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(client);
        return -ENOMEM;
    }
    client->drop_on = webhook->drop_on;
    client->curl = curl_easy_init();
    if (client->curl == nullptr || !set_headers(client, webhook->token) ||
        !set_options(client->curl, webhook, worker)) {
        webhook_client_free(client);
        return -ENOMEM;
    }
    *ret_client = client;
    return 0;
}

void webhook_client_free(struct webhook_client *client)
{
    if (client != nullptr) {
        curl_easy_cleanup(client->curl);
        curl_slist_free_all(client->headers);
        curl_global_cleanup();
        free(client);
    }
}

int webhook_client_post(struct webhook_client *client,
                        const char *json,
                        struct errmsg *msg)
{
    CURLcode result;
    long status = 0;
    char digits[24];

    (void)curl_easy_setopt(client->curl, CURLOPT_POSTFIELDS, json);
    result = curl_easy_perform(client->curl);
    (void)curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status / 100 == 2) {
        return 0;
    }
    if (result != CURLE_OK) {
        errmsg_set(msg, "%s", curl_easy_strerror(result));
    } else {
        errmsg_set(msg, "status %ld%s", status,
                   status / 100 == 3 ? "; redirects are not followed" : "");
    }
    (void)snprintf(digits, sizeof digits, "%03ld", status);
    return client->drop_on != nullptr &&
                   strstr(client->drop_on, digits) != nullptr
               ? -EBADMSG
               : -EIO;
}
