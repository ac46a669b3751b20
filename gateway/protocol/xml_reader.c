#include "gateway/protocol/xml_reader.h"

#include <expat.h>
#include <string.h>

#include "gateway/http/text.h"

/* An element whose end tag has not been seen. */
struct open_element {
    struct xml_node *node;
    const struct xml_node **next_child; /* where its next child is linked */
};

struct tree_builder {
    XML_Parser parser;
    struct open_element open[XML_DEPTH_MAX + 1]; /* [0] is the document */
    unsigned depth;
    unsigned n_elements;
    struct text text; /* since the last start tag */
    bool has_failed;  /* expat may call back even after it was stopped */
};

static void fail(struct tree_builder *builder)
{
    builder->has_failed = true;
    (void)XML_StopParser(builder->parser, XML_FALSE);
}

static const char *skip_prefix(const char *name)
{
    const char *colon = strchr(name, ':');

    return colon != nullptr ? colon + 1 : name;
}

static void on_start(void *context, const char *name, const char **attributes)
{
    struct tree_builder *builder = context;
    struct open_element *parent = &builder->open[builder->depth];
    struct arena *arena = builder->text.arena;
    struct xml_node *node;

    if (builder->depth == XML_DEPTH_MAX ||
        builder->n_elements == XML_ELEMENTS_MAX) {
        fail(builder);
        return;
    }
    node = ARENA_NEW(arena, struct xml_node, 1);
    node->name = arena_strdup(arena, skip_prefix(name));
    node->text = "";
    for (; attributes[0] != nullptr; attributes += 2) {
        if (strcmp(skip_prefix(attributes[0]), "type") == 0) {
            node->type = arena_strdup(arena, attributes[1]);
        }
    }
    *parent->next_child = node;
    parent->next_child = &node->next;
    builder->open[++builder->depth] =
        (struct open_element){ node, &node->children };
    builder->n_elements++;
    builder->text.size = 0;
}

static void on_text(void *context, const char *data, int size)
{
    struct tree_builder *builder = context;
    struct xml_node *node = builder->open[builder->depth].node;

    for (int i = 0; i < size && node != nullptr && !node->has_text; i++) {
        node->has_text = strchr(" \t\r\n", data[i]) == nullptr;
    }
    text_add_bytes(&builder->text, data, (size_t)size);
}

static void on_end(void *context, const char *)
{
    struct tree_builder *builder = context;
    const struct text *text = &builder->text;
    struct xml_node *node;

    if (builder->has_failed) {
        return;
    }
    node = builder->open[builder->depth--].node;
    if (node->children == nullptr && text->size > 0) {
        node->text = arena_copy(text->arena, text->data, text->size);
    }
}

static void on_doctype(void *context,
                       const char *,
                       const char *,
                       const char *,
                       int)
{
    fail(context);
}

const struct xml_node *xml_parse(struct arena *arena,
                                 const void *data,
                                 size_t size,
                                 const char *root_name)
{
    const struct xml_node *root = nullptr;
    struct tree_builder builder = { .open[0].next_child = &root,
                                    .text.arena = arena };
    enum XML_Status status;

    builder.parser = size <= XML_SIZE_MAX ? XML_ParserCreate(nullptr) : nullptr;
    if (builder.parser == nullptr) {
        return nullptr;
    }
    XML_SetUserData(builder.parser, &builder);
    XML_SetElementHandler(builder.parser, on_start, on_end);
    XML_SetCharacterDataHandler(builder.parser, on_text);
    XML_SetStartDoctypeDeclHandler(builder.parser, on_doctype);
    status = XML_Parse(builder.parser, data, (int)size, XML_TRUE);
    XML_ParserFree(builder.parser);
    if (status != XML_STATUS_OK || root == nullptr ||
        strcmp(root->name, root_name) != 0) {
        return nullptr;
    }
    return root;
}

/* The first element called `name` among `node` and its later siblings. */
static const struct xml_node *find(const struct xml_node *node,
                                   const char *name)
{
    while (node != nullptr && strcmp(node->name, name) != 0) {
        node = node->next;
    }
    return node;
}

const struct xml_node *xml_child(const struct xml_node *parent,
                                 const char *name)
{
    return parent != nullptr ? find(parent->children, name) : nullptr;
}

const struct xml_node *xml_next(const struct xml_node *node)
{
    return find(node->next, node->name);
}

const char *xml_child_text(const struct xml_node *parent, const char *name)
{
    const struct xml_node *child = xml_child(parent, name);

    return child != nullptr ? child->text : nullptr;
}

size_t xml_count(const struct xml_node *parent, const char *name)
{
    size_t n = 0;

    for (const struct xml_node *child = xml_child(parent, name);
         child != nullptr; child = xml_next(child)) {
        n++;
    }
    return n;
}
