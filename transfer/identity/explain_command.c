/* `gabion s3 user explain`. It makes up a request, and has the gateway's own
 * code authorize it against the live bucket and object. */
#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "cli/local_cluster.h"
#include "common/clock.h"
#include "common/terminal/path_print.h"
#include "ctl/server/server_tasks.h"

#include "gateway/access/access.h"
#include "gateway/access/action.h"
#include "gateway/auth/signature_v4.h"
#include "gateway/auth/users.h"
#include "gateway/protocol/date.h"
#include "transfer/identity/identity_command.h"

struct question {
    const struct command_run *run; /* borrowed */
    struct arena arena;
    struct http_request http;
    struct s3_request request;
    struct s3_param params[2];
    const char *note; /* an assumption that was made, or NULL */
};

static const struct {
    const char *rule, *text;
} meanings[] = {
    { "read-only", "the user is read-only" },
    { "replaced-path", "another owner's directory has replaced the user's" },
    { "expired-key", "the key has expired" },
    { "no-grant", "the user is not the owner, and no policy or ACL allows it" },
    { "owner", "the user is the owner" },
    { "acl", "an ACL grants it" },
    { "user", "a user without a policy may do that" },
    { "no-allow", "no statement of that policy allows it" },
    { "invalid", "that policy cannot be parsed" },
    { "too-complex", "that policy takes too long to evaluate" },
};

static const char *describe(const char *rule, bool is_allowed)
{
    const char *slash = strchr(rule, '/');

    for (size_t i = 0; i < sizeof meanings / sizeof *meanings; i++) {
        if (strcmp(slash != nullptr ? slash + 1 : rule, meanings[i].rule) ==
            0) {
            return meanings[i].text;
        }
    }
    if (slash != nullptr) {
        return is_allowed ? "that statement allows it"
                          : "that statement denies it";
    }
    return is_allowed ? "it is within the user's path"
                      : "it is outside the user's path";
}

static void add_param(struct question *question,
                      const char *name,
                      const char *value)
{
    question->params[question->request.n_params++] =
        (struct s3_param){ name, value };
}

/* Find the operation that needs an action, with or without its "s3:". It must
 * take its key or prefix from its URL. */
static const struct action *find_action(struct question *question,
                                        const char *name)
{
    if (strchr(name, ':') == nullptr) {
        name = arena_printf(&question->arena, "s3:%s", name);
    }
    for (unsigned i = 0; i < 2 * S3_OP_COUNT; i++) {
        enum s3_operation operation = i % S3_OP_COUNT;
        const struct action *action = action_of(operation, i >= S3_OP_COUNT);

        if (action != nullptr && strcasecmp(action->name, name) == 0 &&
            operation != S3_OP_HEAD_BUCKET && operation != S3_OP_POST_OBJECT &&
            operation != S3_OP_DELETE_OBJECTS &&
            !s3_operation_is_sts(operation)) {
            question->request.operation = operation;
            if (i >= S3_OP_COUNT) {
                add_param(question, "versionId", "null");
            }
            return action;
        }
    }
    return nullptr;
}

static int parse_operands(struct question *question, struct errmsg *msg)
{
    const char *const *operands = question->run->call->operands;
    const struct action *action = find_action(question, operands[1]);
    struct s3_request *request = &question->request;
    char *key = arena_strdup(&question->arena,
                             operands[2] != nullptr ? operands[2] : "");

    request->bucket_name = strsep(&key, "/");
    if (action == nullptr) {
        errmsg_set(msg,
                   "unknown action '%s': expected one such as s3:GetObject",
                   operands[1]);
        return -EINVAL;
    }
    if (action->scope == ACTION_ON_LISTING && key != nullptr) {
        add_param(question, "prefix", key);
    } else if (action->scope >= ACTION_ON_KEY) {
        request->key = key != nullptr ? key : "";
    }
    if ((request->bucket_name[0] == '\0' &&
         request->operation != S3_OP_LIST_BUCKETS) ||
        (request->key != nullptr && request->key[0] == '\0')) {
        errmsg_set(msg, "%s needs %s", action->name,
                   request->key != nullptr ? "BUCKET/KEY" : "a bucket");
        return -EINVAL;
    }
    return 0;
}

static int parse_options(struct question *question, struct errmsg *msg)
{
    const struct tree_call *call = question->run->call;
    struct s3_request *request = &question->request;
    const char *from = tree_call_option(call, "from");
    struct in6_addr address;

    if (from != nullptr && inet_pton(AF_INET, from, &address) != 1 &&
        inet_pton(AF_INET6, from, &address) != 1) {
        errmsg_set(msg, "invalid --from '%s': expected an IP address", from);
        return -EINVAL;
    }
    request->client_address = from != nullptr ? from : "127.0.0.1";
    request->is_secure = tree_call_has(call, "https");
    question->http.tls_version = request->is_secure ? "1.3" : nullptr;
    request->admin = tree_call_option(call, "admin");
    if (request->admin == nullptr &&
        local_cluster_find_server(nullptr, &question->arena) != nullptr) {
        request->admin = SERVER_S3_USER;
    }
    return 0;
}

static int find_user(struct question *question, struct errmsg *msg)
{
    const struct tree_call *call = question->run->call;
    const char *policy = tree_call_option(call, "policy");
    const char *id = tree_call_option(call, "key");
    const struct cluster_client_entry *client;
    struct user *user;
    char *text = nullptr;
    int rc = s3_key_find_user(question->run->cluster.map, call->operands[0],
                              &client, msg);

    if (rc == 0 && policy != nullptr) {
        rc = identity_command_read_policy(&question->arena, policy, &text, msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (id == nullptr && cluster_s3_count_keys(&client->s3) > 0) {
        const Gabion__S3Key first = cluster_s3_key(&client->s3, 0);

        id = cluster_s3_key_id(&first);
    }
    user = users_find_with_key(&question->request, client->name, id);
    if (user == nullptr) {
        errmsg_set(msg, "S3 user '%s' has no such key: see gabion s3 user keys",
                   client->name);
        return -ENOENT;
    }
    user->policies[USER_SESSION_POLICY] = text;
    question->request.user = user;
    return 0;
}

static enum s3_error authorize(struct question *question)
{
    struct s3_request *request = &question->request;
    const struct user *user = request->user;
    struct object object = { 0 };
    enum s3_error error = S3_OK;

    if (user->expires_s != 0 && user->expires_s <= request->signed_at_s) {
        return s3_refuse(request, "expired-key", S3_ACCESS_DENIED);
    }
    if (request->operation != S3_OP_LIST_BUCKETS &&
        request->operation != S3_OP_CREATE_BUCKET) {
        error = bucket_load(request, request->bucket_name, &request->bucket);
    }
    if (error == S3_OK && request->key != nullptr &&
        action_of(request->operation, false)->scope == ACTION_ON_OBJECT) {
        const struct object_name name = { .bucket = request->bucket,
                                          .key = request->key };

        error = object_stat(request, name, &object);
        if (error == S3_OK) {
            error = access_check_file(request, name, &object);
        }
    }
    if (error == S3_NO_SUCH_KEY) {
        question->note = "the object does not exist; this applies to a private "
                         "one of the bucket's owner, without tags";
        object.record = annotation_new_object(request->arena);
        error = S3_OK;
    }
    return error == S3_OK ? access_explain(request, object.record) : error;
}

static int print_answer(struct question *question, struct errmsg *msg)
{
    const struct s3_request *request = &question->request;
    enum s3_error error = authorize(question);
    bool is_allowed = error == S3_OK;
    const char *rule =
        is_allowed ? request->verdict.rule : request->refusal.rule;

    if (rule == nullptr) {
        errmsg_set(msg, "%s: %s", request->bucket_name,
                   s3_error_message(request, error));
        return error == S3_SERVICE_UNAVAILABLE ? -EHOSTUNREACH : -ENOENT;
    }
    if (question->note != nullptr) {
        (void)fprintf(stderr, "gabion: %s\n", question->note);
    }
    if (question->run->call->json) {
        json_print(json_pack("{s:b, s:o, s:s}", "allowed", is_allowed, "rule",
                             json_text(rule), "reason",
                             describe(rule, is_allowed)),
                   stdout);
    } else {
        (void)fputs(is_allowed ? "allowed by " : "refused by ", stdout);
        path_print(rule, stdout);
        (void)printf(": %s\n", describe(rule, is_allowed));
    }
    return is_allowed ? TREE_EXIT_SUCCESS : TREE_EXIT_FAILURE;
}

int command_s3_explain(const struct command_run *run)
{
    const char *buckets = tree_call_option(run->call, "buckets");
    static const struct http_header signed_header = { "authorization", "" };
    struct question question = { .run = run };
    struct s3_request *request = &question.request;
    struct client *client = nullptr;
    int rc;

    question.http = (struct http_request){ .arena = &question.arena,
                                           .headers = &signed_header,
                                           .n_headers = 1 };
    *request =
        (struct s3_request){ .http = &question.http,
                             .arena = &question.arena,
                             .time_ns = clock_real_ns(),
                             .params = question.params,
                             .signature_version = SIGNATURE_V4_ALGORITHM };
    request->signed_at_s = request->time_ns / NS_PER_S;
    rc = parse_operands(&question, run->msg);
    rc = rc != 0 ? rc : parse_options(&question, run->msg);
    rc = rc != 0 ? rc : command_connect(run, true, &client);
    rc = rc != 0 ? rc : users_new(client, &request->users);
    rc = rc != 0 ? rc
                 : store_new(client, buckets != nullptr ? buckets : "/buckets",
                             &request->store, run->msg);
    rc = rc != 0 ? rc : find_user(&question, run->msg);
    rc = rc != 0 ? rc : print_answer(&question, run->msg);
    arena_close(&question.arena);
    store_free(request->store);
    users_free(request->users);
    if (client != nullptr) {
        (void)fs_disconnect(client);
    }
    return rc;
}
