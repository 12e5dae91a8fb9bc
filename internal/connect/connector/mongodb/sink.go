package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	documentGroup = "Documents"
	// The prefixes of the options that choose which fields make up a document id.
	keyProjection, valueProjection = "document.id.strategy.partial.key.projection.", "document.id.strategy.partial.value.projection."
	overridePrefix                 = "topic.override."
)

var sinkOptions = []connect.Option{
	{Name: "database", Required: true, Importance: "HIGH", Group: documentGroup, Doc: "The database to write to."},
	{Name: "collection", Importance: "HIGH", Group: documentGroup, Doc: "The collection to write to. The default is the topic name. To choose one for each topic, use topic.override.TOPIC.collection. The same works for all options in this group."},
	{Name: "document.id.strategy", Default: "com.mongodb.kafka.connect.sink.processor.id.strategy.BsonOidStrategy", Importance: "HIGH", Group: documentGroup, Check: oneOf(idStrategies),
		Doc: "Where the document id comes from. BsonOidStrategy and KafkaMetaDataStrategy generate a unique id " +
			"for each record. FullKeyStrategy uses the whole key. PartialKeyStrategy and PartialValueStrategy use " +
			"selected fields of the key or value. ProvidedInKeyStrategy and ProvidedInValueStrategy use the _id " +
			"field of the key or value."},
	{Name: "document.id.strategy.overwrite.existing", Type: connect.BoolOption, Default: "false", Group: documentGroup, Doc: "Whether the id from document.id.strategy replaces an existing _id field in the value."},
	projectionType(keyProjection, "key"), projectionList(keyProjection, "key"), projectionType(valueProjection, "value"), projectionList(valueProjection, "value"),
	{Name: "writemodel.strategy", Default: "com.mongodb.kafka.connect.sink.writemodel.strategy.DefaultWriteModelStrategy", Group: documentGroup, Check: oneOf(writeModels),
		Doc: "Whether a record replaces its document (DefaultWriteModelStrategy), updates only the fields that it contains (UpdateOneDefaultStrategy), or deletes the document. With ReplaceOneBusinessKeyStrategy, the fields of the id from document.id.strategy are used to find the document, and the document keeps its existing _id."},
	{Name: "delete.on.null.values", Type: connect.BoolOption, Default: "false", Group: documentGroup, Doc: "Whether a record without a value deletes the document with its key."},
	{Name: "change.data.capture.handler", Group: documentGroup, Check: checkHandler, Doc: "The kind of change records in the topic, such as com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler. The sink then applies these changes."},
	{Name: "submillisecond.handling.mode", Default: "reject", Allowed: []string{"reject", "truncate", "string"}, Group: documentGroup,
		Doc: "What to do with times that are more precise than MongoDB's dates: reject the record, cut off the microseconds, or write all values of such types as strings."},
	{Name: "bulk.write.ordered", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: documentGroup, Doc: "Whether the server writes each collection's documents in record order."},
	{Name: "max.batch.size", Type: connect.IntOption, Default: "0", Importance: "LOW", Group: documentGroup, Doc: "The maximum number of documents in a request. 0 means no limit."},
}

func projectionType(prefix, part string) connect.Option {
	return connect.Option{Name: prefix + "type", Allowed: []string{"", "allowlist", "blocklist"}, Group: documentGroup, Doc: "Whether " + prefix + "list names the " + part + " fields to include in the id, or those to exclude."}
}

func projectionList(prefix, part string) connect.Option {
	return connect.Option{Name: prefix + "list", Type: connect.ListOption, Group: documentGroup, Doc: "Fields of the " + part + ", such as id or customer.id."}
}

// oneOf accepts the names of the Java classes in a map, with or without their package.
func oneOf[V any](classes map[string]V) func(string) error {
	return func(class string) error {
		if _, ok := classes[shortName(class)]; ok {
			return nil
		}
		var names []string
		for name := range classes {
			names = append(names, name)
		}
		slices.Sort(names)
		return fmt.Errorf("use one of %s", strings.Join(names, ", "))
	}
}

func checkHandler(class string) error {
	if class == "" || handlers[class] != nil {
		return nil
	}
	var names []string
	for name := range handlers {
		names = append(names, name)
	}
	slices.Sort(names)
	return fmt.Errorf("use one of %s", strings.Join(names, ", "))
}

// settings are the options for a topic.
type settings struct {
	connect.Config
	// send writes to the collection.
	send func(context.Context, []mongo.WriteModel, ...options.Lister[options.BulkWriteOptions]) (*mongo.BulkWriteResult, error)
	// most limits the number of documents per request after a request has timed out. 0 means no limit.
	most int
}

// keeps reports whether a projection's list names the fields to keep (an allowlist) rather than those to drop.
func (s *settings) keeps(projection string) bool { return s.Config[projection+"type"] != "blocklist" }

// decoder returns the decoder for keys or for values.
func (s *settings) decoder(key bool) decoder {
	return decoder{s.Config["submillisecond.handling.mode"], key}
}

// settingsFor returns the options for a topic.
func settingsFor(config connect.Config, topic string) connect.Config {
	own := connect.Config{}
	for name, value := range config {
		own[name] = value
	}
	for name, value := range config {
		if option, ok := strings.CutPrefix(name, overridePrefix+topic+"."); ok {
			own[option] = value
		}
	}
	return own
}

// checkSink checks options that depend on each other, and per-topic overrides.
func checkSink(_ context.Context, config connect.Config) (map[string]string, error) {
	found := map[string]string{}
	for name, value := range config {
		if !strings.HasPrefix(name, overridePrefix) {
			continue
		}
		for _, o := range sinkOptions { // topic names can contain dots, so match the option by suffix
			if o.Check != nil && strings.HasSuffix(name, "."+o.Name) {
				if err := o.Check(value); err != nil {
					found[name] = err.Error()
				}
			}
		}
	}
	if config.Bool("delete.on.null.values") && config["change.data.capture.handler"] == "" && !slices.Contains(keyStrategies, shortName(config["document.id.strategy"])) {
		found["delete.on.null.values"] = "the document id must come from the key; set document.id.strategy to one of " + strings.Join(keyStrategies, ", ")
	}
	return found, nil
}

type sink struct {
	host   host.Host
	config connect.Config
	client *mongo.Client
	topics map[string]*settings
}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	client, err := open(config, nil)
	if err != nil {
		return nil, err
	}
	if err := client.Ping(ctx, nil); err != nil { // detects a wrong password immediately
		_ = disconnect(client)
		return nil, explain(err)
	}
	return &sink{host: host.Of(ctx), config: config, client: client, topics: map[string]*settings{}}, nil
}

func (s *sink) Close() error { return disconnect(s.client) }

// settings returns the options for a topic.
func (s *sink) settings(topic string) *settings {
	if s.topics[topic] == nil {
		own := settingsFor(s.config, topic)
		name := own["collection"]
		if name == "" {
			name = topic
		}
		s.topics[topic] = &settings{own, s.client.Database(own["database"]).Collection(name).BulkWrite, 0}
	}
	return s.topics[topic]
}

// write is the MongoDB operation for one record.
type write struct {
	record int // the record's position in the batch
	model  mongo.WriteModel
}

// Put writes the records of each topic together. After a temporary error, the worker calls Put again with the same
// records. That is safe: a record always yields the same document, so writing it twice does not change the result.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	rejected := connect.Rejected{}
	writes := map[string][]write{}
	var topics []string // in record order
	for i, r := range records {
		model, err := s.settings(r.Topic).model(r)
		if _, ok := err.(ignored); ok {
			s.host.SkipRecord(r, err)
			continue
		}
		if err != nil {
			rejected[i] = err
			continue
		}
		if model == nil {
			continue
		}
		if writes[r.Topic] == nil {
			topics = append(topics, r.Topic)
		}
		writes[r.Topic] = append(writes[r.Topic], write{i, model})
	}
	for _, topic := range topics {
		if err := s.topics[topic].write(ctx, writes[topic], rejected); err != nil {
			return explain(err)
		}
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// largestDocument is the server's document size limit.
const largestDocument = 16 << 20

// model returns what to write for a record, or nil if there is nothing to write.
func (s *settings) model(r *connect.Record) (mongo.WriteModel, error) {
	m := &message{record: r}
	var err error
	m.key, m.keyError = s.decoder(true).decode(r.KeySchema, r.Key)
	value, handler := r.Value, handlers[s.Config["change.data.capture.handler"]]
	if change, ok := value.(*connect.Struct); ok && handler != nil && len(m.key) > 0 && change.Schema.Field("before") >= 0 {
		// The key finds the document, so a value in the old row is no reason to reject the record.
		value = (&connect.Struct{Schema: change.Schema, Values: slices.Clone(change.Values)}).Set("before", nil)
	}
	if m.value, err = s.decoder(false).decode(r.ValueSchema, value); err != nil {
		return nil, fmt.Errorf("record value: %w", err)
	}
	var model mongo.WriteModel
	if handler != nil {
		if m.value == nil { // a tombstone: Debezium writes it after a deletion, so that compaction removes the key
			return nil, nil
		}
		model, err = handler(m)
	} else {
		model, err = s.document(m)
	}
	if err != nil {
		return nil, err
	}
	return model, encodeModel(model)
}

// encodeModel converts the documents of a model to BSON. If this were left to the driver, an error would fail the whole
// batch, or look like a temporary one.
func encodeModel(model mongo.WriteModel) error {
	var documents []*any
	switch m := model.(type) {
	case *mongo.ReplaceOneModel:
		documents = []*any{&m.Filter, &m.Replacement}
		if err := checkReplacement(m.Replacement.(bson.D)); err != nil {
			return err
		}
	case *mongo.UpdateOneModel:
		documents = []*any{&m.Filter, &m.Update}
		if stages, isPipeline := m.Update.(bson.A); isPipeline {
			documents = documents[:1]
			for i := range stages {
				documents = append(documents, &stages[i])
			}
		}
	case *mongo.DeleteOneModel:
		documents = []*any{&m.Filter}
	}
	total := 0
	for _, d := range documents {
		if err := check(*d, 0); err != nil {
			return err
		}
		encoded, err := bson.Marshal(*d)
		if err != nil {
			return err
		}
		// The server allows a little more for the filter and the document together.
		if total += len(encoded); len(encoded) > largestDocument || total > largestDocument+15<<10 {
			return fmt.Errorf("the document and its id have %d bytes, but MongoDB accepts at most %d", total, largestDocument)
		}
		*d = bson.Raw(encoded)
	}
	return nil
}

// document returns what to write for a record that contains a document.
func (s *settings) document(m *message) (mongo.WriteModel, error) {
	strategy := idStrategies[shortName(s.Config["document.id.strategy"])]
	if m.value == nil {
		if !s.Bool("delete.on.null.values") {
			return nil, errNoValue
		}
		id, err := strategy(s, m)
		return remove(byID(id)), err
	}
	id := lookup(m.value, "_id")
	if id == nil || s.Bool("document.id.strategy.overwrite.existing") {
		var err error
		if id, err = strategy(s, m); err != nil {
			return nil, err
		}
	}
	if fields, ok := id.(bson.D); ok {
		if _, missing := available(fields); missing != "" {
			return nil, debezium.Unsent(missing, "it is part of the document id")
		}
	}
	value, missing := available(without(m.value, "_id"))
	model, err := writeModels[shortName(s.Config["writemodel.strategy"])](id, value)
	if err != nil {
		return nil, err
	}
	return keeping(missing, model)
}

// write writes to a topic's collection. Documents that the server does not accept are added to the rejected map.
//
// If a request times out, for example because finding each document requires a collection scan, later requests contain
// at most half as many documents. Otherwise, the worker would retry the same request forever. After a success, the
// limit doubles.
func (s *settings) write(ctx context.Context, writes []write, rejected connect.Rejected) error {
	ordered, all := s.Bool("bulk.write.ordered"), len(writes)
	for len(writes) > 0 {
		batch := writes
		for _, most := range []int{s.Int("max.batch.size"), s.most} {
			if most > 0 {
				batch = batch[:min(most, len(batch))]
			}
		}
		models := make([]mongo.WriteModel, len(batch))
		for i, w := range batch {
			models[i] = w.model
		}
		_, err := s.send(ctx, models, options.BulkWrite().SetOrdered(ordered))
		if mongo.IsTimeout(err) {
			s.most = max(len(batch)/2, 1)
			return err
		}
		done := len(batch)
		var refused mongo.BulkWriteException
		if errors.As(err, &refused) && refused.WriteConcernError == nil && len(refused.WriteErrors) > 0 {
			for _, e := range refused.WriteErrors {
				if slices.Contains(collectionCodes, e.Code) || slices.Contains(temporaryCodes, e.Code) { // the document is not the cause
					return err
				}
				if !slices.Contains(documentCodes, e.Code) {
					return &connect.RetryError{Err: fmt.Errorf("a write has failed with the code %d: %s", e.Code, e.Message)}
				}
				rejected[batch[e.Index].record] = writeError(e.WriteError)
				if ordered { // the server has not tried the remaining writes
					done = e.Index + 1
				}
			}
		} else if err != nil {
			return err
		}
		writes = writes[done:]
	}
	if s.most *= 2; s.most >= all {
		s.most = 0
	}
	return nil
}

// documentCodes are the codes of the errors that a document causes.
var documentCodes = []int{
	2, 9, 14, 15, 22, 241, // invalid values, and values that are nested too deeply
	28, 40, 52, 55, 56, 57, 15998, 16410, 16411, 16412, 16746, 31250, 40176, 40352, 40353, // invalid and conflicting field names
	53, 54, 61, 66, 31025, // the id and the shard key
	121,                 // a validator
	11000, 11001, 12582, // duplicate keys
	171, 13026, 13027, 13067, 13068, 16755, 16756, 16766, 16804, 17261, 17262, 17280, // values that an index cannot hold
	10003, codeTooLarge, 17419, 17420, // too large
}

// writeError returns the reason why the server has refused a document. If a validator has refused it, only the details
// name the field.
func writeError(e mongo.WriteError) error {
	if len(e.Details) > 0 {
		return fmt.Errorf("%s: %.1000s", e.Message, e.Details)
	}
	return errors.New(e.Message)
}

// WritesInBulk makes the worker keep the batches large, unless they stay slow.
func (*sink) WritesInBulk() {}

// DeletesByKey implements host.KeyedSink.
func (s *sink) DeletesByKey(_ context.Context, r *connect.Record) (bool, error) {
	own := s.settings(r.Topic)
	return r.Key != nil && (own.Config["change.data.capture.handler"] != "" || own.Bool("delete.on.null.values")), nil
}
