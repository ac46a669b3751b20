#include "tests/lib/auth_fixture.h"

#include <ctype.h>
#include <string.h>

#include "common/container.h"

#include "gateway/auth/auth.h"
#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/route.h"

constexpr unsigned HEADERS_MAX = 32;

struct exchange {
    struct http_request http;
    struct http_header headers[HEADERS_MAX];
    const char *body; /* not yet read */
    size_t n_left;
    size_t piece_size;
};

/* ------------------------------------------------- the server and the users */

int __wrap_http_read(struct http_request *request,
                     size_t size_max,
                     const void **ret_data,
                     size_t *ret_size);
void __wrap_http_set_header(struct http_request *request,
                            const char *name,
                            const char *value);
enum s3_error __wrap_users_find_key(struct s3_request *request,
                                    const char *access_key,
                                    const struct user **ret_user,
                                    char *ret_secret);
enum s3_error __wrap_users_pace(struct s3_request *request,
                                enum users_direction direction,
                                size_t size);

int __wrap_http_read(struct http_request *request,
                     size_t size_max,
                     const void **ret_data,
                     size_t *ret_size)
{
    struct exchange *exchange = CONTAINER_OF(request, struct exchange, http);
    size_t size =
        size_max < exchange->piece_size ? size_max : exchange->piece_size;

    *ret_size = size < exchange->n_left ? size : exchange->n_left;
    *ret_data = exchange->body;
    exchange->body += *ret_size;
    exchange->n_left -= *ret_size;
    return 0;
}

void __wrap_http_set_header(struct http_request *, const char *, const char *)
{
}

enum s3_error __wrap_users_find_key(struct s3_request *,
                                    const char *access_key,
                                    const struct user **ret_user,
                                    char *ret_secret)
{
    static const struct user user = { .id = 1, .name = "example", .path = "" };

    if (strcmp(access_key, AUTH_FIXTURE_KEY) != 0) {
        return S3_INVALID_ACCESS_KEY_ID;
    }
    *ret_user = &user;
    memcpy(ret_secret, AUTH_FIXTURE_SECRET, sizeof AUTH_FIXTURE_SECRET);
    return S3_OK;
}

enum s3_error __wrap_users_pace(struct s3_request *,
                                enum users_direction,
                                size_t)
{
    return S3_OK;
}

/* -------------------------------------------------------------- the request */

static void add_header(struct exchange *exchange, char *line)
{
    char *name = strsep(&line, ":");

    if (line == nullptr || exchange->http.n_headers == HEADERS_MAX) {
        return;
    }
    for (char *c = name; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    exchange->headers[exchange->http.n_headers++] =
        (struct http_header){ name, line + strspn(line, " ") };
}

static struct http_request *parse(struct arena *arena,
                                  const struct auth_trial *trial)
{
    struct exchange *exchange = ARENA_NEW(arena, struct exchange, 1);
    struct http_request *http = &exchange->http;
    const char *end = memmem(trial->bytes, trial->size, "\n\n", 2);
    size_t head_size =
        end != nullptr ? (size_t)(end + 2 - trial->bytes) : trial->size;
    char *head = arena_copy(arena, trial->bytes, head_size);
    char *target = strsep(&head, "\n");

    exchange->body = trial->bytes + head_size;
    exchange->n_left = trial->size - head_size;
    exchange->piece_size = trial->piece_size;
    http->arena = arena;
    http->method = strsep(&target, " ");
    http->path = target != nullptr ? strsep(&target, "?") : "/";
    http->query = target != nullptr ? target : "";
    http->headers = exchange->headers;
    http->body_size = exchange->n_left;
    while (head != nullptr) {
        add_header(exchange, strsep(&head, "\n"));
    }
    return http;
}

static enum s3_error read_payload(struct auth_outcome *outcome,
                                  const struct auth_trial *trial)
{
    struct s3_request *request = outcome->request;
    struct text text = { .arena = request->arena };
    enum s3_error error = payload_begin(
        request, S3_CHECKSUM_NONE,
        trial->size_max != 0 ? trial->size_max : AUTH_FIXTURE_SIZE_MAX);

    while (error == S3_OK) {
        const void *data;
        size_t size;

        error = payload_read(request, trial->piece_size, &data, &size);
        if (error == S3_OK && size == 0) {
            outcome->data = text_get(&text);
            outcome->summary = *payload_summary(request);
            break;
        }
        if (error == S3_OK) {
            text_add_bytes(&text, data, size);
        }
    }
    return error;
}

struct auth_outcome auth_fixture_run(struct arena *arena,
                                     struct auth_trial trial)
{
    struct s3_request *request = ARENA_NEW(arena, struct s3_request, 1);
    struct auth_outcome outcome = { .request = request, .data = "" };

    trial.size = trial.size != 0 ? trial.size : strlen(trial.bytes);
    trial.piece_size = trial.piece_size != 0 ? trial.piece_size : SIZE_MAX;
    request->arena = arena;
    request->http = parse(arena, &trial);
    request->time_ns =
        (trial.time_s != 0 ? trial.time_s : AUTH_FIXTURE_TIME_S) * NS_PER_S;
    outcome.error = s3_route(request, "s3.amazonaws.com");
    if (outcome.error == S3_OK) {
        outcome.error = auth_request(request, trial.region);
    }
    if (outcome.error == S3_OK && request->key != nullptr &&
        strcmp(request->http->method, "GET") != 0) {
        outcome.error = read_payload(&outcome, &trial);
    }
    return outcome;
}
