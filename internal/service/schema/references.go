package schema

import "fmt"

// Reference names a version of a subject that a schema depends on.
type Reference struct {
	Name    string // see Source.Name
	Subject string
	Version int
}

// Stored is a schema as a registry stores it.
type Stored struct {
	Format     Format
	Text       string
	References []Reference
}

const (
	// maxReferences limits how many schemas a schema can refer to, directly or indirectly.
	maxReferences = 500
	// maxReferencedBytes limits the total size of these schemas.
	maxReferencedBytes = 8 << 20
)

// Load parses a stored schema leniently. It calls fetch once for each schema that it refers to, directly or indirectly.
func Load(s Stored, fetch func(Reference) (Stored, error)) (*Schema, error) {
	known, size := map[Reference]*Schema{}, 0
	var load func(s Stored, name string) (*Schema, error)
	load = func(s Stored, name string) (*Schema, error) {
		source := Source{Format: s.Format, Text: s.Text, Name: name, Lenient: true}
		for _, r := range s.References {
			imported, found := known[r]
			if found && imported == nil {
				return nil, fmt.Errorf("reference %q: the schema refers to itself", r.Name)
			} else if !found {
				known[r] = nil // marks a schema that is being loaded, to detect cycles
				target, err := fetch(r)
				if err != nil {
					return nil, err
				}
				if size += len(target.Text); size > maxReferencedBytes || len(known) > maxReferences {
					return nil, fmt.Errorf("%w: it refers to more than %d schemas or %d bytes", ErrTooLarge, maxReferences, maxReferencedBytes)
				}
				if imported, err = load(target, r.Name); err != nil {
					return nil, err
				}
				known[r] = imported
			}
			source.Imports = append(source.Imports, imported)
		}
		parsed, err := Parse(source)
		if err != nil && name != "" {
			err = fmt.Errorf("reference %q: %w", name, err)
		}
		return parsed, err
	}
	return load(s, "")
}
