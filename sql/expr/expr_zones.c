/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the zone of each local time, so that times of two zones are never combined. */
#include <strings.h>

#include "common/catalog/column_time.h"
#include "common/catalog/declared_type.h"
#include "sql/expr/expr_node.h"

bool expr_clocks_differ(const struct expr_env *env, const struct time_zone *table_zone)
{
    const int64_t now = (int64_t)(env->now_us / 1000000);

    return time_zone_offset(env->zone, now) != time_zone_offset(table_zone, now);
}

uint8_t expr_column_zones(const struct schema *schema, const struct schema_column *column)
{
    if (declared_type_is_timestamp(column))
        return EXPR_ZONE_REQUEST;
    return column_time_is_stamped(schema, column) ? EXPR_ZONE_TABLE : 0;
}

uint8_t expr_changed_column_zones(const struct schema *schema, const struct schema_column *column)
{
    const uint8_t zones = expr_column_zones(schema, column);

    return zones == 0 && column->type.kind == TYPE_DATETIME ? EXPR_ZONE_REQUEST : zones;
}

uint8_t expr_zones(const struct expr *e)
{
    int64_t utc;

    /* A time with an offset will be converted to the request's zone. */
    if (e != NULL && e->program->err == 0 && e->is_constant && e->family == CLASS_TEXT &&
        column_time_parse_instant(vector_bytes(e->column, 0), 0, &utc))
        return EXPR_ZONE_REQUEST;
    return e != NULL ? e->zones : 0;
}

static void check(struct expr_program *p, uint8_t zones)
{
    if (zones == EXPR_ZONES_MIXED)
        expr_fail(p, TG_UNSUPPORTED, "%s", EXPR_ZONES_MIXED_TEXT);
}

struct expr *expr_add_zones(struct expr *e, uint8_t zones)
{
    if (e != NULL) {
        e->zones |= zones;
        check(e->program, e->zones);
    }
    return e;
}

uint8_t expr_call_zones(struct expr_program *p, const struct expr_function *f, const char *name,
                        struct expr *const *args, uint32_t count)
{
    const bool is_unix_time = strcasecmp(name, "unix_timestamp") == 0;
    uint8_t zones = f->uses_time ? EXPR_ZONE_REQUEST : 0;

    if (p->err != 0 || strcasecmp(name, "convert_tz") == 0 || strncasecmp(name, "utc_", 4) == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        zones |= args[i]->zones;
    for (uint32_t i = 0; i < count && zones == EXPR_ZONE_TABLE; i++)
        zones |= expr_zones(args[i]);
    check(p, zones);
    return is_unix_time ? 0 : zones;
}
