package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	changeGroup = "Changes"
	recordGroup = "Records"
)

var sourceOptions = []connect.Option{
	{Name: "database", Importance: "HIGH", Group: changeGroup, Doc: "The database to follow. Without it, the connector follows all databases."},
	{Name: "collection", Importance: "HIGH", Group: changeGroup, Doc: "The collection to follow. Without it, the connector follows all collections."},
	{Name: "pipeline", Default: "[]", Group: changeGroup, Doc: `An aggregation pipeline that filters and transforms the events, such as [{"$match": {"operationType": "insert"}}].`, Check: checkPipeline},
	{Name: "startup.mode", Default: "latest", Allowed: []string{"latest", "timestamp", "copy_existing"}, Importance: "HIGH", Group: changeGroup, Doc: "What to do on first start: only follow new changes, begin with the changes after a certain time, or copy all documents."},
	{Name: startTimeOption, Group: changeGroup, Doc: "The time for startup.mode=timestamp: seconds since 1970, or a timestamp such as 2027-01-31T12:00:00Z.", Check: checkTime},
	{Name: "startup.mode.copy.existing.namespace.regex", Group: changeGroup, Doc: `A regular expression for the collections that startup.mode=copy_existing copies, such as shop\..*.`, Check: func(text string) error { _, err := regexp.Compile(text); return err }},
	{Name: "startup.mode.copy.existing.pipeline", Group: changeGroup, Doc: "A pipeline that filters the documents that startup.mode=copy_existing copies.", Check: checkPipeline},
	{Name: "copy.existing", Type: connect.BoolOption, Default: "false", Importance: "LOW", Group: changeGroup, Doc: "An older form of startup.mode=copy_existing."},
	{Name: "copy.existing.namespace.regex", Importance: "LOW", Group: changeGroup, Doc: "An older name of startup.mode.copy.existing.namespace.regex."},
	{Name: "copy.existing.pipeline", Importance: "LOW", Group: changeGroup, Doc: "An older name of startup.mode.copy.existing.pipeline."},
	{Name: "change.stream.full.document", Allowed: []string{"", "default", "updateLookup", "whenAvailable", "required"}, Group: changeGroup, Doc: "Whether update events contain the whole document."},
	{Name: "change.stream.full.document.before.change", Allowed: []string{"", "default", "off", "whenAvailable", "required"}, Group: changeGroup, Doc: "Whether events contain the document before the change."},
	{Name: "poll.max.batch.size", Type: connect.IntOption, Default: "1000", Importance: "LOW", Group: changeGroup, Doc: "The maximum number of events that the connector writes at a time."},
	{Name: "poll.await.time.ms", Type: connect.IntOption, Default: "5000", Importance: "LOW", Group: changeGroup, Doc: "How long the server waits for changes before it responds.", Check: checkAwaitTime},
	{Name: "offset.partition.name", Importance: "LOW", Group: changeGroup, Doc: "The name under which the worker stores the position. By default, it depends on the address, the database and the collection."},

	{Name: "publish.full.document.only", Type: connect.BoolOption, Default: "false", Importance: "HIGH", Group: recordGroup, Doc: "Whether records contain only the document instead of the whole event."},
	{Name: "publish.full.document.only.tombstone.on.delete", Type: connect.BoolOption, Default: "true", Former: "false", Group: recordGroup,
		Doc: "Whether a deleted document gets a tombstone if records contain only documents."},
	{Name: lossOption, Default: "fail", Allowed: []string{"fail", "continue"}, Importance: "LOW", Group: recordGroup,
		Doc: "What the task does when a collection is renamed, if records contain only documents. " +
			"With \"continue\", the topics keep the old documents, and lack those of the renamed collection."},
	{Name: "change.stream.document.key.as.key", Type: connect.BoolOption, Default: "true", Group: recordGroup, Doc: "Whether to use the document key as the record key. Otherwise, the record key is the event id."},
	{Name: "output.format.key", Default: "json", Allowed: []string{"json", "bson", "schema"}, Group: recordGroup, Doc: "The format of keys; see output.format.value."},
	{Name: "output.format.value", Default: "json", Allowed: []string{"json", "bson", "schema"}, Group: recordGroup,
		Doc: "The format of values: JSON strings, BSON, or fields with a schema. " +
			"The schema format needs a converter such as AvroConverter."},
	{Name: "output.json.formatter", Default: formatterPackage + "DefaultJson", Group: recordGroup, Doc: "How to represent the types that JSON lacks: DefaultJson, ExtendedJson or SimplifiedJson.", Check: checkFormatter},
	{Name: "topic.prefix", Importance: "HIGH", Group: recordGroup, Doc: "The prefix for topic names, which have the form prefix.database.collection."},
	{Name: "topic.suffix", Group: recordGroup, Doc: "The suffix for topic names."},
	{Name: "topic.separator", Default: ".", Importance: "LOW", Group: recordGroup, Doc: "The text between the parts of a topic's name."},
	{Name: "topic.namespace.map", Group: recordGroup, Doc: `Maps collections to topics, such as {"shop.orders": "orders"}. "*" stands for all others.`, Check: checkTopics},
	tabletopic.SharedOption(recordGroup),
}

func checkAwaitTime(text string) error {
	if n := (connect.Config{"": text}).Milliseconds(""); n < 0 || n > timeout/2 {
		return fmt.Errorf("it must be between 0 and %d", (timeout / 2).Milliseconds())
	}
	return nil
}

const (
	// largestBatch is the size, in bytes, at which a batch is full.
	largestBatch = 8 << 20
	// storeInterval is how often the connector stores its position when no relevant changes arrive. Without these
	// updates, the stored position could become so old that the server has already deleted the changes that follow it.
	storeInterval = 10 * time.Second
)

// source follows changes to a cluster, a database or a collection.
type source struct {
	config    connect.Config
	client    *mongo.Client
	session   *mongo.Session // of the first stream and the copier
	topics    *topics
	key       *encoder
	value     *encoder
	partition map[string]any
	moves     []connect.SourceRecord // of positions; they precede the first records
	server    struct {
		SetName        string    `bson:"setName"`
		MaxWireVersion int       `bson:"maxWireVersion"`
		Message        string    `bson:"msg"`
		LocalTime      time.Time `bson:"localTime"`
	}
	host   host.Host
	keys   *keyLedger // nil unless keys can have the fields of a shard key
	splits bool       // the pipeline splits large events

	collisions *collisions // nil unless two collections can get one topic

	copy     *copier // nil if there are no documents left to copy
	stream   *mongo.ChangeStream
	end      streamEnd
	resume   bson.Raw // where the next stream begins; nil for the first one
	stored   string   // the last position that source.store returned
	storedAt time.Time
	stop     error // follows the records that Poll has returned

	polled            *mongo.ChangeStream // the last one that has been read. The first batch of another one is as old as that stream.
	reached, reported int64               // see host.Host.Reach
}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{config: config, partition: partition(config), key: newEncoder(config, "key"), value: newEncoder(config, "value")}
	s.host = host.Of(ctx)
	var err error
	if s.topics, err = newTopics(config); err != nil {
		return nil, err
	}
	if s.client, err = open(config, s.end.monitor()); err != nil {
		return nil, err
	}
	hello := s.client.Database("admin").RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}, options.RunCmd().SetReadPreference(readpref.Nearest()))
	if err := hello.Decode(&s.server); err != nil {
		_ = s.Close()
		return nil, explain(err)
	}
	position := s.findPosition(ctx, positions)
	if s.resume, err = parsePosition(position); err == nil {
		err = checkNotAhead(s.resume, s.server.LocalTime, config)
	}
	if err != nil {
		_ = s.Close()
		return nil, err
	}
	s.collisions = s.newCollisions(positions, position != nil)
	copying := position["copy"] != nil
	// In one session, the copier reads data that is at least as new as the stream's start, even from a secondary.
	if s.session, err = s.client.StartSession(); err == nil {
		ctx = mongo.NewSessionContext(ctx, s.session)
		err = s.follow(ctx)
	}
	mode := config["startup.mode"]
	copies := mode == "copy_existing" || mode == "latest" && config.Bool("copy.existing")
	if err == nil {
		err = s.openKeys(ctx, positions, copies && position != nil)
	}
	if err == nil && copies && (position == nil || copying) {
		s.copy, err = s.newCopier(ctx)
	}
	if err != nil {
		_ = s.Close()
		return nil, explain(err)
	}
	return s, nil
}

// partition returns the source partition. MongoDB's own Kafka connector uses the same partition, so either connector
// can pick up where the other left off.
func partition(config connect.Config) map[string]any {
	name := config["offset.partition.name"]
	if name == "" {
		parts := uri().FindStringSubmatch(config["connection.uri"])
		name = parts[1] + parts[2] + "/" + config["database"]
		if config["collection"] != "" {
			name += "." + config["collection"]
		}
	}
	return map[string]any{"ns": name}
}

// parsePosition returns the resume token in a stored position, or nil if the position has none. It validates the
// position, because the user may have edited it.
func parsePosition(position map[string]any) (resume bson.Raw, err error) {
	if position == nil {
		return nil, nil
	}
	token, _ := position["_id"].(string)
	err = bson.UnmarshalExtJSON([]byte(token), false, &resume)
	if _, missing := resume.LookupErr("_data"); err == nil && missing == nil {
		return resume, nil
	}
	if position["copy"] != nil { // MongoDB's own connector stores a document id, not a token, while it copies
		return nil, nil
	}
	return nil, fmt.Errorf(`invalid offset %v: its "_id" field must be a string such as {"_data": "82..."}; correct or delete the connector's offsets`, position)
}

// follow opens a change stream, unless one is open.
func (s *source) follow(ctx context.Context) error {
	if s.stream != nil {
		return nil
	}
	return s.watch(ctx, nil)
}

// watch opens a change stream at a time, or else where the source is to begin.
func (s *source) watch(ctx context.Context, at *bson.Timestamp) error {
	pipeline, err := parsePipeline(s.config["pipeline"])
	if err != nil {
		return err
	}
	s.splits = slices.ContainsFunc(pipeline, isSplitStage)
	if pipeline == nil {
		pipeline = []bson.D{}
	}
	// A batch size of 0 keeps the first batch empty. If that batch contained events, the driver would not know the
	// position before them.
	o := options.ChangeStream().SetMaxAwaitTime(s.config.Milliseconds("poll.await.time.ms")).SetBatchSize(0)
	if mode := s.config["change.stream.full.document"]; s.config.Bool("publish.full.document.only") {
		o.SetFullDocument(options.UpdateLookup)
	} else if mode != "" {
		o.SetFullDocument(options.FullDocument(mode))
	}
	if mode := s.config["change.stream.full.document.before.change"]; mode != "" && mode != "default" { // the server lacks that value
		o.SetFullDocumentBeforeChange(options.FullDocument(mode))
	}
	if s.needsPaths() {
		first, _ := parsePipeline(onlyPaths)
		pipeline = append(first, pipeline...)
		o.SetShowExpandedEvents(true)
	}
	if at != nil {
		o.SetStartAtOperationTime(at)
	} else if s.resume != nil {
		o.SetStartAfter(s.resume)
	} else if s.config["startup.mode"] == "timestamp" {
		start, err := startTime(s.config)
		if err != nil {
			return mistake{fmt.Errorf("invalid %s: %w", startTimeOption, err)}
		}
		if start != nil {
			o.SetStartAtOperationTime(start)
		}
	}
	switch database, collection := s.config["database"], s.config["collection"]; {
	case database == "":
		s.stream, err = s.client.Watch(ctx, pipeline, o)
	case collection == "":
		s.stream, err = s.client.Database(database).Watch(ctx, pipeline, o)
	default:
		s.stream, err = s.client.Database(database).Collection(collection).Watch(ctx, pipeline, o)
	}
	if err == nil {
		s.stream.SetBatchSize(int32(s.config.Int("poll.max.batch.size")))
	}
	return err
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.reached-s.reported >= host.ReachInterval.Milliseconds() { // the worker has written the earlier records
		host.Of(ctx).Reach(s.reached)
		s.reported = s.reached
	}
	records, err := s.read(ctx)
	if ctx.Err() != nil {
		return nil, nil
	}
	if len(records) > 0 && s.moves != nil {
		records, s.moves = append(s.moves, records...), nil
	}
	if len(records) > 0 && s.collisions != nil {
		records = append(s.collisions.records(), records...)
	}
	if len(records) > 0 && s.keys != nil {
		records = append(records, s.keys.Records()...)
	}
	return records, explain(err)
}

func (s *source) read(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.stop != nil {
		return nil, s.stop
	}
	if s.copy != nil {
		records, err := s.copy.read(mongo.NewSessionContext(ctx, s.session))
		if err != nil || len(records) > 0 {
			return records, err
		}
		s.copy = nil
		return s.store(), nil
	}
	if err := s.follow(ctx); err != nil {
		return nil, err
	}
	if s.resume == nil && s.storedAt.IsZero() {
		// Store the starting position first. If the first changes cannot be written to Kafka, the task restarts, and
		// without a stored position it would skip those changes.
		if first := s.store(); len(first) > 0 {
			return first, nil
		}
	}
	var records []connect.SourceRecord
	var previous string // the token of the last record's event
	began, asksServer := kit.Now(), s.stream == s.polled && s.stream.RemainingBatchLength() == 0
	s.polled = s.stream
	size, most := 0, max(s.config.Int("poll.max.batch.size"), 1)
	for len(records) < most && size < largestBatch && s.stream.TryNext(ctx) {
		event, err := s.wholeEvent(ctx)
		if errors.Is(err, errMidEvent) {
			event, err = s.rereadEvent(ctx)
		}
		if err != nil {
			return nil, err
		}
		r, err := s.record(event, nil)
		if _, isRename := errors.AsType[*renamed](err); isRename && len(records) > 0 {
			s.stop = err
			return s.withPositionAfter(records, previous), nil
		} else if err != nil {
			return nil, err
		}
		previous = tokenOf(event)
		records = append(records, r)
		size += len(event)
		if s.stream.RemainingBatchLength() == 0 {
			break
		}
	}
	if err := s.stream.Err(); err != nil {
		return nil, err
	}
	if hasAll := asksServer && len(records) < most && size < largestBatch; hasAll {
		s.reached = began.UnixMilli()
	}
	if len(records) > 0 {
		last := &records[len(records)-1]
		last.Source, last.Position = s.partition, s.position()
	}
	if s.stream.ID() == 0 && s.stream.RemainingBatchLength() == 0 { // the server has ended the stream, for example because the collection was dropped
		s.resume = s.end.take(s.stream)
		_ = s.stream.Close(ctx)
		s.stream = nil
	} else if len(records) == 0 && time.Since(s.storedAt) >= storeInterval {
		return s.store(), nil
	}
	return records, nil
}

// position returns the source offset after the stream's last event, or nil if the server has not sent a resume token.
func (s *source) position() map[string]any {
	token, err := bson.MarshalExtJSON(s.stream.ResumeToken(), false, false)
	if err != nil {
		return nil
	}
	return map[string]any{"_id": string(token)}
}

// withPositionAfter ends a batch at an event that the stream has already passed.
func (s *source) withPositionAfter(records []connect.SourceRecord, token string) []connect.SourceRecord {
	last := &records[len(records)-1]
	last.Source, last.Position = s.partition, map[string]any{"_id": fmt.Sprintf(`{"_data":%q}`, token)}
	return records
}

// store returns a record that has no data and serves only to store the current position. It returns nil if that
// position is already stored.
func (s *source) store() []connect.SourceRecord {
	s.storedAt = time.Now()
	position := s.position()
	if position == nil || position["_id"] == s.stored {
		return nil
	}
	s.stored = position["_id"].(string)
	return []connect.SourceRecord{{Source: s.partition, Position: position}}
}

// record returns the record for an event. The record has no topic if the event should not be published. keyFields is as
// for keyLedger.note.
func (s *source) record(event bson.Raw, keyFields []string) (r connect.SourceRecord, err error) {
	database, _ := event.Lookup("ns", "db").StringValueOK()
	name, _ := event.Lookup("ns", "coll").StringValueOK()
	if database == "" {
		if endsStream(event) {
			return r, nil
		}
		if database, name = s.config["database"], cmp.Or(name, s.config["collection"]); database == "" || name == "" {
			return r, mistake{errors.New("an event does not name its collection; the pipeline must keep the ns field")}
		}
	}
	key, hasKey := event.Lookup("documentKey").DocumentOK()
	content := event
	if s.config.Bool("publish.full.document.only") {
		content, _ = event.Lookup("fullDocument").DocumentOK()
		if content == nil && !hasKey {
			return r, s.unpublished(event, collection{database, name})
		}
		if content == nil && !s.config.Bool("publish.full.document.only.tombstone.on.delete") {
			return r, nil
		}
	}
	if hasKey && s.keys != nil {
		s.keys.note(collection{database, name}, key, keyFields)
	}
	if !hasKey || !s.config.Bool("change.stream.document.key.as.key") {
		if key, err = bson.Marshal(bson.D{{Key: "_id", Value: event.Lookup("_id")}}); err != nil {
			return r, mistake{fmt.Errorf("the pipeline must keep the _id field of each event: %w", err)}
		}
	}
	if err := s.collisions.admit(collection{database, name}); err != nil {
		return r, err
	}
	r.Topic = s.topics.of(database, name)
	if r.KeySchema, r.Key, err = s.key.encode(key); err == nil && content != nil {
		r.ValueSchema, r.Value, err = s.value.encode(content)
	}
	if err != nil {
		r.Err = fmt.Errorf("change to document %s in %s.%s: %w", key, database, name, err)
	}
	return r, nil
}

// endsStream reports whether an event is of the type "invalidate". A pipeline can remove the type, so endsStream looks
// for fields that such an event does not have.
func endsStream(event bson.Raw) bool {
	if kind, ok := event.Lookup("operationType").StringValueOK(); ok {
		return kind == "invalidate"
	}
	elements, _ := event.Elements()
	return !slices.ContainsFunc(elements, func(e bson.RawElement) bool {
		return e.Key() != "_id" && e.Key() != "clusterTime" && e.Key() != "wallTime"
	})
}

func (s *source) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if s.copy != nil {
		s.copy.close(ctx)
	}
	if s.stream != nil {
		_ = s.stream.Close(ctx)
	}
	if s.session != nil {
		s.session.EndSession(ctx)
	}
	return s.client.Disconnect(ctx)
}
