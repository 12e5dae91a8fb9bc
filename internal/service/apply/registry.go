package apply

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// allSubjects is the subject under which a file has the registry's defaults.
const allSubjects = "*"

// The modes of a subject.
const (
	readWrite        = "READWRITE"
	readOnly         = "READONLY"
	readOnlyOverride = "READONLY_OVERRIDE"
	importing        = "IMPORT"
)

const compatibility = "compatibility"

// subjectConfigs has the configs of a subject, with their values unless any text is valid.
var subjectConfigs = map[string][]string{
	compatibility: {"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"},

	"compatibilityPolicy": {"STRICT", "LENIENT"},
	"compatibilityGroup":  nil,
	"normalize":           {"true", "false"},
	"alias":               nil,
}

var registryDialect = dialect{canonical: verbatim, isSecret: func(_, _ string) bool { return false }}

// liveVersion is a version in the form of the REST API. The registry has it, or will have it after the plan.
type liveVersion struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         int                  `json:"id,omitempty"`
	Type       sr.SchemaType        `json:"schemaType,omitempty"`
	Schema     string               `json:"schema"`
	References []sr.SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`

	deleted bool
	named   bool // the files have it
	parsed  *schema.Schema
}

func (v *liveVersion) name() string { return fmt.Sprintf("%s version %d", v.Subject, v.Version) }

// readSubjects returns the versions of each subject in order, including the soft-deleted ones, which keep their numbers
// and ids.
func (s *state) readSubjects() (map[string][]*liveVersion, error) {
	if err := s.checkRegistry(); err != nil {
		return nil, err
	}
	active, err := s.listVersions()
	if err != nil {
		return nil, err
	}
	versions, err := s.listVersions(sr.ShowDeleted)
	all := map[string][]*liveVersion{}
	for name, v := range versions {
		v.deleted = active[name] == nil
		all[v.Subject] = append(all[v.Subject], v)
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b *liveVersion) int { return a.Version - b.Version })
	}
	return all, err
}

// remedyNamer is an error that already says what to do.
type remedyNamer interface {
	error
	NamesRemedy()
}

func (s *state) checkRegistry() error {
	if s.RegistryNamed {
		return nil
	}
	var id struct {
		Scope struct{ Clusters map[string]string }
	}
	err := s.Registry.Do(s.ctx, http.MethodGet, "/v1/metadata/id", nil, &id)
	if explained, ok := errors.AsType[remedyNamer](err); ok {
		return explained
	}
	if err != nil {
		return fmt.Errorf("%w; give the registry's address with --registry URL", err)
	}
	return s.checkService(id.Scope.Clusters["kafka-cluster"], "--registry")
}

func (s *state) listVersions(params ...sr.Param) (map[string]*liveVersion, error) {
	const pageSize = 1000
	all := map[string]*liveVersion{}
	for {
		var page []*liveVersion
		before := len(all)
		ctx := sr.WithParams(s.ctx, append(params, sr.Offset(before), sr.Limit(pageSize))...)
		if err := s.Registry.Do(ctx, http.MethodGet, "/schemas", nil, &page); err != nil {
			return nil, err
		}
		for _, v := range page {
			all[v.name()] = v
		}
		if len(all) == before { // the end, or an old registry that returns the first page again
			return all, nil
		}
	}
}

func subjectPath(prefix, name string) string {
	if name == allSubjects {
		return prefix
	}
	return prefix + "/" + url.PathEscape(name)
}

// subjectSettings is a result of readSubject.
type subjectSettings struct {
	configs stored
	mode    string
	err     error
}

// eachSubject reads the settings of several subjects at a time, and yields them in order.
func (s *state) eachSubject(names []string) iter.Seq2[string, subjectSettings] {
	const atOnce = 32 // each takes a connection
	read := func(name string) (found subjectSettings) {
		found.configs, found.mode, found.err = s.readSubject(name)
		return found
	}
	return func(yield func(string, subjectSettings) bool) {
		for some := range slices.Chunk(names, atOnce) {
			for i, found := range admin.Each(some, read) {
				if !yield(some[i], found) {
					return
				}
			}
		}
	}
}

// readSubject returns the configs and the mode that are set on a subject itself.
func (s *state) readSubject(name string) (configs stored, mode string, err error) {
	fields := map[string]any{}
	for _, prefix := range []string{"/config", "/mode"} {
		if err := s.Registry.Do(s.ctx, http.MethodGet, subjectPath(prefix, name), nil, &fields); err != nil && !isNotFound(err) {
			return nil, "", fmt.Errorf("subject %q: %w", name, err)
		}
	}
	fields[compatibility] = fields["compatibilityLevel"]
	configs = stored{}
	for key := range subjectConfigs {
		if fields[key] != nil {
			configs[key] = new(fmt.Sprint(fields[key]))
		}
	}
	mode, _ = fields["mode"].(string)
	return configs, mode, nil
}

func activeVersions(all []*liveVersion) []*liveVersion {
	return slices.DeleteFunc(slices.Clone(all), func(v *liveVersion) bool { return v.deleted })
}

func (e *exporter) exportSchemas() error {
	if !e.usesRegistry() {
		return nil
	}
	all, err := e.subjects()
	if err != nil {
		return err
	}
	defaults, _, failure := e.readSubject(allSubjects)
	if failure == nil {
		e.spec.Schemas = section[subject]{}
	}
	if len(defaults) > 1 || len(defaults) == 1 && defaults.text(compatibility) != string(schema.DefaultLevel) {
		e.spec.Schemas = append(e.spec.Schemas, subject{Subject: allSubjects, Config: registryDialect.export("", "", defaults)})
	}
	for name, own := range e.eachSubject(sortedKeys(all)) {
		if err := e.exportSubject(name, own, activeVersions(all[name])); err != nil {
			failure = err
		}
	}
	if failure != nil {
		return failure
	}
	return e.seesAll() // the registry hides the subjects of hidden topics
}

func (e *exporter) exportSubject(name string, own subjectSettings, versions []*liveVersion) error {
	if len(versions) == 0 {
		return nil
	}
	if name == allSubjects {
		return fmt.Errorf("a file cannot express a subject named %s", name)
	}
	if own.err != nil {
		return own.err
	}
	s := subject{Subject: name, Mode: own.mode, Config: registryDialect.export("", "", own.configs)}
	for _, v := range versions {
		one := version{Version: int32(v.Version), ID: int32(v.ID), Type: strings.ToLower(v.Type.String()),
			Metadata: compactJSON(v.Metadata), RuleSet: compactJSON(v.RuleSet), Schema: value{text: v.Schema}}
		for _, r := range v.References {
			one.References = append(one.References, reference{Name: r.Name, Subject: r.Subject, Version: int32(r.Version)})
		}
		s.Versions = append(s.Versions, one)
	}
	e.spec.Schemas = append(e.spec.Schemas, s)
	return nil
}

// compactJSON returns JSON without spaces, or "" if it is invalid.
func compactJSON(text []byte) string {
	var out bytes.Buffer
	_ = json.Compact(&out, text)
	return out.String()
}
