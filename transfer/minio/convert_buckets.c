/* The settings of MinIO's buckets. The export has a folder for each bucket,
 * with a file for each setting, mostly in the form of the S3 API. */
#include <errno.h>
#include <string.h>

#include "gateway/access/bucket_policy.h"
#include "gateway/bucket/bucket_name.h"
#include "gateway/lifecycle/rules.h"
#include "gateway/lock/bucket_lock.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/xml_schema.h"
#include "gateway/store/retention_names.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

#define LIFECYCLE "LifecycleConfiguration"

/* The pointers are borrowed. */
struct old_bucket {
    struct conversion *conversion;
    struct arena *arena;
    struct text *text;
    const char *name;
    bool is_locked;
};

static void note(const struct old_bucket *bucket,
                 const char *what,
                 const char *reason)
{
    conversion_note(bucket->conversion, "bucket %s: not carried: %s (%s)",
                    bucket->name, what, reason);
}

static void add_lock(struct old_bucket *bucket, const struct xml_node *root)
{
    const struct xml_node *retention =
        xml_child(xml_child(root, "Rule"), "DefaultRetention");
    const char *mode = xml_child_text(retention, "Mode");
    const char *days = xml_child_text(retention, "Days");
    const char *period =
        days != nullptr ? days : xml_child_text(retention, "Years");
    uint64_t number;

    bucket->is_locked = true;
    text_add(bucket->text, "object_lock = yes\n");
    if (retention == nullptr) {
        return;
    }
    if (retention_parse_mode(mode) == FS_RETENTION_NONE || period == nullptr ||
        !decimal_parse(period,
                       days != nullptr ? BUCKET_LOCK_DAYS_MAX
                                       : BUCKET_LOCK_YEARS_MAX,
                       &number) ||
        number == 0) {
        note(bucket, "the default retention",
             "it needs a mode, and a period of up to 100 years");
        return;
    }
    text_printf(bucket->text, "retention = %s %s%s\n",
                text_lower(bucket->arena, mode), period,
                days != nullptr ? "d" : "y");
}

static void add_versioning(struct old_bucket *bucket,
                           const struct xml_node *root)
{
    const char *status = xml_child_text(root, "Status");
    const char *folders = xml_child_text(root, "ExcludeFolders");

    if (status != nullptr && *status != '\0' && !bucket->is_locked) {
        text_printf(bucket->text, "versioning = %s\n",
                    strcmp(status, "Suspended") == 0 ? "suspended" : "enabled");
    }
    if (xml_child(root, "ExcludedPrefixes") != nullptr) {
        note(bucket, "ExcludedPrefixes", "all keys get versions");
    }
    if (folders != nullptr && strcmp(folders, "true") == 0) {
        note(bucket, "ExcludeFolders",
             "keys that end in a slash never have versions");
    }
}

static void add_encryption(struct old_bucket *bucket,
                           const struct xml_node *root)
{
    const char *cipher =
        xml_child_text(xml_child(xml_child(root, "Rule"),
                                 "ApplyServerSideEncryptionByDefault"),
                       "SSEAlgorithm");

    text_add(bucket->text, "encryption = yes\n");
    if (cipher == nullptr || strcmp(cipher, "AES256") != 0) {
        note(bucket, "the KMS key",
             "the cluster's own key encrypts the bucket");
    }
}

static void add_tags(struct old_bucket *bucket, const struct xml_node *root)
{
    struct s3_request request = { .arena = bucket->arena };
    json_t *object = document_keep(bucket->arena, json_object());
    struct tags tags;
    enum s3_error error =
        tags_parse_xml(&request, root, TAGS_PER_BUCKET_MAX, &tags);

    if (error != S3_OK) {
        note(bucket, "the tags", s3_error_message(&request, error));
        return;
    }
    for (size_t i = 0; i < tags.n_pairs; i++) {
        (void)json_object_set_new(object, tags.pairs[i]->name,
                                  json_string(tags.pairs[i]->value));
    }
    text_printf(bucket->text, "tags = %s\n",
                document_print(bucket->arena, object, 0));
}

/* --------------------------------------------------------------- lifecycle */

/* Copy an element of a rule. Only actions are left out, because a rule without
 * a part of its filter would delete more. Returns false if it is too deep. */
/* NOLINTNEXTLINE(misc-no-recursion): the writer's depth bounds it */
static bool copy_element(struct xml_writer *xml,
                         const struct xml_node *node,
                         struct text *omitted)
{
    static const char *const actions[] = {
        "Transition", "NoncurrentVersionTransition", "DelMarkerExpiration",
        "ExpiredObjectAllVersions", nullptr
    };
    bool is_copied = xml->depth + 1 < XML_WRITER_DEPTH_MAX;

    if (text_is_among(node->name, actions)) {
        if (strcmp(node->text, "false") != 0) {
            text_printf(omitted, "%s%s", omitted->size > 0 ? " and " : "",
                        node->name);
        }
    } else if (is_copied) {
        xml_open(xml, node->name);
        xml_add_text(xml, node->text);
        for (const struct xml_node *child = node->children;
             child != nullptr && is_copied; child = child->next) {
            is_copied = copy_element(xml, child, omitted);
        }
        xml_close(xml);
    }
    return is_copied;
}

/* Returns why the gateway would refuse these rules, or NULL. */
static const char *check_rules(struct arena *arena, const char *rules)
{
    const char *text =
        arena_printf(arena, "<" LIFECYCLE ">%s</" LIFECYCLE ">", rules);
    const struct xml_node *root =
        xml_parse(arena, text, strlen(text), LIFECYCLE);
    Gabion__S3__Lifecycle lifecycle = GABION__S3__LIFECYCLE__INIT;
    struct s3_request request = { .arena = arena };
    enum s3_error error = xml_schema_check(&request, root);

    if (error == S3_OK) {
        error = rules_parse(&request, root, &lifecycle);
    }
    return error != S3_OK ? s3_error_message(&request, error) : nullptr;
}

static void add_rule(struct old_bucket *bucket,
                     const struct xml_node *rule,
                     struct text *rules)
{
    const char *id = xml_child_text(rule, "ID");
    const char *label = arena_printf(bucket->arena, "lifecycle rule '%s'",
                                     id != nullptr ? id : "");
    struct xml_writer xml = { .text.arena = bucket->arena };
    struct text omitted = { .arena = bucket->arena };
    const char *reason = copy_element(&xml, rule, &omitted)
                             ? check_rules(bucket->arena, text_get(&xml.text))
                             : "it is malformed";

    if (omitted.size > 0) {
        note(bucket,
             arena_printf(bucket->arena, "%s of %s", text_get(&omitted), label),
             "Gabion lacks the action, or MinIO's remote tier");
    }
    if (reason != nullptr) {
        note(bucket, label, reason);
        return;
    }
    text_add(rules, "\n    ");
    for (const char *c = text_get(&xml.text); *c != '\0'; c++) {
        text_add_bytes(rules, *c == '\n' ? "&#10;" : c, *c == '\n' ? 5 : 1);
    }
}

static void add_lifecycle(struct old_bucket *bucket,
                          const struct xml_node *root)
{
    struct text rules = { .arena = bucket->arena };
    const char *reason;

    for (const struct xml_node *rule = xml_child(root, "Rule"); rule != nullptr;
         rule = xml_next(rule)) {
        add_rule(bucket, rule, &rules);
    }
    if (rules.size == 0) {
        return;
    }
    reason = check_rules(bucket->arena, text_get(&rules));
    if (reason != nullptr) {
        note(bucket, "the lifecycle rules", reason);
    } else {
        text_printf(bucket->text,
                    "lifecycle = <" LIFECYCLE ">%s</" LIFECYCLE ">\n",
                    text_get(&rules));
    }
}

/* ------------------------------------------------------ the other settings */

static void note_events(struct old_bucket *bucket, const struct xml_node *root)
{
    if (root->children != nullptr) {
        note(bucket, "event notifications",
             "define a webhook for the gateway, and add the rules again");
    }
}

static void note_replication(struct old_bucket *bucket,
                             const struct xml_node *root)
{
    if (root->children != nullptr) {
        note(bucket, "replication", "see gabion mirror");
    }
}

static const struct {
    const char *file;
    const char *root_name;
    void (*add)(struct old_bucket *bucket, const struct xml_node *root);
} xml_settings[] = {
    { "object-lock.xml", "ObjectLockConfiguration", add_lock },
    { "versioning.xml", "VersioningConfiguration", add_versioning },
    { "bucket-encryption.xml", "ServerSideEncryptionConfiguration",
      add_encryption },
    { "tagging.xml", "Tagging", add_tags },
    { "lifecycle.xml", LIFECYCLE, add_lifecycle },
    { "notification.xml", "NotificationConfiguration", note_events },
    { "replication.xml", "ReplicationConfiguration", note_replication },
    { "bucket-targets.json", "BucketTargets",
      note_replication }, /* it is XML */
};

static const char *path_of(const struct old_bucket *bucket, const char *file)
{
    return arena_printf(bucket->arena, "%s/%s", bucket->name, file);
}

static int add_policy(struct old_bucket *bucket)
{
    struct conversion *conversion = bucket->conversion;
    json_t *policy;
    int rc = conversion_take_json(conversion, path_of(bucket, "policy.json"),
                                  &policy);

    if (rc != 0 || policy == nullptr) {
        return rc;
    }
    policy = conversion_rewrite_policy(
        conversion, policy, bucket->name, false,
        arena_printf(bucket->arena, "bucket %s", bucket->name));
    if (policy != nullptr &&
        strlen(document_print(bucket->arena, policy, JSON_COMPACT)) >
            BUCKET_POLICY_SIZE_MAX) {
        note(bucket, "the policy", "it has more than 20 KiB");
    } else if (policy != nullptr) {
        conversion_write_policy(conversion, "policy", policy);
    }
    return 0;
}

static int note_quota(struct old_bucket *bucket)
{
    json_t *quota;
    int rc = conversion_take_json(bucket->conversion,
                                  path_of(bucket, "quota.json"), &quota);
    json_int_t size = json_integer_value(json_object_get(quota, "size"));

    if (size == 0) {
        size = json_integer_value(json_object_get(quota, "quota"));
    }
    if (size != 0) {
        note(bucket, "the quota",
             arena_printf(bucket->arena,
                          "run: gabion quota set /buckets/%s --bytes "
                          "%" JSON_INTEGER_FORMAT,
                          bucket->name, size));
    }
    return rc;
}

static int add_bucket(struct conversion *conversion, const char *name)
{
    struct old_bucket bucket = { conversion, conversion->arena,
                                 &conversion->text, name, false };
    const char *defect = bucket_name_defect(name);
    int rc;

    if (defect != nullptr) {
        conversion_note(conversion,
                        "bucket %s: not carried, because its name %s", name,
                        defect);
        return 0;
    }
    text_printf(bucket.text,
                "\n[bucket %s]\npublic_access_block = IgnorePublicAcls\n",
                name);
    for (size_t i = 0; i < sizeof xml_settings / sizeof *xml_settings; i++) {
        const char *path = path_of(&bucket, xml_settings[i].file);
        const char *text = conversion_take(conversion, path);
        const struct xml_node *root =
            text != nullptr ? xml_parse(bucket.arena, text, strlen(text),
                                        xml_settings[i].root_name)
                            : nullptr;

        if (root != nullptr) {
            xml_settings[i].add(&bucket, root);
        } else if (text != nullptr) {
            errmsg_set(conversion->msg, "%s in the export is not a valid %s",
                       path, xml_settings[i].root_name);
            return -EINVAL;
        }
    }
    rc = add_policy(&bucket);
    return rc != 0 ? rc : note_quota(&bucket);
}

int conversion_add_buckets(struct conversion *conversion)
{
    json_t *names = document_keep(conversion->arena, json_object());
    const char *name;
    json_t *value;
    int rc = 0;

    /* The folder iam-assets has no files with these endings. */
    json_object_foreach (conversion->files, name, value) {
        const char *file = strchr(name, '/');

        if (file != nullptr && (strstr(file, ".xml") != nullptr ||
                                strcmp(file, "/quota.json") == 0 ||
                                strcmp(file, "/policy.json") == 0)) {
            (void)json_object_set_new_nocheck(
                names,
                arena_copy(conversion->arena, name, (size_t)(file - name)),
                json_true());
        }
    }
    if (json_object_size(names) == 0) {
        conversion_note(conversion,
                        "all buckets: not carried, because no export of 'mc "
                        "admin cluster bucket' has any");
    } else {
        conversion_note(conversion,
                        "all buckets: public ACLs are ignored as in MinIO, but "
                        "not in buckets that are created later");
    }
    json_object_foreach (names, name, value) {
        rc = rc != 0 ? rc : add_bucket(conversion, name);
    }
    return rc;
}
