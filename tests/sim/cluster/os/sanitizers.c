/* The first report of a sanitizer fails the run, like any other check. The
 * sanitizers find these functions by name, and other builds never call them.
 *
 * AddressSanitizer prints its full report on standard error. */
#include <stddef.h>

#include "tests/sim/cluster/run/report.h"

const char *address_options(void) __asm__("__asan_default_options");
void on_address_error(void) __asm__("__asan_on_error");
void on_undefined(void) __asm__("__ubsan_on_report");

/* The sanitizers' libraries define these, but have no header for the last. */
__attribute__((weak)) void set_address_callback(void (*callback)(
    const char *report)) __asm__("__asan_set_error_report_callback");
__attribute__((weak)) const char *address_error_kind(void) __asm__(
    "__asan_get_report_description");
__attribute__((weak)) void get_undefined(
    const char **ret_kind,
    const char **ret_message,
    const char **ret_file,
    unsigned *ret_line,
    unsigned *ret_column,
    char **ret_address) __asm__("__ubsan_get_current_report_data");

/* The memory of an ended process is not freed, and each copy of the image
 * defines the same variables. The detection of uses after a return would map
 * several megabytes for each thread, and never free those of a killed one. */
const char *address_options(void)
{
    return "detect_leaks=0:detect_odr_violation=0:"
           "detect_stack_use_after_return=0";
}

static void on_address_report(const char *)
{
    report_stack();
    sim_fail("address sanitizer", "%s", address_error_kind());
}

/* This runs before the report is printed, and the callback after it. */
void on_address_error(void)
{
    set_address_callback(on_address_report);
}

void on_undefined(void)
{
    const char *kind;
    const char *message;
    const char *file;
    unsigned line;
    unsigned column;
    char *address;

    get_undefined(&kind, &message, &file, &line, &column, &address);
    report_stack();
    sim_fail("undefined behaviour", "%s:%u: %s", file, line, message);
}
