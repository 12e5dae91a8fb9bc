package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// state is the registry's contents: the result of applying the records in its topic up to some offset. Requests read a
// state without a lock, because new records are applied to a copy. The copy shares almost all of its memory with the
// old state.
type state struct {
	complete bool // whether the topic has been read to its end once

	subjects sortedSet[*version] // by subject and version
	ids      sortedSet[*version] // by context, ID, subject and version
	guids    sortedSet[*version] // by GUID, context, ID, subject and version
	uses     sortedSet[use]
	maxIDs   sortedMap[int] // the highest ID so far, by context
	keptIDs  sortedMap[int] // the ID in the reserved subject, by context; see keepHighestID
	settings sortedMap[settings]
	modes    sortedMap[string]
}

// use records that one version (by) refers to the version with the given subject and number.
type use struct {
	subject string
	version int
	by      *version
}

func bySubject(a, b *version) int {
	return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
}

func byID(a, b *version) int {
	if a.ID != b.ID && !strings.HasPrefix(a.Subject, contextPrefix) && !strings.HasPrefix(b.Subject, contextPrefix) {
		return cmp.Compare(a.ID, b.ID) // fast path for the default context
	}
	one, _ := splitSubject(a.Subject)
	other, _ := splitSubject(b.Subject)
	return cmp.Or(strings.Compare(one, other), cmp.Compare(a.ID, b.ID), bySubject(a, b))
}

func newState() *state {
	return &state{
		subjects: index(bySubject), ids: index(byID),
		guids: index(func(a, b *version) int { return cmp.Or(bytes.Compare(a.guid[:], b.guid[:]), byID(a, b)) }),
		uses: index(func(a, b use) int {
			return cmp.Or(strings.Compare(a.subject, b.subject), cmp.Compare(a.version, b.version), bySubject(a.by, b.by))
		}),
		maxIDs: newMap[int](), keptIDs: newMap[int](), settings: newMap[settings](), modes: newMap[string](),
	}
}

// copy returns a state that can be changed. It must not be called concurrently on the same state.
func (s *state) copy() *state {
	return &state{s.complete, copySet(s.subjects), copySet(s.ids), copySet(s.guids), copySet(s.uses),
		copyMap(s.maxIDs), copyMap(s.keptIDs), copyMap(s.settings), copyMap(s.modes)}
}

// decode reads a record from the topic. It returns nil for record types that the registry does not use.
func decode(keyText, valueText []byte, written int64) (*record, error) {
	r := new(record)
	if err := json.Unmarshal(keyText, &r.key); err != nil {
		return nil, fmt.Errorf("invalid key: %w", err)
	}
	var value any
	switch r.key.Type {
	case schemaRecord:
		value = new(version)
	case configRecord:
		value = new(settings)
	case modeRecord:
		value = new(modeValue)
	case deleteRecord, clearRecord:
		value = new(deletion)
	case contextRecord:
		value = new(contextValue)
	default:
		return nil, nil
	}
	if len(valueText) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(valueText, value); err != nil {
		return nil, fmt.Errorf("invalid value: %w", err)
	}
	if v, ok := value.(*version); ok {
		v.written = written
		v.Format = cmp.Or(v.Format, schema.Avro) // older registries omit the format
		v.identify()
	}
	r.value = value
	return r, nil
}

// apply applies a record to the state.
func (s *state) apply(r *record) {
	subject := r.key.Subject
	switch v := r.value.(type) {
	case nil:
		switch r.key.Type {
		case schemaRecord:
			s.remove(s.version(subject, r.key.Version))
		case configRecord:
			s.settings.Delete(subject)
		case modeRecord:
			s.modes.Delete(subject)
		}
	case *version:
		s.remove(s.version(v.Subject, v.Version))
		s.add(s.withReferencesFound(v))
	case *settings:
		s.settings.Set(subject, *v)
	case *modeValue:
		s.modes.Set(subject, v.Mode)
	case *deletion:
		for _, old := range s.versions(subject, true) {
			if r.key.Type == clearRecord {
				s.remove(old)
			} else if old.Version <= v.Version && !old.Deleted {
				deleted := *old
				deleted.Deleted = true
				s.remove(old)
				s.add(&deleted)
			}
		}
	case *contextValue:
		if _, known := s.maxIDs.Get(v.Context); !known {
			s.maxIDs.Set(v.Context, 0)
		}
	}
}

func (s *state) add(v *version) {
	context, name := splitSubject(v.Subject)
	if highest, known := s.maxIDs.Get(context); !known || v.ID > highest {
		s.maxIDs.Set(context, v.ID)
	}
	if name == highestIDSubject {
		s.keptIDs.Set(context, v.ID)
		return
	}
	s.subjects.Set(v)
	s.ids.Set(v)
	s.guids.Set(v)
	for _, r := range v.References {
		s.uses.Set(use{r.Subject, r.Version, v})
	}
}

func (s *state) remove(v *version) {
	if v == nil {
		return
	}
	s.subjects.Delete(v)
	s.ids.Delete(v)
	s.guids.Delete(v)
	for _, r := range v.References {
		s.uses.Delete(use{r.Subject, r.Version, v})
	}
}

// version returns the given version of a subject, even if it is marked as deleted, or nil if it does not exist.
func (s *state) version(subject string, number int) *version {
	v, _ := s.subjects.Get(&version{Subject: subject, Version: number})
	return v
}

// versions returns a subject's versions in order. If deleted is set, it includes the deleted ones.
func (s *state) versions(subject string, deleted bool) (all []*version) {
	s.subjects.Ascend(&version{Subject: subject}, func(v *version) bool {
		if v.Subject == subject && (deleted || !v.Deleted) {
			all = append(all, v)
		}
		return v.Subject == subject
	})
	return all
}

// latest returns a subject's highest version that is not marked as deleted, or nil if there is none.
func (s *state) latest(subject string) (latest *version) {
	s.subjects.Descend(&version{Subject: subject, Version: math.MaxInt}, func(v *version) bool {
		if v.Subject == subject && !v.Deleted {
			latest = v
		}
		return v.Subject == subject && v.Deleted
	})
	return latest
}

// last returns a subject's highest version, even if it is marked as deleted, or nil if there is none.
func (s *state) last(subject string) (last *version) {
	s.subjects.Descend(&version{Subject: subject, Version: math.MaxInt}, func(v *version) bool {
		if v.Subject == subject {
			last = v
		}
		return false
	})
	return last
}

// withID calls f for each version with the given ID, until f returns false.
func (s *state) withID(context string, id int, f func(*version) bool) {
	s.ids.Ascend(&version{Subject: joinSubject(context, ""), ID: id}, func(v *version) bool {
		in, _ := splitSubject(v.Subject)
		return in == context && v.ID == id && f(v)
	})
}

// withGUID calls f for each version with the given GUID, until f returns false.
func (s *state) withGUID(g guid, f func(*version) bool) {
	s.guids.Ascend(&version{guid: g}, func(v *version) bool { return v.guid == g && f(v) })
}

// usedBy returns the versions that refer to a given one. If deleted is set, it includes the deleted ones.
func (s *state) usedBy(subject string, number int, deleted bool) (all []*version) {
	s.uses.Ascend(use{subject, number, new(version)}, func(u use) bool {
		if u.subject != subject || u.version != number {
			return false
		}
		if deleted || !u.by.Deleted {
			all = append(all, u.by)
		}
		return true
	})
	return all
}

// eachSubject calls f with the latest non-deleted version of each subject that has the given prefix, until f returns
// false. It skips subjects that only have deleted versions, unless deleted is set, in which case f receives the last
// deleted version.
func (s *state) eachSubject(prefix string, deleted bool, f func(last *version) bool) {
	for next := prefix; ; {
		var first *version
		s.subjects.Ascend(&version{Subject: next}, func(v *version) bool {
			first = v
			return false
		})
		if first == nil || !strings.HasPrefix(first.Subject, prefix) {
			return
		}
		v := s.latest(first.Subject)
		if v == nil && deleted {
			v = s.last(first.Subject)
		}
		if v != nil && !f(v) {
			return
		}
		next = first.Subject + "\x00"
	}
}

// scopes returns the keys under which settings for a subject are looked up: the subject, its context, and "" for the
// global settings.
func scopes(subject string) []string {
	context, name := splitSubject(subject)
	all := []string{subject}
	if context != defaultContext && name != "" {
		all = append(all, joinSubject(context, ""))
	}
	if subject != "" {
		all = append(all, "")
	}
	return all
}

// effective returns the settings that apply to a subject.
func (s *state) effective(subject string) settings {
	var e settings
	for _, scope := range scopes(subject) {
		own, _ := s.settings.Get(scope)
		e.CompatibilityLevel = cmp.Or(e.CompatibilityLevel, own.CompatibilityLevel)
		e.CompatibilityPolicy = cmp.Or(e.CompatibilityPolicy, own.CompatibilityPolicy)
		e.CompatibilityGroup = cmp.Or(e.CompatibilityGroup, own.CompatibilityGroup)
		e.Normalize = cmp.Or(e.Normalize, own.Normalize)
		if scope == subject {
			e.Alias = own.Alias
		}
	}
	e.CompatibilityLevel = cmp.Or(e.CompatibilityLevel, schema.DefaultLevel)
	return e
}

// mode returns the mode that applies to a subject.
func (s *state) mode(subject string) string {
	if all, _ := s.modes.Get(""); all == readOnlyOverride {
		return readOnly
	}
	for _, scope := range scopes(subject) {
		if m, ok := s.modes.Get(scope); ok {
			return m
		}
	}
	return readWrite
}
