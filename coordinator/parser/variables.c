/* SPDX-License-Identifier: Apache-2.0 */
/* The table of system variables, and the values that each accepts. */
#include "coordinator/parser/variables.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/expr/like.h"
#include "common/types/time_zone.h"
#include "coordinator/parser/ddl.h"

enum kind {
    FIXED,
    SWITCH,
    POSITIVE,
    ONE_OF,
    ONE_OF_OR_NULL,
    ANY_OF, /* a comma-separated list */
    ZONE
};

#define CHARSETS   "utf8mb4,utf8mb3,utf8"
#define COLLATIONS "utf8mb4_bin,utf8mb3_bin,utf8_bin"
#define ISOLATIONS "READ-COMMITTED,READ-UNCOMMITTED"
/* These always apply, or concern features that do not exist. */
#define SQL_MODES                                                                            \
    "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE," \
    "NO_ENGINE_SUBSTITUTION,NO_AUTO_CREATE_USER,IGNORE_SPACE"

_Static_assert(QUERY_TEXT_MAX == 1048576, "update max_allowed_packet");

/* Sorted by name. A session's variables start with these, in the same order. */
static const struct variable {
    const char *name;
    const char *initial;
    enum kind kind;
    const char *choices;
} variables[] = {
    {"auto_increment_increment", "1", FIXED, NULL},
    {"autocommit", "1", SWITCH, NULL},
    {"character_set_client", "utf8mb4", ONE_OF, CHARSETS},
    {"character_set_connection", "utf8mb4", ONE_OF, CHARSETS},
    {"character_set_database", "utf8mb4", FIXED, NULL},
    {"character_set_results", "utf8mb4", ONE_OF_OR_NULL, CHARSETS},
    {"character_set_server", "utf8mb4", FIXED, NULL},
    {"collation_connection", "utf8mb4_bin", ONE_OF, COLLATIONS},
    {"collation_database", "utf8mb4_bin", FIXED, NULL},
    {"collation_server", "utf8mb4_bin", FIXED, NULL},
    {"foreign_key_checks", "1", SWITCH, NULL}, /* there are no foreign keys */
    {"init_connect", "", FIXED, NULL},
    {"interactive_timeout", "28800", POSITIVE, NULL}, /* as in MySQL, unused after login */
    {"license", "Apache License, Version 2.0", FIXED, NULL},
    {"lower_case_table_names", "0", FIXED, NULL},
    {"max_allowed_packet", "1048576", FIXED, NULL},
    {"net_buffer_length", "16384", FIXED, NULL},
    {"net_read_timeout", "60", POSITIVE, NULL},
    {"net_write_timeout", "60", POSITIVE, NULL},
    {"performance_schema", "0", FIXED, NULL},
    {"query_cache_size", "0", FIXED, NULL},
    {"query_cache_type", "OFF", FIXED, NULL},
    {"sql_auto_is_null", "0", FIXED, NULL},
    {"sql_mode", "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES", ANY_OF, SQL_MODES},
    {"sql_safe_updates", "0", FIXED, NULL},
    {"sql_select_limit", "18446744073709551615", POSITIVE, NULL},
    {"system_time_zone", TIME_ZONE_INITIAL, FIXED, NULL},
    {"time_zone", "SYSTEM", ZONE, NULL}, /* shown as the cluster's zone */
    {"transaction_isolation", "READ-COMMITTED", ONE_OF, ISOLATIONS},
    {"transaction_read_only", "0", SWITCH, NULL},
    {"tx_isolation", "READ-COMMITTED", ONE_OF, ISOLATIONS},
    {"tx_read_only", "0", SWITCH, NULL},
    {"version", VARIABLES_MYSQL_VERSION, FIXED, NULL},
    {"version_comment", "Tidegate " TIDEGATE_VERSION, FIXED, NULL},
    {"wait_timeout", "28800", POSITIVE, NULL},
};
enum { VARIABLE_COUNT = sizeof variables / sizeof variables[0], FUNCTION_COUNT = 5 };

static const char *const synonyms[][2] = {{"transaction_isolation", "tx_isolation"},
                                          {"transaction_read_only", "tx_read_only"}};

static const struct variable *find(const char *name)
{
    for (size_t i = 0; i < VARIABLE_COUNT; i++)
        if (strcasecmp(variables[i].name, name) == 0)
            return &variables[i];
    return NULL;
}

static size_t index_of(const char *name)
{
    const struct variable *variable = find(name);

    TG_CHECK(variable != NULL);
    return (size_t)(variable - variables);
}

static bool is_number(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

static void store(struct sql_variable *variable, const char *value)
{
    free(variable->value);
    variable->value = value != NULL ? tg_must_strdup(value) : NULL;
    variable->is_number = value != NULL && is_number(value);
}

static void allocate(struct sql_session *session)
{
    session->variable_count = 0;
    session->variables =
        tg_must_calloc(VARIABLE_COUNT + FUNCTION_COUNT, sizeof *session->variables);
}

static void append(struct sql_session *session, const char *name, const char *value)
{
    TG_CHECK(session->variable_count < VARIABLE_COUNT + FUNCTION_COUNT);
    struct sql_variable *variable = &session->variables[session->variable_count++];

    snprintf(variable->name, sizeof variable->name, "%s", name);
    store(variable, value);
}

void variables_init(struct sql_session *session, uint32_t connection_id)
{
    char text[NAME_BYTES + sizeof "@%"];

    session->time_zone[0] = '\0';
    session->select_limit = 0;
    allocate(session);
    for (size_t i = 0; i < VARIABLE_COUNT; i++)
        append(session, variables[i].name, variables[i].initial);
    append(session, "global.time_zone", NULL);
    append(session, "version()", VARIABLES_MYSQL_VERSION);
    snprintf(text, sizeof text, "%s@%%", session->user);
    append(session, "user()", text);
    append(session, "current_user()", text);
    snprintf(text, sizeof text, "%u", connection_id);
    append(session, "connection_id()", text);
    variables_set_cluster_zone(session, TIME_ZONE_INITIAL);
}

void variables_set_cluster_zone(struct sql_session *session, const char *zone)
{
    const char *shown = zone[0] != '\0' ? zone : TIME_ZONE_LEGACY;

    snprintf(session->cluster_zone, sizeof session->cluster_zone, "%s", zone);
    store(&session->variables[VARIABLE_COUNT], shown); /* global.time_zone */
    store(&session->variables[index_of("system_time_zone")], shown);
    store(&session->variables[index_of("time_zone")],
          session->time_zone[0] != '\0' ? session->time_zone : shown);
}

void variables_copy(const struct sql_session *from, struct sql_session *to)
{
    *to = *from;
    allocate(to);
    for (uint32_t i = 0; i < from->variable_count; i++)
        append(to, from->variables[i].name, from->variables[i].value);
}

void variables_close(struct sql_session *session)
{
    for (uint32_t i = 0; i < session->variable_count; i++)
        free(session->variables[i].value);
    free(session->variables);
    session->variables = NULL;
    session->variable_count = 0;
}

const char *variables_default(const char *name)
{
    const struct variable *variable = find(name);

    return variable != NULL ? variable->initial : NULL;
}

uint64_t variables_number(const struct sql_session *session, const char *name)
{
    return strtoull(session->variables[index_of(name)].value, NULL, 10);
}

void variables_show(const struct sql_session *session, const char *pattern, struct result *out)
{
    static const struct result_column columns[] = {{"Variable_name", RESULT_TEXT},
                                                   {"Value", RESULT_TEXT}};

    result_begin(out, RESULT_COLUMNS(columns));
    for (uint32_t i = 0; i < VARIABLE_COUNT; i++) {
        const char *value = session->variables[i].value;

        if (!like_matches(pattern, variables[i].name, true))
            continue;
        if (value != NULL && variables[i].kind == SWITCH)
            value = value[0] == '1' ? "ON" : "OFF";
        result_text(out, session->variables[i].name);
        result_text(out, value != NULL ? value : "");
    }
}

void variables_show_warnings(struct slice messages, struct result *out)
{
    static const struct result_column columns[] = {
        {"Level", RESULT_TEXT}, {"Code", RESULT_NUMBER}, {"Message", RESULT_TEXT}};
    const char *text = (const char *)messages.data;

    result_begin(out, RESULT_COLUMNS(columns));
    for (size_t at = 0; at < messages.len; at += strlen(text + at) + 1) {
        result_text(out, "Warning");
        result_uint(out, 1105); /* ER_UNKNOWN_ERROR */
        result_text(out, text + at);
    }
}

/* ---- SET ---- */

static bool list_contains(const char *list, const char *item, size_t len)
{
    while (*list != '\0') {
        size_t n = strcspn(list, ",");

        if (n == len && strncasecmp(list, item, len) == 0)
            return true;
        list += n + (list[n] == ',');
    }
    return false;
}

static bool is_subset(const char *items, const char *list)
{
    while (*items != '\0') {
        size_t n = strcspn(items, ",");

        if (n > 0 && !list_contains(list, items, n))
            return false;
        items += n + (items[n] == ',');
    }
    return true;
}

static bool is_zone(const char *name)
{
    struct time_zone zone;

    if (strlen(name) >= NAME_BYTES || time_zone_open(name, &zone) != 0)
        return false;
    time_zone_close(&zone);
    return true;
}

/* Returns the text to store, or NULL if the value is refused. */
static const char *normalize(const struct variable *variable, const char *value)
{
    size_t len = strlen(value);

    switch (variable->kind) {
    case FIXED:
        return strcasecmp(value, variable->initial) == 0 ? variable->initial : NULL;
    case SWITCH:
        if (list_contains("1,ON,TRUE", value, len))
            return "1";
        return list_contains("0,OFF,FALSE", value, len) ? "0" : NULL;
    case POSITIVE:
        errno = 0;
        return is_number(value) && strtoull(value, NULL, 10) > 0 && errno == 0 ? value : NULL;
    case ANY_OF:
        return is_subset(value, variable->choices) ? value : NULL;
    case ZONE:
        if (strcasecmp(value, "SYSTEM") == 0)
            return variable->initial;
        return is_zone(value) ? value : NULL;
    default:
        return list_contains(variable->choices, value, len) ? value : NULL;
    }
}

int variables_set(struct sql_session *session, const char *name, const char *value,
                  struct tg_errmsg *msg)
{
    static const char *const hints[] = {[FIXED] = "it is read-only",
                                        [SWITCH] = "use ON or OFF",
                                        [POSITIVE] = "use a positive integer",
                                        [ONE_OF] = "use one of ",
                                        [ONE_OF_OR_NULL] = "use NULL or one of ",
                                        [ANY_OF] = "use any of ",
                                        [ZONE] = "use a zone such as '+02:00' or 'Europe/Berlin'"};
    size_t index = index_of(name);
    const struct variable *variable = &variables[index];
    const char *text =
        value != NULL && strlen(value) < SQL_VARIABLE_BYTES_MAX ? normalize(variable, value) : NULL;

    if (text == NULL && (value != NULL || variable->kind != ONE_OF_OR_NULL))
        return tg_fail(msg, TG_INVALID, "Variable '%s' can't be set to the value of '%.200s'; %s%s",
                       variable->name, value != NULL ? value : "NULL", hints[variable->kind],
                       variable->choices != NULL ? variable->choices : "");
    store(&session->variables[index], text);
    for (size_t i = 0; i < sizeof synonyms / sizeof synonyms[0]; i++)
        for (size_t side = 0; side < 2; side++)
            if (strcmp(variable->name, synonyms[i][side]) == 0)
                store(&session->variables[index_of(synonyms[i][1 - side])], text);

    uint64_t limit = variables_number(session, "sql_select_limit");
    session->select_limit = limit == UINT64_MAX ? 0 : limit;
    if (variable->kind == ZONE)
        snprintf(session->time_zone, sizeof session->time_zone, "%s",
                 text != NULL && text != variable->initial ? text : "");
    return 0;
}
