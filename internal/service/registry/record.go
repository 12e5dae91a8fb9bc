package registry

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Topic is the topic that stores all schemas. Its records use Confluent Schema Registry's format, so Gregor and
// Confluent Schema Registry can read each other's topics. Keys are compared byte by byte when the topic is compacted,
// so the order of the JSON fields in a key matters.
const Topic = "_schemas"

// Record types.
const (
	schemaRecord  = "SCHEMA"
	configRecord  = "CONFIG"
	modeRecord    = "MODE"
	deleteRecord  = "DELETE_SUBJECT" // marks all versions up to a given one as deleted
	clearRecord   = "CLEAR_SUBJECT"  // permanently removes a subject before versions are imported into it
	contextRecord = "CONTEXT"
)

type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	Magic   int    `json:"magic"`
}

// record is a decoded record of the topic. The value is nil for a tombstone.
type record struct {
	key   key
	value any
}

// version is one version of a subject. It is immutable.
type version struct {
	Subject    string          `json:"subject"`
	Version    int             `json:"version"`
	ID         int             `json:"id"`
	Format     schema.Format   `json:"schemaType,omitempty"`
	References []reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	Deleted    bool            `json:"deleted"`

	guid    guid
	written int64 // Unix milliseconds
}

// reference names a schema that another schema depends on.
type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// deletion is the value of a DELETE_SUBJECT record.
type deletion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

type contextValue struct {
	Tenant  string `json:"tenant"`
	Context string `json:"context"`
}

type modeValue struct {
	Subject string `json:"subject,omitempty"`
	Mode    string `json:"mode"`
}

// settings are the rules for new versions in a subject, a context, or the whole registry. Unset fields are inherited
// from the enclosing scope.
type settings struct {
	Subject             string       `json:"subject,omitempty"`
	Alias               string       `json:"alias,omitempty"` // the subject to which reads are redirected
	Normalize           *bool        `json:"normalize,omitempty"`
	CompatibilityLevel  schema.Level `json:"compatibilityLevel,omitempty"`
	CompatibilityPolicy string       `json:"compatibilityPolicy,omitempty"` // STRICT or LENIENT
	CompatibilityGroup  string       `json:"compatibilityGroup,omitempty"`  // a key in the version metadata
}

// guid identifies a schema with its references, metadata and rules. It is the same in all registries.
type guid [16]byte

func (g guid) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func (v *version) identify() {
	h := md5.New()
	h.Write([]byte(v.Schema))
	for _, r := range v.References {
		h.Write([]byte(r.Name))
		h.Write([]byte(r.Subject))
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(r.Version)))
	}
	for _, more := range []json.RawMessage{v.Metadata, v.RuleSet} {
		if more != nil {
			h.Write([]byte{1})
			h.Write(more)
		}
	}
	h.Sum(v.guid[:0])
}

// alike reports whether two versions have the same schema, apart from its text. It compares metadata and rules only if v
// has any.
func (v *version) alike(other *version) bool {
	return v.Format == other.Format && slices.Equal(v.References, other.References) &&
		(v.Metadata == nil || bytes.Equal(v.Metadata, other.Metadata)) && (v.RuleSet == nil || bytes.Equal(v.RuleSet, other.RuleSet))
}

func (v *version) stored() schema.Stored {
	s := schema.Stored{Format: v.Format, Text: v.Schema}
	for _, r := range v.References {
		s.References = append(s.References, schema.Reference(r))
	}
	return s
}

// property returns a value from the metadata.
func (v *version) property(key string) string {
	var m struct {
		Properties map[string]string `json:"properties"`
	}
	_ = json.Unmarshal(v.Metadata, &m) // without metadata, there are no properties
	return m.Properties[key]
}

// encode returns a value as compact JSON. Like other registries, and unlike json.Marshal, it does not escape characters
// for HTML.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// Subjects outside the default context have the form :.CONTEXT:NAME.
const (
	defaultContext = "."
	contextPrefix  = ":."
)

// splitSubject returns the context of a subject, and its name in that context.
func splitSubject(subject string) (context, name string) {
	if rest, ok := strings.CutPrefix(subject, contextPrefix); ok {
		if context, name, ok := strings.Cut(rest, ":"); ok {
			return "." + context, name
		}
	}
	return defaultContext, subject
}

func joinSubject(context, name string) string {
	if context == defaultContext {
		return name
	}
	return ":" + context + ":" + name
}

// qualify returns the full name of a subject in a request for the given context. If the name already includes a
// context, that context takes precedence.
func qualify(context, subject string) string {
	if in, name := splitSubject(subject); in != defaultContext || strings.HasPrefix(subject, contextPrefix) {
		return joinSubject(in, name)
	}
	return joinSubject(context, subject)
}
