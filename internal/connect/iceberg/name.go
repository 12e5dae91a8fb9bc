package iceberg

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
)

// Name identifies a table in a catalog. Dots separate the levels of its namespace.
type Name struct{ Namespace, Table string }

func (n Name) String() string { return n.Namespace + "." + n.Table }

func (n Name) levels() []string { return strings.Split(n.Namespace, ".") }

// ParseName parses NAMESPACE.TABLE. Further dots make a nested namespace, as in Apache's sink, unless a part would be empty.
func ParseName(text string) (Name, error) {
	dot := strings.LastIndexByte(text, '.')
	if dot < 0 {
		return Name{}, fmt.Errorf("invalid table name %q: write NAMESPACE.TABLE", text)
	}
	name := Name{text[:dot], text[dot+1:]}
	if slices.Contains(strings.Split(text, "."), "") {
		name = name.flat()
	}
	return name, name.check()
}

// flat returns the name as version 0.7 read it: the namespace has one level, and further dots belong to the table.
func (n Name) flat() Name {
	namespace, table, _ := strings.Cut(n.String(), ".")
	return Name{namespace, table}
}

// check makes sure that each part is one element of a path.
func (n Name) check() error {
	for _, part := range append(n.levels(), n.Table) {
		if strings.Trim(part, ".") == "" || strings.ContainsAny(part, `/\`) || strings.ContainsFunc(part, unicode.IsControl) {
			return fmt.Errorf("invalid table name %q: write NAMESPACE.TABLE, without slashes or control characters", n)
		}
	}
	return nil
}

// Find is like Catalog.Load, but prefers the table that version 0.7 has created for a name with a nested namespace.
func Find(ctx context.Context, catalog Catalog, name Name) (*Table, error) {
	if flat := name.flat(); flat != name {
		table, err := catalog.Load(ctx, flat)
		// A catalog may forbid dots in a table's name, or grant access only to the nested namespace.
		isRejected := statusOf(err) == http.StatusBadRequest || statusOf(err) == http.StatusForbidden
		if !errors.Is(err, ErrNoTable) && !isRejected {
			return table, err
		}
	}
	return catalog.Load(ctx, name)
}
