package gateway

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The types of keys and values that have no schema.
const (
	binaryContent = "BINARY" // in base64
	jsonContent   = "JSON"
	textContent   = "STRING"
)

// schemaTypes maps each type that has a schema to the format of that schema.
var schemaTypes = map[string]schema.Format{"AVRO": schema.Avro, "JSONSCHEMA": schema.JSON, "PROTOBUF": schema.Protobuf}

// content is a key or value in a request.
type content struct {
	Type     string          `json:"type"`
	Subject  string          `json:"subject"`
	Strategy string          `json:"subject_name_strategy"`
	ID       int             `json:"schema_id"`
	Version  int             `json:"schema_version"`
	Schema   string          `json:"schema"`
	Data     json.RawMessage `json:"data"`
}

// stored describes a key or value that was written.
type stored struct {
	Type    string `json:"type"`
	Subject string `json:"subject,omitempty"`
	ID      int    `json:"schema_id,omitempty"`
	Version int    `json:"schema_version,omitempty"`
	Size    int    `json:"size"` // -1 for null
}

// Error codes for schema problems.
const (
	codeNoKeySchema   = 42201
	codeNoValueSchema = 42202
	codeMismatch      = 42203 // the data does not match the schema
	codeInvalidSchema = 42205
	codeNoRecord      = 42206
)

// encode returns the bytes for a key or value of a topic, and a description for the response. The bytes are nil if the
// data is JSON null or if v is nil.
func (c *call) encode(topic string, key bool, v *content) ([]byte, *stored, error) {
	if v == nil {
		return nil, nil, nil
	}
	described := &stored{Type: v.Type, Size: -1}
	var data []byte
	var err error
	switch _, hasSchema := schemaTypes[v.Type]; {
	case v.Type == "" || hasSchema:
		var found *registered
		if found, err = c.findSchema(topic, key, v); err != nil {
			return nil, nil, err
		}
		described.Subject, described.ID, described.Version = found.Subject, found.ID, found.Version
		for name, format := range schemaTypes { // any order
			if format == found.parsed.Format() {
				described.Type = name
			}
		}
		data, err = c.encodeWith(found, v.Data)
	case v.Subject+v.Strategy+v.Schema != "" || v.ID != 0 || v.Version != 0:
		return nil, nil, invalid(fmt.Errorf("type %s does not take a schema: omit either the type or the schema", v.Type))
	default:
		data, err = encodePlain(v.Type, v.Data)
	}
	if data != nil {
		described.Size = len(data)
	}
	return data, described, err
}

func isNull(data json.RawMessage) bool { return len(data) == 0 || string(data) == "null" }

// encodePlain returns the bytes for data without a schema.
func encodePlain(contentType string, data json.RawMessage) ([]byte, error) {
	if !slices.Contains([]string{binaryContent, jsonContent, textContent}, contentType) {
		return nil, invalid(fmt.Errorf("unknown type %q: use BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF", contentType))
	}
	if isNull(data) {
		return nil, nil
	}
	if !utf8.Valid(data) { // json.Unmarshal would replace the bytes
		return nil, invalid(errors.New("the data is not valid UTF-8: send other bytes in base64, with the type BINARY"))
	}
	if contentType == jsonContent {
		var compact bytes.Buffer
		err := json.Compact(&compact, data) // cannot fail: the data is valid
		return compact.Bytes(), err
	}
	var text string
	if json.Unmarshal(data, &text) != nil {
		if contentType == textContent && data[0] != '{' && data[0] != '[' { // a number or a boolean
			return data, nil
		}
		return nil, invalid(fmt.Errorf("invalid data %.40s: type %s requires a string", data, contentType))
	}
	if contentType == textContent {
		return []byte(text), nil
	}
	decoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, invalid(fmt.Errorf("invalid data %.40q: type BINARY requires base64", text))
	}
	return decoded, nil
}

// encodeWith encodes data the way a Schema Registry serializer does.
func (c *call) encodeWith(r *registered, data json.RawMessage) ([]byte, error) {
	if isNull(data) {
		return nil, nil
	}
	defer c.gateway.schemas.limit(len(data))()
	if err := c.r.Context().Err(); err != nil {
		return nil, err
	}
	encoded, err := r.parsed.Encode(data, schema.Standard)
	if err != nil {
		return nil, httpapi.Errorf(codeMismatch, "the data does not match schema %d: %v", r.ID, err)
	}
	return append(schema.AppendID(nil, r.ID), encoded...), nil
}

const (
	// largeData is the size in bytes above which keys, values and schemas are processed one at a time.
	largeData = 64 << 10
	// maxSchemaBytes limits the total size of the schemas that a gateway caches.
	maxSchemaBytes = 1 << 20
)

// registered is a schema in the registry, with its version in a subject.
type registered struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	GUID    string `json:"guid"` // depends only on the content
	Format  string `json:"schemaType"`

	parsed *schema.Schema
}

// cacheKey tells schemas apart. The GUID covers only the names of references, which may have been deleted and registered
// again, or belong to another context.
type cacheKey struct {
	context, guid, format string
	id                    int
}

func (r *registered) key() cacheKey {
	context, _ := schema.ContextOf(r.Subject)
	return cacheKey{context, r.GUID, r.Format, r.ID}
}

// schemaCache caches parsed schemas.
type schemaCache struct {
	large sync.Mutex    // held while large data is encoded, or a large schema is parsed
	work  chan struct{} // limits how many schemas and values are processed at the same time

	mu    sync.Mutex // guards the fields below
	known map[cacheKey]*schema.Schema
	size  int
}

// limit waits until the caller may parse or encode input of the given size. Parsing or encoding can take a second and
// use 50 times the input's size in memory. The caller must call done afterwards.
func (s *schemaCache) limit(size int) (done func()) {
	if size > largeData {
		s.large.Lock()
	}
	s.work <- struct{}{}
	return func() {
		<-s.work
		if size > largeData {
			s.large.Unlock()
		}
	}
}

// parse sets r.parsed. It calls read on a cache miss. The registry has already authorized the client to read the
// schema.
func (s *schemaCache) parse(r *registered, read func() (*schema.Schema, error)) (err error) {
	s.mu.Lock()
	r.parsed = s.known[r.key()]
	s.mu.Unlock()
	if r.parsed != nil {
		return nil
	}
	if r.parsed, err = read(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	size := len(r.parsed.Canonical())
	if s.size += size; s.known == nil || s.size > maxSchemaBytes {
		s.known, s.size = map[cacheKey]*schema.Schema{}, size
	}
	s.known[r.key()] = r.parsed
	return nil
}

// findSchema returns the schema for a key or value. If the request contains a new schema, findSchema registers it.
func (c *call) findSchema(topic string, key bool, v *content) (*registered, error) {
	if v.ID != 0 && (v.Version != 0 || v.Schema+v.Type != "") || v.Version != 0 && v.Schema+v.Type != "" {
		return nil, invalid(errors.New("use only one of schema_id, schema_version, and schema with a type"))
	}
	if v.Schema != "" && v.Type == "" {
		return nil, invalid(errors.New("a schema needs a type: use AVRO, JSONSCHEMA or PROTOBUF"))
	}
	subject, err := c.subject(topic, key, v)
	if err != nil {
		return nil, err
	}
	var found *registered
	switch {
	case v.Schema != "":
		found, err = c.register(subject, v)
	case v.ID != 0:
		found, err = c.versionWithID(subject, v.ID)
	default:
		version := "latest"
		if v.Version != 0 {
			version = strconv.Itoa(v.Version)
		}
		found, err = c.version(subject, version)
	}
	if err != nil {
		return nil, err
	}
	read := func() (*schema.Schema, error) {
		return c.schemaOf(schema.Identity{ID: found.ID, Subject: found.Subject})
	}
	if err := c.gateway.schemas.parse(found, read); err != nil {
		return nil, err
	}
	if format := schemaTypes[v.Type]; format != "" && format != found.parsed.Format() {
		return nil, httpapi.Errorf(codeInvalidSchema, "the schema of subject %s has type %s, not %s", found.Subject, found.parsed.Format(), v.Type)
	}
	return found, nil
}

// lookUpSchema calls Options.Schema. It drops the code of the registry's errors, which means something else in this API.
func (g *Gateway) lookUpSchema(ctx context.Context, c Client, of schema.Identity) (*schema.Schema, error) {
	s, err := g.Schema(ctx, c, of)
	if _, coded := errors.AsType[*httpapi.Error](err); coded {
		err = errors.New(err.Error())
	}
	return s, err
}

// schemasOf returns the schemas for the records that a client reads. It has chosen their context with the named setting,
// or left that empty.
func (g *Gateway) schemasOf(c Client, schemaContext, setting string) browse.Schemas {
	return func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		s, err := g.lookUpSchema(ctx, c, of.In(schemaContext))
		if errors.Is(err, schema.ErrAmbiguous) {
			err = httpapi.Errorf(schema.CodeAmbiguous, "%v; choose one with %s, where . is the default context", err, setting)
		}
		return s, err
	}
}

func (c *call) schemaOf(of schema.Identity) (*schema.Schema, error) {
	s, err := c.gateway.lookUpSchema(c.r.Context(), c.Client, of)
	if err == nil && s == nil {
		err = httpapi.Errorf(codeInvalidSchema, "there is no schema with ID %d", of.ID)
	}
	return s, err
}

// strategies are the values of subject_name_strategy.
var strategies = map[string]schema.Strategy{"": schema.TopicName, "TOPIC_NAME": schema.TopicName, "RECORD_NAME": schema.RecordName, "TOPIC_RECORD_NAME": schema.TopicRecordName}

// subject returns the subject for a key or value.
func (c *call) subject(topic string, key bool, v *content) (string, error) {
	strategy, known := strategies[v.Strategy]
	switch {
	case !known:
		return "", invalid(fmt.Errorf("unknown subject_name_strategy %q: use TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME", v.Strategy))
	case v.Subject != "" && v.Strategy != "":
		return "", invalid(errors.New("use either subject or subject_name_strategy"))
	case v.Subject != "":
		return v.Subject, nil
	case strategy == schema.TopicName:
		return strategy.Subject(topic, key, ""), nil
	}
	var named *schema.Schema
	var err error
	switch {
	case v.Schema != "":
		defer c.gateway.schemas.limit(len(v.Schema))()
		if named, err = schema.Parse(schema.Source{Format: schemaTypes[v.Type], Text: v.Schema, Lenient: true}); err != nil {
			err = httpapi.NewError(codeInvalidSchema, "invalid schema: "+err.Error())
		}
	case v.ID != 0:
		named, err = c.schemaOf(schema.Identity{ID: v.ID})
	default:
		err = invalid(fmt.Errorf("strategy %s requires a schema or schema_id", v.Strategy))
	}
	if err != nil {
		return "", err
	}
	return strategy.Subject(topic, key, named.TypeName()), nil
}

// register returns the subject's version that matches the schema in the request, registering the schema if necessary.
func (c *call) register(subject string, v *content) (*registered, error) {
	body, err := json.Marshal(map[string]any{"schema": v.Schema, "schemaType": schemaTypes[v.Type]})
	if err != nil {
		return nil, err
	}
	found := &registered{Subject: subject}
	path := "/subjects/" + url.PathEscape(subject)
	status, err := c.askRegistry(http.MethodPost, path, body, found)
	if status == http.StatusNotFound {
		_, err = c.askRegistry(http.MethodPost, path+"/versions", body, found)
	}
	return found, err
}

func (c *call) version(subject, version string) (*registered, error) {
	found := new(registered)
	_, err := c.askRegistry(http.MethodGet, "/subjects/"+url.PathEscape(subject)+"/versions/"+version, nil, found)
	return found, err
}

// versionWithID returns the subject's version that has the given schema ID.
func (c *call) versionWithID(subject string, id int) (*registered, error) {
	var all []registered
	exact := schema.Qualify(schema.DefaultContext, subject)
	path := fmt.Sprintf("/schemas/ids/%d/versions?subject=%s", id, url.QueryEscape(exact))
	if _, err := c.askRegistry(http.MethodGet, path, nil, &all); err != nil {
		return nil, err
	}
	for _, one := range all {
		if schema.Qualify(schema.DefaultContext, one.Subject) == exact {
			return c.version(subject, strconv.Itoa(one.Version))
		}
	}
	return nil, httpapi.Errorf(codeInvalidSchema, "subject %s has no schema with ID %d: specify the correct subject in \"subject\"", subject, id)
}

// askRegistry sends a request to the schema registry, and decodes the response. It also returns the HTTP status.
func (c *call) askRegistry(method, path string, body []byte, into any) (int, error) {
	status, response := c.gateway.Registry(c.r.Context(), c.Client, method, path, body)
	if status == http.StatusOK {
		return status, json.Unmarshal(response, into)
	}
	refused := new(httpapi.Error)
	if err := json.Unmarshal(response, refused); err != nil {
		return status, err
	}
	if status == http.StatusForbidden || status >= http.StatusInternalServerError {
		return status, refused
	}
	return status, httpapi.NewError(codeInvalidSchema, "the schema registry rejected the request: "+refused.Message)
}
