/* The age of fetched keys, with a fake clock and a fake issuer. A key set is
 * the name of its one key, and every token is signed by the key "old". */
#include <curl/curl.h>
#include <errno.h>
#include <stdarg.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"

#include "gateway/sts/issuers.h"

#define URL "https://issuer.invalid"
constexpr int64_t HOUR_MS = INT64_C(3600) * 1000;

typedef size_t write_cb(const char *data, size_t size, size_t n, void *context);

static _Atomic int64_t now_ms;
static const char *_Atomic published; /* NULL: the issuer is down */
static write_cb *write_body;
static void *body;

typeof(clock_mono_ms) __wrap_clock_mono_ms;
typeof(clock_cond_wait) __wrap_clock_cond_wait;
typeof(curl_easy_setopt) __wrap_curl_easy_setopt;
typeof(curl_easy_perform) __wrap_curl_easy_perform;
typeof(curl_easy_getinfo) __wrap_curl_easy_getinfo;
typeof(web_token_compact_keys) __wrap_web_token_compact_keys;
typeof(web_token_verify) __wrap_web_token_verify;

int64_t __wrap_clock_mono_ms(void)
{
    return now_ms;
}

bool __wrap_clock_cond_wait(pthread_cond_t *cond,
                            pthread_mutex_t *lock,
                            int64_t until_ms)
{
    return now_ms < until_ms && pthread_cond_wait(cond, lock) == 0;
}

CURLcode __wrap_curl_easy_setopt(CURL *, CURLoption option, ...)
{
    va_list arguments;

    va_start(arguments, option);
    if (option == CURLOPT_WRITEFUNCTION) {
        write_body = va_arg(arguments, write_cb *);
    } else if (option == CURLOPT_WRITEDATA) {
        body = va_arg(arguments, void *);
    }
    va_end(arguments);
    return CURLE_OK;
}

CURLcode __wrap_curl_easy_perform(CURL *)
{
    static const char text[] =
        "{\"issuer\": \"" URL "\", \"jwks_uri\": \"" URL "/keys\"}";

    return published != nullptr && write_body(text, 1, strlen(text), body) > 0
               ? CURLE_OK
               : CURLE_COULDNT_CONNECT;
}

CURLcode __wrap_curl_easy_getinfo(CURL *, CURLINFO info, ...)
{
    va_list arguments;

    (void)info;
    va_start(arguments, info);
    *va_arg(arguments, long *) = 200;
    va_end(arguments);
    return CURLE_OK;
}

char *__wrap_web_token_compact_keys(struct arena *arena,
                                    const char *,
                                    struct errmsg *)
{
    return arena_strdup(arena, published);
}

bool __wrap_web_token_verify(struct web_token *, const char *key_set)
{
    return strcmp(key_set, "old") == 0;
}

static int verify_an_hour_later(struct issuers *issuers, const char *keys)
{
    static char url[] = URL;
    Gabion__S3WebIdentity web;

    gabion__s3_web_identity__init(&web);
    web.issuer = url;
    published = keys;
    now_ms += HOUR_MS;
    return issuers_verify(issuers, &web, nullptr);
}

START_TEST(an_idle_gateway_refuses_a_key_that_was_withdrawn_after_an_outage)
{
    struct issuers *issuers;

    ck_assert_int_eq(issuers_new(&issuers), 0);
    ck_assert_int_eq(verify_an_hour_later(issuers, "old"), 0);
    ck_assert_int_eq(verify_an_hour_later(issuers, nullptr), 0);
    ck_assert_int_eq(verify_an_hour_later(issuers, "new"), -EKEYREJECTED);
    issuers_free(issuers);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("issuers");
    TCase *tcase = tcase_create("issuers");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(
        tcase,
        an_idle_gateway_refuses_a_key_that_was_withdrawn_after_an_outage);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
