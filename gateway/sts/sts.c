#include "gateway/sts/sts.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_s3.h"

#include "gateway/access/decision.h"
#include "gateway/auth/auth.h"
#include "gateway/auth/temporary_key.h"
#include "gateway/auth/users.h"
#include "gateway/protocol/address.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"
#include "gateway/sts/issuers.h"

constexpr unsigned PARAMS_MAX = 64;
constexpr unsigned ROLE_SIZE_MAX = 2048;
constexpr unsigned DURATION_S_MIN = 900;
constexpr unsigned DURATION_S_DEFAULT = 3600;

/* --------------------------------------------------------------- parameters */

struct params {
    struct s3_param items[PARAMS_MAX];
    size_t n;
};

static const char *get_param(const struct params *params, const char *name)
{
    for (size_t i = 0; i < params->n; i++) {
        if (strcmp(params->items[i].name, name) == 0) {
            return params->items[i].value;
        }
    }
    return nullptr;
}

static enum s3_error add_param(struct s3_request *request,
                               struct params *params,
                               struct s3_param param)
{
    if (params->n == PARAMS_MAX) {
        return s3_fail(request, S3_VALIDATION,
                       "A request may have at most %u parameters.", PARAMS_MAX);
    }
    if (get_param(params, param.name) != nullptr) {
        return s3_fail(request, S3_VALIDATION,
                       "The parameter %.64s is repeated.", param.name);
    }
    if (text_starts_with(param.name, "PolicyArns.")) {
        return s3_fail(request, S3_VALIDATION,
                       "There are no managed policies: use Policy instead of "
                       "PolicyArns.");
    }
    params->items[params->n++] = param;
    return S3_OK;
}

static enum s3_error collect_params(struct s3_request *request,
                                    const char *form,
                                    struct params *params)
{
    enum s3_error error = S3_OK;

    for (size_t i = 0; error == S3_OK && i < request->n_params; i++) {
        error = add_param(request, params, request->params[i]);
    }
    for (form += strspn(form, "&"); error == S3_OK && *form != '\0';
         form += strspn(form, "&")) {
        size_t size = strcspn(form, "&");
        struct s3_param param;

        error = address_parse_param(request->arena, form, size, &param)
                    ? add_param(request, params, param)
                    : s3_fail(request, S3_VALIDATION,
                              "The body is not a URL-encoded form.");
        form += size;
    }
    return error;
}

static bool is_session_name(const char *name)
{
    size_t length = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                 "abcdefghijklmnopqrstuvwxyz_+=,.@-");

    return length <= TEMPORARY_KEY_NAME_SIZE_MAX && name[length] == '\0';
}

enum s3_error sts_parse(struct s3_request *request,
                        const char *form,
                        struct sts_call *ret_call)
{
    struct params *params = ARENA_NEW(request->arena, struct params, 1);
    enum s3_error error = collect_params(request, form, params);
    const char *action = get_param(params, "Action");
    const char *duration = get_param(params, "DurationSeconds");
    const char *name = get_param(params, "RoleSessionName");
    const char *role = get_param(params, "RoleArn");

    *ret_call = (struct sts_call){
        .role = role != nullptr ? role : "",
        .session_name = name != nullptr && name[0] != '\0' ? name : "-",
        .policy = get_param(params, "Policy"),
        .token = get_param(params, "WebIdentityToken"),
        .duration_s = DURATION_S_DEFAULT,
    };
    if (error != S3_OK) {
        return error;
    }
    if (action != nullptr && strcmp(action, "AssumeRoleWithWebIdentity") == 0) {
        request->operation = S3_OP_ASSUME_ROLE_WITH_WEB_IDENTITY;
    } else if (action == nullptr || strcmp(action, "AssumeRole") != 0) {
        return s3_fail(
            request, S3_INVALID_ACTION,
            "Action must be AssumeRole or AssumeRoleWithWebIdentity. "
            "To manage users, keys and policies, run gabion s3 user.");
    }
    if (duration != nullptr &&
        (!decimal_parse(duration, UINT32_MAX, &ret_call->duration_s) ||
         ret_call->duration_s < DURATION_S_MIN)) {
        return s3_fail(request, S3_VALIDATION,
                       "DurationSeconds must be a number of at least %u.",
                       DURATION_S_MIN);
    }
    if (!is_session_name(ret_call->session_name) ||
        strlen(ret_call->role) > ROLE_SIZE_MAX) {
        return s3_fail(request, S3_VALIDATION,
                       "RoleSessionName may have %u letters, digits and "
                       "characters of _+=,.@-, and RoleArn %u bytes.",
                       TEMPORARY_KEY_NAME_SIZE_MAX, ROLE_SIZE_MAX);
    }
    return S3_OK;
}

static enum s3_error read_body(struct s3_request *request, struct text *body)
{
    uint64_t declared = request->http->body_size;
    size_t size = 1;

    while (size > 0) {
        const void *data;
        int rc;

        if (body->size > STS_BODY_SIZE_MAX ||
            (declared != HTTP_SIZE_UNKNOWN && declared > STS_BODY_SIZE_MAX)) {
            return s3_fail(request, S3_MAX_MESSAGE_LENGTH_EXCEEDED,
                           "The body may have %u bytes.", STS_BODY_SIZE_MAX);
        }
        rc = http_read(request->http, STS_BODY_SIZE_MAX, &data, &size);
        if (rc != 0) {
            return s3_fail_errno(request, rc);
        }
        if (size > 0) {
            text_add_bytes(body, data, size);
        }
    }
    return strlen(text_get(body)) == body->size
               ? S3_OK
               : s3_fail(request, S3_VALIDATION, "The body has a NUL byte.");
}

enum s3_error sts_admit(struct s3_request *request, struct sts_call *ret_call)
{
    struct text body = { .arena = request->arena };
    enum s3_error error = read_body(request, &body);

    if (error == S3_OK) {
        error = sts_parse(request, text_get(&body), ret_call);
    }
    if (error != S3_OK || request->operation != S3_OP_ASSUME_ROLE) {
        return error;
    }
    return auth_sts_request(request, text_get(&body), body.size);
}

/* ------------------------------------------------------------------ parents */

/* MinIO ignores RoleArn, so its clients send any text. One that names neither a
 * role nor a user is therefore accepted. */
static bool is_other_role(struct s3_request *request, const char *role)
{
    const char *slash = strrchr(role, '/');

    return strcmp(slash != nullptr ? slash + 1 : role, request->user->name) !=
               0 &&
           (slash != nullptr || strstr(role, ":iam:") != nullptr ||
            users_find_name(request, role) != nullptr);
}

/* A session names only a lasting parent, so a session of a session would lose
 * the policy and the expiry of the first. */
static enum s3_error check_caller(struct s3_request *request,
                                  const struct sts_call *call)
{
    const char *name = request->user->name;

    if (request->user->session_name != nullptr) {
        return s3_refuse(request, "temporary-key",
                         s3_fail(request, S3_ACCESS_DENIED,
                                 "A temporary key cannot get another one."));
    }
    /* The key gets the caller's rights, which those of the named role might not
     * include. */
    if (is_other_role(request, call->role)) {
        return s3_refuse(
            request, "other-role",
            s3_fail(request, S3_ACCESS_DENIED,
                    "A key can assume only the role of its own user, " IAM_ARN
                    "000000000000:role/%s. Sign with a key of the other user, "
                    "or narrow the new key with Policy.",
                    name));
    }
    return S3_OK;
}

/* The new key gains no right, so it needs no Allow. */
static enum s3_error check_denials(struct s3_request *request,
                                   const struct sts_call *call)
{
    const char *resource =
        arena_printf(request->arena, POLICY_FOREIGN_RESOURCE "%s", call->role);

    if (decide_for_user(request, request->operation, resource) ==
        DECISION_DENIED) {
        request->refusal = request->verdict;
        return S3_ACCESS_DENIED;
    }
    return S3_OK;
}

/* The NAME of "arn:aws:iam::ACCOUNT:role/NAME", or NULL. */
static const char *role_name(const char *arn)
{
    const char *rest = text_starts_with(arn, IAM_ARN)
                           ? strchr(arn + strlen(IAM_ARN), ':')
                           : nullptr;

    if (rest == nullptr || !text_starts_with(rest, ":role/")) {
        return nullptr;
    }
    rest += strlen(":role/");
    return role_is_name(rest) ? rest : nullptr;
}

/* The checks of a token in their order. A caller learns about the claims that a
 * web identity demands only with a token that its issuer has signed. */
enum stage {
    STAGE_ISSUER,
    STAGE_KEYS,
    STAGE_SIGNATURE,
    STAGE_EXPIRY,
    STAGE_START,
    STAGE_AUDIENCE,
    STAGE_SUBJECT,
    STAGE_ACCEPTED,
};

static const struct {
    enum s3_error error;
    const char *rule, *message;
} stages[STAGE_ACCEPTED] = {
    [STAGE_ISSUER] = { S3_INVALID_IDENTITY_TOKEN, "token/issuer",
                       "No user of this name trusts the token's issuer." },
    [STAGE_KEYS] = { S3_IDP_COMMUNICATION, "token/no-keys",
                     "The gateway cannot fetch the issuer's keys: see its "
                     "log." },
    [STAGE_SIGNATURE] = { S3_INVALID_IDENTITY_TOKEN, "token/signature",
                          "None of the issuer's keys has signed the token." },
    [STAGE_EXPIRY] = { S3_EXPIRED_IDENTITY_TOKEN, "token/expired",
                       "The token has expired." },
    [STAGE_START] = { S3_INVALID_IDENTITY_TOKEN, "token/not-yet-valid",
                      "The token is not valid yet." },
    [STAGE_AUDIENCE] = { S3_INVALID_IDENTITY_TOKEN, "token/audience",
                         "The token is for another audience." },
    [STAGE_SUBJECT] = { S3_ACCESS_DENIED, "token/subject",
                        "The token's subject may not assume this role." },
};

/* The first check that fails. */
static enum stage check_token(const struct s3_request *request,
                              const Gabion__S3WebIdentity *web,
                              struct web_token *token)
{
    int rc;

    if (strcmp(web_token_claim(token, "iss"), web->issuer) != 0) {
        return STAGE_ISSUER;
    }
    rc = issuers_verify(request->issuers, web, token);
    if (rc != 0) {
        return rc == -EKEYREJECTED ? STAGE_SIGNATURE : STAGE_KEYS;
    }
    rc = web_token_check_time(token, request->time_ns / NS_PER_S);
    if (rc != 0) {
        return rc == -EKEYEXPIRED ? STAGE_EXPIRY : STAGE_START;
    }
    if (!web_token_has(token, "aud", web->audience, false)) {
        return STAGE_AUDIENCE;
    }
    return web_token_has(token, web->claim, web->value, true) ? STAGE_ACCEPTED
                                                              : STAGE_SUBJECT;
}

/* Set `request->user`, with a web identity that accepts the token as its
 * credential. */
static enum s3_error admit_bearer(struct s3_request *request,
                                  const struct sts_call *call,
                                  struct web_token *token)
{
    const Gabion__S3Identity *identity;
    struct user *user =
        users_find_with_webs(request, role_name(call->role), &identity);
    enum stage furthest = STAGE_ISSUER;

    for (size_t i = 0; identity != nullptr && i < identity->n_web; i++) {
        const Gabion__S3WebIdentity *web = identity->web[i];
        enum stage stage = check_token(request, web, token);

        if (stage == STAGE_ACCEPTED) {
            (void)snprintf(user->credential, sizeof user->credential, "%s",
                           web->id);
            user->key_id = web->id;
            user->session_name = call->session_name;
            if (web->duration_max_s != 0) {
                user->expires_s =
                    request->time_ns / NS_PER_S + web->duration_max_s;
            }
            request->user = user;
            return S3_OK;
        }
        furthest = MAX(furthest, stage);
    }
    return s3_refuse(request, stages[furthest].rule,
                     s3_fail(request, stages[furthest].error, "%s",
                             stages[furthest].message));
}

static enum s3_error check_bearer(struct s3_request *request,
                                  const struct sts_call *call,
                                  const char **ret_subject)
{
    struct errmsg msg = { "" };
    struct web_token *token;

    if (role_name(call->role) == nullptr || call->token == nullptr) {
        return s3_fail(request, S3_VALIDATION,
                       "The request needs a WebIdentityToken, and a RoleArn "
                       "such as " IAM_ARN "000000000000:role/USER.");
    }
    /* A token that was read from a file may end with a line break. */
    token = web_token_parse(
        request->arena, text_trim(request->arena, call->token, " \r\n"), &msg);
    if (token == nullptr) {
        return s3_refuse(
            request, "token/malformed",
            s3_fail(request, S3_INVALID_IDENTITY_TOKEN, "%s", msg.text));
    }
    *ret_subject = web_token_claim(token, "sub");
    return admit_bearer(request, call, token);
}

/* ------------------------------------------------------------------ issuing */

static enum s3_error set_policy(struct s3_request *request,
                                const char *text,
                                Gabion__S3Session *session)
{
    struct errmsg msg = { "" };

    session->policy =
        bucket_policy_compact_identity(request->arena, text, &msg);
    if (session->policy == nullptr) {
        return s3_fail(request, S3_MALFORMED_POLICY_DOCUMENT, "%s", msg.text);
    }
    if (strlen(session->policy) > TEMPORARY_KEY_POLICY_SIZE_MAX) {
        return s3_fail(request, S3_PACKED_POLICY_TOO_LARGE,
                       "The policy of a temporary key may have %u bytes "
                       "without its white space.",
                       TEMPORARY_KEY_POLICY_SIZE_MAX);
    }
    return S3_OK;
}

static enum s3_error add_credentials(struct s3_request *request,
                                     const Gabion__S3Session *session,
                                     struct xml_writer *xml)
{
    char secret[ACCESS_KEY_SECRET_SIZE];
    struct access_key_master master;
    struct temporary_key key;
    enum s3_error error = users_get_master(request, &master);

    if (error == S3_OK) {
        error =
            s3_fail_errno(request, temporary_key_issue(request->arena, &master,
                                                       session, &key, secret));
    }
    explicit_bzero(&master, sizeof master);
    if (error == S3_OK) {
        xml_open(xml, "Credentials");
        xml_add(xml, "AccessKeyId", key.id);
        xml_add(xml, "SecretAccessKey", secret);
        xml_add(xml, "SessionToken", key.token);
        xml_add_date(xml, "Expiration", session->expires_s * NS_PER_S);
        xml_close(xml);
    }
    return error;
}

/* `subject` may be NULL. */
static enum s3_error reply(struct s3_request *request,
                           const Gabion__S3Session *session,
                           const char *subject)
{
    const char *action = s3_operation_name(request->operation);
    const char *user = request->user->name;
    struct arena *arena = request->arena;
    struct xml_writer xml;
    enum s3_error error;

    xml_begin_in(&xml, arena, arena_printf(arena, "%sResponse", action),
                 XML_STS_NAMESPACE);
    xml_open(&xml, arena_printf(arena, "%sResult", action));
    error = add_credentials(request, session, &xml);
    if (error != S3_OK) {
        return error;
    }
    xml_add(&xml, "SubjectFromWebIdentityToken", subject);
    xml_open(&xml, "AssumedRoleUser");
    xml_add(&xml, "Arn",
            arena_printf(arena, "arn:aws:sts::%s:assumed-role/%s/%s", user,
                         user, session->name));
    xml_add(&xml, "AssumedRoleId",
            arena_printf(arena, "%s:%s", user, session->name));
    xml_close(&xml);
    xml_close(&xml);
    xml_open(&xml, "ResponseMetadata");
    xml_add(&xml, "RequestId", request->id);
    http_set_header(request->http, "Cache-Control", "no-store");
    return s3_reply_xml(request, &xml);
}

enum s3_error sts_handle(struct s3_request *request,
                         const struct sts_call *call)
{
    Gabion__S3Session session;
    const char *subject = nullptr;
    enum s3_error error = request->operation == S3_OP_ASSUME_ROLE
                              ? check_caller(request, call)
                              : check_bearer(request, call, &subject);

    gabion__s3_session__init(&session);
    if (error == S3_OK) {
        error = check_denials(request, call);
    }
    if (error == S3_OK) {
        error = users_admit(request);
    }
    if (error == S3_OK && call->policy != nullptr) {
        error = set_policy(request, call->policy, &session);
    }
    if (error != S3_OK) {
        return error;
    }
    session.user = request->user->id;
    session.parent = arena_strdup(request->arena, request->user->credential);
    session.name = arena_strdup(request->arena, call->session_name);
    session.expires_s =
        request->time_ns / NS_PER_S +
        (int64_t)MIN(call->duration_s, CLUSTER_S3_SESSION_S_MAX);
    if (request->user->expires_s != 0) {
        session.expires_s = MIN(session.expires_s, request->user->expires_s);
    }
    return reply(request, &session, subject);
}
