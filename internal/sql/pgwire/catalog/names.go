package catalog

// This file turns the OIDs of relations, types, schemas and roles into names, and back.

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

func quoteIdentifier(name string) string {
	category := builtin().keywords[name]
	isPlain := name != "" && name[0] > '9' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_0123456789") == ""
	if isPlain && (category == "" || category == "U") {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func quoteLiteral(text string) string {
	if strings.Contains(text, `\`) {
		return "E" + literal(strings.ReplaceAll(text, `\`, `\\`)).sql
	}
	return literal(text).sql
}

// parseIdentifier splits a qualified name. It returns nil for other text.
func parseIdentifier(text string) (parts []string) {
	tokens, err := pglex.All(text)
	if err != nil || len(tokens)%2 == 0 {
		return nil
	}
	for i, t := range tokens {
		if i%2 == 0 && t.IsName() {
			parts = append(parts, t.Text)
		} else if i%2 == 0 || !t.Is(".") {
			return nil
		}
	}
	return parts
}

// formatType takes a modifier of -1 if there is none.
func formatType(oid, modifier int64) string {
	const headerBytes = 4 // which the modifier of a numeric or a text includes
	switch t := builtin().typeByOID[oid]; {
	case oid == 0:
		return "-"
	case t == nil:
		return "???"
	case t.item != 0:
		return formatType(t.item, modifier) + "[]"
	case modifier >= headerBytes && t.name == "numeric":
		return fmt.Sprintf("numeric(%d,%d)", (modifier-headerBytes)>>16, (modifier-headerBytes)&0xffff)
	case modifier > headerBytes && (t.name == "varchar" || t.name == "bpchar"):
		return fmt.Sprintf("%s(%d)", t.sqlName, modifier-headerBytes)
	case modifier >= 0 && t.category == "D":
		return strings.Replace(t.sqlName, " ", fmt.Sprintf("(%d) ", modifier), 1)
	default:
		return t.sqlName
	}
}

// isVisible reports whether the name of a relation finds it without its schema.
func (r *run) isVisible(t *table) bool {
	return t.schema == "pg_catalog" || t.schema == "public" && r.session.SearchesPublic() && systemTable("", t.name) == nil
}

func (r *run) nameOf(oid int64, k kind) string {
	switch {
	case oid == 0:
		return "-"
	case k == "regtype" && builtin().typeByOID[oid] != nil:
		return formatType(oid, -1)
	case k == "regrole" && oid == userOID:
		return quoteIdentifier(r.user())
	case k == "regclass" && r.all().byOID[oid] != nil:
		t := r.all().byOID[oid]
		if r.isVisible(t) {
			return quoteIdentifier(t.name)
		}
		return t.schema + "." + quoteIdentifier(t.name)
	case k == "regnamespace":
		for name, own := range namespaces() { // any order
			if own == oid {
				return name
			}
		}
	}
	return strconv.FormatInt(oid, 10)
}

// resolve returns an OID, or nil if nothing has the name.
func (r *run) resolve(text string, k kind) any {
	if checkText(text); k == "regtype" {
		return resolveType(text)
	}
	switch parts := parseIdentifier(text); {
	case k == "regclass":
		return r.resolveRelation(text, parts)
	case len(parts) != 1:
		panic(failf(syntax.InvalidName, "invalid name syntax: %q", text))
	case k == "regrole" && parts[0] == r.user():
		return int64(userOID)
	case k == "regnamespace" && namespaces()[parts[0]] != 0:
		return namespaces()[parts[0]]
	}
	return nil
}

func (r *run) mustResolve(text string, k kind) any {
	oid := r.resolve(text, k)
	if oid == nil && k == "regclass" {
		panic(failf(syntax.UndefinedTable, "relation %q does not exist", text))
	} else if oid == nil {
		panic(failf(syntax.UndefinedObject, "%s %q does not exist", strings.TrimPrefix(string(k), "reg"), text))
	}
	return oid
}

func resolveType(text string) any {
	tokens, err := pglex.All(text)
	if err != nil {
		panic(failf(syntax.SyntaxError, "invalid type name %q", text))
	}
	for i := range tokens { // their positions are not in the statement
		tokens[i].Start, tokens[i].End = 0, 0
	}
	in := inputOf(tokens)
	k, _ := in.typeName()
	if in.expectEnd(); builtin().typeByName[k] == nil {
		return nil
	}
	return builtin().typeByName[k].oid
}

func (r *run) resolveRelation(text string, parts []string) any {
	if parts == nil { // PostgreSQL needs no quotes around a name such as page-views here
		if text == "" || strings.ContainsAny(text, `" `) {
			panic(failf(syntax.InvalidName, "invalid name syntax: %q", text))
		}
		parts = strings.Split(strings.ToLower(text), ".")
	}
	if len(parts) == 3 && parts[0] == syntax.Database {
		parts = parts[1:]
	}
	schema, name := strings.Join(parts[:len(parts)-1], "."), parts[len(parts)-1]
	t := systemTable(schema, name)
	if t == nil && (schema == "public" || schema == "" && r.session.SearchesPublic()) {
		t = r.all().topics[name]
	}
	if t == nil {
		return nil
	}
	return t.oid
}
