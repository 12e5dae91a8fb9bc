package loss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// stateSubject matches the subjects of stream applications' state. It captures the application and the fingerprint.
var stateSubject = regexp.MustCompile(`^(.+)-schema-([0-9a-f]{16})$`)

// MayHoldState reports whether a subject has the name of one that a stream application registers for its state.
func MayHoldState(subject string) bool { return stateSubject.MatchString(subject) }

// UncheckedState returns the report of SchemaRemoval if the cluster could not be asked.
func UncheckedState(subject string, err error) Report {
	r := Irreversible("application "+stateSubject.FindStringSubmatch(subject)[1], "any state that has this schema", idIsGone)
	r[0].skip("its stores", admin.Reason(err))
	return r
}

const idIsGone = "the registry gives the schema another id if it is registered again"

// SchemaRemoval returns the state that a stream application loses if a subject is deleted permanently.
func (s Surveyor) SchemaRemoval(ctx context.Context, subject string) Report {
	match := stateSubject.FindStringSubmatch(subject)
	if match == nil {
		return nil
	}
	app, fingerprint := match[1], match[2]
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	m, err := s.manifestOf(ctx, app)
	if err != nil {
		return UncheckedState(subject, err)
	}
	var names []string
	for _, states := range []map[string]manifest.State{m.Stores, m.Retired, m.Repartitions} {
		for _, name := range slices.Sorted(maps.Keys(states)) {
			f := states[name]
			hasSchema := func(f manifest.Format) bool { return f.Fingerprint() == fingerprint }
			if hasSchema(f.Key) || hasSchema(f.Value) || slices.ContainsFunc(f.Earlier, hasSchema) {
				names = append(names, f.Kind+" "+name)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return Irreversible("application "+app, "the state in its "+strings.Join(names, " and "), idIsGone,
		"its records contain the id of this schema, so the application will refuse to start")
}

// manifestOf returns an application's manifest, or the zero value if it has none.
func (s Surveyor) manifestOf(ctx context.Context, app string) (none manifest.Manifest, _ error) {
	const maxSearched = 100 // offsets; few records can follow the manifest
	topic := app + manifest.TopicSuffix
	if _, err := s.Admin.FreshTopics(ctx, topic); errors.Is(err, admin.ErrNotFound) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	ends, err := s.Admin.EndOffsets(ctx, topic)
	if err != nil {
		return none, err
	}
	end, err := ends.Of(topic, 0)
	if err != nil {
		return none, err
	}
	for offset := end - 1; offset >= 0; offset-- {
		if end-offset > maxSearched {
			return none, fmt.Errorf("none of the last %d records of %s is a manifest", maxSearched, topic)
		}
		records, _, err := s.Admin.BatchAt(ctx, admin.TopicPartition{Topic: topic}, offset)
		if err != nil {
			return none, err
		}
		for _, r := range slices.Backward(records) {
			if string(r.Key) == manifest.Key {
				return manifest.Parse(r.Value)
			}
		}
	}
	return none, nil
}
