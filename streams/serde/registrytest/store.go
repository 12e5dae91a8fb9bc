package registrytest

import (
	"slices"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
)

const (
	codeIncompatible  = 40901
	codeInvalidSchema = 42201
)

type refusal struct {
	Code    int    `json:"error_code"` // begins with the HTTP status
	Message string `json:"message"`
}

func (r refusal) Error() string { return r.Message }

type parsed struct {
	*schema.Schema
	references []remote.Reference
}

func (p parsed) equal(other parsed) bool {
	return p.Format() == other.Format() && p.Canonical() == other.Canonical() && slices.Equal(p.references, other.references)
}

// store holds the schemas. Ids and versions start at 1.
type store struct {
	schemas  []parsed         // by id
	subjects map[string][]int // the id of each version
}

func (s *store) byID(id int) (remote.Entry, error) {
	if id < 1 || id > len(s.schemas) {
		return remote.Entry{}, refusal{remote.CodeNoSchema, "Schema not found"}
	}
	found := s.schemas[id-1]
	return remote.Entry{ID: id, Format: found.Format(), Text: found.Canonical(), References: found.references}, nil
}

func (s *store) byVersion(subject string, version int) (remote.Entry, error) {
	if version < 1 || version > len(s.subjects[subject]) {
		return remote.Entry{}, refusal{remote.CodeNoVersion, "Version not found"}
	}
	entry, err := s.byID(s.subjects[subject][version-1])
	entry.Version = version
	return entry, err
}

func (s *store) find(subject string, wanted parsed) (remote.Entry, error) {
	for i, id := range s.subjects[subject] {
		if s.schemas[id-1].equal(wanted) {
			return s.byVersion(subject, i+1)
		}
	}
	return remote.Entry{}, refusal{remote.CodeNoSchema, "Schema not found"}
}

func (s *store) add(subject string, added parsed) (remote.Entry, error) {
	if entry, err := s.find(subject, added); err == nil {
		return entry, nil
	}
	if err := added.Flaw(); err != nil {
		return remote.Entry{}, err
	}
	ids := s.subjects[subject]
	if len(ids) > 0 {
		latest := s.schemas[ids[len(ids)-1]-1]
		problems, err := schema.Compare(latest.Schema, added.Schema, schema.DefaultLevel, false)
		if err != nil {
			return remote.Entry{}, err
		}
		if len(problems) > 0 {
			return remote.Entry{}, refusal{codeIncompatible, "Schema is incompatible: " + problems[0].Description}
		}
	}
	if !slices.ContainsFunc(s.schemas, added.equal) {
		s.schemas = append(s.schemas, added)
	}
	s.subjects[subject] = append(ids, slices.IndexFunc(s.schemas, added.equal)+1)
	return s.find(subject, added)
}
