/* In some requests MinIO has no value for a condition's key, while the gateway
 * takes it from the object or the upload. If the statement lets only requests
 * with such a key pass, MinIO refuses those, so the gateway must too. */
#include <string.h>

#include "gateway/access/wildcard.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

/* The conditions that hold for a kind of request, and for all others. One that
 * replaces a condition of the statement makes the statement allow less. */
struct selector {
    const char *key;
    const char *operator_name, *value;
    const char *other_operator_name, *other_value;
};

static const struct selector copies = { "s3:x-amz-copy-source", "StringLike",
                                        "*", "StringNotLike", "*" };
static const struct selector parts = { "s3:ObjectCreationOperation", "Bool",
                                       "false", "BoolIfExists", "true" };

static const struct blind_spot {
    const char *keys;                /* a pattern */
    const char *actions[2];          /* the second may be NULL */
    const char *requests;            /* for the note */
    const struct selector *selector; /* NULL: all requests of the actions */
} blind_spots[] = {
    { "s3:RequestObjectTag*", { "s3:PutObject" }, "copies", &copies },
    { "s3:RequestObjectTag*", { "s3:PutObject" }, "multipart uploads", &parts },
    { "s3:x-amz-s*", { "s3:PutObject" }, "multipart uploads", &parts },
    { "s3:ExistingObjectTag/*",
      { "s3:GetObject", "s3:GetObjectVersion" },
      "copies",
      &copies },
    { "s3:ExistingObjectTag/*",
      { "s3:GetObjectAttributes", "s3:GetObjectVersionAttributes" },
      "GetObjectAttributes",
      nullptr },
};

static bool holds_without_key(struct arena *arena,
                              const char *operator_name,
                              json_t *values)
{
    const json_t *first = json_array_get(document_list(arena, values), 0);

    if (strcmp(operator_name, "Null") == 0) {
        return json_is_true(first) ||
               (json_is_string(first) &&
                strcmp(json_string_value(first), "true") == 0);
    }
    return strstr(operator_name, "Not") != nullptr ||
           text_starts_with(operator_name, "ForAllValues:");
}

/* Remove the conditions on the spot's keys, and return one such key or NULL.
 * `*ret_demands` tells whether a request without the keys fails to pass. */
static const char *take_conditions(struct arena *arena,
                                   json_t *statement,
                                   const struct blind_spot *spot,
                                   bool *ret_demands)
{
    json_t *all = json_object_get(statement, "Condition");
    const char *operator_name, *key, *found = nullptr;
    void *next_operator, *next_key;
    json_t *members, *values;

    *ret_demands = false;
    json_object_foreach_safe(all, next_operator, operator_name, members)
    {
        json_object_foreach_safe(members, next_key, key, values)
        {
            if (wildcard_match_any_case(spot->keys, key)) {
                found = arena_strdup(arena, key);
                *ret_demands |= conversion_is_allow(statement) !=
                                holds_without_key(arena, operator_name, values);
                (void)json_object_del(members, key);
            }
        }
        if (json_object_size(members) == 0) {
            (void)json_object_del(all, operator_name);
        }
    }
    if (json_object_size(all) == 0) {
        (void)json_object_del(statement, "Condition");
    }
    return found;
}

static void add_condition(json_t *statement,
                          const char *operator_name,
                          const char *key,
                          const char *value)
{
    json_t *addition =
        json_pack("{s:{s:{s:s}}}", "Condition", operator_name, key, value);

    (void)json_object_update_recursive(statement, addition);
    json_decref(addition);
}

/* Returns a further Deny, or NULL. */
static json_t *cover(struct conversion *conversion,
                     json_t *statement,
                     const struct blind_spot *spot,
                     const char *label)
{
    struct arena *arena = conversion->arena;
    const struct selector *selector = spot->selector;
    json_t *denial = document_keep(arena, json_deep_copy(statement));
    json_t *actions = document_keep(arena, json_array());
    bool demands;
    const char *key = take_conditions(arena, denial, spot, &demands);

    for (size_t i = 0; i < 2 && spot->actions[i] != nullptr; i++) {
        if (conversion_names_action(statement, spot->actions[i])) {
            (void)json_array_append_new(actions, json_string(spot->actions[i]));
        }
    }
    if (key == nullptr || json_array_size(actions) == 0) {
        return nullptr;
    }
    conversion_note(conversion, "%s: for %s, MinIO has no %s, so %s", label,
                    spot->requests, key,
                    demands ? "the statement refuses that"
                            : "only Gabion applies this condition");
    if (!demands) {
        return nullptr;
    }
    if (selector != nullptr && conversion_is_allow(statement)) {
        add_condition(statement, selector->other_operator_name, selector->key,
                      selector->other_value);
        return nullptr;
    }
    if (selector != nullptr) {
        add_condition(denial, selector->operator_name, selector->key,
                      selector->value);
    }
    (void)json_object_del(denial, "Sid");
    (void)json_object_del(denial, "NotAction");
    (void)json_object_set(denial, "Action", actions);
    (void)json_object_set_new(denial, "Effect", json_string("Deny"));
    return denial;
}

json_t *conversion_cover_blind_spots(struct conversion *conversion,
                                     json_t *statement,
                                     const char *label)
{
    json_t *denials = document_keep(conversion->arena, json_array());

    for (size_t i = 0; i < sizeof blind_spots / sizeof *blind_spots; i++) {
        (void)json_array_append(
            denials, cover(conversion, statement, &blind_spots[i], label));
    }
    return denials;
}
