package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// schemasTopic is where a schema registry keeps its schemas. Records name their schema by its id alone, so if two
// registries have given one id to different schemas, copying this topic makes records unreadable or changes their meaning.
const schemasTopic = "_schemas"

// subjectVersion is the key of a record that holds a schema.
type subjectVersion struct {
	Subject string
	Version int
}

// schemaID is unique within a context. The name of a subject outside the default context begins with ":.CONTEXT:".
type schemaID struct {
	context string
	id      int
}

// registered is a schema as a registry has stored it.
type registered struct {
	schemaID
	sum [sha256.Size]byte // of the schema's format, text and references
}

// parseSchema decodes a record of schemasTopic. ok is false if it is not about a schema, and s is nil for a tombstone.
func parseSchema(r *kgo.Record) (v subjectVersion, s *registered, ok bool) {
	var key struct {
		Keytype string
		subjectVersion
	}
	// The registry keeps its highest id in a subject of its own, which has no real schema.
	if json.Unmarshal(r.Key, &key) != nil || key.Keytype != "SCHEMA" || strings.HasSuffix(key.Subject, "__gregor_highest_id") {
		return v, nil, false
	} else if len(r.Value) == 0 {
		return key.subjectVersion, nil, true
	}
	var value struct {
		ID                 int
		SchemaType, Schema string
		References         []struct {
			Name string
			subjectVersion
		}
	}
	if json.Unmarshal(r.Value, &value) != nil {
		return v, nil, false
	}
	s = &registered{schemaID{id: value.ID}, sha256.Sum256(fmt.Appendf(nil, "%q %q %v", cmp.Or(value.SchemaType, "AVRO"), value.Schema, value.References))}
	if rest, ok := strings.CutPrefix(key.Subject, ":."); ok {
		s.context, _, _ = strings.Cut(rest, ":")
	}
	return key.subjectVersion, s, true
}

// targetSchemas follows the schemas on the target that have not come from the source.
type targetSchemas struct {
	*admin.Reader
	sourceID string

	mu       sync.Mutex
	versions map[subjectVersion]registered
	ids      map[schemaID][]subjectVersion
}

func (t *targetSchemas) apply(records []*kgo.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range records {
		v, s, ok := parseSchema(r)
		if !ok || s != nil && hasOrigin(r, t.sourceID) {
			continue
		}
		if old, ok := t.versions[v]; ok {
			t.ids[old.schemaID] = slices.DeleteFunc(t.ids[old.schemaID], func(other subjectVersion) bool { return other == v })
			delete(t.versions, v)
		}
		if s != nil {
			t.versions[v], t.ids[s.schemaID] = *s, append(t.ids[s.schemaID], v)
		}
	}
}

// clash describes the first of the source's records that would replace a schema of the target, or returns "".
func (t *targetSchemas) clash(records []*kgo.Record) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	deleted := map[subjectVersion]bool{}
	for _, r := range records {
		v, s, ok := parseSchema(r)
		if !ok {
			continue
		} else if s == nil {
			deleted[v] = true
			continue
		}
		for _, other := range t.ids[s.schemaID] {
			if !deleted[other] && t.versions[other].sum != s.sum {
				return fmt.Sprintf("schema id %d is version %d of %s on the source, but a different schema here, version %d of %s",
					s.id, v.Version, v.Subject, other.Version, other.Subject)
			}
		}
		if own, ok := t.versions[v]; ok && !deleted[v] && own.id != s.id {
			return fmt.Sprintf("version %d of %s has schema id %d on the source, but id %d here", v.Version, v.Subject, s.id, own.id)
		}
	}
	return ""
}

// checkSchemas returns an error if records for the target's schemasTopic clash with the schemas there.
func (c *copier) checkSchemas(ctx context.Context, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	if c.schemas == nil {
		own := &targetSchemas{sourceID: c.sourceID, versions: map[subjectVersion]registered{}, ids: map[schemaID][]subjectVersion{}}
		var err error
		if own.Reader, err = admin.NewReader(c.host.Client, own.apply); err != nil {
			return err
		}
		own.Follow(schemasTopic)
		reading, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			warn := func(err error) { c.host.Logger.Warn("cannot read the target's schemas", "error", err) }
			if err := host.Guard(func() error { own.Run(reading, warn); return nil }); err != nil {
				warn(err)
			}
		})
		c.schemas, c.closers = own, append(c.closers, func() { stop(); running.Wait() })
	}
	if err := c.schemas.Sync(ctx); err != nil {
		return fmt.Errorf("compare the schemas of both clusters: %w", err)
	}
	if clash := c.schemas.clash(records); clash != "" {
		return fatalError(clash + "; delete that subject here permanently and restart the connector, or add " + schemasTopic +
			" to topics.exclude and keep using the source's registry for the copied topics")
	}
	return nil
}
