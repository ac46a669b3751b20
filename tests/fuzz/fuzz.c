#include "tests/fuzz/fuzz.h"

#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/clock.h"

#define SAMPLES_MAX  64u
#define CORPUS_EVERY 4u /* rounds */

/* A file of the corpus. */
struct sample {
    const struct fuzz_corpus *corpus; /* borrowed */
    char name[64];                    /* without its folder */
    uint8_t data[FUZZ_INPUT_SIZE_MAX];
    size_t size; /* of `data` */
};

static struct sample samples[SAMPLES_MAX];
static size_t n_samples;
static const struct sample *round_sample; /* borrowed; NULL: none is tried */
static uint64_t round_seed;
static uint64_t state;

/* What is left of the input with which libFuzzer steers a round. */
static const uint8_t *steering; /* borrowed */
static size_t steering_size;

/* ----------------------------------------------------------------- numbers */

/* splitmix64. A byte of `steering` changes one number, and no later one. */
uint64_t fuzz_draw(void)
{
    uint64_t z = (state += 0x9e3779b97f4a7c15);

    if (steering_size > 0) {
        steering_size--;
        z += *steering++;
    }
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
}

size_t fuzz_below(size_t n)
{
    return (size_t)(fuzz_draw() % n);
}

bool fuzz_one_in(size_t n)
{
    return fuzz_below(n) == 0;
}

uint8_t fuzz_byte(void)
{
    static const uint8_t bytes[] = { 0x00, 0x01, 0x7a, 0x7f, 0x80, 0xff,
                                     0x12, 0x22, 0x0a, 0xfa, 0x78, 0x7d };

    return fuzz_one_in(2) ? bytes[fuzz_below(sizeof bytes)]
                          : (uint8_t)fuzz_draw();
}

/* Powers of two and their neighbours, more often small than large. */
uint64_t fuzz_number(void)
{
    uint64_t power = (uint64_t)1 << fuzz_below(64);

    switch (fuzz_below(8)) {
    case 0:
        return fuzz_draw();
    case 1:
        return fuzz_draw() >> fuzz_below(64);
    case 2:
        return UINT64_MAX - fuzz_below(3);
    case 3:
        return power - 1;
    case 4:
        return power;
    case 5:
        return power + 1;
    default:
        return fuzz_below(20);
    }
}

/* --------------------------------------------------------------- mutations */

/* Bytes at..size - 1 come first. */
static void rotate(uint8_t *data, size_t size, size_t at)
{
    uint8_t *head = malloc(at + 1);

    if (head == NULL) {
        abort();
    }
    memcpy(head, data, at);
    memmove(data, data + at, size - at);
    memcpy(data + size - at, head, at);
    free(head);
}

static size_t insert(uint8_t *data, size_t size, size_t size_max, size_t at)
{
    if (size == size_max) {
        return size;
    }
    memmove(data + at + 1, data + at, size - at);
    data[at] = fuzz_byte();
    return size + 1;
}

size_t fuzz_mutate(uint8_t *data, size_t size, size_t size_max, size_t head)
{
    bool is_anywhere = head == 0 || head > size || fuzz_one_in(4);
    size_t at = size > 0 ? fuzz_below(is_anywhere ? size : head) : 0;
    size_t n;

    if (size == 0) {
        return insert(data, size, size_max, 0);
    }
    switch (fuzz_below(6)) {
    case 0:
        data[at] = fuzz_byte();
        return size;
    case 1:
        data[at] ^= (uint8_t)(1u << fuzz_below(8));
        return size;
    case 2: /* remove up to 9 bytes */
        n = 1 + fuzz_below(size - at < 9 ? size - at : 9);
        memmove(data + at, data + at + n, size - at - n);
        return size - n;
    case 3:
        return insert(data, size, size_max, at);
    case 4: /* cut */
        return at;
    default: /* of messages this makes other field orders */
        rotate(data, size, fuzz_below(size));
        return size;
    }
}

/* Put a word into the text, over `n_over` of its bytes. */
static void put_word(char *text, size_t text_size, const char *word)
{
    size_t size = strlen(text);
    size_t length = strlen(word);
    size_t at = fuzz_below(size + 1);
    size_t n_over = fuzz_one_in(2) ? fuzz_below(size - at + 1) : 0;

    if (n_over > length + 2) {
        n_over = length;
    }
    if (size - n_over + length >= text_size) {
        return;
    }
    memmove(text + at + length, text + at + n_over, size - at - n_over + 1);
    memcpy(text + at, word, length);
}

void fuzz_mutate_text(char *text,
                      size_t text_size,
                      const char *const *words,
                      size_t n_words)
{
    size_t size;

    if (n_words > 0 && fuzz_one_in(2)) {
        put_word(text, text_size, words[fuzz_below(n_words)]);
        return;
    }
    size = fuzz_mutate((uint8_t *)text, strlen(text), text_size - 1, 0);
    text[size] = '\0';
    for (size_t i = 0; i < size; i++) {
        if (text[i] == '\0') {
            text[i] = '0';
        }
    }
}

/* ------------------------------------------------------------------ corpus */

static bool load_sample(const struct fuzz_corpus *corpus, const char *path)
{
    struct sample *sample = &samples[n_samples];
    FILE *file = n_samples < SAMPLES_MAX ? fopen(path, "re") : NULL;
    bool is_whole;

    if (file == NULL) {
        return fuzz_fail("%s: not readable, or one too many", path);
    }
    n_samples++;
    sample->corpus = corpus;
    (void)snprintf(sample->name, sizeof sample->name, "%s", basename(path));
    sample->size = fread(sample->data, 1, sizeof sample->data, file);
    is_whole = feof(file) != 0;
    (void)fclose(file);
    return is_whole || fuzz_fail("%s: too large", path);
}

static bool load_corpus(const struct fuzz_corpus *corpus)
{
    glob_t found = { 0 };
    char pattern[sizeof FUZZ_CORPUS + 64];
    bool is_ok;

    (void)snprintf(pattern, sizeof pattern, "%s/%s", FUZZ_CORPUS,
                   corpus->pattern);
    is_ok = glob(pattern, 0, NULL, &found) == 0 || fuzz_fail("no %s", pattern);
    for (size_t i = 0; is_ok && i < found.gl_pathc; i++) {
        is_ok = load_sample(corpus, found.gl_pathv[i]);
    }
    globfree(&found);
    return is_ok;
}

/* Check `data` in place of the sample's own bytes. */
static bool try_bytes(const struct sample *sample,
                      const uint8_t *data,
                      size_t size,
                      bool is_sound)
{
    const struct fuzz_input input = {
        .name = sample->name,
        .data = malloc(size > 0 ? size : 1),
        .size = size,
        .text = strndup((const char *)data, size),
        .is_sound = is_sound,
    };
    bool is_ok;

    if (input.data == NULL || input.text == NULL) {
        abort();
    }
    round_sample = sample;
    memcpy(input.data, data, size);
    is_ok = sample->corpus->check(&input);
    free(input.data);
    free(input.text);
    return is_ok;
}

static bool try_sample(const struct sample *sample, size_t n_mutations)
{
    static uint8_t data[FUZZ_INPUT_SIZE_MAX];
    size_t size = sample->size;

    memcpy(data, sample->data, size);
    for (size_t i = 0; i < n_mutations; i++) {
        size = fuzz_mutate(data, size, sizeof data, 0);
    }
    return try_bytes(sample, data, size,
                     n_mutations == 0 && strstr(sample->name, ".bad") == NULL);
}

static bool replay(const struct fuzz_corpus *corpora)
{
    bool is_ok = true;

    for (; is_ok && corpora->pattern != NULL; corpora++) {
        is_ok = load_corpus(corpora);
    }
    for (size_t i = 0; is_ok && i < n_samples; i++) {
        is_ok = try_sample(&samples[i], 0);
    }
    return is_ok;
}

/* --------------------------------------------------------------- libFuzzer */

/* NULL unless the target is linked with libFuzzer. */
int run_libfuzzer(int *argc,
                  char ***argv,
                  int (*run)(const uint8_t *data,
                             size_t size)) __asm__("LLVMFuzzerRunDriver")
    __attribute__((weak));

static bool (*guided_round)(void);

/* If the first byte is the index of a sample, the others replace that sample.
 * Otherwise they steer a round, which also gets past checksums and signatures.
 */
static int run_input(const uint8_t *data, size_t size)
{
    bool is_round;

    if (size == 0 || size - 1 > FUZZ_INPUT_SIZE_MAX) {
        return 0;
    }
    is_round = data[0] >= n_samples;
    state = (uint64_t)data[0] << CHAR_BIT;
    steering = data + 1;
    steering_size = is_round ? size - 1 : 0;
    if (is_round ? !guided_round()
                 : !try_bytes(&samples[data[0]], data + 1, size - 1, false)) {
        abort();
    }
    return 0;
}

static bool write_input(const char *dir,
                        uint8_t first,
                        const uint8_t *data,
                        size_t size)
{
    char path[PATH_MAX];
    FILE *file;
    bool is_ok;

    (void)snprintf(path, sizeof path, "%s/seed-%u", dir, first);
    file = fopen(path, "we");
    if (file == NULL) {
        return fuzz_fail("cannot create %s", path);
    }
    is_ok = fputc(first, file) != EOF && fwrite(data, 1, size, file) == size;
    return (fclose(file) == 0 && is_ok) || fuzz_fail("cannot write %s", path);
}

/* Give libFuzzer one round and all samples to start from. */
static bool write_inputs(const char *dir)
{
    static const uint8_t zeros[256];
    bool is_ok = write_input(dir, UINT8_MAX, zeros, sizeof zeros);

    for (size_t i = 0; is_ok && i < n_samples; i++) {
        is_ok = write_input(dir, (uint8_t)i, samples[i].data, samples[i].size);
    }
    return is_ok;
}

static int run_guided(int argc, char **argv, bool (*run_round)(void))
{
    struct stat first;

    if (argc > 1 && stat(argv[1], &first) == 0 && S_ISDIR(first.st_mode) &&
        !write_inputs(argv[1])) {
        return EXIT_FAILURE;
    }
    guided_round = run_round;
    return run_libfuzzer(&argc, &argv, run_input);
}

/* ------------------------------------------------------------------ rounds */

bool fuzz_fail(const char *format, ...)
{
    va_list args;

    (void)fputs("failed: ", stderr);
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fputc('\n', stderr);
    return false;
}

static void print_seed(void)
{
    (void)fprintf(stderr, "failed: seed %" PRIu64 "\n", round_seed);
    if (round_sample != NULL) {
        (void)fprintf(stderr, "failed: file %s\n", round_sample->name);
    }
}

/* Not safe in a signal handler, but the process is lost anyway, and without the
 * seed so is the case. */
static void on_crash(int signal_number)
{
    print_seed();
    (void)signal(signal_number, SIG_DFL);
    (void)raise(signal_number);
}

static bool run_seed(uint64_t seed, bool (*run_round)(void))
{
    const struct sample *sample;

    round_sample = NULL;
    round_seed = seed;
    state = seed;
    if (seed % CORPUS_EVERY != 0) {
        return run_round();
    }
    sample = &samples[fuzz_below(n_samples)];
    return try_sample(sample, 1 + fuzz_below(3));
}

int fuzz_main(int argc,
              char **argv,
              bool (*run_round)(void),
              const struct fuzz_corpus *corpora)
{
    static const int crashes[] = { SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL };
    uint64_t seed = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    int64_t seconds = argc > 2 ? strtoll(argv[2], NULL, 10) : 2;
    int64_t end = clock_mono_ms() + seconds * 1000;
    uint64_t n_rounds = 0;
    bool is_ok;

    if (run_libfuzzer != NULL) {
        return replay(corpora) ? run_guided(argc, argv, run_round)
                               : EXIT_FAILURE;
    }
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++) {
        (void)signal(crashes[i], on_crash);
    }
    is_ok = replay(corpora);
    while (is_ok && (n_rounds == 0 || clock_mono_ms() < end)) {
        is_ok = run_seed(seed + n_rounds++, run_round);
    }
    if (!is_ok) {
        print_seed();
        return EXIT_FAILURE;
    }
    printf("%zu files, %" PRIu64 " rounds\n", n_samples, n_rounds);
    return EXIT_SUCCESS;
}
