#include "gateway/lifecycle/rules.h"

#include <inttypes.h>
#include <string.h>

#include "gateway/object/expiration.h"
#include "gateway/object/storage_class.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

constexpr unsigned RULES_MAX = 1000;
constexpr unsigned ID_SIZE_MAX = 255;
constexpr unsigned NEWER_VERSIONS_MAX = 100;

/* Leaves room in the annotation for the bucket's other settings. */
constexpr unsigned PACKED_SIZE_MAX = FS_ANNOTATION_MAX / 2;

#define GREATER    "ObjectSizeGreaterThan"
#define LESS       "ObjectSizeLessThan"
#define MARKER     "ExpiredObjectDeleteMarker"
#define NONCURRENT "NoncurrentVersionExpiration"
#define NEWER      "NewerNoncurrentVersions"
#define ABORT      "AbortIncompleteMultipartUpload"

/* By Transition.is_noncurrent. */
static const char *const transition_names[] = { "Transition",
                                                "NoncurrentVersionTransition" };
static const char *const days_names[] = { "Days", "NoncurrentDays" };

/* ----------------------------------------------------------------- parsing */

/* Parsing of a rule continues after an error, and reports the first one. */
struct parser {
    struct s3_request *request;      /* borrowed */
    Gabion__S3__LifecycleRule *rule; /* in the request's arena */
    enum s3_error error;
};

static void refuse(struct parser *parser,
                   enum s3_error error,
                   const char *element,
                   const char *defect)
{
    if (parser->error == S3_OK) {
        parser->error =
            s3_fail(parser->request, error, "%s %s.", element, defect);
    }
}

/* The number in a child that must exist. */
static uint64_t get_number(struct parser *parser,
                           const struct xml_node *parent,
                           const char *name,
                           uint64_t min,
                           uint64_t max)
{
    const char *text = xml_child_text(parent, name);
    uint64_t number = 0;

    if (text == nullptr) {
        refuse(parser, S3_MALFORMED_XML, name, "is missing");
    } else if (!decimal_parse(text, max, &number) || number < min) {
        refuse(parser, S3_INVALID_ARGUMENT, name,
               arena_printf(parser->request->arena,
                            "must be from %" PRIu64 " to %" PRIu64, min, max));
    }
    return number;
}

static uint32_t get_days(struct parser *parser,
                         const struct xml_node *parent,
                         const char *name)
{
    return (uint32_t)get_number(parser, parent, name, 1, INT32_MAX);
}

static void parse_prefix(struct parser *parser, const struct xml_node *parent)
{
    const char *prefix = xml_child_text(parent, "Prefix");

    if (prefix == nullptr) {
        return;
    }
    if (strlen(prefix) > S3_KEY_SIZE_MAX) {
        refuse(parser, S3_INVALID_ARGUMENT, "Prefix", "is longer than any key");
    }
    parser->rule->has_prefix = true;
    parser->rule->prefix = arena_strdup(parser->request->arena, prefix);
}

static void parse_tag(struct parser *parser, const struct xml_node *tag)
{
    Gabion__S3__LifecycleRule *rule = parser->rule;
    const char *key = xml_child_text(tag, "Key");
    const char *value = xml_child_text(tag, "Value");

    if (key == nullptr || key[0] == '\0') {
        refuse(parser, S3_MALFORMED_XML, "Tag", "needs a Key");
        return;
    }
    for (size_t i = 0; i < rule->n_tags; i++) {
        if (strcmp(rule->tags[i]->name, key) == 0) {
            refuse(parser, S3_INVALID_REQUEST, key, "is the key of two tags");
        }
    }
    rule->tags[rule->n_tags++] = annotation_new_pair(
        parser->request->arena, key, value != nullptr ? value : "");
}

/* `parent` is a Filter or its And. */
static void parse_conditions(struct parser *parser,
                             const struct xml_node *parent)
{
    Gabion__S3__LifecycleRule *rule = parser->rule;
    size_t n_tags = xml_count(parent, "Tag");

    parse_prefix(parser, parent);
    if (xml_child(parent, GREATER) != nullptr) {
        rule->size_min = get_number(parser, parent, GREATER, 0, INT64_MAX) + 1;
    }
    if (xml_child(parent, LESS) != nullptr) {
        rule->size_below =
            get_number(parser, parent, LESS,
                       rule->size_min > 0 ? rule->size_min : 1, INT64_MAX);
    }
    if (n_tags > TAGS_PER_OBJECT_MAX) {
        refuse(parser, S3_INVALID_REQUEST, "Filter",
               "has more tags than any object");
        return;
    }
    rule->tags = ARENA_NEW(parser->request->arena, Gabion__S3__Pair *, n_tags);
    for (const struct xml_node *tag = xml_child(parent, "Tag"); tag != nullptr;
         tag = xml_next(tag)) {
        parse_tag(parser, tag);
    }
}

static void parse_filter(struct parser *parser, const struct xml_node *filter)
{
    const struct xml_node *all = xml_child(filter, "And");

    if (parser->rule->has_prefix) {
        refuse(parser, S3_MALFORMED_XML, "Rule",
               "cannot have both Prefix and Filter");
    }
    if (filter->children != nullptr && filter->children->next != nullptr) {
        refuse(parser, S3_MALFORMED_XML, "Filter",
               "needs And around several conditions");
    }
    if (all != nullptr && all->children == nullptr) {
        refuse(parser, S3_MALFORMED_XML, "And", "needs a condition");
    }
    parser->rule->has_filter = true;
    parser->rule->has_and = all != nullptr;
    parse_conditions(parser, all != nullptr ? all : filter);
}

static int64_t parse_date(struct parser *parser, const char *text)
{
    int64_t time_ms = 0;

    if (!date_parse_iso_ms(text, &time_ms) || time_ms <= 0 ||
        time_ms % (S_PER_DAY * MS_PER_S) != 0) {
        refuse(parser, S3_INVALID_ARGUMENT, "Date",
               "must be a midnight UTC in ISO 8601 format");
    }
    return time_ms / MS_PER_S;
}

static void parse_expiration(struct parser *parser, const struct xml_node *node)
{
    Gabion__S3__LifecycleRule *rule = parser->rule;
    const char *date = xml_child_text(node, "Date");
    const char *marker = xml_child_text(node, MARKER);

    if (xml_child(node, "Days") != nullptr) {
        rule->days = get_days(parser, node, "Days");
    }
    if (date != nullptr) {
        rule->date_s = parse_date(parser, date);
    }
    if (marker != nullptr) {
        rule->has_marker_setting = true;
        rule->expires_markers = strcmp(marker, "true") == 0;
        if (!rule->expires_markers && strcmp(marker, "false") != 0) {
            refuse(parser, S3_MALFORMED_XML, MARKER, "must be true or false");
        }
    }
    if (node->children == nullptr ||
        (rule->days != 0) + (date != nullptr) + rule->expires_markers > 1) {
        refuse(parser, S3_MALFORMED_XML, "Expiration",
               "needs one of Days, Date and " MARKER);
    }
}

static void parse_noncurrent(struct parser *parser, const struct xml_node *node)
{
    parser->rule->noncurrent_days = get_days(parser, node, "NoncurrentDays");
    if (xml_child(node, NEWER) != nullptr) {
        parser->rule->n_newer_versions =
            (uint32_t)get_number(parser, node, NEWER, 0, NEWER_VERSIONS_MAX);
    }
}

static void parse_abort(struct parser *parser, const struct xml_node *node)
{
    Gabion__S3__LifecycleRule *rule = parser->rule;

    rule->upload_days = get_days(parser, node, "DaysAfterInitiation");
    if (rule->n_tags > 0 || rule->size_min > 0 || rule->size_below > 0) {
        refuse(parser, S3_INVALID_REQUEST, ABORT,
               "cannot be filtered by tags or size");
    }
}

static void parse_transition(struct parser *parser,
                             const struct xml_node *node,
                             Gabion__S3__Transition *transition)
{
    const char *name = xml_child_text(node, "StorageClass");
    const char *date = xml_child_text(node, "Date");
    const Gabion__S3__LifecycleRule *rule = parser->rule;

    if (name != nullptr && parser->error == S3_OK) {
        parser->error = storage_class_parse(parser->request, name, nullptr,
                                            &transition->storage_class);
    }
    if (transition->storage_class == STORAGE_CLASS_STANDARD) {
        refuse(parser, S3_INVALID_STORAGE_CLASS, node->name,
               "needs a StorageClass other than STANDARD");
    }
    if (date == nullptr) {
        transition->days = (uint32_t)get_number(
            parser, node, days_names[transition->is_noncurrent], 0, INT32_MAX);
    } else if (xml_child(node, "Days") == nullptr) {
        transition->date_s = parse_date(parser, date);
    } else {
        refuse(parser, S3_MALFORMED_XML, node->name,
               "needs either Days or Date");
    }
    if (xml_child(node, NEWER) != nullptr) {
        transition->n_newer_versions =
            (uint32_t)get_number(parser, node, NEWER, 0, NEWER_VERSIONS_MAX);
    }
    for (size_t i = 0; i < rule->n_transitions; i++) {
        if (rule->transitions[i]->storage_class == transition->storage_class &&
            rule->transitions[i]->is_noncurrent == transition->is_noncurrent) {
            refuse(parser, S3_INVALID_REQUEST, node->name,
                   "names a storage class twice");
        }
    }
}

static void parse_transitions(struct parser *parser,
                              const struct xml_node *parent)
{
    Gabion__S3__LifecycleRule *rule = parser->rule;
    struct arena *arena = parser->request->arena;

    rule->transitions = ARENA_NEW(arena, Gabion__S3__Transition *,
                                  xml_count(parent, transition_names[0]) +
                                      xml_count(parent, transition_names[1]));
    for (int i = 0; i < 2; i++) {
        for (const struct xml_node *node =
                 xml_child(parent, transition_names[i]);
             node != nullptr && parser->error == S3_OK; node = xml_next(node)) {
            Gabion__S3__Transition *added =
                ARENA_NEW(arena, Gabion__S3__Transition, 1);

            gabion__s3__transition__init(added);
            added->is_noncurrent = i;
            parse_transition(parser, node, added);
            rule->transitions[rule->n_transitions++] = added;
        }
    }
}

/* The filter has been parsed. */
static void parse_actions(struct parser *parser, const struct xml_node *node)
{
    const struct xml_node *expiration = xml_child(node, "Expiration");
    const struct xml_node *noncurrent = xml_child(node, NONCURRENT);
    const struct xml_node *uploads = xml_child(node, ABORT);

    parse_transitions(parser, node);
    if (expiration == nullptr && noncurrent == nullptr && uploads == nullptr &&
        parser->rule->n_transitions == 0) {
        refuse(parser, S3_INVALID_REQUEST, "Rule", "needs at least one action");
    }
    if (expiration != nullptr) {
        parse_expiration(parser, expiration);
    }
    if (noncurrent != nullptr) {
        parse_noncurrent(parser, noncurrent);
    }
    if (uploads != nullptr) {
        parse_abort(parser, uploads);
    }
    if (parser->rule->expires_markers && parser->rule->n_tags > 0) {
        refuse(parser, S3_INVALID_REQUEST, MARKER,
               "cannot be filtered by tags");
    }
}

static void parse_rule(struct parser *parser, const struct xml_node *node)
{
    const struct xml_node *filter = xml_child(node, "Filter");
    const char *status = xml_child_text(node, "Status");

    if (status != nullptr && strcmp(status, "Enabled") == 0) {
        parser->rule->is_enabled = true;
    } else if (status == nullptr || strcmp(status, "Disabled") != 0) {
        refuse(parser, S3_MALFORMED_XML, "Status",
               "must be Enabled or Disabled");
    }
    parse_prefix(parser, node);
    if (filter != nullptr) {
        parse_filter(parser, filter);
    }
    parse_actions(parser, node);
    if (filter == nullptr && !parser->rule->has_prefix) {
        refuse(parser, S3_MALFORMED_XML, "Rule",
               "needs a Filter or a Prefix; an empty one selects all keys");
    }
}

/* `lifecycle` has the earlier rules. */
static void parse_id(struct parser *parser,
                     const struct xml_node *node,
                     const Gabion__S3__Lifecycle *lifecycle)
{
    struct arena *arena = parser->request->arena;
    const char *id = xml_child_text(node, "ID");

    if (id == nullptr || id[0] == '\0') {
        id = arena_printf(arena, "%016" PRIx64,
                          lifecycle->generation + lifecycle->n_rules);
    }
    if (strlen(id) > ID_SIZE_MAX) {
        refuse(parser, S3_INVALID_ARGUMENT, "ID", "has more than 255 bytes");
    }
    for (size_t i = 0; i < lifecycle->n_rules; i++) {
        if (strcmp(lifecycle->rules[i]->id, id) == 0) {
            refuse(parser, S3_INVALID_ARGUMENT, id, "is the ID of two rules");
        }
    }
    parser->rule->id = arena_strdup(arena, id);
}

enum s3_error rules_parse_minimum(struct s3_request *request,
                                  const char *value,
                                  Gabion__S3__Lifecycle *lifecycle)
{
    lifecycle->is_minimum_by_class =
        value != nullptr && strcmp(value, RULES_MINIMUM_BY_CLASS) == 0;
    if (value == nullptr || lifecycle->is_minimum_by_class ||
        strcmp(value, RULES_MINIMUM_DEFAULT) == 0) {
        return S3_OK;
    }
    return s3_fail(
        request, S3_INVALID_ARGUMENT,
        "TransitionDefaultMinimumObjectSize must be %s or %s, not '%s'.",
        RULES_MINIMUM_DEFAULT, RULES_MINIMUM_BY_CLASS, value);
}

enum s3_error rules_parse(struct s3_request *request,
                          const struct xml_node *root,
                          Gabion__S3__Lifecycle *lifecycle)
{
    struct parser parser = { .request = request };
    size_t n_rules = xml_count(root, "Rule");

    if (n_rules == 0 || n_rules > RULES_MAX) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "The configuration must have 1 to %u rules.", RULES_MAX);
    }
    lifecycle->rules =
        ARENA_NEW(request->arena, Gabion__S3__LifecycleRule *, n_rules);
    for (const struct xml_node *node = xml_child(root, "Rule");
         node != nullptr && parser.error == S3_OK; node = xml_next(node)) {
        parser.rule = ARENA_NEW(request->arena, Gabion__S3__LifecycleRule, 1);
        gabion__s3__lifecycle_rule__init(parser.rule);
        parse_rule(&parser, node);
        parse_id(&parser, node, lifecycle);
        lifecycle->rules[lifecycle->n_rules++] = parser.rule;
    }
    if (gabion__s3__lifecycle__get_packed_size(lifecycle) > PACKED_SIZE_MAX) {
        refuse(&parser, S3_INVALID_REQUEST, root->name,
               "has more than 256 KiB of rules");
    }
    return parser.error;
}

/* ----------------------------------------------------------------- writing */

static void add_unless_zero(struct xml_writer *xml,
                            const char *name,
                            uint64_t number)
{
    if (number != 0) {
        xml_add_number(xml, name, number);
    }
}

static void write_filter(struct xml_writer *xml,
                         const Gabion__S3__LifecycleRule *rule)
{
    unsigned depth = xml->depth;

    if (rule->has_filter || !rule->has_prefix) { /* 0.3.0 accepted neither */
        xml_open(xml, "Filter");
    }
    if (rule->has_and) {
        xml_open(xml, "And");
    }
    xml_add(xml, "Prefix", rule->has_prefix ? rule->prefix : nullptr);
    for (size_t i = 0; i < rule->n_tags; i++) {
        xml_open(xml, "Tag");
        xml_add(xml, "Key", rule->tags[i]->name);
        xml_add(xml, "Value", rule->tags[i]->value);
        xml_close(xml);
    }
    if (rule->size_min != 0) {
        xml_add_number(xml, GREATER, rule->size_min - 1);
    }
    add_unless_zero(xml, LESS, rule->size_below);
    while (xml->depth > depth) {
        xml_close(xml);
    }
}

static void write_transition(struct xml_writer *xml,
                             const Gabion__S3__Transition *transition)
{
    xml_open(xml, transition_names[transition->is_noncurrent]);
    if (transition->date_s != 0) {
        xml_add(
            xml, "Date",
            date_format_iso_ms(xml->text.arena, transition->date_s * MS_PER_S));
    } else {
        xml_add_number(xml, days_names[transition->is_noncurrent],
                       transition->days);
    }
    add_unless_zero(xml, NEWER, transition->n_newer_versions);
    xml_add(xml, "StorageClass", storage_class_name(transition->storage_class));
    xml_close(xml);
}

static void write_actions(struct xml_writer *xml,
                          const Gabion__S3__LifecycleRule *rule)
{
    for (size_t i = 0; i < rule->n_transitions; i++) {
        write_transition(xml, rule->transitions[i]);
    }
    if (rule->days != 0 || rule->date_s != 0 || rule->has_marker_setting) {
        xml_open(xml, "Expiration");
        add_unless_zero(xml, "Days", rule->days);
        if (rule->date_s != 0) {
            xml_add(
                xml, "Date",
                date_format_iso_ms(xml->text.arena, rule->date_s * MS_PER_S));
        }
        if (rule->has_marker_setting) {
            xml_add_bool(xml, MARKER, rule->expires_markers);
        }
        xml_close(xml);
    }
    if (rule->noncurrent_days != 0) {
        xml_open(xml, NONCURRENT);
        xml_add_number(xml, "NoncurrentDays", rule->noncurrent_days);
        add_unless_zero(xml, NEWER, rule->n_newer_versions);
        xml_close(xml);
    }
    if (rule->upload_days != 0) {
        xml_open(xml, ABORT);
        xml_add_number(xml, "DaysAfterInitiation", rule->upload_days);
        xml_close(xml);
    }
}

void rules_write(struct xml_writer *xml, const Gabion__S3__Lifecycle *lifecycle)
{
    for (size_t i = 0; i < lifecycle->n_rules; i++) {
        const Gabion__S3__LifecycleRule *rule = lifecycle->rules[i];

        xml_open(xml, "Rule");
        xml_add(xml, "ID", rule->id);
        write_filter(xml, rule);
        xml_add(xml, "Status",
                rule->is_enabled && !expiration_rule_is_suspended(rule)
                    ? "Enabled"
                    : "Disabled");
        write_actions(xml, rule);
        xml_close(xml);
    }
}
