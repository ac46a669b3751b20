/* What the fuzz targets share: reproducible random numbers, mutations, and the
 * loop that runs rounds until the time is over.
 *
 * A target is called as `fuzz_x SEED SECONDS`. Each round has a seed of its
 * own, counted up from SEED; a failure, and a crash, too, prints that of its
 * round: pass it to repeat that round first. One thread.
 *
 * Inputs are made by the target, or lie in its folder of corpus/. Those are
 * replayed as they are before the first round, and every fourth round mutates
 * one of them. They are what the target does not make by itself, and bytes of
 * today that must stay readable. The names of those that are not sound end in
 * ".bad": that is the place for an input that has shown a defect.
 *
 * A target that is linked with libFuzzer (scripts/fuzz) takes the arguments of
 * libFuzzer instead: first a folder of inputs to extend, or inputs to repeat.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* No file of the corpus is larger, and no mutation of it. */
constexpr unsigned FUZZ_INPUT_SIZE_MAX = 64u << 10;

/* A file of the corpus, or a mutation of it. */
struct fuzz_input {
    const char *name; /* borrowed: of the file, without its folder */
    uint8_t *data;    /* borrowed; the memory ends where the bytes do */
    size_t size;      /* of `data` */
    char *text;       /* borrowed: a copy to change, up to the first NUL */
    bool is_sound;    /* it must be accepted */
};

/* Files of one kind, and what judges them, as a round would. */
struct fuzz_corpus {
    const char *pattern; /* glob(7) in corpus/; NULL ends a list */
    bool (*check)(const struct fuzz_input *input);
};

/* Run rounds for the time that the arguments give, at least one. A round that
 * answers false has failed. Returns the exit status for main(). */
int fuzz_main(int argc,
              char **argv,
              bool (*run_round)(void),
              const struct fuzz_corpus *corpora);

/* The next random number of the round; one below n > 0; true once in n. */
uint64_t fuzz_draw(void);
size_t fuzz_below(size_t n);
bool fuzz_one_in(size_t n);

/* A random byte or number, often one at which parsers stumble. */
uint8_t fuzz_byte(void);
uint64_t fuzz_number(void);

/* Make one change to the `size` bytes: change, flip, remove, insert, cut, or
 * put the tail first. Most changes fall into the first `head` bytes, where
 * headers lie; 0: they fall anywhere. Returns the new size, which grows by one
 * at most and never above `size_max`. */
size_t fuzz_mutate(uint8_t *data, size_t size, size_t size_max, size_t head);

/* The same for text: it stays free of NUL bytes, and one of the `n_words` words
 * may be inserted or take the place of what is there. `text` has room for
 * `text_size` bytes. */
void fuzz_mutate_text(char *text,
                      size_t text_size,
                      const char *const *words,
                      size_t n_words);

/* Say why the round fails: "failed: ..." to stderr. Answers false. */
bool fuzz_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
