package registry

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// errChanged means that the subject changed after a new version was checked, so the check must be repeated.
var errChanged = errors.New("the subject has changed")

// register adds a version to a subject, unless the subject already has the schema.
func register(c *call) (any, error) {
	for {
		sent, v, err := c.submitted()
		if err != nil {
			return nil, err
		}
		known, err := c.match(c.state.versions(c.subject, false), v)
		if err != nil {
			return nil, err
		} else if known != nil && (sent.ID == 0 || sent.ID == known.ID) {
			return registered(known), nil
		}
		created, err := c.create(sent, v)
		if err != errChanged {
			if err != nil {
				return nil, err
			}
			return registered(created), nil
		}
		if err := c.refresh(); err != nil {
			return nil, err
		}
	}
}

func registered(v *version) *answer {
	a := v.answer()
	a.Subject, a.Written, a.Deleted = "", 0, nil
	return a
}

// create checks a new version and writes it.
func (c *call) create(sent *submission, v *candidate) (*version, error) {
	if err := c.leads(); err != nil {
		return nil, err // only the leader checks new versions
	}
	if strings.TrimSpace(c.subject) == "" {
		return nil, httpapi.NewError(codeInvalidSubject, "the subject name is empty")
	}
	if _, name := splitSubject(c.subject); name == highestIDSubject {
		return nil, httpapi.Errorf(codeInvalidSubject, "the subject name %s is reserved: choose another name", name)
	}
	mode, rules, last := c.state.mode(c.subject), c.state.effective(c.subject), c.state.last(c.subject)
	if v.flaw != nil && (mode != importing || v.parsed == nil) { // an import copies what another registry has accepted
		return nil, v.flaw
	}
	if err := c.checkWritable(mode); err != nil {
		return nil, err
	}
	if mode != importing {
		if sent.ID > 0 {
			return nil, httpapi.Errorf(codeNotPermitted, "Subject %s is not in import mode", c.subject)
		}
		problems, err := c.check(v, c.state.versions(c.subject, false), rules)
		if err != nil {
			return nil, err
		}
		if len(problems) > 0 {
			return nil, httpapi.Errorf(codeIncompatible, "Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]", c.subject, strings.Join(problems, ", "))
		}
	}
	created := v.version
	return &created, c.change(func(s *state) ([]*record, error) {
		if s.last(c.subject) != last || s.effective(c.subject) != rules || s.mode(c.subject) != mode {
			return nil, errChanged
		}
		for _, r := range created.References {
			if target := s.version(r.Subject, r.Version); target == nil || target.Deleted {
				return nil, httpapi.Errorf(codeInvalidSchema, "Invalid schema: there is no version %d of subject %q", r.Version, r.Subject)
			}
		}
		context, _ := splitSubject(c.subject)
		log := c.registry.logs.current.Load()
		return s.assign(&created, sent, max(log.usedIDs[context], c.registry.skippedIDs()+lostIDs(log.start.Load())))
	})
}

// assign gives a new version its number and ID, and returns the records to write.
func (s *state) assign(v *version, sent *submission, skipped int) ([]*record, error) {
	context, _ := splitSubject(v.Subject)
	highest, known := s.maxIDs.Get(context)
	v.Version, v.ID = 1, max(highest, skipped)+1
	if last := s.last(v.Subject); last != nil {
		v.Version = last.Version + 1
	}
	s.withGUID(v.guid, func(same *version) bool {
		in, _ := splitSubject(same.Subject)
		found := in == context && same.Format == v.Format // the GUID does not depend on the format
		if found {
			v.ID = same.ID
		}
		return !found
	})
	if sent.ID > 0 { // in import mode
		v.ID = sent.ID
		if sent.Version > 0 {
			v.Version = sent.Version
		}
		var other *version
		s.withID(context, v.ID, func(o *version) bool {
			other = o
			return false
		})
		if other != nil && other.guid != v.guid {
			return nil, httpapi.Errorf(codeIDMismatch, "ID %d belongs to another schema", v.ID)
		}
	}
	records := []*record{{key{Type: schemaRecord, Subject: v.Subject, Version: v.Version, Magic: 1}, v}}
	if !known && context != defaultContext {
		first := &record{key{Type: contextRecord, Tenant: "default", Context: context}, &contextValue{"default", context}}
		records = slices.Insert(records, 0, first)
	}
	return records, nil
}

// check returns the reasons why a schema is incompatible with an earlier version, or nil. It goes through the versions
// from newest to oldest, and stops at the first incompatible one.
func (c *call) check(v *candidate, versions []*version, rules settings) ([]string, error) {
	level := rules.CompatibilityLevel
	if key := rules.CompatibilityGroup; key != "" {
		versions = slices.DeleteFunc(slices.Clone(versions), func(old *version) bool { return old.property(key) != v.property(key) })
	}
	if level == "NONE" || len(versions) == 0 {
		return nil, nil
	}
	if !level.Transitive() {
		versions = versions[len(versions)-1:]
	}
	for _, old := range slices.Backward(versions) {
		if err := c.ctx.Err(); err != nil {
			return nil, err
		}
		parsed, err := c.parse(old)
		if err != nil {
			return nil, httpapi.Errorf(codeInvalidSchema, "cannot compare the schema with version %d: %v; "+
				"delete that version, or set the subject's compatibility level to NONE", old.Version, err)
		}
		problems, err := schema.Compare(parsed, v.parsed, level, rules.CompatibilityPolicy == "LENIENT")
		if err != nil {
			return nil, httpapi.NewError(codeTooLarge, err.Error())
		}
		if len(problems) == 0 {
			continue
		}
		var texts []string
		for _, p := range problems {
			texts = append(texts, fmt.Sprintf("{errorType:'%s', description:'%s', additionalInfo:'%s'}", p.Type, p.Description, p.Path))
		}
		return append(texts, fmt.Sprintf("{oldSchemaVersion: %d}", old.Version), fmt.Sprintf("{oldSchema: '%s'}", old.Schema),
			fmt.Sprintf("{validateFields: 'false', compatibility: '%s'}", level)), nil
	}
	return nil, nil
}

type verdict struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages,omitempty"`
}

func checkVersions(c *call) (any, error) { return c.verdict(c.state.versions(c.subject, false)) }

func checkVersion(c *call) (any, error) {
	if len(c.state.versions(c.subject, false)) == 0 {
		return c.verdict(nil)
	}
	old, err := c.version(false)
	if err != nil {
		return nil, err
	}
	return c.verdict([]*version{old})
}

func (c *call) verdict(versions []*version) (any, error) {
	_, v, err := c.submitted()
	if err != nil {
		return nil, err
	}
	if v.flaw != nil {
		known, err := c.match(c.state.versions(c.subject, true), v)
		if known == nil || v.parsed == nil {
			return nil, cmp.Or(err, v.flaw)
		}
	}
	problems, err := c.check(v, versions, c.state.effective(c.subject))
	if err != nil {
		return nil, err
	}
	result := verdict{Compatible: len(problems) == 0}
	if c.flag("verbose") {
		result.Messages = problems
	}
	return result, nil
}

func deleteVersion(c *call) (any, error) {
	permanent := c.flag("permanent")
	v, err := c.version(true)
	if err != nil {
		return nil, err
	}
	return v.Version, c.change(func(s *state) ([]*record, error) {
		if err := c.checkWritable(s.mode(c.subject)); err != nil {
			return nil, err
		}
		current := s.version(c.subject, v.Version)
		switch {
		case current == nil:
			return nil, noVersion(v.Version)
		case !permanent && current.Deleted:
			return nil, httpapi.Errorf(codeVersionDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", c.subject, v.Version)
		case permanent && !current.Deleted:
			return nil, httpapi.Errorf(codeVersionNotDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", c.subject, v.Version)
		}
		if err := s.checkUnused(current, permanent); err != nil {
			return nil, err
		}
		r := &record{key: key{Type: schemaRecord, Subject: c.subject, Version: v.Version, Magic: 1}}
		if !permanent {
			deleted := *current
			deleted.Deleted = true
			r.value = &deleted
		}
		return []*record{r}, nil
	})
}

// checkUnused returns an error if versions of other subjects refer to the given one. Deleted versions count only if
// permanent is set.
func (s *state) checkUnused(v *version, permanent bool) error {
	users := slices.DeleteFunc(s.usedBy(v.Subject, v.Version, permanent), func(user *version) bool { return user.Subject == v.Subject })
	if len(users) == 0 {
		return nil
	}
	return httpapi.Errorf(codeReferenced,
		"One or more references exist to the schema {subject=%s,version=%d}: schema ID %d refers to it",
		v.Subject, v.Version, users[0].ID)
}

func deleteSubject(c *call) (any, error) {
	permanent := c.flag("permanent")
	if _, err := c.versions(true); err != nil {
		return nil, err
	}
	var gone []int
	err := c.change(func(s *state) ([]*record, error) {
		if err := c.checkWritable(s.mode(c.subject)); err != nil {
			return nil, err
		}
		all, live := s.versions(c.subject, true), s.versions(c.subject, false)
		switch {
		case len(all) == 0:
			return nil, c.noSubject()
		case !permanent && len(live) == 0:
			return nil, httpapi.Errorf(codeSubjectDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", c.subject)
		case permanent && len(live) > 0:
			return nil, httpapi.Errorf(codeSubjectNotDeleted, "Subject '%s' was not deleted first before being permanently deleted", c.subject)
		case !permanent:
			all = live
		}
		gone = numbers(all)
		var records []*record
		for _, v := range all {
			if err := s.checkUnused(v, permanent); err != nil {
				return nil, err
			}
			if permanent {
				records = append(records, &record{key: key{Type: schemaRecord, Subject: c.subject, Version: v.Version, Magic: 1}})
			}
		}
		if !permanent {
			records = append(records, &record{key{Type: deleteRecord, Subject: c.subject}, &deletion{c.subject, gone[len(gone)-1]}})
		}
		if _, set := s.settings.Get(c.subject); set {
			records = append(records, &record{key: key{Type: configRecord, Subject: c.subject}})
		}
		if _, set := s.modes.Get(c.subject); set {
			records = append(records, &record{key: key{Type: modeRecord, Subject: c.subject}})
		}
		return records, nil
	})
	return gone, err
}
