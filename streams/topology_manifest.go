package streams

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/serde"
)

// An app keeps its manifest in a topic (app_manifest.go), and a test in a file.

// stateFormat describes the records of a store or a repartition topic.
type stateFormat = manifest.State

func formatOf[K, V any](kind string, keys serde.Serde[K], values serde.Serde[V]) stateFormat {
	f := stateFormat{Kind: kind, Key: storedFormat(keys), Value: storedFormat(values)}
	f.Key.Traits = nil // any change to a key is refused
	return f
}

func storedFormat[T any](s serde.Serde[T]) manifest.Format {
	f := serde.FormatOf(s)
	return manifest.Format{Name: f.Name, Type: f.Type, Fields: f.Fields, Traits: f.Traits, Serde: s}
}

// keyValueKind is the kind of store whose rows never expire.
const keyValueKind = "key-value store"

// manifest describes the state that outlasts a task, and that cannot be read again from an input.
func (t *Topology) manifest() manifest.Manifest {
	m := manifest.Manifest{Version: manifest.Version, Stores: map[string]stateFormat{}, Repartitions: map[string]stateFormat{}}
	for name, s := range t.stores {
		lasts := s.logged || s.backend != nil
		if lasts && !s.global && s.changelog == "" {
			f := s.format
			f.Retention, f.DiskOnly = s.retention, !s.logged
			m.Stores[name] = f
		}
	}
	for _, r := range t.repartitions {
		r.format.Partitions = r.partitions
		m.Repartitions[r.name] = r.format
	}
	return m
}

func parseManifest(text []byte) (manifest.Manifest, error) {
	m, err := manifest.Parse(text)
	if version, ok := errors.AsType[manifest.VersionError](err); ok {
		return m, fmt.Errorf("the manifest has version %d, but this library reads version %d", int(version), manifest.Version)
	} else if err != nil {
		return m, fmt.Errorf("invalid manifest: %w", err)
	}
	return m, nil
}

// Manifest describes, in JSON, what the topology's state is written for: its stores and repartition topics, with their
// serdes and windows.
func (t *Topology) Manifest() []byte { return t.manifest().Encode() }

// CheckManifest returns a [*StateError] if the topology would orphan or misread the state of the one whose
// [Topology.Manifest] is given. For allowed, see [Config].AllowStateChanges. In a test, use streamstest.CheckState.
func (t *Topology) CheckManifest(earlier []byte, allowed ...string) error {
	before, err := parseManifest(earlier)
	if err != nil {
		return fmt.Errorf("streams: %w", err)
	}
	return refuse("APP", changesBetween(before, t.manifest()), allowed)
}

// A StateChange is a reason why a topology does not fit an application's state.
type StateChange struct {
	Name       string // of the store or repartition topic
	Difference string
	Remedy     string // how to keep the state

	before stateFormat
}

// A StateError is the refusal to start a topology that would lose, orphan or misread state.
type StateError struct {
	ApplicationID string
	Changes       []StateChange
}

// Error implements error.
func (e *StateError) Error() string {
	var text strings.Builder
	text.WriteString("streams: the topology does not fit the application's state:\n")
	for _, c := range e.Changes {
		fmt.Fprintf(&text, "  %s: %s; %s\n", c.Name, c.Difference, c.Remedy)
	}
	fmt.Fprintf(&text, `To compute the state again from the input that is left, stop all instances and run "gregor streams reset %s"; `,
		e.ApplicationID)
	text.WriteString("its --dry-run says what is missing. To start anyway, add the names above to Config.AllowStateChanges.")
	return text.String()
}

func allows(allowed []string, name string) bool {
	return slices.Contains(allowed, name) || slices.Contains(allowed, "*")
}

// refuse returns an error for the changes that are not allowed.
func refuse(applicationID string, changes []StateChange, allowed []string) error {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c StateChange) bool { return allows(allowed, c.Name) })
	if len(changes) == 0 {
		return nil
	}
	return &StateError{applicationID, changes}
}

func changesBetween(before, now manifest.Manifest) []StateChange {
	return append(changesIn(before.Stores, now.Stores), changesIn(before.Repartitions, now.Repartitions)...)
}

func changesIn(before, now map[string]stateFormat) (changes []StateChange) {
	names := slices.Sorted(maps.Keys(before))
	for _, name := range names {
		old := before[name]
		next, kept := now[name]
		if kept {
			for _, difference := range stateDifferences(old, next) {
				changes = append(changes, StateChange{name, difference, "undo that to keep the state", old})
			}
			continue
		}
		remedy := "keep it in the topology"
		if added := without(slices.Sorted(maps.Keys(now)), names); len(added) > 0 {
			remedy = renameRemedy(name, old.Kind, added)
		}
		changes = append(changes, StateChange{name, "the topology no longer has this " + old.Kind, remedy, old})
	}
	return changes
}

func stateDifferences(f, next stateFormat) (all []string) {
	if f.Kind != next.Kind {
		return []string{fmt.Sprintf("the %s is now a %s", f.Kind, next.Kind)}
	}
	if difference := keyDifference(f.Key, next.Key); difference != "" {
		all = append(all, "in the keys, "+difference)
	}
	if difference := valueDifference(f.Value, next.Value); difference != "" {
		all = append(all, "in the values, "+difference)
	} else if difference := olderRowDifference(f, next.Value); difference != "" {
		all = append(all, "in the values of older rows, "+difference)
	}
	if f.Windows != next.Windows {
		all = append(all, fmt.Sprintf("the windows have changed from %q to %q", f.Windows, next.Windows))
	}
	if f.Partitions > 0 && next.Partitions > 0 && f.Partitions != next.Partitions {
		all = append(all, fmt.Sprintf("the number of partitions has changed from %d to %d", f.Partitions, next.Partitions))
	}
	if f.DiskOnly != next.DiskOnly {
		all = append(all, "the changelog was turned on or off")
	}
	return all
}

// keyDifference is stricter than valueDifference, because a key must keep its exact bytes.
func keyDifference(old, next manifest.Format) string {
	if old.Name == next.Name && !slices.Equal(old.Fields, next.Fields) {
		return fmt.Sprintf("the fields have changed from %q to %q", old.Fields, next.Fields)
	}
	return valueDifference(old, next)
}

// valueDifference says why the next format would misread the old one, or returns "".
func valueDifference(old, next manifest.Format) string {
	switch bothNamed := old.Name != "" && next.Name != ""; {
	case old.Name == "string" && next.Name == "bytes":
		return ""
	case bothNamed && old.Name != next.Name:
		return fmt.Sprintf("the serde has changed from %s to %s", old.Name, next.Name)
	case !canRead(next.Name, old.Type, next.Type):
		return fmt.Sprintf("the type has changed from %s to %s", old.Type, next.Type)
	case !bothNamed:
		return ""
	}
	return fieldDifference(old, next)
}
