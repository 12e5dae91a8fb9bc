package catalog

// This file has the functions that tell about the session and the catalog's objects.

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

func constant(parameters string, result kind, v any) *function {
	return define(parameters, result, func(*run, arguments) any { return v })
}

func catalogFunctions() map[string]*function {
	resolver := func(k kind) *function {
		return define("text", k, func(r *run, a arguments) any { return r.resolve(a.text(0), k) })
	}
	quoter := func(parameter string, quote func(string) string) *function {
		return define(parameter, "text", func(_ *run, a arguments) any { return quote(a.text(0)) })
	}
	database := constant("", "name", syntax.Database)
	return map[string]*function{
		"current_database": database, "current_catalog": database,
		"version":                define("", "text", version),
		"current_schema":         define("", "name", currentSchema),
		"current_schemas":        define("bool", "_name", currentSchemas),
		"current_setting":        define("text bool?", "text", currentSetting),
		"set_config":             {parameters: "text text bool", result: "text", call: setConfig, takesNull: true, hasEffect: true},
		"pg_backend_pid":         define("", "int4", processID),
		"pg_client_encoding":     define("", "name", func(r *run, _ arguments) any { return r.setting("client_encoding") }),
		"getdatabaseencoding":    constant("", "name", "UTF8"),
		"pg_encoding_to_char":    define("int4", "name", encodingName),
		"pg_is_in_recovery":      constant("", "bool", false),
		"pg_advisory_unlock_all": constant("", "void", ""), // no session can take such a lock
		"pg_tablespace_location": constant("oid", "text", ""),
		"pg_my_temp_schema":      constant("", "oid", 0),

		"quote_ident": quoter("text", quoteIdentifier), "quote_literal": quoter("any", quoteLiteral),
		"parse_ident": define("text", "_text", parseIdent),
		"to_regclass": resolver("regclass"), "to_regtype": resolver("regtype"),
		"to_regnamespace": resolver("regnamespace"), "to_regrole": resolver("regrole"),
		"format_type":     define("oid int4", "text", formatTypeOf).withNull(),
		"pg_get_userbyid": define("oid", "name", userByOID),

		"pg_table_is_visible":     define("oid", "bool", tableIsVisible),
		"pg_type_is_visible":      constant("oid", "bool", true),
		"pg_collation_is_visible": constant("oid", "bool", true),
		"pg_is_other_temp_schema": constant("oid", "bool", false),

		// There are no comments, defaults, keys, indexes, partitions or sequences.
		"obj_description":            constant("oid name?", "text", nil),
		"shobj_description":          constant("oid name", "text", nil),
		"col_description":            constant("oid int4", "text", nil),
		"pg_get_expr":                constant("pg_node_tree oid bool?", "text", nil),
		"pg_get_constraintdef":       constant("oid bool?", "text", nil),
		"pg_get_indexdef":            constant("oid int4? bool?", "text", nil),
		"pg_get_partkeydef":          constant("oid", "text", nil),
		"pg_get_serial_sequence":     constant("text text", "text", nil),
		"pg_relation_is_publishable": constant("regclass", "bool", false),
		// A topic has no view's text here, and its size is unknown.
		"pg_get_viewdef":         constant("any any?", "text", nil),
		"pg_table_size":          constant("regclass", "int8", nil),
		"pg_relation_size":       constant("regclass text?", "int8", nil),
		"pg_total_relation_size": constant("regclass", "int8", nil),
		"pg_indexes_size":        constant("regclass", "int8", nil),
		"pg_database_size":       constant("any", "int8", nil),
		"pg_size_pretty":         define("int8", "text", prettySize),

		"has_table_privilege":      define("any any any?", "bool", hasPrivilege),
		"has_any_column_privilege": define("any any any?", "bool", hasPrivilege),
		"has_column_privilege":     define("any any any any?", "bool", hasPrivilege),
		"has_schema_privilege":     define("any any any?", "bool", hasPrivilege),
		"has_database_privilege":   define("any any any?", "bool", hasPrivilege),
		"pg_has_role":              define("any any any?", "bool", hasPrivilege),
	}
}

func (r *run) user() string {
	user, _ := r.session.Identity()
	return user
}

func processID(r *run, _ arguments) any {
	_, id := r.session.Identity()
	return int64(int32(id))
}

func (r *run) setting(name string) string {
	text, err := r.session.Setting(name)
	check(err)
	return text
}

func version(r *run, _ arguments) any {
	return fmt.Sprintf("PostgreSQL %s on %s-%s, %d-bit", r.setting("server_version"), runtime.GOARCH, runtime.GOOS, strconv.IntSize)
}

func currentSetting(r *run, a arguments) any {
	if _, err := r.session.Setting(a.text(0)); err != nil && a.isTrue(1) {
		return nil
	}
	return r.setting(a.text(0))
}

func setConfig(r *run, a arguments) any {
	if !a.has(0) || !a.has(1) {
		panic(failf(syntax.FeatureNotSupported, "set_config with NULL is not supported").Try("use RESET"))
	}
	name, isLocal := a.text(0), a.isTrue(2)
	if previous, err := r.session.Setting(name); err == nil {
		r.undo = append(r.undo, func() { _, _ = r.session.Set(name, previous, isLocal) }) // the next attempt meets any error again
	}
	text, err := r.session.Set(name, a.text(1), isLocal)
	check(err)
	return text
}

func currentSchema(r *run, _ arguments) any {
	if r.session.SearchesPublic() {
		return "public"
	}
	return nil
}

func currentSchemas(r *run, a arguments) any {
	schemas := []string{}
	if a.isTrue(0) {
		schemas = append(schemas, "pg_catalog")
	}
	if r.session.SearchesPublic() {
		schemas = append(schemas, "public")
	}
	return schemas
}

func encodingName(_ *run, a arguments) any {
	if a.integer(0) != utf8Encoding {
		panic(failf(syntax.FeatureNotSupported, "UTF8 is the only encoding"))
	}
	return "UTF8"
}

func parseIdent(_ *run, a arguments) any {
	parts := parseIdentifier(a.text(0))
	if parts == nil {
		panic(failf(syntax.InvalidParameterValue, "string is not a valid identifier: %q", a.text(0)))
	}
	return parts
}

func formatTypeOf(_ *run, a arguments) any {
	if !a.has(0) {
		return nil
	} else if !a.has(1) {
		return formatType(a.integer(0), -1)
	}
	return formatType(a.integer(0), a.integer(1))
}

func userByOID(r *run, a arguments) any {
	if a.integer(0) == userOID {
		return r.user()
	}
	return fmt.Sprintf("unknown (OID=%d)", a.integer(0))
}

func tableIsVisible(r *run, a arguments) any {
	if t := r.all().byOID[a.integer(0)]; t != nil {
		return r.isVisible(t)
	}
	return nil
}

// prettySize rounds as PostgreSQL does, and changes the unit at 10,240.
func prettySize(_ *run, a arguments) any {
	size := a.integer(0)
	if size > -10240 && size < 10240 {
		return fmt.Sprint(size, " bytes")
	}
	halves, units := size/512, []string{"kB", "MB", "GB", "TB", "PB"}
	for ; max(halves, -halves) >= 2*10240-1 && len(units) > 1; units = units[1:] {
		halves /= 1024
	}
	return fmt.Sprint(halves/2+halves%2, " ", units[0])
}

// hasPrivilege is true for the privileges that read. The broker checks its ACLs only when a statement reads the topic.
func hasPrivilege(_ *run, a arguments) any {
	for privilege := range strings.SplitSeq(strings.ToLower(a.text(len(a)-1)), ",") {
		switch strings.TrimSpace(privilege) {
		case "select", "usage", "connect", "member":
			return true
		}
	}
	return false
}
