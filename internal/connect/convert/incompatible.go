package convert

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// maxChanges limits how many changed fields an error names.
const maxChanges = 10

// incompatible explains why a subject has refused the schema s. Registries name only the outermost union that differs,
// which in a change record is the whole row.
func (t *topicConverter) incompatible(ctx context.Context, subject string, s *connect.Schema, refusal error) error {
	what := "the schema has changed"
	if latest, err := t.client.SchemaByVersion(ctx, subject, -1); err == nil {
		if old, err := t.load(ctx, latest); err == nil {
			if changes := changedFields(nil, old.schema(), s, map[*connect.Schema]bool{}); changes != nil {
				what = strings.Join(changes[:min(len(changes), maxChanges)], ", ")
			}
		}
	}
	return fmt.Errorf(`subject %s: %s; if its consumers can read both versions, run "gregor schema level none --subject %[1]s" `+
		"and restart the task, or else write to a new topic: %[3]w", subject, what, explainRegistry(refusal))
}

// changedFields appends a clause for each field that differs. It compares each of the new structs once.
func changedFields(changes []string, before, after *connect.Schema, seen map[*connect.Schema]bool) []string {
	if before == nil || after == nil || seen[after] {
		return changes
	}
	seen[after] = true
	changes = changedFields(changes, before.Items, after.Items, seen)
	note := func(f connect.Field, what string) { changes = append(changes, "the field "+f.Name+" "+what) }
	for _, f := range after.Fields {
		at := before.Field(f.Name)
		if at < 0 {
			note(f, "is new")
			continue
		}
		switch old := before.Fields[at].Schema; {
		case old.Type != f.Schema.Type:
			note(f, "has another type")
		case old.Optional && !f.Schema.Optional:
			note(f, "can no longer be null")
		case !old.Optional && f.Schema.Optional:
			note(f, "can now be null")
		default:
			changes = changedFields(changes, old, f.Schema, seen)
		}
	}
	for _, f := range before.Fields {
		if !slices.ContainsFunc(after.Fields, func(other connect.Field) bool { return other.Name == f.Name }) {
			note(f, "is gone")
		}
	}
	return changes
}
