package deploy

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// stateFormat describes the records of a store or a repartition topic.
type stateFormat = manifest.State

// keyValueKind is the kind of store whose rows never expire.
const keyValueKind = "key-value store"

// A Change is a reason why a topology does not fit an application's state.
type Change struct {
	Name       string // of the store or repartition topic
	Difference string
	Remedy     string // how to keep the state

	before stateFormat
}

// ParseManifest is like manifest.Parse, with errors for users.
func ParseManifest(text []byte) (manifest.Manifest, error) {
	m, err := manifest.Parse(text)
	if version, ok := errors.AsType[manifest.VersionError](err); ok {
		return m, fmt.Errorf("the manifest has version %d, but this library reads version %d", int(version), manifest.Version)
	} else if err != nil {
		return m, fmt.Errorf("invalid manifest: %w", err)
	}
	return m, nil
}

// ChangesBetween returns the changes that would affect the records of the earlier manifest, if there are any.
func ChangesBetween(before, now manifest.Manifest) []Change {
	return append(changesIn(before.Stores, now.Stores), changesIn(before.Repartitions, now.Repartitions)...)
}

func changesIn(before, now map[string]stateFormat) (changes []Change) {
	names := slices.Sorted(maps.Keys(before))
	for _, name := range names {
		old := before[name]
		next, kept := now[name]
		if kept {
			for _, difference := range stateDifferences(old, next) {
				changes = append(changes, Change{name, difference, "undo that to keep the state", old})
			}
			continue
		}
		remedy := "keep it in the topology"
		if added := Without(slices.Sorted(maps.Keys(now)), names); len(added) > 0 {
			remedy = renameRemedy(name, old.Kind, added)
		}
		changes = append(changes, Change{name, "the topology no longer has this " + old.Kind, remedy, old})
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
