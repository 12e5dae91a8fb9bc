package registry

import (
	"fmt"
	"strings"
)

// Contents is what a registry would hold after it has read some records of its topic. The zero value is empty.
type Contents struct{ state *state }

// Add applies the next record. Like a registry, it skips an invalid one.
func (c *Contents) Add(key, value []byte) {
	if c.state == nil {
		c.state = newState()
	}
	if r, err := decode(key, value, 0); err == nil && r != nil {
		c.state.apply(r)
	}
}

// HighestID returns the highest ID that a schema has had, in any context.
func (c *Contents) HighestID() (highest int) {
	if c.state != nil {
		c.state.maxIDs.Scan(func(_ string, id int) bool {
			highest = max(highest, id)
			return true
		})
	}
	return highest
}

// ByID returns a short text for each schema, under a name such as "id 7". Equal schemas have equal texts.
func (c *Contents) ByID() map[string]string {
	return c.describe(func(*version) bool { return true })
}

// OfTopic is like ByID, for the subjects that are named after a topic, for some IDs that its records carry, and for the schemas
// to which these refer.
func (c *Contents) OfTopic(topic string, carried map[int]bool) map[string]string {
	return c.describe(func(v *version) bool {
		context, subject := splitSubject(v.Subject)
		rest, ok := strings.CutPrefix(subject, topic+"-")
		isNamedAfter := ok && !strings.Contains(rest, "-") // "key", "value", or the name of a record
		return isNamedAfter || context == defaultContext && carried[v.ID]
	})
}

func (c *Contents) describe(wanted func(*version) bool) map[string]string {
	texts := map[string]string{}
	if c.state == nil {
		return texts
	}
	var add func(v *version)
	add = func(v *version) {
		name := fmt.Sprint("id ", v.ID)
		if context, _ := splitSubject(v.Subject); context != defaultContext {
			name += " of context " + context
		}
		if texts[name] != "" {
			return
		}
		texts[name] = "GUID " + v.guid.String()
		for _, r := range v.References {
			if other := c.state.version(r.Subject, r.Version); other != nil {
				add(other)
			}
		}
	}
	c.state.subjects.Scan(func(v *version) bool {
		if wanted(v) {
			add(v)
		}
		return true
	})
	return texts
}
