/* `gabion s3 user policy`, `add-key` and `trust`. */
#include "transfer/identity/identity_command.h"

#include <errno.h>
#include <string.h>

#include "cli/argument_values.h"
#include "common/config/text_file.h"
#include "common/tls/identity.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/sts/issuers.h"

int identity_command_edit(const struct command_run *run, s3_edit_cb *edit)
{
    struct tree_call call = *run->call;

    call.rpc = run->cluster.rpc;
    call.map =
        (struct cluster_map *)(uintptr_t)run->cluster.map; /* only read */
    call.file = stdout;
    return s3_edit_run(&call, edit, run->msg);
}

/* Check a text and return what is to be stored, or NULL. */
typedef char *compact_cb(struct arena *arena,
                         const char *text,
                         struct errmsg *msg);

static int read_file(struct arena *arena,
                     const char *path,
                     compact_cb *compact,
                     char **ret_text,
                     struct errmsg *msg)
{
    struct errmsg why = { "The file has a NUL byte" };
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
        return rc;
    }
    *ret_text = strlen(file.text) == file.size ? compact(arena, file.text, &why)
                                               : nullptr;
    text_file_close(&file);
    if (*ret_text == nullptr) {
        errmsg_set(msg, "%s: %s", path, why.text);
        return -EINVAL;
    }
    return 0;
}

int identity_command_read_policy(struct arena *arena,
                                 const char *path,
                                 char **ret_policy,
                                 struct errmsg *msg)
{
    return read_file(arena, path, bucket_policy_compact_identity, ret_policy,
                     msg);
}

static int print_policy(const struct s3_edit *edit, struct errmsg *msg)
{
    const struct tree_call *call = edit->call;
    json_t *policy;

    if (edit->identity->policy[0] == '\0') {
        errmsg_set(msg, "S3 user '%s' has no policy", edit->client->name);
        return -ENODATA;
    }
    policy = s3_key_policy_json(edit->identity->policy);
    if (call->json) {
        json_print(policy, call->file);
        return 0;
    }
    (void)json_dumpf(policy, call->file, JSON_INDENT(2) | JSON_ENSURE_ASCII);
    (void)fputc('\n', call->file);
    json_decref(policy);
    return 0;
}

static int edit_policy(struct s3_edit *edit, struct errmsg *msg)
{
    const char *path = edit->call->operands[1];
    char *policy = arena_strdup(&edit->arena, "");
    int rc = 0;

    if (path != nullptr) {
        rc = identity_command_read_policy(&edit->arena, path, &policy, msg);
    } else if (!tree_call_has(edit->call, "remove")) {
        return print_policy(edit, msg);
    }
    if (rc != 0 || strcmp(policy, edit->identity->policy) == 0) {
        return rc;
    }
    edit->identity->policy = policy;
    return s3_edit_save(edit, msg);
}

int command_s3_policy(const struct command_run *run)
{
    return identity_command_edit(run, edit_policy);
}

static int add_key(struct s3_edit *edit, struct errmsg *msg)
{
    const char *path = tree_call_option(edit->call, "policy");
    Gabion__S3Key *key;
    int rc = s3_key_issue(edit, &key, msg);

    if (rc == 0 && path != nullptr) {
        rc =
            identity_command_read_policy(&edit->arena, path, &key->policy, msg);
    }
    rc = rc != 0 ? rc : s3_edit_save(edit, msg);
    return rc != 0 ? rc : s3_key_print(edit, key, msg);
}

int command_s3_add_key(const struct command_run *run)
{
    return identity_command_edit(run, add_key);
}

/* ------------------------------------------------------------------- trust */

/* A compact_cb. Clients with a read-only identity can read the cluster map. */
static char *check_ca(struct arena *arena, const char *text, struct errmsg *msg)
{
    if (strlen(text) > CLUSTER_S3_TEXT_SIZE_MAX ||
        strstr(text, "PRIVATE KEY") != nullptr ||
        identity_pem_expires_s(text) == 0) {
        errmsg_set(msg,
                   "Expected at most %u KiB of certificates in PEM, without a "
                   "private key",
                   CLUSTER_S3_TEXT_SIZE_MAX >> 10);
        return nullptr;
    }
    return arena_strdup(arena, text);
}

/* An option that is not given leaves `*text` alone. */
static int read_name(struct s3_edit *edit,
                     const char *option,
                     char **text,
                     struct errmsg *msg)
{
    const char *value = tree_call_option(edit->call, option);

    if (value == nullptr) {
        return 0;
    }
    if (value[0] == '\0' || strlen(value) > CLUSTER_S3_NAME_SIZE_MAX) {
        errmsg_set(msg, "--%s must have 1 to %u bytes", option,
                   CLUSTER_S3_NAME_SIZE_MAX);
        return -EINVAL;
    }
    *text = arena_strdup(&edit->arena, value);
    return 0;
}

static int read_web(struct s3_edit *edit,
                    Gabion__S3WebIdentity *web,
                    struct errmsg *msg)
{
    const char *keys = tree_call_option(edit->call, "keys");
    const char *ca = tree_call_option(edit->call, "ca");
    const char *duration = tree_call_option(edit->call, "duration");
    int rc = read_name(edit, "issuer", &web->issuer, msg);

    web->claim = arena_strdup(&edit->arena, "sub");
    rc = rc != 0 ? rc : read_name(edit, "audience", &web->audience, msg);
    rc = rc != 0 ? rc : read_name(edit, "subject", &web->value, msg);
    rc = rc != 0 ? rc : read_name(edit, "claim", &web->claim, msg);
    if (rc == 0 && keys != nullptr) {
        rc = read_file(&edit->arena, keys, web_token_compact_keys,
                       &web->key_set, msg);
    } else if (rc == 0 && !issuers_can_fetch(web->issuer)) {
        rc = argument_refuse("--issuer is not a URL with https://, so give its "
                             "public keys with --keys",
                             msg);
    }
    if (rc == 0 && ca != nullptr) {
        rc = read_file(&edit->arena, ca, check_ca, &web->ca, msg);
    }
    if (rc == 0 && duration != nullptr) {
        rc = argument_parse_seconds("--duration", duration,
                                    CLUSTER_S3_SESSION_S_MAX,
                                    &web->duration_max_s, msg);
    }
    return rc;
}

static int trust(struct s3_edit *edit, struct errmsg *msg)
{
    Gabion__S3WebIdentity web;
    int rc;

    gabion__s3_web_identity__init(&web);
    rc = read_web(edit, &web, msg);
    rc = rc != 0 ? rc : s3_identity_add_web(&edit->arena, edit->identity, &web);
    rc = rc != 0 ? rc : s3_edit_save(edit, msg);
    if (rc == 0) {
        (void)fprintf(edit->call->file,
                      "AWS_ROLE_ARN=" IAM_ARN "000000000000:role/%s\n",
                      edit->client->name);
    }
    return rc;
}

int command_s3_trust(const struct command_run *run)
{
    return identity_command_edit(run, trust);
}
