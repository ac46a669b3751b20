#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/protocol/xml_reader.h"
#include "gateway/protocol/xml_writer.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct arena arena;

static void teardown(void)
{
    arena_close(&arena);
}

static const struct xml_node *parse(const char *text)
{
    return xml_parse(&arena, text, strlen(text), "R");
}

static const char *repeat(const char *text, size_t n)
{
    struct text all = { .arena = &arena };

    while (n-- > 0) {
        text_add(&all, text);
    }
    return text_get(&all);
}

static const struct xml_node *parse_content(const char *a, const char *b)
{
    return parse(arena_printf(&arena, "<R>%s%s</R>", a, b));
}

START_TEST(a_document_becomes_a_tree)
{
    const struct xml_node *root = parse(
        "<s:R xmlns:s='x'> <K> a&amp;<![CDATA[<]]>&#xe4;</K> <G xsi:type='T'/>"
        "<K/> </s:R>");

    ck_assert_ptr_nonnull(root);
    ck_assert_str_eq(root->text, "");
    ck_assert_str_eq(xml_child_text(root, "K"), " a&<\xc3\xa4");
    ck_assert_str_eq(xml_next(xml_child(root, "K"))->text, "");
    ck_assert_str_eq(xml_child(root, "G")->type, "T");
    ck_assert_uint_eq(xml_count(root, "K"), 2);
    ck_assert_ptr_null(xml_child_text(xml_child(root, "X"), "K"));
}
END_TEST

static const char *const bad_documents[] = {
    "",
    "<R>",
    "<Other/>",
    "<R/><R/>",
    "<R>&#0;</R>",
    "<R>\xff</R>",
    "<!DOCTYPE R><R/>",
    "<!DOCTYPE R [<!ENTITY e 'x'>]><R>&e;</R>",
};

START_TEST(bad_documents_are_refused)
{
    ck_assert_ptr_null(parse(bad_documents[_i]));
}
END_TEST

START_TEST(the_limits_are_exact)
{
    for (size_t excess = 0; excess < 2; excess++) {
        size_t depth = XML_DEPTH_MAX - 1 + excess;
        const char *flat = repeat("<a/>", XML_ELEMENTS_MAX - 1 + excess);
        const char *text =
            repeat("x", XML_SIZE_MAX - strlen("<R></R>") + excess);

        ck_assert_uint_eq(parse_content(repeat("<a>", depth),
                                        repeat("</a>", depth)) == nullptr,
                          excess);
        ck_assert_uint_eq(parse_content(flat, "") == nullptr, excess);
        ck_assert_uint_eq(parse_content(text, "") == nullptr, excess);
    }
}
END_TEST

START_TEST(values_are_escaped)
{
    struct xml_writer xml;

    xml_begin_plain(&xml, &arena, "R");
    xml_open(&xml, "A");
    xml_add(&xml, "K", "<&>\"\r\xc3\xa4\xff");
    xml_add(&xml, "Absent", nullptr);
    xml_add_number(&xml, "N", UINT64_MAX);
    xml_end(&xml);
    ck_assert_str_eq(text_get(&xml.text), XML_DECLARATION
                     "<R><A><K>&lt;&amp;&gt;&quot;&#xd;\xc3\xa4\xef\xbf\xbd</K>"
                     "<N>18446744073709551615</N></A></R>");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("xml");
    TCase *tcase = tcase_create("xml");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, a_document_becomes_a_tree);
    tcase_add_loop_test(tcase, bad_documents_are_refused, 0,
                        COUNT(bad_documents));
    tcase_add_test(tcase, the_limits_are_exact);
    tcase_add_test(tcase, values_are_escaped);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
