package apply

// The registry cannot check a version whose predecessors or references it does not have yet. The planner therefore
// parses and compares the schemas itself, with the registry's own library.
//
// Records contain the ids of their schemas, so a version that has an id in the files gets exactly that id. This takes the
// registry's import mode, which skips the check for compatibility. The planner skips it too only while it copies a whole
// subject, whose history may have been written under other rules.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// schemaContext matches the prefix of a subject that is not in the default context. Each context has its own ids.
var schemaContext = regexp.MustCompile(`^:\.[^:]+:`)

func (v *liveVersion) qualifiedID() string {
	return fmt.Sprint(schemaContext.FindString(v.Subject), v.ID)
}

// read returns a version in the form of the REST API.
func (v version) read(subject string) (*liveVersion, error) {
	text, err := v.Schema.resolve()
	if err == nil && v.Schema.isReference() {
		text, err = textfile.Decode([]byte(text))
	}
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(text) == "" { // a registry would take it for the latest one
		return nil, errors.New("the schema is empty")
	}
	if !json.Valid([]byte(cmp.Or(v.Metadata, "{}"))) || !json.Valid([]byte(cmp.Or(v.RuleSet, "{}"))) {
		return nil, errors.New("metadata and rule-set must be JSON")
	}
	read := &liveVersion{Subject: subject, Version: int(v.Version), ID: int(v.ID), Schema: text,
		Metadata: []byte(v.Metadata), RuleSet: []byte(v.RuleSet), named: true}
	for _, r := range v.References {
		if !strings.HasPrefix(r.Subject, ":.") {
			r.Subject = schemaContext.FindString(subject) + r.Subject
		}
		read.References = append(read.References, sr.SchemaReference{Name: r.Name, Subject: r.Subject, Version: int(r.Version)})
	}
	return read, read.Type.UnmarshalText([]byte(strings.ToUpper(v.Type)))
}

func (s *schemaPlanner) planNextVersion(w *subjectPlan) {
	want := w.Versions[w.next]
	w.next++
	w.busy = true
	if err := s.planVersion(w, want); err != nil {
		s.fail(want.position, "subject %q: %v", w.Subject, err)
	}
	w.busy = false
}

func (s *schemaPlanner) planVersion(w *subjectPlan, want version) error {
	v, err := want.read(w.Subject)
	if err != nil {
		return err
	}
	if err := s.planReferences(v); err != nil {
		return err
	}
	if found, err := s.match(w, v); found {
		return err
	}
	if err := s.checkNumbers(w, v); err != nil {
		return err
	}
	if err := s.checkSchema(w, v); err != nil {
		return err
	}
	c, body := change(want.position, importSchemas, "schema", v.name(), false), *v
	body.Subject = ""
	if v.ID > 0 {
		w.imports = true
		s.byID[v.qualifiedID()] = v
		c.detail("id: %d", v.ID)
	} else {
		w.registers = true
		c.phase, body.Version = registerSchemas, 0
	}
	s.versions[w.Subject] = append(s.versions[w.Subject], v)
	w.latest = max(w.latest, v.Version)
	c.then(s.registryStep(http.MethodPost, subjectPath("/subjects", w.Subject)+"/versions", body))
	s.add(c)
	return nil
}

// find returns a version that is not deleted, or nil.
func (s *schemaPlanner) find(subject string, number int) *liveVersion {
	for _, v := range s.versions[subject] {
		if v.Version == number && !v.deleted {
			return v
		}
	}
	return nil
}

// planReferences plans the versions that v refers to, so that they come before it.
func (s *schemaPlanner) planReferences(v *liveVersion) error {
	for _, r := range v.References {
		other := s.wanted[r.Subject]
		for other != nil && !other.busy && other.next < len(other.Versions) && s.find(r.Subject, r.Version) == nil {
			s.planNextVersion(other)
		}
		switch found := s.find(r.Subject, r.Version); {
		case found == nil:
			return fmt.Errorf("the schema refers to %q version %d, which would not exist before it", r.Subject, r.Version)
		case found.ID == 0 && v.ID > 0:
			return fmt.Errorf("the schema has an id, so %s, which it refers to, needs one too", found.name())
		}
	}
	return nil
}

// match reports whether the subject already has the schema. It returns an error if the numbers differ.
func (s *schemaPlanner) match(w *subjectPlan, v *liveVersion) (found bool, err error) {
	for _, old := range activeVersions(s.versions[w.Subject]) {
		if !s.same(old, v, w.rules.text("normalize") == "true") {
			continue
		}
		if cmp.Or(v.ID, old.ID) == old.ID && cmp.Or(v.Version, old.Version) == old.Version {
			old.named = true
			return true, w.checkOrder(old, v)
		}
		err = fmt.Errorf("this registry has the schema as version %d with id %d: correct or remove version and id",
			old.Version, old.ID)
	}
	return err != nil, err
}

// checkOrder refuses an item that returns to an earlier version. A registry would accept it, and change nothing.
func (w *subjectPlan) checkOrder(old, wanted *liveVersion) error {
	if wanted.Version == 0 && old.Version < w.latest {
		return fmt.Errorf("the schema is already version %d, so version %d would stay the latest: remove the item, "+
			"or delete the later versions with \"gregor schema delete\"", old.Version, w.latest)
	}
	w.latest = max(w.latest, old.Version)
	return nil
}

func (s *schemaPlanner) same(a, b *liveVersion, normalize bool) bool {
	agrees := func(old, wanted []byte) bool { return len(wanted) == 0 || compactJSON(old) == compactJSON(wanted) }
	alike := a.Type == b.Type && slices.Equal(a.References, b.References) &&
		agrees(a.Metadata, b.Metadata) && agrees(a.RuleSet, b.RuleSet)
	switch {
	case !alike:
		return false
	case a.Schema == b.Schema:
		return true
	case s.parse(a) != nil || s.parse(b) != nil:
		return false
	case normalize:
		return a.parsed.Normal() == b.parsed.Normal()
	}
	return a.parsed.Canonical() == b.parsed.Canonical()
}

// checkNumbers gives a new version its number, and refuses a number or an id that belongs to another schema.
func (s *schemaPlanner) checkNumbers(w *subjectPlan, v *liveVersion) error {
	next := 1
	for _, old := range s.versions[w.Subject] {
		next = max(next, old.Version+1)
		restores := old.deleted && old.ID == v.ID
		if old.Version == v.Version && !restores {
			return fmt.Errorf("version %d exists and cannot change: add the schema as a new item, without version and id",
				v.Version)
		}
	}
	v.Version = cmp.Or(v.Version, next)
	switch owner := s.byID[v.qualifiedID()]; {
	case v.ID == 0 && v.Version != next:
		return fmt.Errorf("the schema would be version %d, not %d: remove the version, or add an id", next, v.Version)
	case v.ID > 0 && w.registers:
		return errors.New("a version with an id cannot follow a new one without")
	case v.ID > 0 && owner != nil && !s.same(owner, v, false):
		return fmt.Errorf("id %d belongs to %s: remove the id, unless records with it are copied here", v.ID, owner.name())
	}
	return nil
}

// checkSchema returns an error if a new version is invalid, or incompatible with the earlier ones.
func (s *schemaPlanner) checkSchema(w *subjectPlan, v *liveVersion) error {
	if err := s.parse(v); err != nil || v.ID > 0 && w.isCopy {
		return err
	}
	level := schema.Level(cmp.Or(w.rules.text(compatibility), string(schema.DefaultLevel)))
	if err := v.parsed.Flaw(); err != nil || level == "NONE" {
		return err
	}
	group := w.rules.text("compatibilityGroup")
	for _, old := range slices.Backward(activeVersions(s.versions[w.Subject])) {
		if old.Version > v.Version || old.property(group) != v.property(group) {
			continue
		}
		if err := s.parse(old); err != nil {
			return fmt.Errorf("version %d: %w", old.Version, err)
		}
		found, err := schema.Compare(old.parsed, v.parsed, level, w.rules.text("compatibilityPolicy") == "LENIENT")
		if len(found) > 0 {
			return fmt.Errorf("the schema is not compatible with version %d (%s): %s", old.Version, level, found[0].Description)
		}
		if err != nil || !level.Transitive() {
			return err
		}
	}
	return nil
}

func (v *liveVersion) property(key string) string {
	var metadata struct{ Properties map[string]string }
	_ = json.Unmarshal(v.Metadata, &metadata) // most versions have none
	return metadata.Properties[key]
}

func (s *schemaPlanner) parse(v *liveVersion) (err error) {
	if v.parsed != nil {
		return nil
	}
	v.parsed, err = schema.Load(v.stored(), func(r schema.Reference) (schema.Stored, error) {
		if found := s.find(r.Subject, r.Version); found != nil {
			return found.stored(), nil
		}
		return schema.Stored{}, fmt.Errorf("there is no version %d of the subject %q", r.Version, r.Subject)
	})
	return err
}

func (v *liveVersion) stored() schema.Stored {
	s := schema.Stored{Format: schema.Format(v.Type.String()), Text: v.Schema}
	for _, r := range v.References {
		s.References = append(s.References, schema.Reference(r))
	}
	return s
}
