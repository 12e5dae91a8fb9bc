package registry

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// answer is a schema as it is returned to clients.
type answer struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int             `json:"version,omitempty"`
	ID         int             `json:"id,omitempty"`
	MaxID      int             `json:"maxId,omitempty"`
	GUID       string          `json:"guid"`
	Format     schema.Format   `json:"schemaType"`
	References []reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	Written    int64           `json:"ts,omitempty"`
	Deleted    *bool           `json:"deleted,omitempty"`
}

func (v *version) answer() *answer {
	return &answer{Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.guid.String(), Format: v.Format,
		References: v.namedReferences(), Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Schema, Written: v.written, Deleted: &v.Deleted}
}

func (c *call) noSubject() error {
	return httpapi.Errorf(codeNoSubject, "Subject '%s' not found.", c.subject)
}

func noVersion(number any) error {
	return httpapi.Errorf(codeNoVersion, "Version %v not found.", number)
}

var errNoSchema = httpapi.NewError(codeNoSchema, "Schema not found")

func empty(*call) (any, error) { return struct{}{}, nil }

func types(*call) (any, error) {
	return []schema.Format{schema.JSON, schema.Protobuf, schema.Avro}, nil
}

func listSubjects(c *call) (any, error) {
	deleted, only := c.flag("deleted"), c.flag("deletedOnly")
	return c.page(func(yield func(any) bool) {
		c.eachSubject(deleted || only, func(last *version) bool {
			return only && !last.Deleted || yield(last.Subject)
		})
	}, maxSubjects), nil
}

// maxSubjects and maxSchemas limit the length of lists, which clients can read in pages.
const maxSubjects, maxSchemas = 20_000, 1000

// eachSubject calls f for the last version of each subject that the request selects and the client is allowed to see.
func (c *call) eachSubject(deleted bool, f func(last *version) bool) {
	prefix := c.query.Get("subjectPrefix")
	if rest, all := strings.CutPrefix(prefix, ":*:"); all || prefix == "" && c.context == defaultContext {
		prefix = rest
	} else {
		prefix = qualify(c.context, prefix)
	}
	c.state.eachSubject(prefix, deleted, func(last *version) bool { return !c.sees(last.Subject) || f(last) })
}

func listSchemas(c *call) (any, error) {
	deleted, latest := c.flag("deleted"), c.flag("latestOnly")
	return c.page(func(yield func(any) bool) {
		c.eachSubject(deleted, func(last *version) bool {
			all := []*version{last}
			if !latest {
				all = c.state.versions(last.Subject, deleted)
			}
			return !slices.ContainsFunc(all, func(v *version) bool { return !yield(v.answer()) })
		})
	}, maxSchemas), nil
}

// versions returns the versions of the subject. If there are none, it first reads what other nodes have written.
func (c *call) versions(deleted bool) ([]*version, error) {
	all := c.state.versions(c.subject, deleted)
	if len(all) == 0 {
		if err := c.refresh(); err != nil {
			return nil, err
		}
		if all = c.state.versions(c.subject, deleted); len(all) == 0 {
			return nil, c.noSubject()
		}
	}
	return all, nil
}

func listVersions(c *call) (any, error) {
	all, err := c.versions(c.flag("deleted"))
	return numbers(all), err
}

func numbers(all []*version) []int {
	n := make([]int, len(all))
	for i, v := range all {
		n[i] = v.Version
	}
	return n
}

// version returns the version that the request path names.
func (c *call) version(deleted bool) (*version, error) {
	all, err := c.versions(deleted)
	if err != nil {
		return nil, err
	}
	if c.rest == "latest" || c.rest == "-1" {
		return all[len(all)-1], nil
	}
	number, err := strconv.Atoi(c.rest)
	if err != nil || number < 1 {
		return nil, httpapi.Errorf(codeInvalidVersion, "invalid version %q: use a positive number or \"latest\"", c.rest)
	}
	for range 2 {
		if v := c.state.version(c.subject, number); v != nil && (deleted || !v.Deleted) {
			return v, nil
		}
		if err := c.refresh(); err != nil {
			return nil, err
		}
	}
	return nil, noVersion(number)
}

func oneVersion(c *call) (any, error) {
	v, err := c.version(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return c.formatted(v)
}

// formatted returns the answer for a version. Some clients ask for a compiled Protobuf schema.
func (c *call) formatted(v *version) (*answer, error) {
	a := v.answer()
	if c.query.Get("format") != "serialized" || v.Format != schema.Protobuf {
		return a, nil
	}
	parsed, err := c.parse(v)
	if err == nil {
		a.Schema, err = parsed.Compile()
	}
	return a, err
}

func textOfVersion(c *call) (any, error) {
	v, err := c.version(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return Response{Status: 200, Body: []byte(v.Schema)}, nil
}

func referencedBy(c *call) (any, error) {
	v, err := c.version(true)
	if err != nil {
		return nil, err
	}
	ids := []int{}
	for _, user := range c.state.usedBy(v.Subject, v.Version, false) {
		ids = append(ids, user.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func versionWithMetadata(c *call) (any, error) {
	all, err := c.versions(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	keys, values := c.query["key"], c.query["value"]
	for _, v := range slices.Backward(all) {
		matches := len(keys) == len(values)
		for i := 0; matches && i < len(keys); i++ {
			matches = v.property(keys[i]) == values[i]
		}
		if matches {
			return v.answer(), nil
		}
	}
	return nil, errNoSchema
}

// withID returns the versions with the ID from the request path, limited to those that the client is allowed to see.
func (c *call) withID(deleted bool) ([]*version, error) {
	id, err := strconv.Atoi(c.rest)
	if err != nil {
		return nil, httpapi.Errorf(codeNotFound, "invalid ID %q: use a number", c.rest)
	}
	context, err := c.contextOfID(id)
	if err != nil {
		return nil, err
	}
	var all []*version
	for range 2 {
		c.state.withID(context, id, func(v *version) bool {
			if (deleted || !v.Deleted) && c.sees(v.Subject) {
				all = append(all, v)
			}
			return len(all) < maxSubjects
		})
		if len(all) > 0 {
			return all, nil
		}
		if err := c.refresh(); err != nil { // another node may just have registered it
			return nil, err
		}
	}
	return nil, errNoSchema
}

func schemaByID(c *call) (any, error) {
	all, err := c.withID(true)
	if err != nil {
		return nil, err
	}
	a, err := c.formatted(all[0])
	if err == nil && c.flag("fetchMaxId") {
		context, _ := splitSubject(all[0].Subject)
		a.MaxID, _ = c.state.maxIDs.Get(context)
	}
	a.ID = 0 // the client already knows it
	return a, err
}

func textByID(c *call) (any, error) {
	all, err := c.withID(true)
	if err != nil {
		return nil, err
	}
	return Response{Status: 200, Body: []byte(all[0].Schema)}, nil
}

func subjectsOfID(c *call) (any, error) {
	all, err := c.withID(c.flag("deleted"))
	subjects := make([]string, len(all))
	for i, v := range all {
		subjects[i] = v.Subject
	}
	return slices.Compact(subjects), err
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func versionsOfID(c *call) (any, error) {
	all, err := c.withID(c.flag("deleted"))
	versions := make([]subjectVersion, len(all))
	for i, v := range all {
		versions[i] = subjectVersion{v.Subject, v.Version}
	}
	return versions, err
}

// withGUID returns the versions with the GUID from the request path, limited to those that the client is allowed to
// see.
func (c *call) withGUID() (all []*version, err error) {
	var g guid
	text, err := hex.DecodeString(strings.ReplaceAll(c.rest, "-", ""))
	if err != nil || copy(g[:], text) != len(g) || len(text) != len(g) {
		return nil, httpapi.Errorf(codeNotFound, "invalid GUID %q", c.rest)
	}
	for range 2 {
		c.state.withGUID(g, func(v *version) bool {
			if c.sees(v.Subject) {
				all = append(all, v)
			}
			return len(all) < maxSubjects
		})
		if len(all) > 0 {
			return all, nil
		}
		if err := c.refresh(); err != nil {
			return nil, err
		}
	}
	return nil, errNoSchema
}

func schemaByGUID(c *call) (any, error) {
	all, err := c.withGUID()
	if err != nil {
		return nil, err
	}
	return c.formatted(all[0])
}

type contextID struct {
	Context string `json:"context"`
	ID      int    `json:"id"`
}

func idsOfGUID(c *call) (any, error) {
	all, err := c.withGUID()
	ids := make([]contextID, len(all))
	for i, v := range all {
		context, _ := splitSubject(v.Subject)
		ids[i] = contextID{context, v.ID}
	}
	return slices.Compact(ids), err
}

// submission is a schema that a client sends.
type submission struct {
	Schema     string          `json:"schema"`
	Format     schema.Format   `json:"schemaType"`
	References []reference     `json:"references"`
	Metadata   json.RawMessage `json:"metadata"`
	RuleSet    json.RawMessage `json:"ruleSet"`
	ID         int             `json:"id"`
	Version    int             `json:"version"`
}

// unmarshal decodes the request body.
func (c *call) unmarshal(v any) error {
	if err := textfile.UnmarshalJSON(c.Body, v); err != nil {
		return httpapi.NewError(codeMalformed, "invalid JSON in the request: "+err.Error())
	}
	return nil
}

// candidate is a schema that a client has sent. It may be a version that an older registry has accepted, so its flaws
// count only when it is about to become a new version.
type candidate struct {
	version
	parsed *schema.Schema // nil if the schema cannot be parsed; the version then has the text as the client sent it
	flaw   error          // the response for a schema that must not become a new version
}

// submitted returns the schema in the request, in the form in which it is stored.
func (c *call) submitted() (*submission, *candidate, error) {
	s := new(submission)
	if err := c.unmarshal(s); err != nil {
		return nil, nil, err
	}
	if len(s.References) > 0 { // they may have just been registered through another node
		if err := c.refresh(); err != nil {
			return nil, nil, err
		}
	}
	latest := c.state.latest(c.subject)
	repeats := s.Schema == "" && latest != nil // reuse the latest schema, with new metadata or rules
	if repeats {
		s.Schema, s.Format, s.References = latest.Schema, latest.Format, latest.namedReferences()
	}
	v := version{Subject: c.subject, Format: cmp.Or(s.Format, schema.Avro), References: slices.Clone(s.References), Schema: s.Schema,
		Metadata: compact(s.Metadata), RuleSet: compact(s.RuleSet)}
	for i := range v.References {
		r := &v.References[i]
		context, _ := splitSubject(c.subject)
		r.Subject = qualify(context, r.Subject)
		if !repeats && c.May != nil && !c.May(auth.Describe, topicOf(r.Subject), false) { // as if the subject did not exist
			return nil, nil, invalidSchema(missing(*r))
		}
		if latest := c.state.latest(r.Subject); r.Version == -1 && latest != nil {
			r.Version = latest.Version
		}
	}
	parsed, err := c.parse(&v)
	if c.ctx.Err() != nil {
		return nil, nil, c.ctx.Err()
	} else if err != nil {
		return s, &candidate{v, nil, invalidSchema(err)}, nil
	}
	normalize := c.state.effective(c.subject).Normalize
	if v.Schema = parsed.Canonical(); c.flag("normalize") || normalize != nil && *normalize {
		v.Schema = parsed.Normal()
	}
	v.identify()
	if repeats {
		return s, &candidate{v, parsed, nil}, nil
	}
	return s, &candidate{v, parsed, invalidSchema(parsed.Flaw())}, nil
}

// invalidSchema returns the response for an error in a schema, or nil if err is nil.
func invalidSchema(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, schema.ErrTooLarge):
		return httpapi.NewError(codeTooLarge, err.Error())
	}
	return httpapi.NewError(codeInvalidSchema, "Invalid schema: "+err.Error())
}

// missing returns the error for a reference to a schema that does not exist.
func missing(r reference) error {
	return fmt.Errorf("reference %q: there is no version %d of subject %q", r.Name, r.Version, r.Subject)
}

func compact(text json.RawMessage) json.RawMessage {
	var b bytes.Buffer
	if err := json.Compact(&b, text); err != nil || b.String() == "null" {
		return nil // text comes from a valid JSON request, so Compact fails only if text is empty
	}
	return b.Bytes()
}

// parse parses a version together with the schemas that it refers to.
func (c *call) parse(v *version) (*schema.Schema, error) {
	if err := c.acquire(); err != nil {
		return nil, err
	}
	return schema.Load(v.stored(), func(r schema.Reference) (schema.Stored, error) {
		target := c.state.version(r.Subject, r.Version)
		if target == nil {
			return schema.Stored{}, missing(reference(r))
		}
		return target.stored(), nil
	})
}

// lookUp finds the version of a subject that has the schema in the request.
func lookUp(c *call) (any, error) {
	_, sent, err := c.submitted()
	if err != nil {
		return nil, err
	}
	deleted := c.flag("deleted")
	for range 2 {
		all, err := c.versions(deleted)
		if err != nil && sent.parsed == nil {
			break
		} else if err != nil {
			return nil, err
		}
		v, err := c.match(all, sent)
		if err != nil {
			return nil, err
		} else if v != nil {
			a := v.answer()
			a.Written, a.Deleted = 0, nil
			return a, nil
		}
		if err := c.refresh(); err != nil {
			return nil, err
		}
	}
	if sent.parsed == nil {
		return nil, sent.flaw
	}
	return nil, errNoSchema
}
