// Package search implements a connector that writes records to OpenSearch or Elasticsearch.
//
// It accepts the same configuration as Confluent's connector. A record's key becomes the document ID, and the record's
// offset becomes the document version. So if the connector resends an old record after a newer one, the server ignores
// the old record.
package search

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Plugins returns the Elasticsearch and OpenSearch connectors. They differ only in their class names, and in the
// options that they know of but lack.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{
		plugin("io.confluent.connect.elasticsearch.ElasticsearchSinkConnector", version, confluentOthers),
		plugin("io.aiven.kafka.connect.opensearch.OpensearchSinkConnector", version, aivenOthers),
	}
}

func plugin(class, version string, others []connect.OtherOptions) *connect.Plugin {
	server, documents := "Server", "Documents"
	return &connect.Plugin{
		Class: class, Version: version, Sink: newSink, Probe: probe, Others: others,
		Options: []connect.Option{
			{Name: "connection.url", Type: connect.ListOption, Required: true, Importance: "HIGH", Group: server, Doc: "The addresses of the nodes, such as https://search:9200.", Check: checkURLs},
			{Name: "connection.username", Group: server, Doc: "The user to log in as."},
			{Name: "connection.password", Type: connect.PasswordOption, Group: server, Doc: "The user's password."},
			{Name: "elastic.https.ssl.truststore.location", Group: server, Doc: "A file with the CA certificates that the connector trusts, in PEM, PKCS#12 or JKS format.", File: connect.FileName},
			{Name: "elastic.https.ssl.truststore.password", Type: connect.PasswordOption, Group: server, Doc: "The truststore password."},
			{Name: "read.timeout.ms", Type: connect.IntOption, Default: "30000", Importance: "LOW", Group: server, Doc: "How long the connector waits for a response."},
			{Name: "bulk.size.bytes", Type: connect.LongOption, Default: "5242880", Importance: "LOW", Group: server, Doc: "The maximum size of a request. A larger document is sent on its own."},

			{Name: "write.method", Default: "INSERT", Allowed: []string{"INSERT", "UPSERT", "insert", "upsert"}, Importance: "HIGH", Group: documents, Doc: "How a record changes the document with the same key. INSERT replaces the whole document; UPSERT replaces only the fields that the record contains."},
			{Name: "index.write.method", Allowed: []string{"", "INSERT", "UPSERT", "insert", "upsert"}, Importance: "LOW", Group: documents, Doc: "Another name for write.method."},
			{Name: "key.ignore", Type: connect.BoolOption, Default: "false", Importance: "HIGH", Group: documents, Doc: "Whether each record becomes a separate document, with an ID made up of the topic, partition and offset."},
			{Name: "schema.ignore", Type: connect.BoolOption, Default: "false", Group: documents, Doc: "Whether the server infers field types. If false, new indexes take their field types from the schema of the first record."},
			{Name: "behavior.on.null.values", Default: "FAIL", Allowed: []string{"FAIL", "IGNORE", "DELETE", "fail", "ignore", "delete"}, Group: documents, Doc: "What to do with records that have no value. DELETE removes the document that has the record's key."},
			{Name: "behavior.on.malformed.documents", Default: "FAIL", Allowed: behaviors, Group: documents, Doc: "What to do with documents that the server rejects. IGNORE and WARN skip them, and FAIL and REPORT leave the decision to errors.tolerance."},
			{Name: conflictOption, Allowed: append([]string{""}, behaviors...), Group: documents,
				Doc: "What to do with a record if its document already has the same or a later version. IGNORE and WARN skip it, and FAIL " +
					"and REPORT leave the decision to errors.tolerance. By default, the task skips it, but stops if the version is an " +
					"offset of another partition or topic."},
			{Name: "external.version.header", Importance: "LOW", Group: documents, Doc: "The header that contains the version of a record's document. By default, the version is the record's offset."},
			{Name: "drop.invalid.message", Type: connect.BoolOption, Default: "false", Importance: "LOW", Group: documents, Doc: "Whether to skip records that cannot be converted to a document. Otherwise, errors.tolerance decides."},
			{Name: "topic.key.ignore", Type: connect.ListOption, Importance: "LOW", Group: documents, Doc: "The topics for which key.ignore is true."},
			{Name: "topic.schema.ignore", Type: connect.ListOption, Importance: "LOW", Group: documents, Doc: "The topics for which schema.ignore is true."},
			{Name: "data.stream.type", Default: "NONE", Allowed: []string{"NONE", "LOGS", "METRICS", "none", "logs", "metrics"}, Importance: "LOW", Group: documents, Doc: "The type of the data stream to write to, instead of an index."},
			{Name: "data.stream.dataset", Default: "${topic}", Importance: "LOW", Group: documents, Doc: "The dataset of the data stream. ${topic} is replaced with the topic name."},
			{Name: "data.stream.namespace", Default: "${topic}", Importance: "LOW", Group: documents, Doc: "The namespace of the data stream. ${topic} is replaced with the topic name."},
			{Name: "data.stream.replace.dashes", Type: connect.BoolOption, Default: "false", Former: "true", Importance: "LOW",
				Group: documents, Doc: "Whether a data stream's namespace has _ for each dash, and any length. " +
					"Otherwise, it is cut to 100 bytes."},
		},
	}
}

var behaviors = []string{"FAIL", "IGNORE", "WARN", "REPORT", "fail", "ignore", "warn", "report"}

// skips reports whether one of the behaviors skips a record.
func skips(behavior string) bool {
	return strings.EqualFold(behavior, "IGNORE") || strings.EqualFold(behavior, "WARN")
}

var errURL = errors.New("use addresses such as https://search:9200")

func checkURLs(text string) error {
	for address := range strings.SplitSeq(text, ",") {
		if u, err := url.Parse(strings.TrimSpace(address)); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return errURL
		}
	}
	return nil
}

// sink writes documents.
type sink struct {
	config  connect.Config
	client  *http.Client
	nodes   []string        // the addresses; requests go to the first one until it fails
	indexes map[string]bool // the indexes that are known to exist
	limit   int             // bulk.size.bytes
	upsert  bool
	nulls   string // behavior.on.null.values
	stream  string // data.stream.type, in lower case
	host    host.Host
	structs map[string]bool // the results of inspect, by index

	keyless, schemaless []string // the topics whose keys or schemas are ignored

	// These fields track the current batch. After an error, Put is called with the same batch and resumes where it
	// stopped.
	records   []*connect.Record
	converted int // how many records have been converted to actions
	actions   []*action
	most      int // if not 0, the maximum number of actions in a request, while the sink looks for a bad one
	rejected  connect.Rejected
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	var err error
	authorities := kit.TLS{CA: config["elastic.https.ssl.truststore.location"], CAPassword: config["elastic.https.ssl.truststore.password"]}
	if transport.TLSClientConfig, err = authorities.Config(); err != nil {
		return nil, err
	}
	client := &http.Client{Transport: transient.NewTransport(host.Of(ctx), transport, 0), Timeout: config.Milliseconds("read.timeout.ms")}
	s := &sink{
		config: config, client: client, indexes: map[string]bool{},
		limit: config.Int("bulk.size.bytes"), nulls: strings.ToUpper(config["behavior.on.null.values"]), stream: strings.ToLower(config["data.stream.type"]),
		upsert:  strings.EqualFold(cmp.Or(config["index.write.method"], config["write.method"]), "UPSERT"),
		keyless: config.List("topic.key.ignore"), schemaless: config.List("topic.schema.ignore"), host: host.Of(ctx), structs: map[string]bool{},
	}
	if s.limit < 0 {
		s.limit = math.MaxInt
	}
	for _, address := range config.List("connection.url") {
		s.nodes = append(s.nodes, strings.TrimSuffix(address, "/"))
	}
	// This detects a wrong password early. The user needs no permission for the request.
	if _, err = s.send(ctx, "GET", "/", nil); err != nil && !hasStatus(err, http.StatusForbidden) {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

func (s *sink) Close() error {
	s.client.CloseIdleConnections()
	return nil
}

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if s.rejected == nil {
		s.records, s.converted, s.most, s.rejected = records, 0, 0, connect.Rejected{}
	}
	for ; s.converted < len(records); s.converted++ {
		if err := s.convert(ctx, s.converted); err != nil {
			return err
		}
	}
	for len(s.actions) > 0 {
		if err := s.write(ctx); err != nil {
			return err
		}
	}
	rejected := s.rejected
	s.records, s.rejected = nil, nil
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// convert adds the action for a record of the batch.
func (s *sink) convert(ctx context.Context, record int) error {
	a, err := s.action(s.records[record])
	if err != nil {
		isMalformed := errors.As(err, &malformed{}) && skips(s.config["behavior.on.malformed.documents"])
		s.refuse(record, err, isMalformed || s.config.Bool("drop.invalid.message") && !errors.Is(err, errNoValue))
		return nil
	}
	if a == nil {
		return nil
	}
	if _, inspected := s.structs[a.index]; a.numeric && !inspected {
		if err := s.inspect(ctx, a.index); err != nil {
			return err
		}
		return s.convert(ctx, record)
	}
	a.record = record
	s.actions = append(s.actions, a)
	return nil
}

// refuse skips or rejects a record of the batch.
func (s *sink) refuse(record int, reason error, skip bool) {
	if skip {
		s.host.SkipRecord(s.records[record], reason)
	} else {
		s.rejected[record] = reason
	}
}

// WritesInBulk makes the worker keep the batches large, unless they stay slow.
func (*sink) WritesInBulk() {}

// DeletesByKey implements host.KeyedSink.
func (s *sink) DeletesByKey(_ context.Context, r *connect.Record) (bool, error) {
	return s.nulls == "DELETE" && !s.isSingle(r.Topic), nil
}

// isSingle reports whether each record of a topic is a separate document.
func (s *sink) isSingle(topic string) bool {
	return s.stream != "none" || s.config.Bool("key.ignore") || slices.Contains(s.keyless, topic)
}
