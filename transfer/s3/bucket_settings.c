#include "transfer/s3/bucket_settings.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>

#include "common/config.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/access/cors.h"
#include "gateway/access/s3_acl.h"
#include "gateway/lifecycle/rules.h"
#include "gateway/lock/bucket_lock.h"
#include "gateway/object/tags.h"
#include "gateway/store/retention_names.h"
#include "transfer/s3/document.h"

constexpr int ENABLED = GABION__S3__BUCKET__VERSIONING__ENABLED;

/* One value of the section. All pointers are borrowed. */
struct edit {
    struct s3_request *request;
    struct arena *arena;
    struct s3_file *file;
    const struct s3_value *value;
    bool is_none; /* the value removes the setting */
    Gabion__S3__Bucket *settings;
};

static int refuse(const struct edit *edit, const char *reason)
{
    return s3_file_fail(edit->file, edit->value->line, "%s: %s",
                        edit->value->key, reason);
}

static int parse_bool(const struct edit *edit, bool *ret_is_on)
{
    return config_parse_bool(edit->value->text, ret_is_on) != 0
               ? refuse(edit, "expected yes or no")
               : 0;
}

static int set_versioning(const struct edit *edit)
{
    Gabion__S3__Bucket *settings = edit->settings;
    bool is_suspended = config_is_word(edit->value->text, "suspended");
    bool is_on = false;

    if (!is_suspended && config_parse_bool(edit->value->text, &is_on) != 0) {
        return refuse(edit, "expected enabled, suspended or no");
    }
    if (!is_on && settings->object_lock != nullptr) {
        return refuse(edit, "a bucket with object lock needs versioning");
    }
    if (is_on) {
        settings->versioning = ENABLED;
    } else if (is_suspended || settings->versioning == ENABLED) {
        settings->versioning = GABION__S3__BUCKET__VERSIONING__SUSPENDED;
    }
    return 0;
}

static void enable_lock(const struct edit *edit)
{
    if (edit->settings->object_lock == nullptr) {
        edit->settings->object_lock =
            ARENA_NEW(edit->arena, Gabion__S3__ObjectLock, 1);
        gabion__s3__object_lock__init(edit->settings->object_lock);
    }
    edit->settings->versioning = ENABLED;
}

static int set_object_lock(const struct edit *edit)
{
    bool is_on = false;
    int rc = parse_bool(edit, &is_on);

    if (rc == 0 && is_on) {
        enable_lock(edit);
    } else if (rc == 0 && edit->settings->object_lock != nullptr) {
        rc = refuse(edit, "it cannot be turned off, and a retention needs it");
    }
    return rc;
}

/* Parse "governance 30d" or "compliance 1 year". */
static bool parse_retention(const struct edit *edit,
                            Gabion__S3__ObjectLock *lock)
{
    static const char *const days[] = { "D", "DAY", "DAYS", nullptr };
    static const char *const years[] = { "Y", "YEAR", "YEARS", nullptr };
    char *rest = arena_strdup(edit->arena, edit->value->text);
    unsigned long number;

    for (char *c = rest; *c != '\0'; c++) {
        *c = (char)toupper((unsigned char)*c);
    }
    lock->mode = retention_parse_mode(strtok_r(rest, ", \t", &rest));
    number = strtoul(rest, &rest, 10);
    rest += strspn(rest, " \t");
    if (text_is_among(rest, days) && number <= BUCKET_LOCK_DAYS_MAX) {
        lock->days = (uint32_t)number;
    } else if (text_is_among(rest, years) && number <= BUCKET_LOCK_YEARS_MAX) {
        lock->years = (uint32_t)number;
    }
    return lock->mode != FS_RETENTION_NONE && lock->days + lock->years > 0;
}

static int set_retention(const struct edit *edit)
{
    Gabion__S3__ObjectLock lock = GABION__S3__OBJECT_LOCK__INIT;

    if (!edit->is_none) {
        if (!parse_retention(edit, &lock)) {
            return refuse(edit, "expected none, or a mode and up to 100 years, "
                                "such as 'governance 30d' or 'compliance 1y'");
        }
        enable_lock(edit);
    }
    if (edit->settings->object_lock != nullptr) {
        *edit->settings->object_lock = lock;
    }
    return 0;
}

static int set_encryption(const struct edit *edit)
{
    bool is_on = false;
    int rc = parse_bool(edit, &is_on);

    edit->settings->encrypts = is_on;
    return rc;
}

/* The value lists the settings to turn on. The others stay unless it starts
 * with "none", so that a file cannot open a bucket by omission. */
static int set_public_access_block(const struct edit *edit)
{
    char *rest = arena_strdup(edit->arena, edit->value->text);
    const char *name = strtok_r(rest, ", \t", &rest);
    uint32_t bits = edit->settings->public_access_block;

    if (name == nullptr) {
        return refuse(edit, "no setting is named");
    }
    if (config_is_off(name)) {
        bits = 0;
        name = strtok_r(rest, ", \t", &rest);
    }
    for (; name != nullptr; name = strtok_r(rest, ", \t", &rest)) {
        unsigned i = 0;

        while (s3_acl_block_names[i] != nullptr &&
               !config_is_word(name, s3_acl_block_names[i])) {
            i++;
        }
        if (s3_acl_block_names[i] == nullptr) {
            return refuse(
                edit,
                "expected none, or some of BlockPublicAcls, IgnorePublicAcls, "
                "BlockPublicPolicy and RestrictPublicBuckets");
        }
        bits |= 1u << i;
    }
    edit->settings->has_public_access_block = bits != 0;
    edit->settings->public_access_block = bits;
    return 0;
}

static bool is_same_json(const char *text, const json_t *json)
{
    json_t *other = json_loads(text, 0, nullptr);
    bool is_same = json_equal(other, json) != 0;

    json_decref(other);
    return is_same;
}

static int set_policy(const struct edit *edit)
{
    const struct bucket_policy *policy;
    struct document document;
    char *text;

    if (edit->is_none) {
        edit->settings->policy = arena_strdup(edit->arena, "");
        return 0;
    }
    if (document_load_policy(edit->arena, edit->file, edit->value, &document) !=
        0) {
        return -EINVAL;
    }
    policy =
        document_to_policy(edit->arena, &document, edit->request->bucket->name);
    if (policy == nullptr) {
        return -EINVAL;
    }
    if (is_same_json(edit->settings->policy, document.json)) {
        return 0;
    }
    text = document_print(edit->arena, document.json, JSON_COMPACT);
    if (strlen(text) > BUCKET_POLICY_SIZE_MAX) {
        return refuse(edit, "it has more than 20 KiB");
    }
    if (bucket_policy_is_public(policy) &&
        (edit->settings->public_access_block & BLOCK_PUBLIC_POLICY) != 0) {
        return refuse(edit, "the bucket blocks public policies: add "
                            "'public_access_block = none' to publish it");
    }
    edit->settings->policy = text;
    return 0;
}

/* The AWS CLI prints one setting beside the rules that the API has in a header.
 */
static int load_rules(const struct edit *edit,
                      struct document *ret_document,
                      const struct xml_node **ret_root,
                      Gabion__S3__Lifecycle *rules)
{
    static const char name[] = "TransitionDefaultMinimumObjectSize";
    const json_t *minimum;
    enum s3_error error = S3_OK;

    if (document_load(edit->arena, edit->file, edit->value, ret_document) !=
        0) {
        return -EINVAL;
    }
    minimum = json_object_get(ret_document->json, name);
    if (json_is_string(minimum)) {
        error = rules_parse_minimum(edit->request, json_string_value(minimum),
                                    rules);
        (void)json_object_del(ret_document->json, name);
    }
    return error != S3_OK
               ? document_fail(ret_document,
                               s3_error_message(edit->request, error))
               : document_to_xml(edit->request, ret_document,
                                 "LifecycleConfiguration", ret_root);
}

static const char *print_rules(struct arena *arena,
                               const Gabion__S3__Lifecycle *lifecycle)
{
    struct xml_writer xml;

    xml_begin(&xml, arena, "LifecycleConfiguration");
    rules_write(&xml, lifecycle);
    return text_get(&xml.text);
}

/* Equal rules are left alone, because new ones would restart the pass that
 * applies them. A rule without an ID gets one from the generation, so the
 * comparison uses the old generation. */
static int set_lifecycle(const struct edit *edit)
{
    Gabion__S3__Lifecycle *old = edit->settings->lifecycle;
    Gabion__S3__Lifecycle *rules =
        ARENA_NEW(edit->arena, Gabion__S3__Lifecycle, 1);
    Gabion__S3__Lifecycle empty = GABION__S3__LIFECYCLE__INIT;
    const struct xml_node *root = nullptr;
    struct document document;
    enum s3_error error;

    if (edit->is_none) {
        edit->settings->lifecycle = nullptr;
        return 0;
    }
    if (load_rules(edit, &document, &root, &empty) != 0) {
        return -EINVAL;
    }
    *rules = empty;
    rules->generation = old != nullptr ? old->generation : 0;
    if (old != nullptr &&
        !old->is_minimum_by_class == !rules->is_minimum_by_class &&
        rules_parse(edit->request, root, rules) == S3_OK &&
        strcmp(print_rules(edit->arena, old),
               print_rules(edit->arena, rules)) == 0) {
        return 0;
    }
    *rules = empty;
    if (getentropy(&rules->generation, sizeof rules->generation) != 0) {
        return -errno;
    }
    error = rules_parse(edit->request, root, rules);
    edit->settings->lifecycle = rules;
    return error != S3_OK
               ? document_fail(&document,
                               s3_error_message(edit->request, error))
               : 0;
}

static int set_cors(const struct edit *edit)
{
    const struct xml_node *root;
    struct document document;
    struct xml_writer xml;
    struct errmsg why;

    if (edit->is_none) {
        edit->settings->cors = arena_strdup(edit->arena, "");
        return 0;
    }
    if (document_load(edit->arena, edit->file, edit->value, &document) != 0) {
        return -EINVAL;
    }
    if (json_is_array(document.json)) { /* as in Amazon's console */
        document.json = document_keep(
            edit->arena, json_pack("{s:O}", "CORSRules", document.json));
    }
    if (document_to_xml(edit->request, &document, CORS_ROOT, &root) != 0) {
        return -EINVAL;
    }
    if (cors_check(root, &why) != S3_OK) {
        return document_fail(&document, why.text);
    }
    cors_write(root, edit->arena, &xml);
    edit->settings->cors = xml.text.data;
    return xml.text.size > CORS_SIZE_MAX
               ? refuse(edit, "it has more than 64 KiB")
               : 0;
}

/* Convert what `aws s3api get-bucket-tagging` prints to an object of strings.
 * Returns anything else as it is. */
static json_t *flatten_tags(struct arena *arena, json_t *json)
{
    const json_t *set = json_object_get(json, "TagSet");
    json_t *object = document_keep(arena, json_object());

    for (size_t i = 0; i < json_array_size(set); i++) {
        const json_t *tag = json_array_get(set, i);

        (void)json_object_set(object,
                              json_string_value(json_object_get(tag, "Key")),
                              json_object_get(tag, "Value"));
    }
    return json_is_array(set) && json_object_size(json) == 1 &&
                   json_object_size(object) == json_array_size(set)
               ? object
               : json;
}

/* The value is a JSON object of strings. */
static int set_tags(const struct edit *edit)
{
    struct document document = { 0 };
    struct tags tags = { 0 };
    struct xml_writer xml;
    enum s3_error error;
    const char *name;
    json_t *value;

    if (!edit->is_none &&
        document_load(edit->arena, edit->file, edit->value, &document) != 0) {
        return -EINVAL;
    }
    if (!edit->is_none && !json_is_object(document.json)) {
        return refuse(edit, "expected an object, such as {\"team\": \"web\"}");
    }
    document.json = flatten_tags(edit->arena, document.json);
    xml_begin(&xml, edit->arena, "TagSet");
    json_object_foreach (document.json, name, value) {
        if (!json_is_string(value)) {
            return refuse(edit, "the values must be strings");
        }
        xml_open(&xml, "Tag");
        xml_add(&xml, "Key", name);
        xml_add(&xml, "Value", json_string_value(value));
        xml_close(&xml);
    }
    xml_end(&xml);
    error = tags_parse_set(
        edit->request,
        xml_parse(edit->arena, xml.text.data, xml.text.size, "TagSet"),
        TAGS_PER_BUCKET_MAX, &tags);
    if (error != S3_OK || tags.n_pairs != json_object_size(document.json)) {
        return refuse(edit, error != S3_OK
                                ? s3_error_message(edit->request, error)
                                : "there are too many");
    }
    edit->settings->tags = tags.pairs;
    edit->settings->n_tags = tags.n_pairs;
    return 0;
}

/* A row comes before those whose values it can contradict. */
static const struct {
    const char *key;
    int (*set)(const struct edit *edit);
} setters[] = {
    { "retention", set_retention },
    { "object_lock", set_object_lock },
    { "versioning", set_versioning },
    { "encryption", set_encryption },
    { "public_access_block", set_public_access_block },
    { "policy", set_policy },
    { "lifecycle", set_lifecycle },
    { "cors", set_cors },
    { "tags", set_tags },
};

static struct fs_annotation encode(const struct edit *edit)
{
    Gabion__S3__Annotation *annotation = annotation_new(edit->arena);

    annotation->bucket = edit->settings;
    return annotation_encode(edit->arena, annotation);
}

int bucket_settings_edit(struct s3_request *request,
                         struct s3_file *file,
                         const struct s3_section *section,
                         struct text *changes)
{
    struct edit edit = { .request = request,
                         .arena = request->arena,
                         .file = file,
                         .settings = request->bucket->settings };

    for (size_t i = 0; i < sizeof setters / sizeof *setters; i++) {
        struct fs_annotation before, after;
        int rc;

        edit.value = s3_file_get(section, setters[i].key);
        if (edit.value == nullptr) {
            continue;
        }
        edit.is_none = config_is_off(edit.value->text);
        before = encode(&edit);
        rc = setters[i].set(&edit);
        if (rc != 0) {
            return rc;
        }
        after = encode(&edit);
        if (after.size > FS_ANNOTATION_MAX) {
            return refuse(&edit,
                          "the bucket's settings are too large together");
        }
        if (before.size != after.size ||
            memcmp(before.data, after.data, after.size) != 0) {
            text_printf(changes, "bucket %s: set %s = %s\n", section->name,
                        edit.value->key,
                        document_is_inline(edit.value->text)
                            ? arena_printf(edit.arena,
                                           "the document in line %u",
                                           edit.value->line)
                            : edit.value->text);
        }
    }
    return 0;
}
