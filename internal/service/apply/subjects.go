package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// schemaPlanner plans the changes to the registry.
type schemaPlanner struct {
	*planner
	versions    map[string][]*liveVersion // by subject, including those that are planned so far
	byID        map[string]*liveVersion
	wanted      map[string]*subjectPlan
	defaultMode string
}

// subjectPlan is a subject in the files, and how far its planning has got.
type subjectPlan struct {
	subject
	rules     stored // the effective configs after the plan
	mode      string // its own mode now
	isCopy    bool   // it is new, or an import into it has begun
	next      int    // the index of the first version that is not planned
	latest    int    // the highest version number among the planned items
	busy      bool   // one of its versions waits for its references to be planned
	imports   bool
	registers bool
}

func (p *planner) planSchemas() error {
	if len(p.spec.Schemas) == 0 && !p.usesRegistry() {
		return nil
	}
	have, err := p.subjects()
	if err != nil {
		return err
	}
	s := &schemaPlanner{planner: p, versions: maps.Clone(have), byID: map[string]*liveVersion{},
		wanted: map[string]*subjectPlan{}}
	for _, name := range sortedKeys(have) {
		for _, v := range have[name] {
			s.byID[v.qualifiedID()] = v
		}
	}
	if err := s.planSubjectConfigs(); err != nil {
		return err
	}
	for _, name := range sortedKeys(s.wanted) {
		w := s.wanted[name]
		for w.next < len(w.Versions) {
			s.planNextVersion(w)
		}
		s.planModes(w)
	}
	if p.count > 0 {
		return nil
	}
	return s.pruneSubjects(have)
}

func (s *schemaPlanner) registryStep(method, path string, body any, params ...sr.Param) step {
	return func(ctx context.Context) error {
		return s.Registry.Do(sr.WithParams(ctx, params...), method, path, body, new(any))
	}
}

func (s *schemaPlanner) planSubjectConfigs() error {
	all := subject{Subject: allSubjects}
	for _, want := range s.spec.Schemas {
		if want.Subject == allSubjects {
			all = want
		} else {
			s.wanted[want.Subject] = &subjectPlan{subject: want}
		}
	}
	defaults, mode, err := s.readSubject(allSubjects)
	if err != nil {
		return err
	}
	s.defaultMode = mode
	if all.Config[compatibility].text == "" && defaults.text(compatibility) == string(schema.DefaultLevel) {
		delete(defaults, compatibility)
	}
	defaults = s.planSubjectConfig(all, defaults)
	for name, found := range s.eachSubject(sortedKeys(s.wanted)) {
		if found.err != nil {
			return found.err
		}
		w, own, mode := s.wanted[name], found.configs, found.mode
		w.mode = mode
		w.isCopy = mode == importing || len(activeVersions(s.versions[name])) == 0
		// A subject that has any config of its own also reports the level that it inherits.
		inherits := own.text(compatibility) == cmp.Or(defaults.text(compatibility), string(schema.DefaultLevel))
		if inherits && len(own) > 1 && w.Config[compatibility].text == "" {
			delete(own, compatibility)
		}
		w.rules = maps.Clone(defaults)
		maps.Copy(w.rules, s.planSubjectConfig(w.subject, own))
	}
	return nil
}

// planSubjectConfig returns the subject's own configs after the plan.
func (s *schemaPlanner) planSubjectConfig(want subject, have stored) stored {
	c := change(want.position, openSubjects, "subject", want.Subject, true)
	changes, _ := s.diff(c, registryDialect, have, want.Config)
	after, path := have.with(changes), subjectPath("/config", want.Subject)
	if slices.ContainsFunc(changes, isReset) {
		c.then(s.registryStep(http.MethodDelete, path, nil)) // the API cannot reset a single config
	}
	if len(changes) > 0 && len(after) > 0 {
		body := map[string]any{}
		for key, text := range after {
			body[key] = *text
			if key == "normalize" {
				body[key] = *text == "true"
			}
		}
		c.then(s.registryStep(http.MethodPut, path, body))
	}
	s.add(c)
	return after
}

// planModes puts a subject in import mode while it gets versions with ids, and leaves it in the wanted mode.
func (s *schemaPlanner) planModes(w *subjectPlan) {
	final := cmp.Or(w.Mode, w.mode)
	interrupted := w.mode == importing && slices.ContainsFunc(w.Versions, func(v version) bool { return v.ID > 0 })
	if w.Mode == "" && w.mode != "" && (interrupted || s.prunes("mode of subject "+w.Subject, "")) {
		final = ""
	}
	locked := func(mode string) bool {
		return s.defaultMode == readOnlyOverride || strings.HasPrefix(cmp.Or(mode, s.defaultMode), readOnly)
	}
	if (w.imports || w.registers) && locked(w.mode) && locked(final) {
		s.fail(w.position, "subject %q is read-only: to add versions, set mode: %s", w.Subject, readWrite)
	}
	if w.imports {
		s.setMode(w, openSubjects, importing)
	}
	if w.registers && !locked(final) {
		s.setMode(w, endImports, final)
	} else if w.registers {
		s.setMode(w, endImports, readWrite)
	}
	s.setMode(w, closeSubjects, final)
}

func (s *schemaPlanner) setMode(w *subjectPlan, when phase, mode string) {
	if mode == w.mode {
		return
	}
	c, path := change(w.position, when, "subject", w.Subject, true), subjectPath("/mode", w.Subject)
	c.detail("mode: %s -> %s", cmp.Or(w.mode, "(default)"), cmp.Or(mode, "(default)"))
	if mode == "" {
		c.then(s.registryStep(http.MethodDelete, path, nil))
	} else { // without force, an import erases the subject's soft-deleted versions
		c.then(s.registryStep(http.MethodPut, path, map[string]string{"mode": mode}, sr.Force))
	}
	w.mode = mode
	s.add(c)
}

// pruneSubjects soft-deletes the subjects that the files do not name, so records with their ids stay readable. Earlier
// versions of the other subjects stay, because a file may have only the latest.
func (s *schemaPlanner) pruneSubjects(have map[string][]*liveVersion) error {
	have = maps.Clone(have)
	maps.DeleteFunc(have, func(_ string, versions []*liveVersion) bool { return len(activeVersions(versions)) == 0 })
	for _, name := range sortedKeys(s.wanted) {
		active := activeVersions(s.versions[name])
		if len(s.wanted[name].Versions) > 0 && !active[len(active)-1].named {
			s.note("newer than the files, and kept", "schema "+active[len(active)-1].name())
		}
	}
	extra, named := unnamed(have, s.spec.Schemas, func(one subject) string { return one.Subject })
	if len(extra) == 0 {
		return nil
	}
	reasons, err := s.subjectOwners(extra)
	if err != nil {
		return err
	}
	return s.checkOverlap(named, s.deleteSubjects(extra, reasons))
}

// subjectOwners returns, for each subject, the reason to keep it or "".
func (s *schemaPlanner) subjectOwners(subjects []string) (map[string]string, error) {
	linked, err := s.linkedSchemas()
	if err != nil {
		return nil, err
	}
	owners, err := s.topicOwners()
	reasons := map[string]string{}
	for _, name := range subjects {
		_, mode, unread := s.readSubject(name)
		err = cmp.Or(err, unread)
		reasons[name] = cmp.Or(linked, owners[strings.TrimSuffix(name, "-key")], owners[strings.TrimSuffix(name, "-value")])
		if strings.HasPrefix(cmp.Or(mode, s.defaultMode), readOnly) {
			reasons[name] = "read-only"
		}
	}
	return reasons, err
}

// deleteSubjects deletes each subject after those that refer to it, and returns how many it deletes.
func (s *schemaPlanner) deleteSubjects(extra []string, reasons map[string]string) (deleted int) {
	users := map[string][]string{}
	for _, name := range sortedKeys(s.versions) {
		for _, v := range activeVersions(s.versions[name]) {
			for _, r := range v.References {
				users[r.Subject] = append(users[r.Subject], name)
			}
		}
	}
	gone := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		reason, pending := reasons[name]
		if !pending {
			return
		}
		delete(reasons, name)
		for _, other := range without(users[name], []string{name}) {
			if visit(other); !gone[other] {
				reason = fmt.Sprintf("the subject %s refers to it", other)
			}
		}
		if s.prunes("subject "+name, reason) {
			gone[name] = true
			c := deletion(deleteData, "subject", name, s.registryStep(http.MethodDelete, subjectPath("/subjects", name), nil))
			c.warn("records stay readable, but producers no longer find these schemas")
			s.add(c)
		}
	}
	for _, name := range extra {
		visit(name)
	}
	return len(gone)
}
