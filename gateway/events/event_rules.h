/* The notification rules of a bucket: their XML, and what they select. Pure. */
#pragma once

#include "proto/annotation.pb-c.h"

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"
#include "gateway/protocol/xml_writer.h"

/* The name in a message, such as "ObjectCreated:Put". */
const char *event_rules_type_name(Gabion__S3__EventType type);

/* Set the rules from a NotificationConfiguration that has passed its schema.
 * Whether their webhooks exist is not checked.
 * Errors: S3_MALFORMED_XML, S3_INVALID_ARGUMENT, S3_NOT_IMPLEMENTED */
MUST_CHECK enum s3_error event_rules_parse(
    struct s3_request *request,
    const struct xml_node *root,
    Gabion__S3__Notification *notification);

void event_rules_write(struct xml_writer *xml,
                       const Gabion__S3__Notification *notification);

bool event_rules_has_type(const Gabion__S3__NotificationRule *rule,
                          Gabion__S3__EventType type);

/* Whether the key passes the rule's filters. These may be URL-encoded, as
 * Amazon requires, or plain. */
bool event_rules_has_key(const Gabion__S3__NotificationRule *rule,
                         const char *key);

/* Returns NULL if no rule has this webhook. `notification` may be NULL. */
Gabion__S3__NotificationStart *event_rules_find_start(
    const Gabion__S3__Notification *notification,
    const char *webhook);
