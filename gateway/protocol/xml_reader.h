/* Parsing of XML request bodies into a small tree.
 *
 * Namespace prefixes are dropped from the names of elements and attributes. A
 * document type declaration is refused, so there are no entities to expand. */
#pragma once

#include <stddef.h>

#include "common/memory/arena.h"

/* Limits of a document. The size allows for 10,000 parts with checksums, and
 * for 1,000 keys of the maximum length. */
constexpr unsigned XML_SIZE_MAX = 2u << 20;
constexpr unsigned XML_DEPTH_MAX = 16;
constexpr unsigned XML_ELEMENTS_MAX = 65536;

/* An element. Everything is in the arena that was given to xml_parse(). */
struct xml_node {
    const char *name;
    const char *text; /* not trimmed; "" if the element has child elements */
    const char *type; /* the attribute xsi:type, or NULL; others are ignored */
    const struct xml_node *children; /* the first child, or NULL */
    const struct xml_node *next;     /* the next sibling, or NULL */
    bool has_text; /* other than white space, also between child elements */
};

/* Parse a document and return its root. Returns NULL if it is malformed,
 * exceeds a limit, or has a root that is not called `root_name`. */
const struct xml_node *xml_parse(struct arena *arena,
                                 const void *data,
                                 size_t size,
                                 const char *root_name);

/* The first child called `name`, or NULL. `parent` may be NULL. */
const struct xml_node *xml_child(const struct xml_node *parent,
                                 const char *name);

/* The next sibling that has the same name as `node`, or NULL. */
const struct xml_node *xml_next(const struct xml_node *node);

/* The text of xml_child(), or NULL if there is no such child. */
const char *xml_child_text(const struct xml_node *parent, const char *name);

/* The number of children called `name`. `parent` may be NULL. */
size_t xml_count(const struct xml_node *parent, const char *name);
