package convert

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Registry is the schema registry for converters that do not configure their own.
type Registry struct {
	URL       string
	Transport http.RoundTripper // nil for the default
	// Scratch, if set, replaces every registry, also one that a converter names.
	Scratch *Scratch `json:"-"`
}

// registered is a converter that keeps its schemas in a schema registry. Each value begins with a zero byte and the id
// of its schema. The registry groups schemas into subjects, and the subject's name depends on the topic (see ForTopic).
type registered struct {
	client    *sr.Client
	format    format
	key       bool
	strategy  schema.Strategy
	register  bool // new schemas are registered
	latest    bool // all values are written with the subject's latest schema
	normalize bool
	exact     bool   // see ExactOption
	context   string // of the subjects; empty if the registry chooses it

	topics  map[string]*topicConverter
	written map[topicSchema]decoder
	kept    cost // estimated memory used by all cached schemas
}

// topicSchema is a schema id in the records of a topic. In another topic, it may belong to another context.
type topicSchema struct {
	topic string
	id    int
}

// decoder reads values with one schema. If connectors do not support the schema, err says why.
type decoder struct {
	coder
	err error
}

// format translates between Connect schemas and the schemas of one serialization format.
type format interface {
	name() schema.Format
	// text returns a schema in this format.
	text(*connect.Schema) (string, error)
	// open returns a coder for a schema. It adds the coder's estimated memory use to *kept.
	open(s *schema.Schema, kept *cost) (coder, error)
}

// coder reads and writes values that one schema describes.
type coder interface {
	// record returns the full name of the schema's record type.
	record() string
	schema() *connect.Schema
	encode(b []byte, schema *connect.Schema, value any) ([]byte, error)
	decode(data []byte) (any, error)
}

const (
	// registryTimeout limits how long a registry may take to respond.
	registryTimeout = 15 * time.Second
	// maxTopics is the number of topics for which a converter caches schemas.
	maxTopics = 1000
)

// newRegistered returns a converter constructor. The create function parses the format's options.
func newRegistered(create func(config map[string]string) (format, error)) func(map[string]string, Options) (Converter, error) {
	return func(config map[string]string, o Options) (Converter, error) {
		if o.Registry.Scratch != nil {
			f, err := create(config)
			return scratchConverter{f, o.Registry.Scratch, map[int]coder{}}, err
		}
		c := &registered{key: o.Key, context: config["schema.context"], topics: map[string]*topicConverter{},
			written: map[topicSchema]decoder{}}
		var err error
		for _, option := range []struct {
			name    string
			value   *bool
			ifUnset bool
		}{{"auto.register.schemas", &c.register, true}, {"use.latest.version", &c.latest, false}, {"normalize.schemas", &c.normalize, false}} {
			if *option.value, err = boolOption(config, option.name, option.ifUnset); err != nil {
				return nil, err
			}
		}
		if c.exact, err = boolOption(config, ExactOption, false); err != nil {
			return nil, err
		}
		strategy := "value.subject.name.strategy"
		if o.Key {
			strategy = "key.subject.name.strategy"
		}
		if c.strategy, err = schema.ParseStrategy(config[strategy]); err != nil {
			return nil, fmt.Errorf("%s: %w", strategy, err)
		}
		if c.client, err = newRegistryClient(config, o.Registry); err != nil {
			return nil, err
		}
		c.format, err = create(config)
		return c, err
	}
}

func newRegistryClient(config map[string]string, ifUnset Registry) (*sr.Client, error) {
	addresses, transport := config["schema.registry.url"], http.RoundTripper(nil)
	if addresses == "" {
		addresses, transport = ifUnset.URL, ifUnset.Transport
	}
	if addresses == "" {
		return nil, errors.New("schema.registry.url is not set")
	}
	user := config["basic.auth.user.info"]
	var list []string
	for address := range strings.SplitSeq(addresses, ",") {
		parsed, err := url.Parse(strings.TrimSpace(address))
		if err != nil || parsed.Host == "" {
			return nil, errors.New("invalid schema.registry.url: use http://HOST:PORT")
		}
		if parsed.User != nil && user == "" {
			user, err = url.PathUnescape(parsed.User.String())
			if err != nil {
				return nil, errors.New("invalid user name or password in schema.registry.url")
			}
		}
		parsed.User = nil
		list = append(list, strings.TrimSuffix(parsed.String(), "/"))
	}
	options := []sr.ClientOpt{sr.URLs(list...), sr.HTTPClient(&http.Client{Transport: transport, Timeout: registryTimeout})}
	if name, password, ok := strings.Cut(user, ":"); ok {
		options = append(options, sr.BasicAuth(name, password))
	}
	if token := config["bearer.auth.token"]; token != "" {
		options = append(options, sr.BearerToken(token))
	}
	return sr.NewClient(options...)
}

// ForTopic returns the converter for the records of a topic.
func ForTopic(c Converter, topic string) Converter {
	if k, ok := c.(*anyKey); ok {
		return k.forTopic(topic)
	}
	r, ok := c.(*registered)
	if !ok {
		return c
	}
	t := r.topics[topic]
	if r.kept > maxCost || t == nil && len(r.topics) >= maxTopics {
		t, r.kept = nil, 0
		clear(r.topics)
		clear(r.written)
	}
	if t == nil {
		t = &topicConverter{registered: r, topic: topic, encoders: map[*connect.Schema]encoder{}, versions: map[*connect.Schema]*connect.Schema{}}
		r.topics[topic] = t
	}
	return t
}

func (r *registered) Encode(s *connect.Schema, value any) ([]byte, error) {
	return ForTopic(r, "").Encode(s, value)
}

func (r *registered) Decode(data []byte) (*connect.Schema, any, error) {
	return ForTopic(r, "").Decode(data)
}

// topicConverter is a converter for the records of one topic.
type topicConverter struct {
	*registered
	topic    string
	encoders map[*connect.Schema]encoder
	versions map[*connect.Schema]*connect.Schema // copies of schemas, with their versions in the subject
}

// encoder writes values with one schema.
type encoder struct {
	coder
	header []byte
}

func (t *topicConverter) Encode(s *connect.Schema, value any) ([]byte, error) {
	if value == nil {
		return nil, nil
	}
	e, ok := t.encoders[s]
	if !ok {
		var err error
		if e, err = t.newEncoder(s); err != nil {
			return nil, err
		}
		if len(t.encoders) >= maxSchemas {
			clear(t.encoders)
		}
		t.encoders[s] = e
	}
	return e.encode(append(make([]byte, 0, 128), e.header...), s, value)
}

// newEncoder returns an encoder for values with the schema s. It looks up or registers the schema in the registry.
func (t *topicConverter) newEncoder(s *connect.Schema) (e encoder, err error) {
	if t.exact {
		return e, errors.New("a converter with " + ExactOption + "=true only reads records; remove the option")
	}
	ctx, cancel := context.WithTimeout(context.Background(), registryTimeout)
	defer cancel()
	if t.normalize {
		ctx = sr.WithParams(ctx, sr.Normalize)
	}
	if s == nil && !t.latest {
		return e, errors.New("the value has no schema: set use.latest.version=true, " +
			"or use a connector or converter that provides a schema")
	}
	text, record, id := "", "", 0
	var flaw error // a registry refuses a schema with a flaw, but may have it from an older registry
	if s != nil && (!t.latest || t.strategy != schema.TopicName) {
		if text, err = t.format.text(s); err != nil {
			return e, err
		}
		parsed, err := schema.Parse(schema.Source{Format: t.format.name(), Text: text, Lenient: true})
		if err != nil {
			return e, t.invalid(err)
		}
		flaw = parsed.Flaw()
		if e.coder, err = t.format.open(parsed, &t.kept); err != nil {
			return e, err
		}
		record = e.record()
	}
	subject := t.subject(record)
	if p, isProtobuf := t.format.(protobuf); isProtobuf && p.followsSubject && !t.latest {
		if text, err = t.textForSubject(ctx, p, s, subject, text); err != nil {
			return e, err
		}
	}
	sent := sr.Schema{Schema: text, Type: typeOf(t.format.name())}
	var found sr.SubjectSchema
	switch {
	case t.latest:
		found, err = t.client.SchemaByVersion(ctx, subject, -1)
		id = found.ID
	case t.register && flaw == nil:
		id, err = t.client.RegisterSchema(ctx, subject, sent, -1, -1)
	default:
		found, err = t.client.LookupSchema(ctx, subject, sent)
		id = found.ID
	}
	if err != nil {
		if _, temporary := errors.AsType[*connect.RetryError](explainRegistry(err)); flaw != nil && !temporary {
			return e, t.invalid(flaw)
		}
		if refused, ok := errors.AsType[*sr.ResponseError](err); ok && refused.StatusCode == http.StatusConflict && refused.ErrorCode != 0 {
			return e, t.incompatible(ctx, subject, s, err)
		}
		return e, fmt.Errorf("subject %s: %w", subject, explainRegistry(err))
	}
	if t.latest {
		if e.coder, err = t.load(ctx, found); err != nil {
			return e, err
		}
		if c, ok := e.coder.(*jsonSchemaCoder); ok { // the other formats write each value as its registered type
			if err := c.expect(s); err != nil {
				return e, err
			}
		}
	}
	e.header = schema.AppendID(nil, id)
	return e, nil
}

func (t *topicConverter) invalid(err error) error {
	return fmt.Errorf("the record has no valid %s schema: %w", t.format.name(), err)
}

// subject returns the subject for values whose type has the given full record name.
func (t *topicConverter) subject(record string) string {
	return schema.Qualify(t.context, t.strategy.Subject(t.topic, t.key, record))
}

func typeOf(f schema.Format) sr.SchemaType {
	return map[schema.Format]sr.SchemaType{schema.Avro: sr.TypeAvro, schema.Protobuf: sr.TypeProtobuf, schema.JSON: sr.TypeJSON}[f]
}

func (t *topicConverter) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return nil, nil, nil
	}
	id, data, ok := schema.CutID(data)
	if !ok && t.key {
		return nil, nil, errors.New("the key does not begin with a schema id, so it was not written by a schema registry serializer; " +
			"set key.converter to its format, or if a continuous query writes the topic, create that anew with WITH ('key.type' = 'row')")
	}
	if !ok {
		return nil, nil, errors.New("the value does not begin with a schema id, so it was not written by a schema registry serializer")
	}
	c := t.decoder(id)
	if c.err != nil {
		return nil, nil, fmt.Errorf("schema %d: %w", id, c.err)
	}
	value, err := c.decode(data)
	if err != nil || value == nil {
		return nil, nil, err
	}
	s, err := t.versioned(id, c.schema())
	if top, ok := value.(*connect.Struct); ok {
		if t.exact && hasUntyped(top.Schema) {
			return top.Schema, value, err
		}
		top.Schema = s
	}
	return s, value, err
}

// decoder returns the decoder for the schema with the given registry id.
func (t *topicConverter) decoder(id int) decoder {
	c, ok := t.written[topicSchema{t.topic, id}]
	if ok {
		return c
	}
	ctx, cancel := context.WithTimeout(context.Background(), registryTimeout)
	defer cancel()
	parsed, missing, err := t.lookup().Schema(ctx, t.identity(id))
	if errors.Is(err, schema.ErrAmbiguous) { // not the record's fault
		err = &connect.RetryError{Err: fmt.Errorf("%w; choose one with the converter's schema.context, where . is the default context", err)}
	}
	if _, temporary := errors.AsType[*connect.RetryError](err); temporary || missing {
		return decoder{err: err}
	}
	if c.err = err; err == nil {
		c.coder, c.err = t.open(parsed)
	}
	if len(t.written) >= maxSchemas+len(t.topics) {
		clear(t.written)
	}
	t.written[topicSchema{t.topic, id}] = c
	return c
}

func (t *topicConverter) identity(id int) schema.Identity {
	return schema.IdentityIn(t.topic, t.key, id).In(t.context)
}

func (r *registered) lookup() lookup.Registry {
	return lookup.Registry{Client: r.client, Explain: explainRegistry}
}

// versioned returns s with its Version set to the version number that the schema has in the topic's subject. Some sinks
// need the version to find out which of two schemas is newer.
func (t *topicConverter) versioned(id int, s *connect.Schema) (*connect.Schema, error) {
	if s == nil || s.Version != 0 {
		return s, nil
	}
	known, ok := t.versions[s]
	if ok {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), registryTimeout)
	defer cancel()
	all, err := t.client.SchemaVersionsByID(sr.WithParams(ctx, sr.ShowDeleted, sr.Subject(t.identity(id).Subject)), id)
	if err != nil {
		return nil, explainRegistry(err)
	}
	versioned := *s
	for _, one := range all {
		context, _ := schema.ContextOf(one.Subject)
		if schema.Qualify(context, one.Subject) == schema.Qualify(context, t.subject("")) {
			versioned.Version = one.Version
		}
	}
	if len(t.versions) >= maxSchemas {
		clear(t.versions)
	}
	t.versions[s] = &versioned
	return &versioned, nil
}

// load returns a coder for a version that the registry has returned.
func (r *registered) load(ctx context.Context, found sr.SubjectSchema) (coder, error) {
	parsed, err := r.lookup().Load(ctx, found)
	if err != nil {
		return nil, err
	}
	return r.open(parsed)
}

// open returns a coder for a schema from the registry.
func (r *registered) open(s *schema.Schema) (coder, error) {
	if s.Format() != r.format.name() {
		return nil, fmt.Errorf("the schema has type %s, but the converter needs %s", s.Format(), r.format.name())
	}
	return r.format.open(s, &r.kept)
}

// explainRegistry returns a *connect.RetryError unless the registry rejects the schema or does not have it. In these
// two cases, the record itself is at fault, and the worker may skip it. After any other error, such as a wrong
// password, the worker must not skip the record.
func explainRegistry(err error) error {
	var refused *sr.ResponseError
	if !errors.As(err, &refused) {
		return &connect.RetryError{Err: fmt.Errorf("the schema registry is not responding: %w", err)}
	}
	if refused.ErrorCode == 0 { // some other server, whose response body may contain secrets
		return &connect.RetryError{Err: fmt.Errorf("the server at schema.registry.url is not a schema registry: it returned %d %s", refused.StatusCode, http.StatusText(refused.StatusCode))}
	}
	err = fmt.Errorf("the schema registry rejected the request: %w", refused)
	switch refused.StatusCode {
	case http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity:
		return err
	}
	return &connect.RetryError{Err: err}
}
