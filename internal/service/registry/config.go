package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The modes of a subject, of a context, or of the whole registry.
const (
	readWrite        = "READWRITE"
	readOnly         = "READONLY"
	readOnlyOverride = "READONLY_OVERRIDE" // read-only, regardless of per-subject modes
	importing        = "IMPORT"            // clients choose schema IDs and version numbers
)

// checkWritable returns an error if a mode does not allow clients to register or delete versions.
func (c *call) checkWritable(mode string) error {
	if mode == readOnly || mode == readOnlyOverride {
		return httpapi.Errorf(codeNotPermitted, "Subject %s is in read-only mode", c.subject)
	}
	return nil
}

// submittedSettings are the settings in a request. Responses use a different name for the compatibility level.
type submittedSettings struct {
	Alias               *string `json:"alias,omitempty"`
	Normalize           *bool   `json:"normalize,omitempty"`
	Compatibility       string  `json:"compatibility,omitempty"`
	CompatibilityPolicy string  `json:"compatibilityPolicy,omitempty"`
	CompatibilityGroup  *string `json:"compatibilityGroup,omitempty"`
}

func getConfig(c *call) (any, error) {
	own, ok := c.state.settings.Get(c.subject)
	if !ok && (c.subject == "" || c.flag("defaultToGlobal")) {
		own = c.state.effective(c.subject)
	} else if !ok {
		return nil, c.noLevel()
	}
	own.Subject = ""
	own.CompatibilityLevel = cmp.Or(own.CompatibilityLevel, c.state.effective(c.subject).CompatibilityLevel)
	return own, nil
}

func (c *call) noLevel() error {
	return httpapi.Errorf(codeNoLevel, "Subject '%s' does not have subject-level compatibility configured", c.subject)
}

func putConfig(c *call) (any, error) {
	var sent submittedSettings
	if err := c.unmarshal(&sent); err != nil {
		return nil, err
	}
	sent.Compatibility, sent.CompatibilityPolicy = strings.ToUpper(sent.Compatibility), strings.ToUpper(sent.CompatibilityPolicy)
	if level := schema.Level(sent.Compatibility); level != "" && !slices.Contains(schema.Levels, level) {
		return nil, httpapi.Errorf(codeInvalidLevel, "invalid compatibility level %q: use one of %v", level, schema.Levels)
	}
	if !slices.Contains([]string{"", "STRICT", "LENIENT"}, sent.CompatibilityPolicy) {
		return nil, httpapi.Errorf(codeInvalidLevel, "invalid compatibility policy %q: use STRICT or LENIENT", sent.CompatibilityPolicy)
	}
	return sent, c.change(func(s *state) ([]*record, error) {
		own, _ := s.settings.Get(c.subject)
		own.Subject = c.subject
		own.Normalize = cmp.Or(sent.Normalize, own.Normalize)
		own.CompatibilityLevel = cmp.Or(schema.Level(sent.Compatibility), own.CompatibilityLevel)
		own.CompatibilityPolicy = cmp.Or(sent.CompatibilityPolicy, own.CompatibilityPolicy)
		own.CompatibilityGroup = *cmp.Or(sent.CompatibilityGroup, &own.CompatibilityGroup)
		own.Alias = *cmp.Or(sent.Alias, &own.Alias)
		return []*record{{key{Type: configRecord, Subject: c.subject}, &own}}, nil
	})
}

func deleteConfig(c *call) (any, error) {
	var old settings
	err := c.change(func(s *state) ([]*record, error) {
		var ok bool
		if old, ok = s.settings.Get(c.subject); !ok {
			if c.subject != "" {
				return nil, c.noLevel()
			}
			old.CompatibilityLevel = schema.DefaultLevel
			return nil, nil
		}
		return []*record{{key: key{Type: configRecord, Subject: c.subject}}}, nil
	})
	old.Subject = ""
	return old, err
}

func getMode(c *call) (any, error) {
	mode, ok := c.state.modes.Get(c.subject)
	if !ok && (c.subject == "" || c.flag("defaultToGlobal")) {
		mode = c.state.mode(c.subject)
	} else if !ok {
		return nil, c.noMode()
	}
	return modeValue{Mode: mode}, nil
}

func (c *call) noMode() error {
	return httpapi.Errorf(codeNoMode, "Subject '%s' does not have subject-level mode configured", c.subject)
}

func putMode(c *call) (any, error) {
	var sent modeValue
	if err := c.unmarshal(&sent); err != nil {
		return nil, err
	}
	modes := []string{readWrite, readOnly, readOnlyOverride, importing}
	if sent.Mode = strings.ToUpper(sent.Mode); !slices.Contains(modes, sent.Mode) {
		return nil, httpapi.Errorf(codeInvalidMode, "invalid mode %q: use one of %s", sent.Mode, strings.Join(modes, ", "))
	}
	return modeValue{Mode: sent.Mode}, c.change(func(s *state) ([]*record, error) {
		var records []*record
		if sent.Mode == importing && s.mode(c.subject) != importing && !c.flag("force") {
			exists := s.latest(c.subject) != nil
			if context, name := splitSubject(c.subject); name == "" { // a context, or the whole registry
				s.eachSubject(joinSubject(context, ""), false, func(*version) bool {
					exists = true
					return false
				})
			}
			if exists {
				return nil, httpapi.NewError(codeNotPermitted, "cannot import over existing subjects: delete them first, or use force=true")
			}
			if c.subject != "" && s.last(c.subject) != nil {
				records = append(records, &record{key{Type: clearRecord, Subject: c.subject}, &deletion{Subject: c.subject}})
			}
		}
		return append(records, &record{key{Type: modeRecord, Subject: c.subject}, &modeValue{c.subject, sent.Mode}}), nil
	})
}

func deleteMode(c *call) (any, error) {
	old := readWrite
	err := c.change(func(s *state) ([]*record, error) {
		mode, ok := s.modes.Get(c.subject)
		if !ok && c.subject != "" {
			return nil, c.noMode()
		} else if !ok {
			return nil, nil
		}
		old = mode
		return []*record{{key: key{Type: modeRecord, Subject: c.subject}}}, nil
	})
	return modeValue{Mode: old}, err
}

func listContexts(c *call) (any, error) {
	contexts := []string{defaultContext}
	for _, name := range c.state.maxIDs.Keys() {
		if name != defaultContext {
			contexts = append(contexts, name)
		}
	}
	return contexts, nil
}

func clusterID(c *call) (any, error) {
	type clusters struct {
		Kafka    string `json:"kafka-cluster"`
		Registry string `json:"schema-registry-cluster"`
	}
	type scope struct {
		Path     []string `json:"path"`
		Clusters clusters `json:"clusters"`
	}
	return struct {
		Scope scope `json:"scope"`
	}{scope{[]string{}, clusters{c.registry.ClusterID(), transactionalID}}}, nil
}

// release returns the Confluent Schema Registry version whose API this registry implements. Some tools check this
// version.
func release(*call) (any, error) {
	return map[string]string{"version": "8.0.0", "commitId": "gregor"}, nil
}
