package tables

// An Avro field's alias usually names only its previous name. After two renames, a running query knows the first name, and the record
// has the third with the second as its alias. The version between them links the two, so the decoder looks at all versions of the subject.

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// linkVersions adds the aliases of all versions to a family, or notes that they are needed.
func (r *resolver) linkVersions(f *family, writer revision, at spot) {
	for _, o := range r.versions {
		if o.IsKin(writer.Outline) {
			f.linkAliases(o)
		}
	}
	hasAliases := func(field *convert.OutlineField) bool { return len(field.Aliases) > 0 }
	isMissing := func(column value.Field) bool { return f.source(writer.Outline, column.Name) == nil }
	canAsk := r.table.Versions != nil && r.table.Version.Has(planversion.RenameChains) && writer.Format == schema.Avro
	if canAsk && slices.ContainsFunc(writer.Fields, hasAliases) && slices.ContainsFunc(at.fields(writer, f.known), isMissing) {
		r.needsVersions = true
	}
}

// recordsOfSubject returns the records in all Avro schemas of the table's values, at any depth. There are none if its subjects
// have other names.
func (d *Decoder) recordsOfSubject(ctx context.Context) (records []*convert.Outline, _ error) {
	versions, err := d.table.Versions(ctx)
	if err != nil {
		return nil, &RegistryError{err}
	}
	isVisited := map[*convert.Outline]bool{nil: true}
	var visit func(o *convert.Outline)
	visit = func(o *convert.Outline) {
		if isVisited[o] {
			return
		}
		if isVisited[o] = true; o.Kind == convert.RecordKind {
			records = append(records, o)
		}
		for _, part := range o.Parts {
			visit(part)
		}
		for _, field := range o.Fields {
			visit(field.Type)
		}
	}
	for _, s := range versions {
		if s.Format() == schema.Avro {
			visit(d.unpacker.reader(s).Outline(s.TypeName()))
		}
	}
	return records, nil
}
