/* MinIO's policies are in Amazon's language, but it reads them differently:
 *
 * - It authorizes most requests for versions by the actions for current
 *   objects.
 * - In a user's policy, it matches a request for a bucket as "BUCKET/".
 * - It applies a bucket's policy only to anonymous requests.
 * - It has further actions and variables, and other values for conditions.
 * - No action lets a user set an ACL that shares anything.
 *
 * Each statement is rewritten for that, and then checked by the gateway's
 * parser. A part that is not known to mean the same narrows an Allow or drops
 * it, widens a Deny, and gets a note. */
#include <string.h>

#include "gateway/access/action.h"
#include "gateway/access/bucket_policy.h"
#include "gateway/access/wildcard.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

#define S3_ARN "arn:aws:s3:::"

/* How an action of the gateway depends on the one that decides in MinIO. */
enum dependence {
    FOLLOWS,      /* MinIO's action allows it, and its own does not */
    ALSO_FOLLOWS, /* either action allows it */
    NEEDS,        /* its own action allows it only together with MinIO's */
    IS_DENIED_BY, /* only a Deny of MinIO's action carries over */
};

static const struct relative {
    const char *action;
    enum dependence dependence;
    const char *decider;
} relatives[] = {
    /* First, because the next row adds its decider. */
    { "s3:GetObjectVersionAttributes", NEEDS, "s3:GetObjectVersion" },
    { "s3:GetObjectVersion", FOLLOWS, "s3:GetObject" },
    { "s3:DeleteObjectVersion", FOLLOWS, "s3:DeleteObject" },
    { "s3:GetObjectVersionTagging", FOLLOWS, "s3:GetObjectTagging" },
    { "s3:PutObjectVersionTagging", FOLLOWS, "s3:PutObjectTagging" },
    { "s3:DeleteObjectVersionTagging", FOLLOWS, "s3:DeleteObjectTagging" },
    { "s3:ListBucketVersions", ALSO_FOLLOWS, "s3:ListBucket" },
    { "s3:GetObjectAttributes", NEEDS, "s3:GetObject" },
    { "s3:GetBucketAcl", IS_DENIED_BY, "s3:GetBucketPolicy" },
};

/* The gateway allows these actions also with the other one, unless they are
 * denied. MinIO does not. */
static const struct implication {
    const char *action, *by;
} implications[] = {
    { "s3:AbortMultipartUpload", "s3:PutObject" },
    { "s3:ListMultipartUploadParts", "s3:PutObject" },
    { "s3:GetObjectAttributes", "s3:GetObject" },
    { "s3:GetObjectVersionAttributes", "s3:GetObjectVersion" },
};

/* With these, a user could publish objects in a way that MinIO lacks. */
static const char *const sharing_actions[] = {
    "s3:PutObjectAcl",
    "s3:PutObjectVersionAcl",
    "s3:PutBucketAcl",
    "s3:PutBucketPublicAccessBlock",
    "s3:PutBucketOwnershipControls",
    nullptr,
};

/* One statement. The pointers are borrowed, or belong to the arena. */
struct rewrite {
    struct conversion *conversion;
    struct arena *arena;
    const char *bucket; /* NULL: the policy is for users */
    bool is_for_key;    /* a service account embeds the policy */
    const char *label;
    json_t *statement; /* a copy */
    bool is_allow;
};

bool conversion_is_allow(const json_t *statement)
{
    return strcmp(conversion_member(statement, "Effect"), "Allow") == 0;
}

static bool has_match(const json_t *patterns, const char *action)
{
    for (size_t i = 0; i < json_array_size(patterns); i++) {
        if (wildcard_match_any_case(
                json_string_value(json_array_get(patterns, i)), action)) {
            return true;
        }
    }
    return false;
}

static bool has_text(const json_t *array, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *item = json_string_value(json_array_get(array, i));

        if (item != nullptr && strcmp(item, text) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether a further item in an element, such as NotAction, would allow more. */
static bool is_permissive(const struct rewrite *rewrite, const char *member)
{
    return rewrite->is_allow != text_starts_with(member, "Not");
}

/* Before a user deletes a version, MinIO also looks for a Deny of that action.
 * Its newest releases demand an Allow of it from a service account's policy. */
static bool is_checked_too(const struct rewrite *rewrite, const char *action)
{
    return strcmp(action, "s3:DeleteObjectVersion") == 0 &&
           rewrite->bucket == nullptr &&
           (!rewrite->is_allow || rewrite->is_for_key);
}

/* For a list whose items allow more. */
static void permit_relative(const struct rewrite *rewrite,
                            const struct relative *relative,
                            json_t *actions)
{
    enum dependence dependence = relative->dependence;

    if (has_match(actions, relative->decider)) {
        if ((dependence != FOLLOWS && dependence != ALSO_FOLLOWS) ||
            has_match(actions, relative->action)) {
            return;
        }
        if (!is_checked_too(rewrite, relative->action)) {
            (void)json_array_append_new(actions, json_string(relative->action));
        } else if (rewrite->is_allow) {
            conversion_note(rewrite->conversion,
                            "%s: it does not allow %s, which older releases of "
                            "MinIO included in %s",
                            rewrite->label, relative->action,
                            relative->decider);
        }
        return;
    }
    for (size_t i = json_array_size(actions);
         i-- > 0 && (dependence == FOLLOWS || dependence == NEEDS);) {
        const char *pattern = json_string_value(json_array_get(actions, i));

        if (wildcard_match_any_case(pattern, relative->action)) {
            conversion_note(
                rewrite->conversion,
                "%s: not carried: %s, because MinIO allows %s only with %s",
                rewrite->label, pattern, relative->action, relative->decider);
            (void)json_array_remove(actions, i);
        }
    }
}

/* For a list whose items allow less. */
static void restrict_relative(const struct rewrite *rewrite,
                              const struct relative *relative,
                              json_t *actions)
{
    bool has_action = has_match(actions, relative->action);

    if (has_action == has_match(actions, relative->decider)) {
        return;
    }
    if (!has_action) {
        (void)json_array_append_new(actions, json_string(relative->action));
    }
    if (relative->dependence == ALSO_FOLLOWS ||
        (has_action && relative->dependence == FOLLOWS)) {
        conversion_note(rewrite->conversion,
                        "%s: %s is now refused, which MinIO may have allowed",
                        rewrite->label, relative->action);
    }
}

static void rewrite_relatives(const struct rewrite *rewrite,
                              const char *member,
                              json_t *actions)
{
    /* MinIO has this one rule in the other direction. */
    if (has_text(actions, "s3:GetObjectVersion") &&
        !has_match(actions, "s3:GetObject")) {
        (void)json_array_append_new(actions, json_string("s3:GetObject"));
    }
    for (size_t i = 0; i < sizeof relatives / sizeof *relatives; i++) {
        if (is_permissive(rewrite, member)) {
            permit_relative(rewrite, &relatives[i], actions);
        } else {
            restrict_relative(rewrite, &relatives[i], actions);
        }
    }
}

/* On both servers, a user may get temporary keys unless that is denied. */
static bool is_carried(const struct rewrite *rewrite, const char *action)
{
    return action_pattern_is_known(action) ||
           (rewrite->bucket == nullptr && !rewrite->is_allow &&
            wildcard_match_any_case(action, "sts:AssumeRole"));
}

/* Returns false if the statement concerns no operation of the gateway. */
static bool rewrite_actions(const struct rewrite *rewrite)
{
    bool is_negated = json_object_get(rewrite->statement, "Action") == nullptr;
    const char *member = is_negated ? "NotAction" : "Action";
    const json_t *old = document_list(
        rewrite->arena, json_object_get(rewrite->statement, member));
    json_t *actions = document_keep(rewrite->arena, json_array());
    struct text lost = { .arena = rewrite->arena };

    for (size_t i = 0; i < json_array_size(old); i++) {
        const char *action = json_string_value(json_array_get(old, i));

        if (action != nullptr && is_carried(rewrite, action)) {
            (void)json_array_append(actions, json_array_get(old, i));
        } else if (action != nullptr && !is_permissive(rewrite, member) &&
                   wildcard_match_any_case(action, "s3:DeleteBucketCors")) {
            (void)json_array_append_new(actions,
                                        json_string("s3:PutBucketCORS"));
            conversion_note(rewrite->conversion,
                            "%s: s3:PutBucketCORS is now refused, because it "
                            "also deletes the rules",
                            rewrite->label);
        } else {
            text_printf(&lost, "%s%s", lost.size > 0 ? ", " : "",
                        action != nullptr ? action
                                          : "an action that is no string");
        }
    }
    if (lost.size > 0) {
        conversion_note(rewrite->conversion, "%s: not carried: %s",
                        rewrite->label, text_get(&lost));
    }
    rewrite_relatives(rewrite, member, actions);
    if (json_array_size(actions) == 0 && is_negated &&
        (json_array_size(old) > 0 || !rewrite->is_allow)) {
        (void)json_object_del(rewrite->statement, member);
        return json_object_set_new(rewrite->statement, "Action",
                                   json_pack("[s]", "s3:*")) == 0;
    }
    (void)json_object_set(rewrite->statement, member, actions);
    return json_array_size(actions) > 0;
}

static void add_once(json_t *array, const char *text)
{
    if (!has_text(array, text)) {
        (void)json_array_append_new(array, json_string(text));
    }
}

/* Add to `arns` what a pattern of a user's policy means to MinIO, for which a
 * bucket is "BUCKET/". Unless the bucket's part is a name, or ends in a star
 * and has no '?', no pattern of the gateway matches exactly the same buckets.
 */
static void add_resource(const struct rewrite *rewrite,
                         bool is_permitted,
                         const char *arn,
                         json_t *arns)
{
    size_t length = strcspn(arn, "/");
    char *bucket = arena_copy(rewrite->arena, arn, length);
    const char *rest = arn + length;
    const char *star = strchr(bucket, '*');
    bool has_slash = *rest != '\0';

    if (has_slash && rest[1 + strspn(rest + 1, "*")] != '\0') {
        add_once(arns, arn); /* it matches no bucket */
        return;
    }
    /* Without the slash, what follows an earlier star would match in keys. */
    if (strchr(bucket, '?') == nullptr &&
        (star == nullptr ||
         (bucket[length - 1] == '*' && strcmp(rest, "/") != 0 &&
          (!has_slash || star[strspn(star, "*")] == '\0')))) {
        add_once(arns, arn);
        add_once(arns, bucket);
        return;
    }
    conversion_note(rewrite->conversion,
                    "%s: %s now allows less, because MinIO matches it "
                    "differently against the names of buckets",
                    rewrite->label, arn);
    if (has_slash || !is_permitted) {
        add_once(arns, arn);
    }
    if (is_permitted) {
        return;
    }
    add_once(arns, bucket);
    while (length > 0 && bucket[length - 1] == '*') {
        length--;
    }
    if (!has_slash && length > strlen(S3_ARN "?") &&
        bucket[length - 1] == '?') {
        bucket[length - 1] = '\0'; /* it can stand for the slash */
        add_once(arns, bucket);
    }
}

/* Returns a resource that is not known to mean the same, or NULL. */
static const char *rewrite_resources(const struct rewrite *rewrite,
                                     const char *member)
{
    json_t *given = json_object_get(rewrite->statement, member);
    const json_t *old = document_list(rewrite->arena, given);
    json_t *arns = document_keep(rewrite->arena, json_array());

    for (size_t i = 0; i < json_array_size(old); i++) {
        const char *arn = json_string_value(json_array_get(old, i));

        if (arn == nullptr || !conversion_knows_variables(arn) ||
            (strcmp(arn, "*") != 0 && !text_starts_with(arn, S3_ARN)) ||
            (rewrite->bucket != nullptr && strstr(arn, "${") != nullptr)) {
            return arn != nullptr ? arena_strdup(rewrite->arena, arn)
                                  : "that is no string";
        }
        if (rewrite->bucket == nullptr) {
            add_resource(rewrite, is_permissive(rewrite, member), arn, arns);
        } else {
            add_once(arns, arn);
        }
        /* MinIO also compares a key without its final slash. */
        if (!is_permissive(rewrite, member) && strchr(arn, '/') != nullptr &&
            strpbrk(arn, "*?") == nullptr && arn[strlen(arn) - 1] != '/') {
            add_once(arns, arena_printf(rewrite->arena, "%s/", arn));
        }
    }
    if (given != nullptr) {
        (void)json_object_set(rewrite->statement, member, arns);
    }
    return nullptr;
}

/* MinIO applies a bucket's policy to no user. */
static void spare_users(struct arena *arena, const json_t *statements)
{
    json_t *addition = document_keep(
        arena, json_pack("{s:{s:{s:s}}}", "Condition", "StringEquals",
                         "aws:PrincipalType", "Anonymous"));

    for (size_t i = 0; i < json_array_size(statements); i++) {
        (void)json_object_update_recursive(json_array_get(statements, i),
                                           addition);
    }
}

bool conversion_names_action(const json_t *statement, const char *action)
{
    const json_t *actions = json_object_get(statement, "Action");

    return actions != nullptr
               ? has_match(actions, action)
               : !has_match(json_object_get(statement, "NotAction"), action);
}

static bool allows(const json_t *statement, const char *action)
{
    return conversion_is_allow(statement) &&
           conversion_names_action(statement, action);
}

/* Return the resources outside of which an implied action must be denied, or
 * NULL if it need not be. */
static json_t *find_exempt(struct conversion *conversion,
                           const json_t *statements,
                           const struct implication *implication,
                           const char *label)
{
    json_t *exempt = document_keep(conversion->arena, json_array());
    bool is_implied = false, is_exact = true;

    for (size_t i = 0; i < json_array_size(statements); i++) {
        const json_t *statement = json_array_get(statements, i);
        const json_t *arns = json_object_get(statement, "Resource");

        if (!allows(statement, implication->action)) {
            is_implied |= allows(statement, implication->by);
        } else if (arns == nullptr ||
                   json_object_get(statement, "Condition") != nullptr) {
            is_exact = false;
        } else {
            for (size_t j = 0; j < json_array_size(arns); j++) {
                add_once(exempt, json_string_value(json_array_get(arns, j)));
            }
        }
    }
    if (!is_implied || has_text(exempt, "*") || has_text(exempt, S3_ARN "*")) {
        return nullptr;
    }
    if (!is_exact) {
        conversion_note(conversion,
                        "%s: %s is now allowed only by statements without "
                        "Condition and NotResource",
                        label, implication->action);
    }
    return exempt;
}

json_t *conversion_deny_implied(struct conversion *conversion,
                                const json_t *statements,
                                const char *bucket,
                                const char *label)
{
    json_t *denials = document_keep(conversion->arena, json_array());
    json_t *latest = nullptr, *latest_exempt = nullptr;

    for (size_t i = 0; i < sizeof implications / sizeof *implications; i++) {
        json_t *exempt =
            find_exempt(conversion, statements, &implications[i], label);

        if (exempt == nullptr) {
            continue;
        }
        if (!json_equal(exempt, latest_exempt)) {
            latest_exempt = exempt;
            latest =
                json_pack("{s:s, s:s*, s:[]}", "Effect", "Deny", "Principal",
                          bucket != nullptr ? "*" : nullptr, "Action");
            (void)(json_array_size(exempt) > 0
                       ? json_object_set(latest, "NotResource", exempt)
                       : json_object_set_new(latest, "Resource",
                                             json_string("*")));
            (void)json_array_append_new(denials, latest);
        }
        add_once(json_object_get(latest, "Action"), implications[i].action);
    }
    return denials;
}

/* Append a Deny of the `sharing_actions` that some statement allows. */
static void deny_sharing(struct arena *arena,
                         json_t *statements,
                         const char *bucket)
{
    json_t *denied = document_keep(arena, json_array());

    for (size_t i = 0; i < json_array_size(statements); i++) {
        for (size_t j = 0; sharing_actions[j] != nullptr; j++) {
            if (allows(json_array_get(statements, i), sharing_actions[j])) {
                add_once(denied, sharing_actions[j]);
            }
        }
    }
    if (json_array_size(denied) > 0) {
        (void)json_array_append_new(
            statements,
            json_pack("{s:s, s:s*, s:O, s:s}", "Effect", "Deny", "Principal",
                      bucket != nullptr ? "*" : nullptr, "Action", denied,
                      "Resource", "*"));
    }
}

/* Returns false if the statement has no effect in MinIO. */
static bool check_principal(const struct rewrite *rewrite)
{
    json_t *principal = json_object_get(rewrite->statement, "Principal");

    if (json_is_object(principal)) {
        principal = json_object_get(principal, "AWS");
    }
    if (!has_text(document_list(rewrite->arena, principal), "*")) {
        conversion_note(
            rewrite->conversion,
            "%s: not carried, because MinIO ignores statements for named users",
            rewrite->label);
        return false;
    }
    return json_object_set_new(rewrite->statement, "Principal",
                               json_string("*")) == 0;
}

static json_t *new_policy(struct arena *arena, json_t *statements)
{
    return document_keep(arena, json_pack("{s:s, s:O}", "Version", "2012-10-17",
                                          "Statement", statements));
}

static bool is_valid(const struct rewrite *rewrite, struct errmsg *why)
{
    struct arena arena = { 0 };
    const char *text = document_print(
        &arena, new_policy(&arena, rewrite->statement), JSON_COMPACT);
    bool is =
        (rewrite->bucket != nullptr
             ? bucket_policy_parse(&arena, text, rewrite->bucket, why)
             : bucket_policy_parse_identity(&arena, text, why)) != nullptr;

    arena_close(&arena);
    return is;
}

static json_t *deny_all(struct arena *arena, const char *bucket)
{
    return document_keep(arena, json_pack("{s:s, s:s*, s:s, s:s}", "Effect",
                                          "Deny", "Principal",
                                          bucket != nullptr ? "*" : nullptr,
                                          "Action", "s3:*", "Resource", "*"));
}

static void apply_to_all_resources(const struct rewrite *rewrite)
{
    (void)json_object_del(rewrite->statement, "NotResource");
    (void)json_object_set_new(rewrite->statement, "Resource", json_string("*"));
}

static void widen_denial(struct rewrite *rewrite, const char *reason)
{
    const char *scope = "without its conditions";

    (void)json_object_del(rewrite->statement, "Condition");
    if (!is_valid(rewrite, nullptr)) {
        scope = "to all resources, and without conditions";
        apply_to_all_resources(rewrite);
    }
    if (!is_valid(rewrite, nullptr)) {
        scope = "to everything";
        rewrite->statement = deny_all(rewrite->arena, rewrite->bucket);
    }
    conversion_note(rewrite->conversion, "%s: this Deny now applies %s (%s)",
                    rewrite->label, scope, reason);
}

static bool drop_allow(const struct rewrite *rewrite, const char *reason)
{
    conversion_note(rewrite->conversion, "%s: this Allow is not carried (%s)",
                    rewrite->label, reason);
    return false;
}

/* Report a part that is not known to mean the same. A Deny then applies in the
 * wider `scope`. Returns false if the statement is dropped. */
static bool note_unknown(const struct rewrite *rewrite,
                         const char *part,
                         const char *scope)
{
    const char *reason =
        arena_printf(rewrite->arena, "Gabion has no equivalent of %s", part);

    if (rewrite->is_allow) {
        return drop_allow(rewrite, reason);
    }
    conversion_note(rewrite->conversion, "%s: this Deny now applies %s (%s)",
                    rewrite->label, scope, reason);
    return true;
}

/* Returns false if the statement is dropped. */
static bool rewrite_statement(struct rewrite *rewrite)
{
    const char *unknown;
    struct errmsg why;

    if (!json_is_object(rewrite->statement)) {
        widen_denial(rewrite, "it is malformed");
        return true;
    }
    if ((rewrite->bucket != nullptr && !check_principal(rewrite)) ||
        !rewrite_actions(rewrite)) {
        return false;
    }
    unknown = rewrite_resources(rewrite, "Resource");
    unknown = unknown != nullptr ? unknown
                                 : rewrite_resources(rewrite, "NotResource");
    if (unknown != nullptr) {
        apply_to_all_resources(rewrite);
        if (!note_unknown(
                rewrite,
                arena_printf(rewrite->arena, "the resource %s", unknown),
                "to all resources")) {
            return false;
        }
    }
    unknown =
        conversion_rewrite_conditions(rewrite->conversion, rewrite->statement,
                                      rewrite->is_allow, rewrite->label);
    if (*unknown != '\0' &&
        !note_unknown(rewrite, unknown, "without a condition")) {
        return false;
    }
    if (!is_valid(rewrite, &why)) {
        if (rewrite->is_allow) {
            return drop_allow(rewrite, why.text);
        }
        widen_denial(rewrite, why.text);
    }
    return true;
}

/* Append a rewritten statement, and the Denys that it needs. */
static void add_statement(struct rewrite rewrite, json_t *statements)
{
    const json_t *denials = conversion_cover_blind_spots(
        rewrite.conversion, rewrite.statement, rewrite.label);
    struct errmsg why;

    (void)json_array_append(statements, rewrite.statement);
    for (size_t i = 0; i < json_array_size(denials); i++) {
        rewrite.statement = json_array_get(denials, i);
        if (!is_valid(&rewrite, &why)) {
            widen_denial(&rewrite, why.text);
        }
        (void)json_array_append(statements, rewrite.statement);
    }
}

json_t *conversion_rewrite_policy(struct conversion *conversion,
                                  json_t *policy,
                                  const char *bucket,
                                  bool is_for_key,
                                  const char *label)
{
    struct arena *arena = conversion->arena;
    const json_t *old =
        document_list(arena, json_object_get(policy, "Statement"));
    json_t *statements = document_keep(arena, json_array());

    if (json_dumpb(policy, nullptr, 0, JSON_COMPACT | JSON_ENCODE_ANY) >
        BUCKET_POLICY_SIZE_MAX) {
        conversion_note(
            conversion,
            "%s: it now denies everything, because it has more than 20 KiB",
            label);
        old = document_list(arena, deny_all(arena, bucket));
    }
    for (size_t i = 0; i < json_array_size(old); i++) {
        struct rewrite rewrite = {
            .conversion = conversion,
            .arena = arena,
            .bucket = bucket,
            .is_for_key = is_for_key,
            .label = arena_printf(arena, "%s, statement %zu", label, i + 1),
            .statement =
                document_keep(arena, json_deep_copy(json_array_get(old, i))),
            .is_allow = conversion_is_allow(json_array_get(old, i)),
        };

        if (rewrite_statement(&rewrite)) {
            add_statement(rewrite, statements);
        }
    }
    deny_sharing(arena, statements, bucket);
    if (bucket != nullptr) {
        (void)json_array_extend(
            statements,
            conversion_deny_implied(conversion, statements, bucket, label));
        spare_users(arena, statements);
    }
    return json_array_size(statements) > 0 ? new_policy(arena, statements)
                                           : nullptr;
}
