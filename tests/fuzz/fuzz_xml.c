/* Mutated documents against the XML reader and writer: `fuzz_xml SEED SECONDS`.
 *
 * A tree that the reader returns must be within the limits, and the text of
 * each element must survive being written and read again. */
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "gateway/protocol/xml_reader.h"
#include "gateway/protocol/xml_writer.h"

static const char *const words[] = {
    "<a>",
    "</a>",
    "<a/>",
    "<a><a><a><a><a><a><a><a>",
    "</a></a></a></a></a></a></a></a>",
    "<s:a xsi:type='t'/>",
    "&amp;",
    "&#13;",
    "&#x10ffff;",
    "&e;",
    "<![CDATA[<]]>",
    "<!-- -->",
    "<!DOCTYPE Delete [<!ENTITY e 'x'>]>",
    "\xc3\xa4",
    "\"",
};

static bool survives_writing(struct arena *arena, const char *text)
{
    const struct xml_node *copy;
    struct xml_writer xml;

    xml_begin(&xml, arena, "Copy");
    xml_add_text(&xml, text);
    xml_end(&xml);
    copy = xml_parse(arena, xml.text.data, xml.text.size, "Copy");
    return copy != nullptr && strcmp(copy->text, text) == 0;
}

static bool check_tree(struct arena *arena,
                       const struct xml_node *node,
                       unsigned depth)
{
    for (; node != nullptr; node = node->next) {
        if (depth > XML_DEPTH_MAX) {
            return fuzz_fail("the tree is too deep");
        }
        if (!survives_writing(arena, node->text)) {
            return fuzz_fail("'%s' is changed by writing it", node->text);
        }
        if (!check_tree(arena, node->children, depth + 1)) {
            return false;
        }
    }
    return true;
}

static bool check(const void *data, size_t size, bool is_sound)
{
    struct arena arena = { 0 };
    const struct xml_node *root = xml_parse(&arena, data, size, "Delete");
    bool is_ok = root != nullptr ? check_tree(&arena, root, 1)
                                 : !is_sound || fuzz_fail("sound, but refused");

    arena_close(&arena);
    return is_ok;
}

static bool run_round(void)
{
    char text[1024] = "<Delete><Object><Key>some/key</Key></Object> </Delete>";
    size_t n_mutations = fuzz_below(4);

    for (size_t i = 0; i < n_mutations; i++) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof *words);
    }
    return check(text, strlen(text), n_mutations == 0);
}

static bool replay(const struct fuzz_input *input)
{
    return check(input->data, input->size, input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "xml/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
