/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the pattern once, keeping the set of key offsets at which the part read so far can end. */
#include "common/source/glob.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS "0123456789"

enum { DEPTH_MAX = 8, DIGITS_MAX = 18 };

struct offsets {
    bool has[OBJECT_KEY_BYTES_MAX + 1];
};

struct match {
    const char *at; /* in the pattern */
    const char *key;
    size_t len;
    struct offsets hidden; /* where a hidden name starts */
    bool invalid;
};

static void match_star(struct match *m, const struct offsets *in, struct offsets *out)
{
    const size_t stars = strspn(m->at, "*");
    const bool directories = stars > 1 && m->at[stars] == '/'; /* of which there may be none */
    bool open = false;

    m->at += stars + directories;
    for (size_t i = 0; i <= m->len; i++) {
        out->has[i] = in->has[i] ||
                      (open && (directories ? m->key[i - 1] == '/' : (m->key[i] & 0xC0) != 0x80));
        out->has[i] &= directories || !m->hidden.has[i]; /* or *.* would match .crc */
        open = (open || in->has[i]) && (stars > 1 || m->key[i] != '/') && !m->hidden.has[i];
    }
}

/* Matches one UTF-8 character. A class lists only ASCII characters. */
static void match_class(struct match *m, const struct offsets *in, struct offsets *out)
{
    bool listed[UINT8_MAX + 1] = {false}, negated = true;

    if (*m->at == '[') {
        negated = m->at[1] == '!' || m->at[1] == '^';
        m->at += 1 + negated;
        do {
            const uint8_t first = (uint8_t)*m->at;

            if (first != 0 && m->at[1] == '-' && m->at[2] != ']')
                m->at += 2;
            const uint8_t last = (uint8_t)*m->at;
            if (last == 0 || last < first || last >= 0x80) {
                m->invalid = true;
                return;
            }
            memset(listed + first, true, (size_t)(last - first) + 1);
        } while (*++m->at != ']');
    }
    m->at++;
    for (size_t i = 0, end; i < m->len; i = end) {
        for (end = i + 1; (m->key[end] & 0xC0) == 0x80;)
            end++;
        out->has[end] = in->has[i] && m->key[i] != '/' && !m->hidden.has[i] &&
                        listed[(uint8_t)m->key[i]] != negated;
    }
}

/* Returns false unless LOW..HIGH follows. Numbers are padded to the width of LOW. */
static bool match_range(struct match *m, const struct offsets *in, struct offsets *out)
{
    const size_t width = strspn(m->at, DIGITS);

    if (width == 0 || strncmp(m->at + width, "..", 2) != 0)
        return false;
    const char *second = m->at + width + 2;
    const size_t digits = strspn(second, DIGITS);
    const uint64_t low = strtoull(m->at, NULL, 10), high = strtoull(second, NULL, 10);

    m->at = second + digits;
    m->invalid |= digits == 0 || digits > DIGITS_MAX || width > DIGITS_MAX || low > high;
    for (size_t i = 0; i < m->len; i++) {
        uint64_t value = 0;

        for (size_t n = 1;
             in->has[i] && n <= DIGITS_MAX && m->key[i + n - 1] >= '0' && m->key[i + n - 1] <= '9';
             n++) {
            value = value * 10 + (uint64_t)(m->key[i + n - 1] - '0');
            out->has[i + n] |=
                value >= low && value <= high && (n == width || (n > width && m->key[i] != '0'));
        }
    }
    return true;
}

static void match_byte(struct match *m, const struct offsets *in, struct offsets *out)
{
    if (*m->at == '\\' && m->at[1] != '\0')
        m->at++;
    for (size_t i = 0; i < m->len; i++)
        out->has[i + 1] = in->has[i] && m->key[i] == *m->at;
    m->at++;
}

/* Adds to *out. Within braces, stops at the end of an alternative. */
static void match_sequence(struct match *m, int depth, const struct offsets *in,
                           struct offsets *out)
{
    struct offsets now = *in;

    m->invalid |= depth > DEPTH_MAX;
    while (!m->invalid && *m->at != '\0' && (depth == 0 || strchr(",}", *m->at) == NULL)) {
        struct offsets next = {{false}};

        if (*m->at == '*') {
            match_star(m, &now, &next);
        } else if (*m->at == '?' || *m->at == '[') {
            match_class(m, &now, &next);
        } else if (*m->at == '{') {
            do {
                m->at++;
                if (!match_range(m, &now, &next))
                    match_sequence(m, depth + 1, &now, &next);
            } while (*m->at == ',');
            m->invalid |= *m->at != '}';
            m->at += !m->invalid;
        } else {
            match_byte(m, &now, &next);
        }
        now = next;
    }
    for (size_t i = 0; i <= m->len; i++)
        out->has[i] |= now.has[i];
}

static bool run(struct match *m)
{
    struct offsets ends = {{false}};

    match_sequence(m, 0, &(struct offsets){{true}}, &ends);
    return !m->invalid && ends.has[m->len];
}

bool glob_is_valid(const char *pattern)
{
    struct match m = {.at = pattern, .key = ""};

    run(&m);
    return !m.invalid;
}

size_t glob_prefix(const char *pattern)
{
    return strcspn(pattern, "*?[{\\");
}

bool glob_matches(const char *pattern, const char *key)
{
    struct match m = {.at = pattern, .key = key, .len = strlen(key)};

    if (m.len > OBJECT_KEY_BYTES_MAX)
        return false;
    for (size_t i = 0; i < m.len; i += strcspn(key + i, "/") + 1)
        m.hidden.has[i] =
            key[i] == '.' || (key[i] == '_' && key[i + strcspn(key + i, "/=")] != '=');
    return run(&m);
}
