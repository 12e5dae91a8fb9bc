package apply

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// validator finds the mistakes in a Spec that do not depend on the cluster.
type validator struct {
	problems
	declared map[[2]string]position
}

func (s *Spec) validate() error {
	v := &validator{declared: map[[2]string]position{}}
	each(s.Topics, v.topic)
	each(s.Configs, v.resource)
	each(s.Users, v.user)
	each(s.Roles, func(r *role) { v.unique(r.position, "role", r.Name) })
	each(s.ACLs, v.grant)
	each(s.Quotas, v.limits)
	each(s.Schemas, v.subject)
	each(s.Connectors, v.connector)
	return v.err()
}

func each[T any](items []T, visit func(*T)) {
	for i := range items {
		visit(&items[i])
	}
}

func (v *validator) unique(at position, kind, name string) {
	if first, twice := v.declared[[2]string{kind, name}]; twice {
		v.fail(at, "%s %q is also at %s: remove one of them", kind, name, first.place())
	}
	v.declared[[2]string{kind, name}] = at
}

// oneOf checks an optional field, and gives it the spelling of the choice.
func (v *validator) oneOf(at position, field string, text *string, choices ...string) {
	i := slices.IndexFunc(choices, func(choice string) bool { return strings.EqualFold(choice, *text) })
	if i >= 0 {
		*text = choices[i]
	} else if *text != "" {
		v.fail(at.of(field), "invalid %s %q: %s", field, *text, suggest(*text, choices))
	}
}

var leadingZero = regexp.MustCompile(`^[-+]?0\d+$`)

// number refuses a number that YAML tools read as octal, but Kafka as decimal.
func (v *validator) number(key string, number value) {
	if leadingZero.MatchString(number.text) {
		v.fail(number.position, "%s: %s could be octal or decimal: remove the leading zero", key, number.text)
	}
}

func (v *validator) numbers(all settings) {
	for _, key := range sortedKeys(all) {
		if slices.Contains([]config.Type{config.Int, config.Short, config.Long, config.Double}, keyNamed(key).Type) {
			v.number(key, all[key])
		}
	}
}

func (v *validator) topic(t *topic) {
	if err := kafka.CheckTopicName(t.Name); err != nil {
		v.fail(t.of("name"), "%v", err)
	}
	v.unique(t.position, "topic", strings.ReplaceAll(t.Name, "_", ".")) // Kafka refuses names that differ only in this
	v.numbers(t.Config)
}

func (v *validator) resource(r *resource) {
	if _, ok := parseResource(r.Resource); !ok {
		v.fail(r.of("resource"), "invalid resource %q: use broker-defaults, broker:ID, group:NAME or client-metrics:NAME",
			r.Resource)
	}
	v.unique(r.position, "resource", r.Resource)
	v.numbers(r.Config)
}

func (v *validator) user(u *user) {
	v.unique(u.position, "user", u.Name)
	if !u.Password.isReference() {
		v.fail(u.of("password"), "a password does not belong in this file: write {env: VARIABLE} or {file: PATH}")
	}
	each(u.Mechanisms, func(m *string) { v.oneOf(u.position, "mechanisms", m, allMechanisms...) })
	if len(u.Mechanisms) == 0 {
		u.Mechanisms = allMechanisms
	}
}

func (v *validator) grant(g *grant) {
	v.oneOf(g.position, "permission", &g.Permission, "allow", "deny")
	v.oneOf(g.position, "pattern", &g.Pattern, "literal", "prefixed")
	if _, err := g.acls(); err != nil {
		v.fail(g.position, "%v", err)
	}
}

func (v *validator) limits(l *limits) {
	entity, err := l.entity()
	if err != nil {
		v.fail(l.position, "%v", err)
		return
	}
	v.unique(l.position, "quota", entityName(entity))
	for _, key := range sortedKeys(l.Limits) {
		v.number(key, l.Limits[key])
		if _, err := parseLimit(entity, key, l.Limits[key].text); err != nil {
			v.fail(l.Limits[key].position, "%v", err)
		}
	}
}

func (v *validator) subject(s *subject) {
	v.unique(s.position, "subject", s.Subject)
	v.oneOf(s.position, "mode", &s.Mode, readWrite, readOnly, readOnlyOverride, importing)
	if s.Subject == allSubjects && (s.Mode != "" || len(s.Versions) > 0) {
		v.fail(s.position, "the subject %s stands for the registry's defaults, and can only have a config", allSubjects)
	}
	for _, key := range sortedKeys(s.Config) {
		one := s.Config[key]
		choices, known := subjectConfigs[key]
		switch {
		case !known:
			v.fail(one.position, "unknown config %q: %s", key, suggest(key, sortedKeys(subjectConfigs)))
		case one.text == "":
			v.fail(one.position, "%s must be a text", key)
		case choices != nil:
			one.text = strings.ReplaceAll(one.text, "-", "_")
			v.oneOf(one.position, key, &one.text, choices...)
			s.Config[key] = one
		}
	}
	each(s.Versions, func(one *version) {
		v.oneOf(one.position, "type", &one.Type, "avro", "protobuf", "json")
		if one.Schema.env != "" {
			v.fail(one.of("schema"), "schema must be a text or {file: PATH}")
		}
	})
}

func (v *validator) connector(c *connector) {
	v.unique(c.position, "connector", c.Name)
	v.oneOf(c.position, "state", &c.State, sortedKeys(stateVerbs)...)
	if c.Config[classKey].text == "" {
		v.fail(c.of("config"), "connector %q needs the config %s", c.Name, classKey)
	}
	if name, given := c.Config["name"]; given && name.text != c.Name {
		v.fail(name.position, "the config has another name than the connector %q: remove it", c.Name)
	}
	delete(c.Config, "name")
}
