package postgres

import (
	"context"
	"fmt"
	"strings"
)

// readNestedTypes fills attribute.Nested. ALTER TYPE changes how the values in a table are printed, and leaves no trace in the
// table. A type can be inside arrays, domains, ranges and composite types, at any depth.
func (s *source) readNestedTypes(ctx context.Context, c *catalogState) error {
	const firstUserID = 16384
	columns := map[uint32][]*attribute{} // by type
	var types []uint32
	for _, d := range c.followed {
		for i, a := range d.Columns {
			if a.Type >= firstUserID && columns[a.Type] == nil {
				types = append(types, a.Type)
			}
			if a.Type >= firstUserID {
				columns[a.Type] = append(columns[a.Type], &d.Columns[i])
			}
		}
	}
	if len(types) == 0 {
		return nil
	}
	rows, err := query(ctx, s.catalog.conn, fmt.Sprintf(`WITH RECURSIVE inside(top, id) AS (SELECT id, id FROM unnest(%s) id
		UNION SELECT top, part FROM inside JOIN pg_type t ON t.oid = id, LATERAL (SELECT typelem UNION ALL SELECT typbasetype
			UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0
			UNION ALL SELECT rngsubtype FROM pg_range r
				WHERE typtype IN ('r', 'm') AND id::text IN (rngtypid::text, to_jsonb(r) ->> 'rngmultitypid')) p(part) WHERE part >= %d)
		SELECT top, id, CASE typtype
			WHEN 'e' THEN (SELECT string_agg(left(md5(enumlabel), 4), '' ORDER BY oid) FROM pg_enum WHERE enumtypid = id)
			ELSE (SELECT left(md5(ARRAY(SELECT attnum FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped
				ORDER BY 1)::text), 8)) END
		FROM inside JOIN pg_type t ON t.oid = id WHERE typtype = 'c' OR typtype = 'e' AND id <> top`, oids(types), firstUserID))
	for _, r := range rows {
		for _, a := range columns[uint32(number(r[0]))] {
			if a.Nested == nil {
				a.Nested = map[uint32]string{}
			}
			a.Nested[uint32(number(r[1]))] = r[2]
		}
	}
	return err
}

// keepsNested reports whether the types inside a column print the existing values as before. New labels do no harm.
func (a attribute) keepsNested(old *attribute) bool {
	for id, shape := range old.Nested {
		if !strings.HasPrefix(a.Nested[id], shape) {
			return false
		}
	}
	return true
}
