package registry

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// This file chooses the context for a lookup by ID. Deserializers send their topic's subject with the ID. As in Confluent
// Schema Registry, the context in which that subject has the ID wins, and the default context wins a tie or if there is
// no such context. Gregor's own readers add unique=true, and get an error instead of the winner of a tie.

// contextOfID returns the context in which a request's ID is meant.
func (c *call) contextOfID(id int) (string, error) {
	subject := c.query.Get("subject")
	if context, named := schema.ContextOf(subject); named {
		return context, nil
	}
	if subject == "" || c.context != defaultContext {
		return c.context, nil
	}
	own, all := c.state.candidates(id, subject)
	mayBeStale := len(own) == 0 && (len(all) == 0 || len(c.state.maxIDs.Keys()) > 1 && c.flag("unique"))
	if mayBeStale {
		if err := c.refresh(); err != nil {
			return "", err
		}
		own, all = c.state.candidates(id, subject)
	}
	if rival := c.state.withTypeName(id); len(own) > 0 && rival != nil {
		own = append(own, rival)
	}
	inDefault := func(v *version) bool { return contextOf(v) == defaultContext }
	best := own
	if len(own) == 0 && slices.ContainsFunc(all, inDefault) {
		best = all
	}
	if c.flag("unique") && slices.ContainsFunc(best, func(v *version) bool { return v.guid != best[0].guid }) {
		return "", c.ambiguous(id, best)
	}
	if len(best) == 0 || slices.ContainsFunc(best, inDefault) {
		return defaultContext, nil
	}
	return contextOf(best[0]), nil
}

func contextOf(v *version) string {
	context, _ := splitSubject(v.Subject)
	return context
}

// candidates returns one version with the ID from each context. own has those of the contexts in which the ID belongs to
// the subject, or to the subject's topic.
func (s *state) candidates(id int, subject string) (own, all []*version) {
	for _, context := range s.maxIDs.Keys() {
		var first, fitting *version
		s.withID(context, id, func(v *version) bool {
			if first == nil {
				first = v
			}
			if _, name := splitSubject(v.Subject); standsFor(name, subject) {
				fitting = v
			}
			return fitting == nil
		})
		if fitting != nil {
			own = append(own, fitting)
		}
		if first != nil {
			all = append(all, first)
		}
	}
	return own, all
}

// withTypeName returns a version with the ID in the default context whose subject belongs to no topic, or nil. With
// RecordNameStrategy, any topic can have its records.
func (s *state) withTypeName(id int) (found *version) {
	s.withID(defaultContext, id, func(v *version) bool {
		if topicOf(v.Subject) == v.Subject {
			found = v
		}
		return found == nil
	})
	return found
}

// standsFor reports whether a name is the subject, or one that TopicRecordNameStrategy gives to the subject's topic.
func standsFor(name, subject string) bool {
	typeName, ofTopic := strings.CutPrefix(name, topicOf(subject)+"-")
	isType := typeName != "key" && typeName != "value" && !strings.Contains(typeName, "-")
	return name == subject || ofTopic && isType
}

// ambiguous returns the error for an ID that several schemas have. It names only what the client may see.
func (c *call) ambiguous(id int, versions []*version) error {
	var places []string
	for _, v := range versions {
		if c.sees(v.Subject) {
			places = append(places, schema.Qualify(contextOf(v), v.Subject))
		}
	}
	if len(places) == 0 {
		return errNoSchema
	}
	return httpapi.Errorf(schema.CodeAmbiguous, "several contexts have a schema %d (%.500s)", id, strings.Join(places, ", "))
}

// namedReferences returns a version's references for clients, to which a subject without a context means the version's own.
func (v *version) namedReferences() []reference {
	if contextOf(v) == defaultContext {
		return v.References
	}
	named := slices.Clone(v.References)
	for i := range named {
		named[i].Subject = schema.Qualify(defaultContext, named[i].Subject)
	}
	return named
}

// withReferencesFound returns a version whose references name the versions that they mean. Gregor stores a reference
// with its context, but Confluent Schema Registry leaves out the context of the referring subject.
func (s *state) withReferencesFound(v *version) *version {
	if len(v.References) == 0 || contextOf(v) == defaultContext {
		return v
	}
	found := *v
	found.References = slices.Clone(v.References)
	for i, r := range v.References {
		inContext := qualify(contextOf(v), r.Subject)
		if s.version(r.Subject, r.Version) == nil && s.version(inContext, r.Version) != nil {
			found.References[i].Subject = inContext
		}
	}
	return &found
}
