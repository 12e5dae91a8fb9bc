package mongodb

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/connect"
)

// copier reads the existing documents. The source opens the change stream first, so the stream contains all changes
// that the copier misses. Some changes can appear in both.
//
// If the task ends before all documents are copied, the next task copies all of them again. That task's change stream
// has to begin at the same position as the first task's. Otherwise it would miss the deletion of a document that the
// first task had already copied. So the copier returns this position, for the worker to store, before it returns the
// first document.
type copier struct {
	source      *source
	position    map[string]any // nil after read has returned it
	collections []collection   // the collections that the copier has not opened yet
	cursor      *mongo.Cursor
	keyFields   []string // of the cursor's collection
}

// collection is the name of a collection.
type collection struct{ database, name string }

func (c collection) String() string { return c.database + "." + c.name }

// newCopier finds the collections to copy. The caller has opened the change stream, but has not read from it yet.
func (s *source) newCopier(ctx context.Context) (_ *copier, err error) {
	c := &copier{source: s, position: map[string]any{"_id": s.position()["_id"], "copy": "true"}}
	c.collections, err = s.existingCollections(ctx)
	return c, err
}

// existingCollections returns the collections that a copy includes.
func (s *source) existingCollections(ctx context.Context) (all []collection, _ error) {
	expression, err := regexp.Compile(cmp.Or(s.config["startup.mode.copy.existing.namespace.regex"], s.config["copy.existing.namespace.regex"]))
	if err != nil {
		return nil, mistake{err}
	}
	databases := []string{s.config["database"]}
	if databases[0] == "" {
		if databases, err = s.client.ListDatabaseNames(ctx, bson.D{{Key: "name", Value: bson.D{{Key: "$nin", Value: []string{"admin", "config", "local"}}}}}); err != nil {
			return nil, err
		}
	}
	for _, database := range databases {
		names := []string{s.config["collection"]}
		if names[0] == "" {
			// Views have no change streams.
			if names, err = s.client.Database(database).ListCollectionNames(ctx, bson.D{{Key: "type", Value: "collection"}}); err != nil {
				return nil, err
			}
		}
		for _, name := range names {
			if !strings.HasPrefix(name, "system.") && expression.MatchString(database+"."+name) {
				all = append(all, collection{database, name})
			}
		}
	}
	return all, nil
}

// pipeline returns the stages that turn documents into insert events, surrounded by the user's own stages.
func (c collection) pipeline(config connect.Config, keyFields []string) ([]bson.D, error) {
	first, err := parsePipeline(cmp.Or(config["startup.mode.copy.existing.pipeline"], config["copy.existing.pipeline"]))
	if err != nil {
		return nil, mistake{err}
	}
	last, err := parsePipeline(config["pipeline"])
	if err != nil {
		return nil, err
	}
	last = slices.DeleteFunc(last, isSplitStage)                                          // only a change stream can have it
	literal := func(text string) bson.D { return bson.D{{Key: "$literal", Value: text}} } // a leading $ would mean a field path
	event := bson.D{
		{Key: "_id", Value: bson.D{{Key: "_id", Value: "$_id"}, {Key: "copyingData", Value: true}}},
		{Key: "operationType", Value: "insert"},
		{Key: "ns", Value: bson.D{{Key: "db", Value: literal(c.database)}, {Key: "coll", Value: literal(c.name)}}},
		{Key: "documentKey", Value: keyExpression(keyFields)},
		{Key: "fullDocument", Value: "$$ROOT"},
	}
	return append(append(first, bson.D{{Key: "$replaceRoot", Value: bson.D{{Key: "newRoot", Value: event}}}}), last...), nil
}

// read returns the records for the next documents, or none when all are copied. The first call returns a record that
// only stores the position.
func (c *copier) read(ctx context.Context) ([]connect.SourceRecord, error) {
	if position := c.position; position != nil {
		c.position = nil
		return []connect.SourceRecord{{Source: c.source.partition, Position: position}}, nil
	}
	var records []connect.SourceRecord
	for size := 0; len(records) < max(c.source.config.Int("poll.max.batch.size"), 1) && size < largestBatch; {
		if c.cursor == nil {
			if len(c.collections) == 0 {
				break
			}
			next := c.collections[0]
			var err error
			if c.keyFields, err = c.source.keyFields(ctx, next); err != nil {
				return nil, err
			}
			pipeline, err := next.pipeline(c.source.config, c.keyFields)
			if err != nil {
				return nil, err
			}
			if c.cursor, err = c.source.client.Database(next.database).Collection(next.name).Aggregate(ctx, pipeline); err != nil {
				return nil, err
			}
			c.collections = c.collections[1:]
		}
		if !c.cursor.Next(ctx) {
			if err := c.cursor.Err(); err != nil {
				return nil, err
			}
			c.close(ctx)
			continue
		}
		r, err := c.source.record(c.cursor.Current, c.keyFields)
		if err != nil {
			return nil, err
		}
		records = append(records, r)
		size += len(c.cursor.Current)
	}
	return records, nil
}

func (c *copier) close(ctx context.Context) {
	if c.cursor != nil {
		_ = c.cursor.Close(ctx)
		c.cursor = nil
	}
}
