// Package search implements a connector that writes records to OpenSearch or Elasticsearch.
//
// It accepts the same configuration as Confluent's connector. A record's key becomes the document ID, and the record's
// offset becomes the document version. So if the connector resends an old record after a newer one, the server ignores
// the old record.
package search

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/keystore"
)

// Plugins returns the Elasticsearch and OpenSearch connectors. They differ only in their class names.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{
		plugin("io.confluent.connect.elasticsearch.ElasticsearchSinkConnector", version),
		plugin("io.aiven.kafka.connect.opensearch.OpensearchSinkConnector", version),
	}
}

func plugin(class, version string) *connect.Plugin {
	server, documents := "Server", "Documents"
	return &connect.Plugin{
		Class: class, Version: version, Sink: newSink,
		Options: []connect.Option{
			{Name: "connection.url", Type: connect.ListOption, Required: true, Importance: "HIGH", Group: server, Doc: "The addresses of the nodes, such as https://search:9200.", Check: checkURLs},
			{Name: "connection.username", Group: server, Doc: "The user to log in as."},
			{Name: "connection.password", Type: connect.PasswordOption, Group: server, Doc: "The user's password."},
			{Name: "elastic.https.ssl.truststore.location", Group: server, Doc: "A file with the CA certificates that the connector trusts, in PEM, PKCS#12 or JKS format.", File: connect.FileName},
			{Name: "elastic.https.ssl.truststore.password", Type: connect.PasswordOption, Group: server, Doc: "The truststore password."},
			{Name: "read.timeout.ms", Type: connect.IntOption, Default: "30000", Importance: "LOW", Group: server, Doc: "How long the connector waits for a response."},
			{Name: "bulk.size.bytes", Type: connect.LongOption, Default: "5242880", Importance: "LOW", Group: server, Doc: "The maximum size of a request. A larger document is sent on its own."},

			{Name: "write.method", Default: "INSERT", Allowed: []string{"INSERT", "UPSERT"}, Importance: "HIGH", Group: documents, Doc: "How a record changes the document with the same key. INSERT replaces the whole document; UPSERT replaces only the fields that the record contains."},
			{Name: "key.ignore", Type: connect.BoolOption, Default: "false", Importance: "HIGH", Group: documents, Doc: "Whether each record becomes a separate document, with an ID made up of the topic, partition and offset."},
			{Name: "schema.ignore", Type: connect.BoolOption, Default: "false", Group: documents, Doc: "Whether the server infers field types. If false, new indexes take their field types from the schema of the first record."},
			{Name: "behavior.on.null.values", Default: "FAIL", Allowed: []string{"FAIL", "IGNORE", "DELETE", "fail", "ignore", "delete"}, Group: documents, Doc: "What to do with records that have no value. DELETE removes the document that has the record's key."},
			{Name: "behavior.on.malformed.documents", Default: "FAIL", Allowed: []string{"FAIL", "IGNORE", "WARN", "fail", "ignore", "warn"}, Group: documents, Doc: "What to do with documents that the server rejects. IGNORE and WARN skip them, and FAIL leaves the decision to errors.tolerance."},
			{Name: "data.stream.type", Default: "NONE", Allowed: []string{"NONE", "LOGS", "METRICS", "none", "logs", "metrics"}, Importance: "LOW", Group: documents, Doc: "The type of the data stream to write to, instead of an index."},
			{Name: "data.stream.dataset", Default: "${topic}", Importance: "LOW", Group: documents, Doc: "The dataset of the data stream. ${topic} is replaced with the topic name."},
			{Name: "data.stream.namespace", Default: "${topic}", Importance: "LOW", Group: documents, Doc: "The namespace of the data stream. ${topic} is replaced with the topic name."},
		},
	}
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
	skip    bool   // skip documents that the server rejects

	// These fields track the current batch. After an error, Put is called with the same batch and resumes where it
	// stopped.
	actions  []*action
	rejected connect.Rejected
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	var err error
	authorities := keystore.File{Path: config["elastic.https.ssl.truststore.location"], Password: config["elastic.https.ssl.truststore.password"]}
	if transport.TLSClientConfig, err = keystore.ClientConfig(authorities, keystore.File{}); err != nil {
		return nil, err
	}
	s := &sink{
		config: config, client: &http.Client{Transport: transport, Timeout: config.Milliseconds("read.timeout.ms")}, indexes: map[string]bool{},
		limit: config.Int("bulk.size.bytes"), upsert: config["write.method"] == "UPSERT", nulls: strings.ToUpper(config["behavior.on.null.values"]),
		skip: !strings.EqualFold(config["behavior.on.malformed.documents"], "FAIL"),
	}
	for _, address := range config.List("connection.url") {
		s.nodes = append(s.nodes, strings.TrimSuffix(address, "/"))
	}
	_, err = s.send(ctx, "GET", "/", nil) // detects a wrong password early
	return s, err
}

func (s *sink) Close() error {
	s.client.CloseIdleConnections()
	return nil
}

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if s.rejected == nil {
		s.rejected = connect.Rejected{}
		for i, r := range records {
			a, err := s.action(r)
			if err != nil {
				s.rejected[i] = err
			} else if a != nil {
				a.record = i
				s.actions = append(s.actions, a)
			}
		}
	}
	for len(s.actions) > 0 {
		if err := s.write(ctx); err != nil {
			return err
		}
	}
	rejected := s.rejected
	s.rejected = nil
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}
