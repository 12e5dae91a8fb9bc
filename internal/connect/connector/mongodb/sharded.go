package mongodb

// In a sharded collection, the documentKey of a change has the fields of the shard key, and then _id. A record's key is that
// documentKey, so the copier must build the same one. Otherwise a document has two keys: its tombstone does not remove the copied
// record, and consumers can get that record after a later change.
//
// The keys also change if a collection is sharded later, or gets another shard key, and earlier releases copied with _id alone.
// Nothing mends the records that are already in a topic. So the source keeps the key's fields for each collection with its
// positions, and reports a collection whose records get a further one.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// onlyID is a pipeline that gives copied documents and changes the same key, whatever the shard key.
const onlyID = `[{"$set": {"documentKey": {"$cond": ["$documentKey", {"_id": "$documentKey._id"}, "$$REMOVE"]}}}]`

func (s *source) isSharded() bool { return s.server.Message == "isdbgrid" }

// keyFields returns the fields of a collection's documentKey. A field of the shard key can be a path with dots.
func (s *source) keyFields(ctx context.Context, c collection) ([]string, error) {
	if !s.isSharded() {
		return []string{"_id"}, nil
	}
	var entry struct{ Key bson.D }
	err := s.client.Database("config").Collection("collections").
		FindOne(ctx, bson.D{{Key: "_id", Value: c.String()}, {Key: "dropped", Value: bson.D{{Key: "$ne", Value: true}}}}).Decode(&entry)
	if refused, ok := errors.AsType[mongo.ServerError](err); ok && refused.HasErrorCode(codeUnauthorized) {
		err = s.withoutShardKey(ctx, c)
	}
	if err != nil && !errors.Is(err, mongo.ErrNoDocuments) {
		return nil, err
	}
	var fields []string
	for _, e := range entry.Key {
		fields = append(fields, e.Key)
	}
	if !slices.Contains(fields, "_id") {
		fields = append(fields, "_id")
	}
	return fields, nil
}

// withoutShardKey returns an error unless the copier can do without a collection's shard key.
func (s *source) withoutShardKey(ctx context.Context, c collection) error {
	if !s.config.Bool("change.stream.document.key.as.key") || strings.Contains(s.config["pipeline"], `"documentKey"`) {
		return nil
	}
	var stats struct{ Sharded bool }
	err := s.client.Database(c.database).RunCommand(ctx, bson.D{{Key: "collStats", Value: c.name}}).Decode(&stats)
	refused, isRefused := errors.AsType[mongo.ServerError](err)
	if isDenied := isRefused && refused.HasErrorCode(codeUnauthorized); !isDenied && (err != nil || !stats.Sharded) {
		return err
	}
	return mistake{fmt.Errorf("copied documents need the shard key of %s to get the same keys as their changes; "+
		"grant the user find on config.collections, or leave the shard key out of all keys with pipeline=%s", c, onlyID)}
}

// keyExpression returns the expression for a document's documentKey. Like the server, it leaves out missing fields.
func keyExpression(fields []string) any {
	if len(fields) == 1 {
		return bson.D{{Key: "_id", Value: "$_id"}}
	}
	var pairs bson.A // a literal document cannot have names with dots
	for _, field := range fields {
		pairs = append(pairs, bson.D{{Key: "k", Value: field}, {Key: "v", Value: "$" + field}})
	}
	isPresent := bson.D{{Key: "$ne", Value: bson.A{bson.D{{Key: "$type", Value: "$$this.v"}}, "missing"}}}
	return bson.D{{Key: "$arrayToObject", Value: bson.D{{Key: "$filter", Value: bson.D{
		{Key: "input", Value: pairs}, {Key: "cond", Value: isPresent},
	}}}}}
}

// keyLedger has the fields that the keys in each collection's topic can have.
type keyLedger struct {
	*debezium.Ledger[[]string]
	host   host.Host
	fields map[collection][]string // as in the ledger, for the collections that this task has written
}

// openKeys opens the ledger of a sharded cluster. hasCopied says that an earlier task has copied documents.
func (s *source) openKeys(ctx context.Context, positions func(map[string]any) map[string]any, hasCopied bool) error {
	if !s.isSharded() || !s.config.Bool("change.stream.document.key.as.key") {
		return nil
	}
	s.keys = &keyLedger{debezium.OpenLedger[[]string](s.config, positions), s.host, map[collection][]string{}}
	if !s.keys.IsNew || !hasCopied {
		return nil
	}
	copied, err := s.existingCollections(ctx)
	for _, c := range copied {
		s.keys.Set(c.String(), []string{"_id"})
	}
	return err
}

// note reports a collection if a record's key has a field that earlier keys lack. possible has the fields that the collection's
// documents can have in their keys, if they are known.
func (l *keyLedger) note(c collection, key bson.Raw, possible []string) {
	known, isCached := l.fields[c]
	if !isCached {
		known, _ = l.Get(c.String())
	}
	elements, _ := key.Elements()
	isNew := func(e bson.RawElement) bool { return !slices.Contains(known, e.Key()) }
	if l.fields[c] = known; !slices.ContainsFunc(elements, isNew) {
		return
	}
	var fields []string
	for _, e := range elements {
		fields = append(fields, e.Key())
	}
	if known != nil {
		reason := fmt.Sprintf("its keys now have the fields (%s), but earlier records may have (%s), and no tombstone removes those",
			strings.Join(fields, ", "), strings.Join(known, ", "))
		l.host.ReportMismatch(host.Mismatch{Table: c.String(), Reason: reason, Rebuild: true, Unverifiable: true})
	}
	l.fields[c] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(known, fields, possible))))
	l.Set(c.String(), l.fields[c])
}
