#include "gateway/events/event_rules.h"

#include <fnmatch.h>
#include <string.h>
#include <strings.h>

#include "gateway/protocol/encoding.h"
#include "gateway/store/annotation.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

constexpr unsigned RULES_MAX = 100;
constexpr unsigned EVENTS_MAX = 16;
constexpr unsigned TEXT_LENGTH_MAX = 255; /* of an id or ARN */
#define EVENT_PREFIX "s3:"

/* By NotificationRule.form. */
static const struct {
    const char *element;
    const char *arn_element;
} forms[] = {
    { "QueueConfiguration", "Queue" },
    { "TopicConfiguration", "Topic" },
    { "CloudFunctionConfiguration", "CloudFunction" },
};

static const char *const event_names[] = {
    [GABION__S3__EVENT_TYPE__PUT] = "s3:ObjectCreated:Put",
    [GABION__S3__EVENT_TYPE__POST] = "s3:ObjectCreated:Post",
    [GABION__S3__EVENT_TYPE__COPY] = "s3:ObjectCreated:Copy",
    [GABION__S3__EVENT_TYPE__COMPLETE_UPLOAD] =
        "s3:ObjectCreated:CompleteMultipartUpload",
    [GABION__S3__EVENT_TYPE__DELETE] = "s3:ObjectRemoved:Delete",
    [GABION__S3__EVENT_TYPE__DELETE_MARKER] =
        "s3:ObjectRemoved:DeleteMarkerCreated",
    "s3:ObjectCreated:*",
    "s3:ObjectRemoved:*",
    nullptr,
};

const char *event_rules_type_name(Gabion__S3__EventType type)
{
    assert(type <= GABION__S3__EVENT_TYPE__DELETE_MARKER);
    return event_names[type] + strlen(EVENT_PREFIX);
}

/* ----------------------------------------------------------------- parsing */

/* The name is the last field of an ARN, or in MinIO's form the one before. */
static enum s3_error parse_arn(struct s3_request *request,
                               const char *arn,
                               Gabion__S3__NotificationRule *rule)
{
    char *fields = arena_strdup(request->arena, arn);

    if (strlen(arn) > TEXT_LENGTH_MAX ||
        fnmatch("arn:*:*:*:*:?*", arn, 0) != 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "'%.255s' is not an ARN like arn:gabion:sqs:::NAME, "
                       "where NAME is a webhook of the gateway.",
                       arn);
    }
    if (fnmatch("arn:minio:*:webhook", arn, 0) == 0) {
        *strrchr(fields, ':') = '\0';
    }
    rule->arn = arena_strdup(request->arena, arn);
    rule->webhook = strrchr(fields, ':') + 1;
    return S3_OK;
}

static enum s3_error parse_events(struct s3_request *request,
                                  const struct xml_node *parent,
                                  Gabion__S3__NotificationRule *rule)
{
    size_t n = xml_count(parent, "Event");

    if (n == 0 || n > EVENTS_MAX) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "%s needs 1 to %u Event elements.", parent->name,
                       EVENTS_MAX);
    }
    rule->events = ARENA_NEW(request->arena, char *, n);
    for (const struct xml_node *node = xml_child(parent, "Event");
         node != nullptr; node = xml_next(node)) {
        if (!text_is_among(node->text, event_names)) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The event '%.255s' is not supported. Use "
                           "s3:ObjectCreated:*, s3:ObjectRemoved:* or one of "
                           "their types.",
                           node->text);
        }
        rule->events[rule->n_events++] =
            arena_strdup(request->arena, node->text);
    }
    return S3_OK;
}

static const char *find_filter(const Gabion__S3__NotificationRule *rule,
                               const char *name)
{
    for (size_t i = 0; i < rule->n_filters; i++) {
        if (strcasecmp(rule->filters[i]->name, name) == 0) {
            return rule->filters[i]->value;
        }
    }
    return nullptr;
}

static enum s3_error parse_filters(struct s3_request *request,
                                   const struct xml_node *filter,
                                   Gabion__S3__NotificationRule *rule)
{
    const struct xml_node *node =
        xml_child(xml_child(filter, "S3Key"), "FilterRule");

    rule->filters = ARENA_NEW(request->arena, Gabion__S3__Pair *, 2);
    for (; node != nullptr; node = xml_next(node)) {
        const char *name = xml_child_text(node, "Name");
        const char *value = xml_child_text(node, "Value");

        if (name == nullptr || value == nullptr) {
            return s3_fail(request, S3_MALFORMED_XML,
                           "A FilterRule needs a Name and a Value.");
        }
        if (strcasecmp(name, "prefix") != 0 &&
            strcasecmp(name, "suffix") != 0) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The Name of a FilterRule must be prefix or suffix, "
                           "not '%.255s'.",
                           name);
        }
        if (find_filter(rule, name) != nullptr ||
            strlen(value) > S3_KEY_SIZE_MAX) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "A Filter can have one %s, of at most %u bytes.",
                           name, S3_KEY_SIZE_MAX);
        }
        rule->filters[rule->n_filters++] =
            annotation_new_pair(request->arena, name, value);
    }
    return S3_OK;
}

static enum s3_error parse_id(struct s3_request *request,
                              const char *id,
                              const Gabion__S3__Notification *earlier,
                              Gabion__S3__NotificationRule *rule)
{
    rule->id = id != nullptr && id[0] != '\0'
                   ? arena_strdup(request->arena, id)
                   : arena_printf(request->arena, "%s-%zu", request->id,
                                  earlier->n_rules + 1);
    if (strlen(rule->id) > TEXT_LENGTH_MAX) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "An Id can have at most %u bytes.", TEXT_LENGTH_MAX);
    }
    for (size_t i = 0; i < earlier->n_rules; i++) {
        if (strcmp(earlier->rules[i]->id, rule->id) == 0) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The Id '%s' is used twice.", rule->id);
        }
    }
    return S3_OK;
}

static enum s3_error add_rule(struct s3_request *request,
                              const struct xml_node *node,
                              uint32_t form,
                              Gabion__S3__Notification *notification)
{
    const char *arn = xml_child_text(node, forms[form].arn_element);
    Gabion__S3__NotificationRule *rule =
        ARENA_NEW(request->arena, Gabion__S3__NotificationRule, 1);
    enum s3_error error;

    if (notification->n_rules == RULES_MAX) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A bucket can have at most %u notification rules.",
                       RULES_MAX);
    }
    if (arn == nullptr) {
        return s3_fail(request, S3_MALFORMED_XML, "%s needs a %s.", node->name,
                       forms[form].arn_element);
    }
    gabion__s3__notification_rule__init(rule);
    rule->form = form;
    error = parse_arn(request, arn, rule);
    if (error == S3_OK) {
        error =
            parse_id(request, xml_child_text(node, "Id"), notification, rule);
    }
    if (error == S3_OK) {
        error = parse_events(request, node, rule);
    }
    if (error == S3_OK) {
        error = parse_filters(request, xml_child(node, "Filter"), rule);
    }
    notification->rules[notification->n_rules++] = rule;
    return error;
}

enum s3_error event_rules_parse(struct s3_request *request,
                                const struct xml_node *root,
                                Gabion__S3__Notification *notification)
{
    enum s3_error error = S3_OK;

    if (xml_child(root, "EventBridgeConfiguration") != nullptr) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "EventBridge is not supported.");
    }
    notification->n_rules = 0;
    notification->rules =
        ARENA_NEW(request->arena, Gabion__S3__NotificationRule *, RULES_MAX);
    for (uint32_t form = 0; form < COUNT(forms); form++) {
        for (const struct xml_node *node = xml_child(root, forms[form].element);
             node != nullptr && error == S3_OK; node = xml_next(node)) {
            error = add_rule(request, node, form, notification);
        }
    }
    return error;
}

/* ----------------------------------------------------------------- writing */

static void write_filters(struct xml_writer *xml,
                          const Gabion__S3__NotificationRule *rule)
{
    xml_open(xml, "Filter");
    xml_open(xml, "S3Key");
    for (size_t i = 0; i < rule->n_filters; i++) {
        xml_open(xml, "FilterRule");
        xml_add(xml, "Name", rule->filters[i]->name);
        xml_add(xml, "Value", rule->filters[i]->value);
        xml_close(xml);
    }
    xml_close(xml);
    xml_close(xml);
}

void event_rules_write(struct xml_writer *xml,
                       const Gabion__S3__Notification *notification)
{
    for (size_t i = 0; i < notification->n_rules; i++) {
        const Gabion__S3__NotificationRule *rule = notification->rules[i];
        uint32_t form = rule->form < COUNT(forms) ? rule->form : 0;

        xml_open(xml, forms[form].element);
        xml_add(xml, "Id", rule->id);
        xml_add(xml, forms[form].arn_element, rule->arn);
        for (size_t j = 0; j < rule->n_events; j++) {
            xml_add(xml, "Event", rule->events[j]);
        }
        if (rule->n_filters > 0) {
            write_filters(xml, rule);
        }
        xml_close(xml);
    }
}

/* ---------------------------------------------------------------- matching */

bool event_rules_has_type(const Gabion__S3__NotificationRule *rule,
                          Gabion__S3__EventType type)
{
    assert(type <= GABION__S3__EVENT_TYPE__DELETE_MARKER);
    for (size_t i = 0; i < rule->n_events; i++) {
        if (fnmatch(rule->events[i], event_names[type], 0) == 0) {
            return true;
        }
    }
    return false;
}

static bool ends_with(const char *key, const char *suffix)
{
    return strlen(key) >= strlen(suffix) &&
           strcmp(key + strlen(key) - strlen(suffix), suffix) == 0;
}

static bool passes(const char *key,
                   bool (*has)(const char *key, const char *part),
                   const char *filter)
{
    struct arena arena = { 0 };
    bool is_match = filter == nullptr || has(key, filter);

    if (!is_match && strpbrk(filter, "%+") != nullptr) {
        const char *decoded = url_decode_query(&arena, filter, strlen(filter));

        is_match = decoded != nullptr && has(key, decoded);
    }
    arena_close(&arena);
    return is_match;
}

bool event_rules_has_key(const Gabion__S3__NotificationRule *rule,
                         const char *key)
{
    return passes(key, text_starts_with, find_filter(rule, "prefix")) &&
           passes(key, ends_with, find_filter(rule, "suffix"));
}

Gabion__S3__NotificationStart *event_rules_find_start(
    const Gabion__S3__Notification *notification,
    const char *webhook)
{
    for (size_t i = 0; notification != nullptr && i < notification->n_starts;
         i++) {
        if (strcmp(notification->starts[i]->webhook, webhook) == 0) {
            return notification->starts[i];
        }
    }
    return nullptr;
}
