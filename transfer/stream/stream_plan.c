#include "transfer/stream/stream_plan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/validate/validate.h"
#include "common/array.h"
#include "proto/wire.h"

/* A block of strings. */
struct stream_texts {
    struct stream_texts *older; /* owned */
    size_t size;
    char bytes[16 * PATH_MAX];
};

int stream_plan_add_node(struct stream_plan *plan, struct stream_node node)
{
    int rc = ARRAY_GROW(&plan->nodes, plan->n_nodes);

    if (rc == 0) {
        node.first_name = (uint32_t)plan->n_names;
        node.n_names = 0;
        memset(node.depth, 0, sizeof node.depth);
        plan->nodes[plan->n_nodes++] = node;
    }
    return rc;
}

int stream_plan_add_name(struct stream_plan *plan, struct stream_name name)
{
    int rc = ARRAY_GROW(&plan->names, plan->n_names);

    assert(plan->n_nodes > 0);
    if (rc == 0) {
        plan->names[plan->n_names++] = name;
        plan->nodes[plan->n_nodes - 1].n_names++;
    }
    return rc;
}

const char *stream_plan_keep(struct stream_plan *plan, ProtobufCBinaryData text)
{
    struct stream_texts *texts = plan->texts;
    char *copy;

    assert(text.len < PATH_MAX);
    if (texts == nullptr || texts->size + text.len >= sizeof texts->bytes) {
        texts = calloc(1, sizeof *texts);
        if (texts == nullptr) {
            return nullptr;
        }
        texts->older = plan->texts;
        plan->texts = texts;
    }
    copy = texts->bytes + texts->size;
    texts->size += text.len + 1;
    return memcpy(copy, text.data, text.len);
}

void stream_plan_close(struct stream_plan *plan)
{
    while (plan->texts != nullptr) {
        struct stream_texts *texts = plan->texts;

        plan->texts = texts->older;
        free(texts);
    }
    free(plan->nodes);
    free(plan->names);
    *plan = (struct stream_plan){ 0 };
}

const struct stream_name *stream_plan_name(const struct stream_plan *plan,
                                           size_t node,
                                           enum stream_side side)
{
    size_t first = plan->nodes[node].first_name;

    for (size_t i = first; i < first + plan->nodes[node].n_names; i++) {
        if (plan->names[i].text[side] != nullptr) {
            return &plan->names[i];
        }
    }
    return nullptr;
}

struct stream_path stream_plan_path(const struct stream_plan *plan,
                                    size_t node,
                                    enum stream_side side)
{
    const struct stream_name *name = stream_plan_name(plan, node, side);
    struct stream_path path = { "." };
    size_t size = 0; /* with the NUL */

    while (name != nullptr) {
        const char *text = name->text[side];
        size_t length = strlen(text);

        name = stream_plan_name(plan, name->parent[side], side);
        if (size + length + sizeof ".../" > sizeof path.text) {
            text = "...";
            length = strlen(text);
            name = nullptr;
        }
        memmove(path.text + length + 1, path.text, size);
        memcpy(path.text, text, length);
        path.text[length] = size > 0 ? '/' : '\0';
        size += length + 1;
    }
    return path;
}

/* ---------------------------------------------------------------- checking */

static const char *check_node(const struct stream_plan *plan, size_t index)
{
    const struct stream_node *node = &plan->nodes[index];
    uint32_t type = node->type;

    if (!S_ISREG(type) && !S_ISDIR(type) && !S_ISLNK(type) && !S_ISCHR(type) &&
        !S_ISBLK(type) && !S_ISFIFO(type) && !S_ISSOCK(type)) {
        return "a file has an unknown type";
    }
    if ((node->target != nullptr) != (node->is_new && S_ISLNK(type))) {
        return "the target of a symbolic link is missing or misplaced";
    }
    if (node->n_names > (S_ISDIR(type) ? 1 : 2 * LINKS_MAX)) {
        return "a file or directory has too many names";
    }
    if (node->is_new !=
            (stream_plan_name(plan, index, STREAM_BASE) == nullptr) ||
        (node->has_contents
             ? stream_plan_name(plan, index, STREAM_GOAL) == nullptr
             : node->is_new)) {
        return "a file lacks its name or its attributes";
    }
    return nullptr;
}

static const char *check_name(const struct stream_plan *plan,
                              const struct stream_name *name)
{
    const char *fault = "a name is empty";

    for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
        uint32_t parent = name->parent[side];
        ProtobufCBinaryData text;

        if (name->text[side] == nullptr) {
            continue;
        }
        text = wire_text(name->text[side]);
        if (validate_name(&text, nullptr) != 0) {
            return "a name is empty, '.' or '..', or contains a slash";
        }
        if (parent >= plan->n_nodes || !S_ISDIR(plan->nodes[parent].type) ||
            (parent != 0 && stream_plan_name(plan, parent, side) == nullptr)) {
            return "the parent of a name is not a directory of the tree";
        }
        fault = nullptr;
    }
    return fault;
}

static size_t parent_of(const struct stream_plan *plan,
                        size_t directory,
                        enum stream_side side)
{
    return plan->names[plan->nodes[directory].first_name].parent[side];
}

/* Walk up to a directory of known depth, then set the depths on the way. */
static bool set_depth(struct stream_plan *plan,
                      size_t directory,
                      enum stream_side side)
{
    size_t known = directory;
    unsigned depth = 0;

    while (known != 0 && plan->nodes[known].depth[side] == 0 &&
           ++depth <= STREAM_DEPTH_MAX) {
        known = parent_of(plan, known, side);
    }
    depth += plan->nodes[known].depth[side];
    if (depth > STREAM_DEPTH_MAX) {
        return false;
    }
    for (size_t i = directory; i != known; i = parent_of(plan, i, side)) {
        plan->nodes[i].depth[side] = (uint16_t)depth--;
    }
    return true;
}

const char *stream_plan_check(struct stream_plan *plan)
{
    const struct stream_node *root = plan->nodes;
    const char *fault = nullptr;

    if (plan->n_nodes == 0 || !S_ISDIR(root->type) || root->is_new ||
        !root->has_contents || root->n_names > 0 || root->target != nullptr) {
        return "the root is invalid";
    }
    if (plan->n_names > STREAM_NAMES_MAX) {
        return "it has too many names";
    }
    for (size_t i = 1; fault == nullptr && i < plan->n_nodes; i++) {
        fault = check_node(plan, i);
    }
    for (size_t i = 0; fault == nullptr && i < plan->n_names; i++) {
        fault = check_name(plan, &plan->names[i]);
    }
    for (size_t i = 1; fault == nullptr && i < plan->n_nodes; i++) {
        for (enum stream_side side = 0; side < STREAM_SIDES; side++) {
            if (S_ISDIR(plan->nodes[i].type) &&
                stream_plan_name(plan, i, side) != nullptr &&
                !set_depth(plan, i, side)) {
                fault = "directories form a cycle, or exceed the depth limit "
                        "of 4096";
            }
        }
    }
    return fault;
}
