//go:build integration

package mongodb_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// scene is a database of its own on a shared server.
type scene struct {
	*testing.T
	server *connecttest.MongoDB
	name   string
}

func runScenes(t *testing.T, server *connecttest.MongoDB, scenes map[string]func(scene)) {
	for name, test := range scenes {
		t.Run(name, func(t *testing.T) { test(scene{t, server, name}) })
	}
}

func TestEvents(t *testing.T) {
	t.Parallel()
	runScenes(t, connecttest.StartMongoDB(t), map[string]func(scene){
		"split": splitEvents, "gone": goneCollections, "filtered": filteredEnds, "renamed": renamedCollections, "future": futurePosition,
		"deleted": deletedDocuments,
	})
}

func TestShardedKeys(t *testing.T) {
	t.Parallel()
	runScenes(t, connecttest.StartShardedMongoDB(t), map[string]func(scene){
		"copied": copiedKeys, "changed": changedKeys, "denied": deniedShardKey,
	})
}

// run runs commands in JSON, in the scene's database or in admin. "@" stands for the name of the former.
func (s scene) run(commands ...string) {
	s.Helper()
	for _, text := range commands {
		var command bson.D
		if err := bson.UnmarshalExtJSON([]byte(strings.ReplaceAll(text, "@", s.name)), false, &command); err != nil {
			s.Fatal(err)
		}
		database := s.name
		if strings.HasSuffix(command[0].Key, "Collection") || command[0].Key == "configureFailPoint" {
			database = "admin"
		}
		if err := s.server.Database(database).RunCommand(s.Context(), command).Err(); err != nil {
			s.Fatalf("%.200s: %v", text, err)
		}
	}
}

// start starts a source that writes documents and tombstones.
func (s scene) start(options connect.Config, position map[string]any) *connecttest.Capture {
	s.Helper()
	config := connect.Config{
		"connection.uri": s.server.URI(), "database": s.name, "poll.await.time.ms": "100", "startup.mode": "copy_existing",
		"publish.full.document.only": "true",
	}
	maps.Copy(config, options)
	c, err := connecttest.StartCapture(s.T, mongodb.Plugins("1")[0], config, position)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

// read returns the next records, each as its key and the start of its value.
func (s scene) read(c *connecttest.Capture, count int) (all []string) {
	s.Helper()
	for len(all) < count {
		for _, r := range c.Next() {
			all = append(all, fmt.Sprintf("%v %.20v", r.Key, r.Value))
		}
	}
	return all
}

func (s scene) expect(c *connecttest.Capture, want ...string) {
	s.Helper()
	if got := s.read(c, len(want)); fmt.Sprint(got) != fmt.Sprint(want) {
		s.Fatalf("\n got %q\nwant %q", got, want)
	}
}

func splitEvents(s scene) {
	const pipeline = `[{"$changeStreamSplitLargeEvent": {}}]`
	config := connect.Config{"pipeline": pipeline, "poll.max.batch.size": "1", "change.stream.full.document.before.change": "default"}
	s.run(`{"insert": "t", "documents": [{"_id": 1, "v": ""}]}`)
	c := s.start(config, nil)
	s.expect(c, `{"_id": 1} {"_id": 1, "v": ""}`)
	t := s.server.Database(s.name).Collection("t")
	fragments, err := t.Watch(s.Context(), mongo.Pipeline{{{Key: "$changeStreamSplitLargeEvent", Value: bson.D{}}}},
		options.ChangeStream().SetFullDocument(options.UpdateLookup))
	if err != nil {
		s.Fatal(err)
	}
	defer fragments.Close(s.Context())
	if _, err := t.UpdateByID(s.Context(), 1, bson.M{"$set": bson.M{"v": strings.Repeat("x", 9<<20)}}); err != nil {
		s.Fatal(err)
	}
	s.run(`{"insert": "t", "documents": [{"_id": 2}]}`)
	const large, small = `{"_id": 1} {"_id": 1, "v": "xxx`, `{"_id": 2} {"_id": 2}`
	s.expect(c, large)
	s.expect(s.start(config, c.Position), small)

	// An earlier release has stopped after the first fragment.
	if !fragments.Next(s.Context()) || fragments.Current.Lookup("splitEvent", "fragment").AsInt64() != 1 {
		s.Fatalf("the event is not split: %v", fragments.Err())
	}
	s.expect(s.start(config, map[string]any{"_id": fragments.ResumeToken().String()}), large, small)
}

func goneCollections(s scene) {
	s.run(`{"insert": "a", "documents": [{"_id": 1}]}`, `{"insert": "b", "documents": [{"_id": 2}]}`)
	all := s.start(connect.Config{"data.loss.policy": "continue"}, nil)
	one := s.start(connect.Config{"data.loss.policy": "continue", "collection": "b"}, nil)
	s.read(all, 2)
	s.read(one, 1)
	s.run(`{"renameCollection": "@.a", "to": "@.b", "dropTarget": true}`, `{"dropDatabase": 1}`)
	all.ExpectMismatch("gone.a: the collection was renamed to gone.b…", "gone.b: gone.a was renamed to this…",
		"gone.b: the collection was dropped…")
	one.ExpectMismatch("gone.b: gone.a was renamed to this…", "gone.b: the collection was dropped…")
}

// filteredEnds ends a stream whose pipeline removes the event that says so.
func filteredEnds(s scene) {
	config := connect.Config{"collection": "t", "pipeline": `[{"$match": {"operationType": "insert"}}]`, "startup.mode": "latest"}
	s.run(`{"create": "t"}`)
	c := s.start(config, nil)
	for i, end := range []string{`{"drop": "t"}`, `{"renameCollection": "@.t", "to": "@.u"}`, `{"dropDatabase": 1}`} {
		s.run(end, fmt.Sprintf(`{"insert": "t", "documents": [{"_id": %d}]}`, i))
		before, want := c.Position, fmt.Sprintf(`{"_id": %d} {"_id": %[1]d}`, i)
		s.expect(c, want)
		if before != nil {
			s.expect(s.start(config, before), want)
		}
	}
}

func deletedDocuments(s scene) {
	s.run(`{"insert": "t", "documents": [{"_id": 1}]}`)
	c := s.start(nil, nil)
	s.read(c, 1)
	s.run(`{"delete": "t", "deletes": [{"q": {"_id": 1}, "limit": 1}]}`, `{"insert": "t", "documents": [{"_id": 2}]}`)
	s.expect(c, `{"_id": 1} <nil>`, `{"_id": 2} {"_id": 2}`)
}

// remedy polls until the source stops for a reason, and adds the settings of the first remedy to the configuration.
func (s scene) remedy(c *connecttest.Capture, reason string, config connect.Config) {
	s.Helper()
	var err error
	for err == nil {
		err = c.Poll()
	}
	_, settings, _ := strings.Cut(err.Error(), ", set ")
	settings, _, _ = strings.Cut(settings, ";")
	if !strings.Contains(err.Error(), reason) || settings == "" {
		s.Fatalf("got the error %v, want %q and a remedy", err, reason)
	}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
}

func renamedCollections(s scene) {
	s.run(`{"insert": "a", "documents": [{"_id": 1}]}`, `{"insert": "b", "documents": [{"_id": 2}]}`)
	configs := map[string]connect.Config{"all": {}, "old": {"collection": "a"}, "new": {"collection": "b"}}
	captures := map[string]*connecttest.Capture{}
	for name, config := range configs {
		captures[name] = s.start(config, nil)
		s.read(captures[name], 1)
	}
	s.run(`{"renameCollection": "@.a", "to": "@.b", "dropTarget": true}`)
	for name, config := range configs {
		s.remedy(captures[name], "renamed.a was renamed to renamed.b", config)
		records := s.start(config, nil).Next() // the new offset.partition.name has no position
		if config["offset.partition.name"] == "" || len(records) != 1 || records[0].Topic == "renamed.b" || records[0].Key != `{"_id": 1}` {
			s.Errorf("%s: with %v, got %v", name, config, records)
		}
	}
}

// futurePosition has the offset that an earlier release has stored for a start time in milliseconds.
func futurePosition(s scene) {
	config := connect.Config{"startup.mode": "timestamp", "startup.mode.timestamp.start.at.operation.time": "2092-01-01T00:00:00Z"}
	c := s.start(config, nil)
	for c.Position["_id"] == nil {
		if err := c.Poll(); err != nil {
			s.Fatal(err)
		}
	}
	s.start(config, c.Position)
	config["connection.uri"], config["startup.mode.timestamp.start.at.operation.time"] = s.server.URI(), "1798761600"
	_, err := connecttest.StartCapture(s.T, mongodb.Plugins("1")[0], config, c.Position)
	if err == nil || !strings.Contains(err.Error(), "2092") {
		s.Errorf("got the error %v", err)
	}
}

// copiedKeys checks that the tombstone of each document has the key of its copy.
func copiedKeys(s scene) {
	const documents = `[{"_id": 1, "region": "eu", "a": {"b": 2}}, {"_id": 2, "region": null, "a": 3}, {"_id": 3}]`
	shardKeys := []string{`{"region": 1}`, `{"a.b": "hashed"}`, `{"_id": 1, "region": 1}`, `{"_id": "hashed"}`, ""}
	for i, key := range shardKeys {
		if key != "" {
			s.run(fmt.Sprintf(`{"shardCollection": "@.t%d", "key": %s}`, i, key))
		}
		s.run(fmt.Sprintf(`{"insert": "t%d", "documents": %s}`, i, documents))
	}
	c, keys := s.start(nil, nil), map[string]int{}
	tally := func(change int) {
		for count := 0; count < 3*len(shardKeys); {
			for _, r := range c.Next() {
				keys[fmt.Sprint(r.Topic, " ", r.Key)] += change
				count++
			}
		}
	}
	tally(1)
	for i := range shardKeys {
		s.run(fmt.Sprintf(`{"delete": "t%d", "deletes": [{"q": {}, "limit": 0}]}`, i))
	}
	tally(-1)
	_, hasShardKey := keys[`copied.t0 {"region": "eu", "_id": 1}`]
	maps.DeleteFunc(keys, func(_ string, count int) bool { return count == 0 })
	if len(keys) > 0 || !hasShardKey || len(c.Mismatches) > 0 {
		s.Errorf("got %d mismatches, and these keys only in copies (1) or tombstones (-1): %v", len(c.Mismatches), keys)
	}
}

func changedKeys(s scene) {
	s.run(`{"insert": "t", "documents": [{"_id": 1, "region": "eu"}]}`,
		`{"createIndexes": "t", "indexes": [{"key": {"region": 1}, "name": "r"}]}`)
	c := s.start(nil, nil)
	s.read(c, 1)
	if err := c.Poll(); err != nil { // the copy ends
		s.Fatal(err)
	}
	earlier := map[string]any{"_id": c.Position["_id"]} // of a release that copied with _id alone
	s.run(`{"shardCollection": "@.t", "key": {"region": 1}}`, `{"delete": "t", "deletes": [{"q": {}, "limit": 0}]}`)
	for _, position := range []map[string]any{c.Position, earlier} {
		c = s.start(nil, position)
		s.expect(c, `{"region": "eu", "_id": 1} <nil>`)
		c.ExpectMismatch("changed.t: its keys now have the fields (region, _id), but earlier records may have (_id)… (rebuild)")
	}
	s.run(`{"insert": "t", "documents": [{"_id": 2, "region": "us"}]}`)
	c = s.start(nil, c.Position)
	if s.read(c, 1); len(c.Mismatches) > 0 {
		s.Errorf("the collection is reported again: %v", <-c.Mismatches)
	}
}

func deniedShardKey(s scene) {
	s.run(`{"shardCollection": "@.t", "key": {"region": 1}}`, `{"insert": "t", "documents": [{"_id": 1, "region": "eu"}]}`,
		`{"insert": "plain", "documents": [{"_id": 2}]}`,
		`{"configureFailPoint": "failCommand", "mode": "alwaysOn",
		"data": {"failCommands": ["find"], "errorCode": 13, "appName": "gregor"}}`)
	defer s.run(`{"configureFailPoint": "failCommand", "mode": "off"}`)
	s.expect(s.start(connect.Config{"collection": "plain"}, nil), `{"_id": 2} {"_id": 2}`)
	c := s.start(connect.Config{"collection": "t"}, nil)
	err := c.Poll()
	for err == nil {
		err = c.Poll()
	}
	_, pipeline, found := strings.Cut(err.Error(), "config.collections, or leave the shard key out of all keys with pipeline=")
	if !found {
		s.Fatal(err)
	}
	c = s.start(connect.Config{"collection": "t", "pipeline": pipeline}, nil)
	s.expect(c, `{"_id": 1} {"_id": 1, "region":`)
	s.run(`{"delete": "t", "deletes": [{"q": {}, "limit": 0}]}`)
	s.expect(c, `{"_id": 1} <nil>`)
}
