package streams

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/serde"
)

// An app keeps its manifest in a topic (package deploy), and a test in a file.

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

// Manifest describes, in JSON, what the topology's state is written for: its stores and repartition topics, with their
// serdes and windows.
func (t *Topology) Manifest() []byte { return t.manifest().Encode() }

// CheckManifest returns a [*StateError] if the topology would orphan or misread the state of the one whose
// [Topology.Manifest] is given. For allowed, see [Config].AllowStateChanges. In a test, use streamstest.CheckState.
func (t *Topology) CheckManifest(earlier []byte, allowed ...string) error {
	before, err := deploy.ParseManifest(earlier)
	if err != nil {
		return fmt.Errorf("streams: %w", err)
	}
	if t.separate != nil && t.separate.CheckManifest(earlier, allowed...) == nil {
		return nil
	}
	return refuse("APP", deploy.ChangesBetween(before, t.manifest()), allowed)
}

// A StateChange is a reason why a topology does not fit an application's state.
type StateChange struct {
	Name       string // of the store or repartition topic
	Difference string
	Remedy     string // how to keep the state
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
	return text.String() + e.remedy()
}

func (e *StateError) remedy() string {
	var text strings.Builder
	text.WriteString("If a newer version has made these changes, run that one.\n")
	fmt.Fprintf(&text, `To compute the state again from the input that is left, stop all instances and run "gregor streams reset %s"; `,
		e.ApplicationID)
	text.WriteString("its --dry-run says what is missing. To start anyway, add the names above to Config.AllowStateChanges.")
	return text.String()
}

func allows(allowed []string, name string) bool {
	return slices.Contains(allowed, name) || slices.Contains(allowed, "*")
}

// refuse returns an error for the changes that are not allowed.
func refuse(applicationID string, changes []deploy.Change, allowed []string) error {
	refusal := &StateError{ApplicationID: applicationID}
	for _, c := range changes {
		if !allows(allowed, c.Name) {
			refusal.Changes = append(refusal.Changes, StateChange{c.Name, c.Difference, c.Remedy})
		}
	}
	if len(refusal.Changes) == 0 {
		return nil
	}
	return refusal
}
