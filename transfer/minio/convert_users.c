/* MinIO's users, groups, policies and service accounts.
 *
 * A user's name in MinIO is also its access key. Here it becomes a user with
 * that key, and the policies of its groups are added to its own. A service
 * account becomes a further key of its parent. */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "cluster/map/cluster_s3.h"
#include "common/config.h"
#include "common/tls/role.h"
#include "ctl/identity/s3_user.h"
#include "ctl/server/server_tasks.h"

#include "gateway/protocol/date.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

/* Without a policy, MinIO allows nothing, and Gabion gives an owner's rights.
 */
#define NOTHING "nothing"

/* Leaves room for a number in a name. */
constexpr unsigned STEM_LENGTH_MAX = 30;

/* All members are JSON objects in the arena. Those of the export may be NULL.
 */
struct iam {
    struct conversion *conversion; /* borrowed */
    json_t *policies, *users, *groups, *accounts;
    json_t *user_policies, *group_policies, *sts_policies;

    json_t *names;    /* MinIO's name of a carried user: its new name */
    json_t *n_keys;   /* a new name: the number of its keys */
    json_t *key_ids;  /* the set of those that are written */
    json_t *written;  /* the name of a written policy: its document */
    json_t *sections; /* a policy's label: its section, or "" if it is empty */
    json_t *memberships; /* MinIO's name of a user: the array of its groups */
    json_t
        *locked_out; /* MinIO's name of a user: a disabled group that has it */
};

/* The policies of one user or key. */
struct grant {
    const char *renamed; /* MinIO's name of the user, if the new one differs */
    json_t *sections;    /* a name: the document */
};

/* Find a valid name that is not in `taken`. If it is not the wanted one, it is
 * not in `others` either. */
static const char *choose_name(struct arena *arena,
                               const char *wanted,
                               const json_t *taken,
                               const json_t *others)
{
    char *stem = arena_printf(arena, "%.*s", (int)STEM_LENGTH_MAX,
                              *wanted != '\0' ? wanted : "x");
    const char *name = role_is_name(wanted) && !config_is_word(wanted, "none")
                           ? wanted
                           : nullptr;

    for (char *c = stem; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) &&
            (c == stem || strchr("-_.", *c) == nullptr)) {
            *c = c == stem ? 'x' : '-';
        }
    }
    for (size_t i = 1;
         name == nullptr || json_object_get(taken, name) != nullptr ||
         (name != wanted && json_object_get(others, name) != nullptr);
         i++) {
        /* Many names may have one stem, so do not count through all of them. */
        i = i == 10 ? i + json_object_size(taken) : i;
        name = i > 1 || config_is_word(stem, "none")
                   ? arena_printf(arena, "%s-%zu", stem, i)
                   : stem;
    }
    return name;
}

/* ---------------------------------------------------------------- policies */

/* Replace the variables for the user's name by `name`. Returns `policy` itself
 * if it has none. Syntax in the name makes an unknown variable. Conditions on
 * the name get an unknown key, because they would see the new name. */
static json_t *fill_in_name(struct arena *arena,
                            json_t *policy,
                            const char *name)
{
    const char *rest = document_print(arena, policy, JSON_COMPACT);
    struct text text = { .arena = arena };
    json_t *filled;

    if (strstr(rest, "aws:user") == nullptr) {
        return policy;
    }
    for (const char *c = name; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || strchr("\"\\*?$", *c) != nullptr) {
            name = "${unusable-name}";
            break;
        }
    }
    while (*rest != '\0') {
        if (text_starts_with(rest, "${aws:username}") ||
            text_starts_with(rest, "${aws:userid}")) {
            text_add(&text, name);
            rest = strchr(rest, '}') + 1;
        } else if (text_starts_with(rest, "\"aws:username\":") ||
                   text_starts_with(rest, "\"aws:userid\":")) {
            text_add(&text, "\"the name of a renamed user");
            rest = strchr(rest + 1, '"');
        } else {
            text_add_char(&text, *rest++);
        }
    }
    filled = json_loads(text_get(&text), JSON_DECODE_ANY, nullptr);
    /* A statement that is no object becomes a Deny of everything. */
    return document_keep(
        arena, filled != nullptr ? filled : json_pack("{s:n}", "Statement"));
}

/* Write the section of a policy, and return its name, or "" for NULL. */
static const char *write_policy(struct iam *iam,
                                const char *wanted,
                                json_t *policy)
{
    struct conversion *conversion = iam->conversion;
    const char *name;

    if (policy == nullptr) {
        return "";
    }
    name = choose_name(conversion->arena, wanted, iam->written, iam->policies);
    (void)json_object_set(iam->written, name, policy);
    text_printf(&conversion->text, "\n[policy %s]\n", name);
    conversion_write_policy(conversion, "document", policy);
    return name;
}

static void grant_section(const struct iam *iam,
                          struct grant *grant,
                          const char *label)
{
    const char *section = conversion_member(iam->sections, label);

    if (*section != '\0') {
        (void)json_object_set(grant->sections, section,
                              json_object_get(iam->written, section));
    }
}

/* `kind` is "policy", or for the policy that a service account embeds, "key".
 */
static void grant_policy(struct iam *iam,
                         struct grant *grant,
                         const char *kind,
                         const char *name,
                         json_t *policy)
{
    struct arena *arena = iam->conversion->arena;
    const char *label = arena_printf(arena, "%s %s", kind, name);
    json_t *filled = grant->renamed != nullptr
                         ? fill_in_name(arena, policy, grant->renamed)
                         : policy;

    if (filled != policy) {
        label = arena_printf(arena, "%s, for %s", label, grant->renamed);
        name = arena_printf(arena, "%s-%s", name, grant->renamed);
    }
    if (json_object_get(iam->sections, label) == nullptr) {
        json_t *rewritten = conversion_rewrite_policy(
            iam->conversion, filled, nullptr, strcmp(kind, "key") == 0, label);

        (void)json_object_set_new(
            iam->sections, label,
            json_string(write_policy(iam, name, rewritten)));
    }
    grant_section(iam, grant, label);
}

/* Add the policy that the others need together, if any. Users who need the same
 * one share its section. */
static void deny_implied(struct iam *iam,
                         struct grant *grant,
                         const char *label)
{
    struct arena *arena = iam->conversion->arena;
    json_t *statements = document_keep(arena, json_array());
    json_t *policy, *denials;
    const char *section, *text;

    json_object_foreach (grant->sections, section, policy) {
        (void)json_array_extend(statements,
                                json_object_get(policy, "Statement"));
    }
    denials =
        conversion_deny_implied(iam->conversion, statements, nullptr, label);
    if (json_array_size(denials) == 0) {
        return;
    }
    policy = document_keep(arena, json_pack("{s:O}", "Statement", denials));
    text = document_print(arena, policy, JSON_COMPACT);
    if (json_object_get(iam->sections, text) == nullptr) {
        (void)json_object_set_new(
            iam->sections, text,
            json_string(write_policy(iam, "not-implied", policy)));
    }
    grant_section(iam, grant, text);
}

/* Add the policies that an entry of the mappings lists. */
static void grant_mapping(struct iam *iam,
                          struct grant *grant,
                          const json_t *mapping)
{
    char *rest = arena_strdup(iam->conversion->arena,
                              conversion_member(mapping, "policy"));
    const char *name;

    while ((name = strtok_r(rest, ",", &rest)) != nullptr) {
        json_t *policy = json_object_get(iam->policies, name);

        if (policy != nullptr) {
            grant_policy(iam, grant, "policy", name, policy);
        } else {
            conversion_note(
                iam->conversion,
                "policy %s: it is attached, but is not in the export", name);
        }
    }
}

/* Complete a grant, which may write a section. Returns the value of the key
 * `policy`. */
static const char *finish_grant(struct iam *iam,
                                struct grant *grant,
                                const char *kind,
                                const char *name)
{
    struct arena *arena = iam->conversion->arena;
    const char *label = arena_printf(arena, "%s %s", kind, name);
    struct text list = { .arena = arena };
    const char *section;
    json_t *policy;
    size_t size = 0;

    deny_implied(iam, grant, label);
    json_object_foreach (grant->sections, section, policy) {
        text_printf(&list, "%s%s", list.size > 0 ? ", " : "", section);
        size += json_dumpb(policy, nullptr, 0, JSON_COMPACT);
    }
    if (size > CLUSTER_S3_TEXT_SIZE_MAX) {
        conversion_note(iam->conversion,
                        "%s: it may do nothing, because its policies have "
                        "more than 20 KiB together",
                        label);
        return NOTHING;
    }
    return list.size > 0 ? text_get(&list) : NOTHING;
}

/* Keep the policies that nobody has, except for those that MinIO brings. */
static void add_spare_policies(struct iam *iam)
{
    static const char *const built_in[] = { "consoleAdmin", "diagnostics",
                                            "readonly",     "readwrite",
                                            "writeonly",    nullptr };
    struct grant grant = { .sections = document_keep(iam->conversion->arena,
                                                     json_object()) };
    const char *name;
    json_t *policy;

    json_object_foreach (iam->policies, name, policy) {
        if (!text_is_among(name, built_in)) {
            grant_policy(iam, &grant, "policy", name, policy);
        }
    }
}

/* -------------------------------------------------------------------- keys */

/* Write a key's section, up to its secret key. Returns false after a note. */
static bool write_key(struct iam *iam,
                      struct access_key_pair pair,
                      const char *user)
{
    json_int_t n_keys = json_integer_value(json_object_get(iam->n_keys, user));
    const char *reason = nullptr;

    if (!access_key_is_importable(pair.id)) {
        reason =
            "an access key has 3 to 64 letters, digits and characters of -_.@";
    } else if (!access_key_is_secret(pair.secret)) {
        reason = "a secret key has 8 to 128 printable ASCII characters";
    } else if (s3_user_has_variable(pair.secret)) {
        reason =
            "its secret key looks like a variable that nothing has expanded";
    } else if (json_object_get(iam->key_ids, pair.id) != nullptr) {
        reason = "the export has it twice";
    } else if (n_keys == CLUSTER_S3_KEYS_MAX) {
        reason = "a user has at most 100 keys";
    }
    if (reason != nullptr) {
        conversion_note(iam->conversion, "key %s: not carried, because %s",
                        pair.id, reason);
        return false;
    }
    (void)json_object_set_new(iam->n_keys, user, json_integer(n_keys + 1));
    (void)json_object_set_new(iam->key_ids, pair.id, json_true());
    /* A secret key is ASCII, so it cannot contain the typographic quotes. */
    text_printf(&iam->conversion->text,
                strchr(pair.secret, '"') == nullptr
                    ? "\n[key %s]\nuser = %s\nsecret_key = \"%s\"\n"
                    : "\n[key %s]\nuser = %s\nsecret_key = \u201c%s\u201d\n",
                pair.id, user, pair.secret);
    return true;
}

static bool is_enabled(const json_t *entry)
{
    const char *status = conversion_member(entry, "status");

    return strcmp(status, "enabled") == 0 || strcmp(status, "on") == 0;
}

/* MinIO writes the year 1 or 1970 for "never", which gives 0. */
static bool parse_expiry(const json_t *account, int64_t *ret_ms)
{
    const char *text = conversion_member(account, "expiration");

    *ret_ms = 0;
    return *text == '\0' || text_starts_with(text, "0001-01-01T") ||
           text_starts_with(text, "1970-01-01T") ||
           (date_parse_iso_ms(text, ret_ms) && *ret_ms >= MS_PER_S &&
            *ret_ms / MS_PER_S < INT64_MAX / NS_PER_S);
}

/* Why a service account is not carried, or NULL. */
static const char *find_obstacle(const struct iam *iam, const json_t *account)
{
    const char *parent = conversion_member(account, "parent");
    struct arena *arena = iam->conversion->arena;

    if (!is_enabled(account)) {
        return "it is disabled";
    }
    if (json_object_get(iam->names, parent) != nullptr) {
        return nullptr;
    }
    if (json_object_get(iam->users, parent) != nullptr) {
        return arena_printf(
            arena, "its parent %s is disabled, or is in a disabled group",
            parent);
    }
    return arena_printf(arena,
                        "its parent %s is from LDAP or OpenID, or is the root "
                        "user and --root does not name it",
                        parent);
}

static void add_account(struct iam *iam, const char *id, const json_t *account)
{
    struct conversion *conversion = iam->conversion;
    const char *parent = conversion_member(account, "parent");
    const char *user = conversion_member(iam->names, parent);
    const char *obstacle = find_obstacle(iam, account);
    json_t *policy = json_object_get(account, "sessionPolicy");
    struct grant grant = {
        .renamed = strcmp(parent, user) != 0 ? parent : nullptr,
        .sections = document_keep(conversion->arena, json_object())
    };
    /* As in MinIO, a policy without a version and statements is none. */
    bool is_narrowed =
        *conversion_member(policy, "Version") != '\0' ||
        json_array_size(json_object_get(policy, "Statement")) > 0 ||
        (policy != nullptr && !json_is_null(policy) && !json_is_object(policy));
    const char *sections = nullptr;
    int64_t expires_ms = 0;

    if (obstacle == nullptr && !parse_expiry(account, &expires_ms)) {
        obstacle = "its expiry is invalid";
    }
    if (obstacle != nullptr) {
        conversion_note(conversion, "key %s: not carried, because %s", id,
                        obstacle);
        return;
    }
    if (is_narrowed) {
        grant_policy(iam, &grant, "key", id, policy);
        sections = finish_grant(iam, &grant, "key", id);
    }
    if (!write_key(iam,
                   (struct access_key_pair){
                       id, conversion_member(account, "secretKey") },
                   user)) {
        return;
    }
    if (sections != nullptr) {
        text_printf(&conversion->text, "policy = %s\n", sections);
    }
    if (expires_ms != 0) {
        text_printf(&conversion->text, "expires = %s\n",
                    date_format_iso_ms(conversion->arena, expires_ms));
    }
}

/* ------------------------------------------------------------------- users */

/* MinIO refuses all requests of the members of a disabled group, whatever other
 * policies they have. */
static void read_groups(struct iam *iam)
{
    const char *name;
    json_t *group;

    json_object_foreach (iam->groups, name, group) {
        const json_t *members = json_object_get(group, "members");

        conversion_note(
            iam->conversion, "group %s: %s", name,
            is_enabled(group)
                ? "Gabion has no groups, so its members get its policies"
                : "not carried, because it is disabled");
        for (size_t i = 0; i < json_array_size(members); i++) {
            const char *member = json_string_value(json_array_get(members, i));

            if (!is_enabled(group)) {
                (void)json_object_set_new(iam->locked_out, member,
                                          json_string(name));
            }
            if (member != nullptr &&
                json_object_get(iam->memberships, member) == nullptr) {
                (void)json_object_set_new(iam->memberships, member,
                                          json_array());
            }
            (void)json_array_append_new(
                json_object_get(iam->memberships, member), json_string(name));
        }
    }
}

static void add_user(struct iam *iam, const char *old_name, const json_t *user)
{
    struct conversion *conversion = iam->conversion;
    const json_t *groups = json_object_get(iam->memberships, old_name);
    const char *name =
        choose_name(conversion->arena, old_name, iam->n_keys, iam->users);
    struct grant grant = { .sections = document_keep(conversion->arena,
                                                     json_object()) };

    if (!is_enabled(user)) {
        conversion_note(conversion,
                        "user %s: not carried, because it is disabled",
                        old_name);
        return;
    }
    if (json_object_get(iam->locked_out, old_name) != nullptr) {
        conversion_note(
            conversion,
            "user %s: not carried, because its group %s is disabled", old_name,
            conversion_member(iam->locked_out, old_name));
        return;
    }
    if (strcmp(name, old_name) != 0) {
        grant.renamed = old_name;
        conversion_note(conversion, "user %s: renamed to %s", old_name, name);
    }
    (void)json_object_set_new(iam->names, old_name, json_string(name));
    (void)json_object_set_new(iam->n_keys, name, json_integer(0));
    grant_mapping(iam, &grant, json_object_get(iam->user_policies, old_name));
    for (size_t i = 0; i < json_array_size(groups); i++) {
        grant_mapping(
            iam, &grant,
            json_object_get(iam->group_policies,
                            json_string_value(json_array_get(groups, i))));
    }
    text_printf(&conversion->text, "\n[user %s]\npolicy = %s\n", name,
                finish_grant(iam, &grant, "user", old_name));
    (void)write_key(iam,
                    (struct access_key_pair){
                        old_name, conversion_member(user, "secretKey") },
                    name);
}

static void note_outsiders(struct iam *iam,
                           json_t *mappings,
                           const json_t *known,
                           const char *kind)
{
    const char *name;
    json_t *mapping;

    json_object_foreach (mappings, name, mapping) {
        if (json_object_get(known, name) == nullptr) {
            conversion_note(
                iam->conversion,
                "%s %s: not carried, because it is from LDAP or OpenID", kind,
                name);
        }
    }
}

static int read_export(struct iam *iam)
{
    const struct {
        const char *name;
        json_t **json;
    } files[] = {
        { "iam-assets/policies.json", &iam->policies },
        { "iam-assets/users.json", &iam->users },
        { "iam-assets/groups.json", &iam->groups },
        { "iam-assets/svcaccts.json", &iam->accounts },
        { "iam-assets/user_mappings.json", &iam->user_policies },
        { "iam-assets/group_mappings.json", &iam->group_policies },
        { "iam-assets/stsuser_mappings.json", &iam->sts_policies },
    };
    json_t **const tables[] = { &iam->names,     &iam->n_keys,
                                &iam->key_ids,   &iam->written,
                                &iam->sections,  &iam->memberships,
                                &iam->locked_out };
    int rc = 0;

    for (size_t i = 0; i < sizeof tables / sizeof *tables; i++) {
        *tables[i] = document_keep(iam->conversion->arena, json_object());
    }
    for (size_t i = 0; i < sizeof files / sizeof *files && rc == 0; i++) {
        rc =
            conversion_take_json(iam->conversion, files[i].name, files[i].json);
    }
    if (rc == 0 && json_object_size(iam->users) +
                           json_object_size(iam->accounts) +
                           json_object_size(iam->policies) >
                       S3_FILE_SECTIONS_MAX) {
        errmsg_set(
            iam->conversion->msg,
            "the export has more than %u users, service accounts and policies",
            S3_FILE_SECTIONS_MAX);
        rc = -EINVAL;
    }
    return rc;
}

/* What differs whatever the export has. */
static const char *const differences[] = {
    "root user: the export lacks its key pair, and the settings for LDAP and "
    "OpenID",
    "all users: ListBuckets returns an empty list where MinIO refuses it",
    "all users: a Deny of s3:ListAllMyBuckets refuses ListBuckets, where MinIO "
    "lists the buckets that the user may use",
    "all users: a missing key gets 403, or 404 if the user may list it",
    "all users: an anonymous request cannot create a bucket",
    "all users: reading an ACL needs its own action instead of "
    "s3:GetBucketPolicy",
    "all users: setting an ACL is refused, and so is an upload with an ACL "
    "that its bucket does not ignore",
    "all users: a Deny of s3:PutObjectTagging also refuses uploads with tags",
};

int conversion_add_users(struct conversion *conversion)
{
    struct iam iam = { .conversion = conversion };
    const char *name;
    json_t *entry;
    int rc = read_export(&iam);

    if (rc != 0) {
        return rc;
    }
    if (iam.users == nullptr) {
        conversion_note(conversion, "all users: not carried, because no export "
                                    "of 'mc admin cluster iam' was given");
        return 0;
    }
    for (size_t i = 0; i < sizeof differences / sizeof *differences; i++) {
        conversion_note(conversion, "%s", differences[i]);
    }
    (void)json_object_set_new(iam.n_keys, SERVER_S3_USER, json_integer(1));
    if (conversion->root != nullptr &&
        json_object_get(iam.users, conversion->root) == nullptr) {
        (void)json_object_set_new(iam.names, conversion->root,
                                  json_string(SERVER_S3_USER));
    }
    (void)json_object_set_new(iam.written, NOTHING, json_null());
    text_add(&conversion->text,
             "\n[policy " NOTHING "]\n"
             "document = {\"Statement\": {\"Effect\": \"Deny\", \"Action\": "
             "\"s3:*\", \"Resource\": \"*\"}}\n");
    read_groups(&iam);
    json_object_foreach (iam.users, name, entry) {
        add_user(&iam, name, entry);
    }
    json_object_foreach (iam.accounts, name, entry) {
        add_account(&iam, name, entry);
    }
    add_spare_policies(&iam);
    note_outsiders(&iam, iam.user_policies, iam.users, "user");
    note_outsiders(&iam, iam.sts_policies, nullptr, "user");
    note_outsiders(&iam, iam.group_policies, iam.groups, "group");
    return 0;
}
