#include "gateway/access/cors.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "gateway/protocol/encoding.h"

constexpr unsigned RULE_ID_SIZE_MAX = 255;

/* Each name of a preflight request is compared with every pattern. */
constexpr unsigned HEADER_NAMES_MAX = 256;

/* ---------------------------------------------------------------- checking */

static bool is_id(const char *text)
{
    return strlen(text) <= RULE_ID_SIZE_MAX;
}

static bool is_method(const char *text)
{
    return strcmp(text, "GET") == 0 || strcmp(text, "PUT") == 0 ||
           strcmp(text, "POST") == 0 || strcmp(text, "DELETE") == 0 ||
           strcmp(text, "HEAD") == 0;
}

/* A pattern has at most one star. */
static bool is_pattern(const char *text)
{
    return *text != '\0' && strchr(text, '*') == strrchr(text, '*');
}

static bool is_header_name(const char *text)
{
    return *text != '\0' && strpbrk(text, "*,: \t\r\n") == nullptr;
}

static bool is_seconds(const char *text)
{
    uint64_t seconds;

    return decimal_parse(text, INT32_MAX, &seconds);
}

struct rule_element {
    const char *name;
    size_t n_min, n_max;
    bool (*is_valid)(const char *text);
};

static const struct rule_element rule_elements[] = {
    { "ID", 0, 1, is_id },
    { "AllowedOrigin", 1, SIZE_MAX, is_pattern },
    { "AllowedMethod", 1, SIZE_MAX, is_method },
    { "AllowedHeader", 0, SIZE_MAX, is_pattern },
    { "ExposeHeader", 0, SIZE_MAX, is_header_name },
    { "MaxAgeSeconds", 0, 1, is_seconds },
    { nullptr, 0, 0, nullptr },
};

static enum s3_error check_element(const struct xml_node *node,
                                   struct errmsg *msg)
{
    const struct rule_element *element = rule_elements;

    while (element->name != nullptr && strcmp(element->name, node->name) != 0) {
        element++;
    }
    if (element->name == nullptr) {
        errmsg_set(msg, "Unsupported element in a CORSRule: %s", node->name);
        return S3_MALFORMED_XML;
    }
    if (!element->is_valid(node->text)) {
        errmsg_set(msg, "Invalid %s: %s", node->name, node->text);
        return S3_INVALID_REQUEST;
    }
    return S3_OK;
}

static enum s3_error check_rule(const struct xml_node *rule, struct errmsg *msg)
{
    enum s3_error error = S3_OK;

    if (strcmp(rule->name, "CORSRule") != 0) {
        errmsg_set(msg, "Unsupported element: %s", rule->name);
        return S3_MALFORMED_XML;
    }
    for (const struct rule_element *element = rule_elements;
         element->name != nullptr; element++) {
        size_t n = xml_count(rule, element->name);

        if (n < element->n_min || n > element->n_max) {
            errmsg_set(msg, "A CORSRule has %zu of %s.", n, element->name);
            return S3_MALFORMED_XML;
        }
    }
    for (const struct xml_node *node = rule->children;
         node != nullptr && error == S3_OK; node = node->next) {
        error = check_element(node, msg);
    }
    return error;
}

enum s3_error cors_check(const struct xml_node *root, struct errmsg *msg)
{
    size_t n_rules = xml_count(root, "CORSRule");
    enum s3_error error = S3_OK;

    if (root == nullptr || n_rules == 0 || n_rules > CORS_RULES_MAX) {
        errmsg_set(msg, "Expected XML with 1 to %u rules.", CORS_RULES_MAX);
        return S3_MALFORMED_XML;
    }
    for (const struct xml_node *rule = root->children;
         rule != nullptr && error == S3_OK; rule = rule->next) {
        error = check_rule(rule, msg);
    }
    return error;
}

void cors_write(const struct xml_node *root,
                struct arena *arena,
                struct xml_writer *xml)
{
    xml_begin(xml, arena, CORS_ROOT);
    for (const struct xml_node *rule = root->children; rule != nullptr;
         rule = rule->next) {
        xml_open(xml, rule->name);
        for (const struct xml_node *node = rule->children; node != nullptr;
             node = node->next) {
            xml_add(xml, node->name, node->text);
        }
        xml_close(xml);
    }
    xml_end(xml);
}

bool cors_is_origin(const char *text)
{
    const char *host = strstr(text, "://");

    return strcmp(text, "*") == 0 ||
           (is_pattern(text) && xml_can_express(text) && host != nullptr &&
            host[3] != '\0' && strchr(host + 3, '/') == nullptr);
}

static void add_each(struct xml_writer *xml,
                     const char *name,
                     const char *const *values)
{
    for (; *values != nullptr; values++) {
        xml_add(xml, name, *values);
    }
}

const char *cors_allow_origins(struct arena *arena, const char *const *origins)
{
    static const char *const methods[] = { "GET",    "PUT",  "POST",
                                           "DELETE", "HEAD", nullptr };
    static const char *const exposed[] = {
        "Accept-Ranges",
        "Content-Disposition",
        "Content-Encoding",
        "Content-Range",
        "Date",
        "ETag",
        "Location",
        "x-amz-delete-marker",
        "x-amz-request-id",
        "x-amz-version-id",
        nullptr,
    };
    struct xml_writer xml;

    xml_begin(&xml, arena, CORS_ROOT);
    xml_open(&xml, "CORSRule");
    add_each(&xml, "AllowedOrigin", origins);
    add_each(&xml, "AllowedMethod", methods);
    xml_add(&xml, "AllowedHeader", "*");
    add_each(&xml, "ExposeHeader", exposed);
    xml_end(&xml);
    return text_get(&xml.text);
}

/* ---------------------------------------------------------------- matching */

/* Match `size` bytes of text. Neither hosts nor header names depend on case. */
static bool matches(const char *pattern, const char *text, size_t size)
{
    size_t head = strcspn(pattern, "*");
    const char *tail;

    if (size < head || strncasecmp(pattern, text, head) != 0) {
        return false;
    }
    if (pattern[head] == '\0') {
        return size == head;
    }
    tail = pattern + head + 1;
    return size - head >= strlen(tail) &&
           strncasecmp(tail, text + size - strlen(tail), strlen(tail)) == 0;
}

/* The first element called `name` whose pattern matches, or NULL. */
static const struct xml_node *find_match(const struct xml_node *rule,
                                         const char *name,
                                         const char *text,
                                         size_t size)
{
    const struct xml_node *node = xml_child(rule, name);

    while (node != nullptr && !matches(node->text, text, size)) {
        node = xml_next(node);
    }
    return node;
}

static bool allows_headers(const struct xml_node *rule, const char *names)
{
    static const char separators[] = ", \t";
    size_t n_names = 0;

    for (names += strspn(names, separators); *names != '\0';
         names += strspn(names, separators)) {
        size_t size = strcspn(names, separators);

        if (++n_names > HEADER_NAMES_MAX ||
            find_match(rule, "AllowedHeader", names, size) == nullptr) {
            return false;
        }
        names += size;
    }
    return true;
}

const struct xml_node *cors_find_rule(const struct xml_node *root,
                                      const struct cors_request *request,
                                      const char **ret_origin)
{
    const char *method = request->method;

    for (const struct xml_node *rule = root->children; rule != nullptr;
         rule = rule->next) {
        const struct xml_node *origin = find_match(
            rule, "AllowedOrigin", request->origin, strlen(request->origin));

        if (origin != nullptr &&
            find_match(rule, "AllowedMethod", method, strlen(method)) !=
                nullptr &&
            (request->headers == nullptr ||
             allows_headers(rule, request->headers))) {
            *ret_origin =
                strcmp(origin->text, "*") == 0 ? "*" : request->origin;
            return rule;
        }
    }
    return nullptr;
}
