package schema

import (
	"errors"
	"strings"
)

// A registry has contexts, and each context numbers its schemas from 1. So the id in a record does not name a schema by
// itself, and the schema that another context has under that id may decode the record without an error, into other
// fields. Every lookup therefore takes an Identity, and the registry chooses the context by its subject.

// DefaultContext is the context of the subjects that name none. The others have the form :.CONTEXT:NAME.
const DefaultContext = "."

// Identity names a schema in a registry.
type Identity struct {
	ID      int
	Subject string // with its context, if that is known
	// Assumed means that the subject is only the usual one for a record's topic. The lookup then fails with ErrAmbiguous if
	// the id could mean several schemas.
	Assumed bool
}

// ErrAmbiguous means that several contexts have a schema that a record's id could name.
var ErrAmbiguous = errors.New("the schema id is ambiguous")

// CodeAmbiguous is the error code for ErrAmbiguous in the registry's REST API. Only Gregor has it.
const CodeAmbiguous = 40990

// IdentityIn returns the identity of the schema whose id a key or value of the topic begins with.
func IdentityIn(topic string, key bool, id int) Identity {
	return Identity{ID: id, Subject: TopicName.Subject(topic, key, ""), Assumed: true}
}

// In returns the identity with a context that the user has chosen, or unchanged if the context is empty.
func (i Identity) In(context string) Identity {
	i.Subject = Qualify(context, i.Subject)
	return i
}

// Qualify puts a subject into a context, unless the context is empty or the subject names its own. The dot that a
// context begins with is optional.
func Qualify(context, subject string) string {
	if _, named := ContextOf(subject); named || context == "" {
		return subject
	}
	return ":." + strings.TrimPrefix(context, ".") + ":" + subject
}

// ContextOf returns the context of a subject, and whether the subject names it.
func ContextOf(subject string) (context string, named bool) {
	if rest, ok := strings.CutPrefix(subject, ":."); ok {
		if name, _, ok := strings.Cut(rest, ":"); ok {
			return "." + name, true
		}
	}
	return DefaultContext, false
}
