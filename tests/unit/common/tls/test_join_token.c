/* Join tokens: bytes from anybody. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/tls/authority.h"
#include "common/tls/join_token.h"
#include "common/tls/key_request.h"
#include "tests/lib/identity_files.h"
#include "tests/run_suite.h"

#define NOW_MS ((int64_t)1800000000000)
#define HOUR_S 3600

static struct authority *ours;
static struct authority *other;

static struct authority *load(const char *name)
{
    struct authority *authority = NULL;
    struct errmsg msg = { "" };

    ck_assert_msg(authority_load(identity_file(name), &authority, &msg) == 0,
                  "%s", msg.text);
    return authority;
}

static void setup(void)
{
    identity_files_make();
    ours = load("ours.pem");
    other = load("other.pem");
}

static void teardown(void)
{
    authority_free(ours);
    authority_free(other);
    identity_files_remove();
}

/* A token of ours for node 3, valid for an hour from NOW_MS on. */
static struct join_token make(char text[JOIN_TOKEN_SIZE])
{
    struct join_token token;
    struct errmsg msg = { "" };

    ck_assert_int_eq(join_token_issue(ours, 3, 4, NOW_MS, HOUR_S, text), 0);
    ck_assert_msg(join_token_parse(text, &token, &msg) == 0, "%s", msg.text);
    return token;
}

START_TEST(a_token_says_what_it_is_for)
{
    char text[JOIN_TOKEN_SIZE];
    uint8_t fingerprint[AUTHORITY_FINGERPRINT_SIZE];
    struct join_token token = make(text);
    struct errmsg msg = { "" };

    ck_assert_uint_eq(strlen(text), JOIN_TOKEN_SIZE - 1);
    ck_assert_uint_eq(token.node, 3);
    ck_assert_int_eq(token.made_ms, NOW_MS);
    ck_assert_uint_eq(token.n_nodes, 4);
    ck_assert_uint_eq(token.valid_s, HOUR_S);
    ck_assert_int_eq(authority_fingerprint(ours, fingerprint), 0);
    ck_assert_mem_eq(token.fingerprint, fingerprint, sizeof fingerprint);
    ck_assert_int_eq(join_token_check(&token, ours, NOW_MS, &msg), 0);
}
END_TEST

START_TEST(a_token_that_was_copied_wrongly_is_refused)
{
    char text[JOIN_TOKEN_SIZE + 1];
    struct join_token token = make(text);

    for (size_t i = 0; i < JOIN_TOKEN_SIZE - 1; i++) {
        char right = text[i];
        char wrong[] = {
            right == 'A' ? 'B' : 'A', '\0', ' ', '+', '\n', '\x80'
        };

        for (size_t j = 0; j < sizeof wrong; j++) {
            text[i] = wrong[j];
            ck_assert_int_eq(join_token_parse(text, &token, NULL), -EINVAL);
        }
        text[i] = right;
    }
    ck_assert_int_eq(join_token_parse(text, &token, NULL), 0);
    memcpy(text + JOIN_TOKEN_SIZE - 1, "A", 2);
    ck_assert_int_eq(join_token_parse(text, &token, NULL), -EINVAL);
}
END_TEST

/* The token must be refused with these words. */
static void refuse(const struct join_token *token,
                   const struct authority *authority,
                   int64_t now_ms,
                   int error,
                   const char *words)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(join_token_check(token, authority, now_ms, &msg), error);
    ck_assert_msg(strstr(msg.text, words) != NULL, "%s", msg.text);
}

START_TEST(a_token_is_good_for_its_time_only)
{
    char text[JOIN_TOKEN_SIZE];
    struct join_token token = make(text);
    struct errmsg msg = { "" };

    ck_assert_int_eq(
        join_token_check(&token, ours, NOW_MS + HOUR_S * 1000 - 1, &msg), 0);
    refuse(&token, ours, NOW_MS + HOUR_S * 1000, -EKEYEXPIRED, "has expired");
    /* A clock that is a little behind does not matter. */
    ck_assert_int_eq(join_token_check(&token, ours, NOW_MS - 60000, &msg), 0);
    refuse(&token, ours, NOW_MS - HOUR_S * 1000, -EKEYEXPIRED, "clocks");
}
END_TEST

START_TEST(only_the_authority_makes_tokens)
{
    char text[JOIN_TOKEN_SIZE];
    struct join_token token = make(text);
    struct join_token forged = token;

    refuse(&token, other, NOW_MS, -EACCES, "not issued by this cluster");
    forged.node = 4;
    refuse(&forged, ours, NOW_MS, -EACCES, "not issued by this cluster");
    forged = token;
    forged.valid_s *= 2;
    refuse(&forged, ours, NOW_MS, -EACCES, "not issued by this cluster");
    forged = token;
    forged.made_ms++;
    refuse(&forged, ours, NOW_MS, -EACCES, "not issued by this cluster");
}
END_TEST

/* ---------------------------------------------------------------- requests */

START_TEST(a_request_becomes_an_identity)
{
    const struct role node = { .kind = ROLE_NODE, .id = 3 };
    const char *path = identity_file("node-3.pem");
    struct key_request *request = NULL;
    struct key_request *another = NULL;
    struct identity *identity = NULL;
    struct errmsg msg = { "" };
    char *pem = NULL;

    ck_assert_int_eq(key_request_new(&request), 0);
    ck_assert_int_eq(key_request_new(&another), 0);
    ck_assert_int_eq(authority_sign_request(ours, key_request_text(request),
                                            &node, HOUR_S, &pem),
                     0);
    ck_assert_int_eq(key_request_save(another, pem, path, &msg), -EPROTO);
    ck_assert_int_eq(key_request_save(request, pem, path, &msg), 0);
    ck_assert_int_eq(key_request_save(request, pem, path, &msg), 0);
    ck_assert_msg(identity_load(path, &identity, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(identity_role(identity)->kind, ROLE_NODE);
    ck_assert_uint_eq(identity_role(identity)->id, 3);
    identity_unref(identity);
    free(pem);
    key_request_free(request);
    key_request_free(another);
}
END_TEST

/* Two mounts with the same identity may renew it at the same time. */
#define N_WRITERS 2

struct writer {
    pthread_t thread;
    const char *path; /* borrowed */
    int rc;
};

static void *replace_often(void *context)
{
    const struct role node = { .kind = ROLE_NODE, .id = 3 };
    struct writer *writer = context;
    struct key_request *request = NULL;
    char *pem = NULL;
    struct errmsg msg = { "" };

    writer->rc = key_request_new(&request);
    if (writer->rc == 0) {
        writer->rc = authority_sign_request(ours, key_request_text(request),
                                            &node, HOUR_S, &pem);
    }
    for (int i = 0; i < 50 && writer->rc == 0; i++) {
        writer->rc = key_request_save(request, pem, writer->path, &msg);
    }
    free(pem);
    key_request_free(request);
    return NULL;
}

START_TEST(an_identity_is_whole_whoever_replaces_it)
{
    char path[128];
    char draft[136];
    struct writer writers[N_WRITERS];
    struct errmsg msg = { "" };
    int rc = 0;

    (void)snprintf(path, sizeof path, "%s",
                   identity_issue("ours", "node/3", HOUR_S));
    (void)snprintf(draft, sizeof draft, "%s.new", path);
    for (size_t i = 0; i < N_WRITERS; i++) {
        writers[i] = (struct writer){ .path = path };
        ck_assert_int_eq(pthread_create(&writers[i].thread, NULL, replace_often,
                                        &writers[i]),
                         0);
    }
    for (int i = 0; i < 500 && rc == 0; i++) {
        struct identity *identity = NULL;

        rc = identity_load(path, &identity, &msg);
        identity_unref(identity);
    }
    for (size_t i = 0; i < N_WRITERS; i++) {
        ck_assert_int_eq(pthread_join(writers[i].thread, NULL), 0);
        ck_assert_int_eq(writers[i].rc, 0);
    }
    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_int_eq(access(draft, F_OK), -1);
}
END_TEST

START_TEST(a_request_that_is_none_is_refused)
{
    const struct role node = { .kind = ROLE_NODE, .id = 3 };
    struct key_request *request = NULL;
    char *pem = NULL;
    char *text;
    char *middle;

    ck_assert_int_eq(authority_sign_request(ours, "", &node, HOUR_S, &pem),
                     -EINVAL);
    ck_assert_int_eq(key_request_new(&request), 0);
    text = strdup(key_request_text(request));
    /* The signature is at the end. */
    middle =
        text + strlen(text) - strlen("-----END CERTIFICATE REQUEST-----\n") - 8;
    *middle = *middle == 'A' ? 'B' : 'A';
    ck_assert_int_eq(authority_sign_request(ours, text, &node, HOUR_S, &pem),
                     -EINVAL);
    free(text);
    key_request_free(request);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("join_token");
    TCase *tokens = tcase_create("tokens");

    tcase_add_checked_fixture(tokens, setup, teardown);
    tcase_set_timeout(tokens, 60);
    tcase_add_test(tokens, a_token_says_what_it_is_for);
    tcase_add_test(tokens, a_token_that_was_copied_wrongly_is_refused);
    tcase_add_test(tokens, a_token_is_good_for_its_time_only);
    tcase_add_test(tokens, only_the_authority_makes_tokens);
    tcase_add_test(tokens, a_request_becomes_an_identity);
    tcase_add_test(tokens, an_identity_is_whole_whoever_replaces_it);
    tcase_add_test(tokens, a_request_that_is_none_is_refused);
    suite_add_tcase(suite, tokens);
    return run_suite(suite);
}
