#include "gateway/access_log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/fd_io.h"

#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/unimplemented.h"

constexpr int FAILURE_LOG_PERIOD_MS = 60000;
constexpr int REFUSAL_LOG_PERIOD_MS = 100;
constexpr int ANONYMOUS_LOG_PERIOD_MS = 1000;

/* Returns a descriptor or a negative errno. */
static int open_file(const char *path, struct errmsg *msg)
{
    int fd = strcmp(path, "-") == 0
                 ? fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)
                 : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);

    if (fd < 0) {
        fd = -errno;
        errmsg_set(msg, "cannot open the access log %s: %s", path,
                   err_text(fd));
    }
    return fd;
}

int access_log_init(struct access_log *log,
                    const char *path,
                    struct errmsg *msg)
{
    int fd;

    *log = (struct access_log){ .path = path, .fd = -1 };
    if (path == nullptr) {
        return 0;
    }
    fd = open_file(path, msg);
    if (fd < 0) {
        return fd;
    }
    log->fd = fd;
    return 0;
}

void access_log_close(struct access_log *log)
{
    if (log->fd >= 0) {
        (void)close(log->fd);
        log->fd = -1;
    }
}

void access_log_reopen(struct access_log *log)
{
    struct errmsg msg = { "" };
    int fd;

    if (log->fd < 0) {
        return;
    }
    fd = open_file(log->path, &msg);
    if (fd < 0) {
        log_warn("keeping the old access log error=\"%s\"", msg.text);
        return;
    }
    /* This replaces the file atomically, so writers need no lock. */
    (void)dup3(fd, log->fd, O_CLOEXEC);
    (void)close(fd);
}

/* Add a pair, unless `value` is NULL. */
static void add_pair(struct text *line, const char *key, const char *value)
{
    if (value != nullptr) {
        text_printf(line, " %s=%s", key, url_encode_path(line->arena, value));
    }
}

static const char *operation_name(const struct s3_request *request)
{
    const char *name = request->operation == S3_OP_UNKNOWN
                           ? unimplemented_name(request)
                           : nullptr;

    return name != nullptr ? name : s3_operation_name(request->operation);
}

/* Add the key if it is temporary, expires or has a policy. */
static void add_credential(struct text *line, const struct user *user)
{
    if (user != nullptr &&
        (user->session_name != nullptr || user->expires_s != 0 ||
         user->policies[USER_KEY_POLICY] != nullptr)) {
        add_pair(line, "access_key", user->key_id);
        add_pair(line, "session", user->session_name);
    }
}

/* The rule that has refused the request or a part of it, or NULL. A refusal
 * without a named rule has a message that states its cause. */
static const char *find_rule(const struct s3_request *request,
                             enum s3_error error)
{
    if (request->refusal.rule != nullptr) {
        return request->refusal.rule;
    }
    return error == S3_ACCESS_DENIED ? s3_error_message(request, error)
                                     : nullptr;
}

/* Without an access log, the gateway's own log has the refusals. Those of
 * anonymous requests are routine, and must not displace the others. */
static void log_refusal(struct access_log *log,
                        struct s3_request *request,
                        const char *rule)
{
    const struct user *user = request->user;
    struct text line = { .arena = request->arena };
    uint64_t n_dropped;

    if (!log_limit_allow(&log->refusals[user != nullptr],
                         user != nullptr ? REFUSAL_LOG_PERIOD_MS
                                         : ANONYMOUS_LOG_PERIOD_MS,
                         &n_dropped)) {
        return;
    }
    add_pair(&line, "request", request->id);
    add_pair(&line, "user", user != nullptr ? user->name : "-");
    add_credential(&line, user);
    add_pair(&line, "operation", operation_name(request));
    add_pair(&line, "action", request->refusal.action);
    add_pair(&line, "rule", rule);
    add_pair(&line, "bucket", request->bucket_name);
    add_pair(&line, "key", request->key);
    log_info("request refused%s suppressed=%" PRIu64, text_get(&line),
             n_dropped);
}

void access_log_write(struct access_log *log,
                      struct s3_request *request,
                      enum s3_error error,
                      int64_t duration_ns)
{
    const struct http_request *http = request->http;
    struct text line = { .arena = request->arena };
    const char *rule = find_rule(request, error);
    uint64_t n_dropped;
    int rc;

    if (log->fd < 0) {
        if (rule != nullptr) {
            log_refusal(log, request, rule);
        }
        return;
    }
    text_add(&line,
             date_format_iso_ms(request->arena, request->time_ns / 1000000));
    add_pair(&line, "request", request->id);
    text_printf(&line, " client=%s", request->client_address);
    add_pair(&line, "user",
             request->user != nullptr ? request->user->name : "-");
    add_pair(&line, "method", http->method);
    add_pair(&line, "operation", operation_name(request));
    add_pair(&line, "bucket", request->bucket_name);
    add_pair(&line, "key", request->key);
    text_printf(&line, " status=%u", http->status);
    add_pair(&line, "error",
             error != S3_OK ? s3_error_info(error)->code : nullptr);
    text_printf(&line, " received=%" PRIu64 " sent=%" PRIu64 " ms=%.3f",
                http->n_received, http->n_sent, (double)duration_ns / 1e6);
    add_credential(&line, request->user);
    add_pair(&line, "action", request->refusal.action);
    add_pair(&line, "rule", rule);
    text_add_char(&line, '\n');
    rc = fd_write_all(log->fd, line.data, line.size);
    if (rc != 0 &&
        log_limit_allow(&log->failures, FAILURE_LOG_PERIOD_MS, &n_dropped)) {
        log_warn("cannot write the access log error=\"%s\" suppressed=%" PRIu64,
                 err_text(rc), n_dropped);
    }
}
